/**
 * Recognizes a mirror's source by its ids, because an address can lead to any cluster
 * (docs/internals/decisions/0027-mirrors.md).
 *
 * Invariant: a mirror sends only Metadata requests to a broker that has not identified itself as part of the source on
 * the same connection. A broker of another cluster counts as unreachable, so it causes no lasting verdict.
 */
import { Effect } from "effect"
import { type BrokerCheck } from "#core/client/cluster.ts"
import { atLeaders } from "#core/client/leaders.ts"
import { type PartitionPlace } from "#core/client/admin/list-offsets.ts"
import { readTopicIds } from "#core/client/topic-ids.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { linkOf } from "#core/log/features/ownership/topic-ownership.ts"
import { shellWord } from "#core/model/text/shell-words.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure, MirrorError } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { sourceNameOf } from "../mirrored-topic.ts"
import { clusterIdIn, mirrorResource, sourceClusterIdOf, topicsOfMirror, withClusterId } from "../mirrors-in-log.ts"
import { isRunning, storeConfigsWhile } from "../precondition.ts"
import { promotedOf } from "../promotion/promoted-topics.ts"

/** What a broker reports about its cluster. */
export interface ReportedIds {
  readonly clusterId: string | null
  readonly topics: ReadonlyArray<{ readonly topicId: string }>
}

/** The protocol allows a broker to report no cluster id. */
export const clusterIdOf = ({ clusterId }: Pick<ReportedIds, "clusterId">): string => clusterId ?? "none"

/** Returns the known ids of the mirror's topics at the source, by their names there. */
export const sourceTopicIdsOf = (state: LogState, mirror: string): ReadonlyMap<string, string> =>
  new Map(
    [
      ...topicsOfMirror(state, mirror).map((topic) => ({ ...linkOf(topic), sourceTopic: sourceNameOf(topic) })),
      ...promotedOf(state, mirror).values()
    ].flatMap(({ sourceTopic, sourceTopicId }) => (sourceTopicId === undefined ? [] : [[sourceTopic, sourceTopicId]]))
  )

/**
 * Returns why the reporting cluster is not the mirror's source. Versions before 0.4.0 stored no cluster id. Topic ids
 * are random, so one known topic identifies the source of such a mirror.
 */
export const identityProblem = (state: LogState, mirror: string, reported: ReportedIds): string | undefined => {
  const [expected, found] = [sourceClusterIdOf(state, mirror), clusterIdOf(reported)]
  if (found === expected) return undefined
  const fix = `correct the address, or, if that cluster is the source now, run \`meridian mirror apply --replace-source=${shellWord(found)} FILE\``
  if (expected !== undefined) {
    return `the address leads to cluster ${found}, but the source of mirror ${mirror} is cluster ${expected}: ${fix}`
  }
  const known = new Set(sourceTopicIdsOf(state, mirror).values())
  return known.size === 0 || reported.topics.some(({ topicId }) => known.has(topicId))
    ? undefined
    : `the address leads to cluster ${found}, which has none of the topic ids that mirror ${mirror} has copied: ${fix}`
}

/** Accepts the brokers of the source that the log state knows at the time of each connection. */
export const brokersOfSource = (state: LogState, mirror: string): BrokerCheck => ({
  topics: () =>
    sourceClusterIdOf(state, mirror) === undefined
      ? [...sourceTopicIdsOf(state, mirror).keys()].slice(0, mirrorLimits.mirrorTopicsPerRequest)
      : [],
  problemOf: (reported) => identityProblem(state, mirror, reported)
})

/** Accepts the brokers of the cluster that responds first. `apply` uses it to find out where an address leads. */
export const brokersOfOneCluster = (): BrokerCheck => {
  let first: string | undefined
  return {
    topics: () => [],
    problemOf: (reported) => {
      const found = clusterIdOf(reported)
      first ??= found
      return found === first ? undefined : `source.bootstrap leads to two clusters, ${first} and ${found}: correct it`
    }
  }
}

/** Fails unless the source has responded to this client. Stores the cluster id if the mirror has none yet. */
export const confirmSource = Effect.fnUntraced(function* (mirror: OpenMirror): Effect.fn.Return<void, Failure> {
  const { log, document, source } = mirror
  const found = clusterIdOf(yield* source.viewAfter(0))
  if (sourceClusterIdOf(log.state, document.name) !== undefined) return
  yield* storeConfigsWhile(log, isRunning(document), mirrorResource(document.name), (current) =>
    withClusterId(current, clusterIdIn(current) ?? found)
  )
})

/** Fails if the partition's leader no longer has the topic with the recorded id. Call it after reading by name. */
export const confirmSourceTopic = Effect.fnUntraced(function* (
  { source }: Pick<OpenMirror, "source">,
  place: PartitionPlace,
  recordedId: string | undefined
): Effect.fn.Return<void, Failure> {
  if (recordedId === undefined) return
  const query = { places: [place], name: "Metadata", timeoutMs: mirrorLimits.mirrorQueryMs }
  const [topicId] = yield* atLeaders(source, query, (leader) =>
    Effect.map(readTopicIds(source, leader, new Set([place.topic])), (ids) => [ids.get(place.topic)])
  )
  if (topicId !== recordedId)
    return yield* new MirrorError({ message: `the source has deleted or recreated ${place.topic}` })
})
