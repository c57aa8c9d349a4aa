/**
 * Decides whether `apply` may give a mirror the cluster to which its document leads.
 *
 * Another cluster is accepted only if the operator names its id. The mirror's existing topics must then not be mistaken
 * for that cluster's topics of the same names. Topic ids ensure that, so a replacement is refused where they are unknown.
 */
import { Effect } from "effect"
import { type LogState } from "#core/log/state/log-state.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { type Failure, MirrorError } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { mirrorTopicsBySource, sourceClusterIdOf } from "../mirrors-in-log.ts"
import { promotedOf } from "../promotion/promoted-topics.ts"
import { listSourceTopics, type SourceTopic } from "../source/source-cluster.ts"
import { clusterIdOf, identityProblem, sourceTopicIdsOf } from "../source/source-identity.ts"
import { namesText } from "../mirrored-topic.ts"

export interface SourceChange {
  /** The stored cluster id on which the decision is based. */
  readonly before: string | undefined
  readonly after: string
  readonly warnings: ReadonlyArray<string>
}

/** `replacement` is the value of `--replace-source`. */
export const checkSourceChange = Effect.fnUntraced(function* (
  { log: { state }, document: { name }, source }: OpenMirror,
  replacement: string | undefined
): Effect.fn.Return<SourceChange, Failure> {
  const topics = yield* listSourceTopics(source)
  const [before, after] = [sourceClusterIdOf(state, name), clusterIdOf(source.view()!)]
  if ((replacement ?? after) !== after) {
    return yield* refuse(
      `--replace-source: source.bootstrap leads to cluster ${after}, not ${replacement}: correct one of them`
    )
  }
  const problem = identityProblem(state, name, { clusterId: after, topics })
  if (problem === undefined) return { before, after, warnings: [] }
  if (replacement === undefined) return yield* refuse(`source.bootstrap: ${problem}`)
  const { unknown, other } = compareTopics(state, name, topics)
  if (unknown !== undefined) {
    return yield* refuse(
      `--replace-source: without topic ids, these topics cannot be distinguished from those of cluster ${after}: ${namesText(unknown)}: keep the mirror topics with \`meridian mirror promote ${name} --without-source\` if you need them, delete the mirror, and apply the file again`
    )
  }
  const stopped = "the new source does not have the same topics, so these are no longer copied, forwarded or fed back"
  const warnings = [
    `cluster ${after} replaces the source of mirror ${name}`,
    ...(other === undefined ? [] : [`${stopped}: ${namesText(other)}`])
  ]
  return { before, after, warnings }
})

const refuse = (message: string): MirrorError => new MirrorError({ message })

/** Groups the source names of the mirror's topics by whether the new cluster has the same topic. */
const compareTopics = (state: LogState, mirror: string, topics: ReadonlyArray<SourceTopic>) => {
  const known = sourceTopicIdsOf(state, mirror)
  const found = new Map(topics.map(({ name, topicId }) => [name, topicId]))
  const hasIds = topics.every(({ topicId }) => topicId !== UUID_ZERO)
  const names = new Set([...mirrorTopicsBySource(state, mirror).keys(), ...promotedOf(state, mirror).keys()])
  return Object.groupBy([...names].toSorted(), (name) => {
    if (!hasIds || !known.has(name)) return "unknown"
    return known.get(name) === found.get(name) ? "same" : "other"
  })
}
