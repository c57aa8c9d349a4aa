/** The steps by which `mirror apply` replaces the stored document: its source, its write forwarding, and the document itself. */
import { Effect } from "effect"
import { invalid } from "#core/server/cluster-commands.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { type MirrorDocument } from "./mirror-document.ts"
import { type Failure, MirrorError } from "../mirror-error.ts"
import { type MirrorServices, type OpenMirror } from "../mirror-services.ts"
import {
  clusterIdIn,
  mirrorConfigs,
  mirrorIn,
  mirrorResource,
  mirrorTopicsBySource,
  pauseIn,
  sourceClusterIdOf,
  storedDocumentOf,
  topicsOfMirror,
  withClusterId,
  withForwardMark
} from "../mirrors-in-log.ts"
import { placementIn } from "./placement-changes.ts"
import { promotedOf } from "../promotion/promoted-topics.ts"
import { listSourceTopics, type SourceTopic } from "../source/source-cluster.ts"
import { clusterIdOf, identityProblem, sourceTopicIdsOf } from "../source/source-identity.ts"
import { namesText } from "../mirrored-topic.ts"
import { updateLinks } from "../ownership/topic-changes.ts"
import { type CollectedReports } from "../status/collected-reports.ts"
import { mirrorLimits } from "../limits.ts"
import { type SourcePreview } from "./preview.ts"
import { storeConfigs } from "../precondition.ts"
import { type ForwardedWriter } from "../status/mirror-report.ts"

interface SourceChange {
  /** The stored cluster id on which the decision is based. */
  readonly before: string | undefined
  readonly after: string
  readonly warnings: ReadonlyArray<string>
}

/**
 * Decides whether `apply` may give a mirror the cluster to which its document leads.
 *
 * Another cluster is accepted only if the operator names its id. The mirror's existing topics must then not be mistaken
 * for that cluster's topics of the same names. Topic ids ensure that, so a replacement is refused where they are unknown.
 *
 * `replacement` is the value of `--replace-source`.
 */
export const checkSourceChange = Effect.fnUntraced(function* (
  { log: { state }, document: { name }, source }: OpenMirror,
  replacement: string | undefined
): Effect.fn.Return<SourceChange, Failure> {
  const { topics } = yield* listSourceTopics(source, { include: [] }, new Set(sourceTopicIdsOf(state, name).keys()))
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
  const replaced = `cluster ${after} replaces the source of mirror ${name}`
  return { before, after, warnings: other === undefined ? [replaced] : [replaced, `${stopped}: ${namesText(other)}`] }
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

/**
 * The last step. It stores the document, unless another command has changed what `apply` checked. `placement` is that of
 * the stored document at the check.
 */
export const storeDocument = Effect.fnUntraced(function* (
  { log }: Pick<MirrorServices, "log">,
  document: MirrorDocument,
  source: SourceChange,
  placement: string | undefined
): Effect.fn.Return<void, Failure> {
  const resource = mirrorResource(document.name)
  yield* storeConfigs({ log }, resource, (current) =>
    [source.before, source.after].includes(clusterIdIn(current)) &&
    [placement, placementIn(document)].includes(placementIn(mirrorIn(current)?.document))
      ? withClusterId(mirrorConfigs(document, pauseIn(current), current), source.after)
      : current
  )
  const stored = log.state.configsOf(resource)
  const conflict = (what: string) =>
    invalid(`another command has changed the ${what} of mirror ${document.name}: apply the file again`)
  if (clusterIdIn(stored) !== source.after) return yield* conflict("source")
  if (placementIn(mirrorIn(stored)?.document) !== placementIn(document)) return yield* conflict("placement")
})

/**
 * Prepares a mirror for `forward: true`, so that no promotion without a hold can complete after a write was forwarded.
 *
 * Such a promotion may already have read the source's end offsets, and its seal may be delayed for any time. Before the
 * new document is stored, two steps therefore exclude the seal:
 *
 * 1. The mirror is marked. An agent that sees the mark seals only under a hold (promotion.ts).
 * 2. The mirror's topics get a new fence. A seal is a compare-and-set on a topic's whole state, so the sequencer
 *    rejects every seal that was built before the mark.
 *
 * The mark is permanent, because agents can still acknowledge forwarded writes shortly after `forward` is removed.
 *
 * Does nothing for a new mirror, or for one that already forwards. It is safe to repeat.
 */
export const prepareForwarding = Effect.fnUntraced(function* (
  { log, entropy }: Pick<MirrorServices, "log" | "entropy">,
  name: string
): Effect.fn.Return<void, Failure> {
  const stored = storedDocumentOf(log.state, name)
  if (stored === undefined || stored.forward === true) return
  yield* storeConfigs({ log }, mirrorResource(name), withForwardMark)
  const fence = entropy.uuid()
  yield* updateLinks(log, topicsOfMirror(log.state, name), () => ({ fence }))
})

export const removesForward = (state: LogState, { name, forward }: MirrorDocument): boolean =>
  forward !== true && storedDocumentOf(state, name)?.forward === true

/**
 * Checks a mirror document that removes `forward`, because producers that have moved then get a fatal error.
 *
 * Adds a problem if agents report recent producers. Otherwise it adds a warning, because the reports can be incomplete.
 */
export const withForwardRemoval = (
  preview: SourcePreview,
  { state, reports, atMs }: CollectedReports,
  { allowsActiveClients }: { readonly allowsActiveClients: boolean }
): SourcePreview => {
  const isActive = ({ topic, lastAtMs }: ForwardedWriter): boolean =>
    atMs - lastAtMs < mirrorLimits.mirrorRecentWritesMs && isMirrored(state.topicByName(topic))
  const writers = [...reports.values()]
    .flatMap(({ forwarded }) => forwarded?.writers.filter(isActive) ?? [])
    .map(({ clientId, topic }) => `${JSON.stringify(clientId)} on ${topic}`)
  const recent = writers.length === 0 ? "" : ` (recent producers: ${namesText([...new Set(writers)].toSorted())})`
  const effect = `the file ends write forwarding, so writes to mirror topics get POLICY_VIOLATION${recent}`
  if (writers.length === 0 || allowsActiveClients)
    return { ...preview, warnings: [effect, ...(preview.warnings ?? [])] }
  const message = `${effect}: write \`forward: true\`, or add --allow-active-clients`
  return { ...preview, problems: [...preview.problems, { path: "forward", message }] }
}
