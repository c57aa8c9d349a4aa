/**
 * Handles the cluster command `storage`.
 *
 * `meridian storage undelete` from end to end:
 *
 * 1. Deleting a topic only hides it. Until its grace period ends, the log state keeps the topic and its groups'
 *    committed offsets, and garbage collection treats its segments as live (core/log/state/kept-topic.ts).
 * 2. The command-line program sends the command to any agent. `undelete` below finds the deleted topic in the log
 *    state, and submits `restore-topic` to the log.
 * 3. The sequencer checks that the grace period has not ended, that no other topic has the name, and that there is room
 *    for the committed offsets. It then appends `topic-restored` (core/log/features/topics/topic-rules.ts). A mirror
 *    topic comes back as a normal topic, so it needs a name that the source does not own.
 * 4. Every agent applies the entry. The topic is visible again with the same id, records and offsets, and its groups
 *    get their committed offsets back. No data is copied.
 */
import { Effect } from "effect"
import { implement, invalid, unavailable } from "#core/server/cluster-commands.ts"
import { NameGuard } from "#core/agent/topics/name-guard.ts"
import { restrictionsOfName } from "#core/log/features/ownership/reserved-names.ts"
import { missingRestrictions, restrictionsText } from "#core/model/restrictions.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { type KeptTopic } from "#core/log/state/kept-topic.ts"
import { isProduction } from "#core/model/agent-profile.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"
import { CLUSTER_METADATA, isInternalTopic } from "#core/model/internal-topics.ts"
import { collisionKey, topicNameProblem } from "#core/model/topic-name.ts"
import { isLocalSet, localSetOf, pinnedRegionOf } from "#core/model/topic-placement.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { isoTime } from "#core/model/text/formatting.ts"
import { type BucketSets, type Topology } from "#regions/topology/topology.ts"
import { LIST_PRICES, priceKindOf } from "#reports/cost/prices.ts"
import { QuorumStatus } from "#replication/quorum/quorum.ts"
import { erasureProgressOf, readErasureTimes } from "#replication/rewrite/erasure/progress.ts"
import { regionsWithoutAgentsOf, topicsOverAllowance } from "#replication/rewrite/merge/transfer-allowance.ts"
import { type MoveProgress, movesOf, topicsStoredIn, sharedBytesOf } from "#replication/rewrite/move/move-progress.ts"
import { type TopicStorage, buildStorageReport } from "#replication/garbage-collection/storage-report.ts"
import { type PlacementStorage, StorageCommand, type StorageStatus, type Undeletion } from "./requests.ts"

interface StorageParts {
  readonly topology: Pick<Topology, "regions" | "buckets" | "settings">
  readonly bucketSets: BucketSets
}

interface Cluster extends StorageParts {
  readonly log: CommitLog["Service"]
  readonly store: MetadataStore["Service"]
  readonly directory: PeerDirectory["Service"]
  readonly quorum: QuorumStatus["Service"]
}

export const storageHandlers = Effect.fnUntraced(function* (parts: StorageParts) {
  const cluster = {
    ...parts,
    log: yield* CommitLog,
    store: yield* MetadataStore,
    directory: yield* PeerDirectory,
    quorum: yield* QuorumStatus
  }
  const checkName = yield* NameGuard
  return implement(StorageCommand, {
    status: () => readStatus(cluster),
    undelete: (args) => undelete(cluster.log, args, checkName, parts.bucketSets)
  })
})

const readStatus = Effect.fnUntraced(function* (cluster: Cluster) {
  const { log, store, topology } = cluster
  const { freeEnabled, freeDelayMs: delayMs } = topology.settings
  yield* log.barrier
  const bucketSets = [...cluster.bucketSets.values()]
  const setNames = bucketSets.map(({ name }) => name)
  const report = yield* buildStorageReport({ store, shard: 0, log, delayMs }, setNames)
  const sets = bucketSets.map((set, index) => {
    const names = set.moves?.to ?? set.buckets
    const buckets = topology.buckets.filter(({ name }) => names.includes(name))
    const dollarsPerGib = sumOf(buckets, ({ location }) => LIST_PRICES[priceKindOf(location)].storage)
    const priced = { ...report.sets[index]!, copies: names.length, dollarsPerGib }
    if (!isLocalSet(set.name)) return priced
    const topics = topicsStoredIn(log.state, set.name).map(({ name, topicId }) => ({
      name,
      isDeleted: log.state.keptTopics.has(topicId)
    }))
    return { ...priced, liveTopics: topics.map(({ name }) => name).sort(), topics }
  })
  const moves = movesOf(log.state)
  const erasure = erasureProgressOf({
    state: log.state,
    settings: topology.settings,
    evacuatedBuckets: [...new Set(bucketSets.flatMap(({ evacuated }) => evacuated ?? []))],
    unavailableBuckets: cluster.quorum.buckets().flatMap(({ name, writes }) => (writes === "healthy" ? [] : name)),
    ...(yield* readErasureTimes(store)),
    nowMs: log.databaseMs()
  })
  return {
    ...report,
    sets,
    placements: placementsOf(report.topics, moves),
    moves,
    sharedBytes: sharedBytesOf(log.state),
    erasure,
    freeing: freeEnabled ? "on" : "off",
    delayMs,
    ...mergeLimitOf(cluster)
  } satisfies StorageStatus
}, Effect.mapError(unavailable))

const placementsOf = (
  topics: ReadonlyArray<TopicStorage>,
  moves: ReadonlyArray<MoveProgress>
): ReadonlyArray<PlacementStorage> => {
  const remaining = new Map(moves.map(({ topicId, remainingBytes }) => [topicId, remainingBytes]))
  const byPlacement = Map.groupBy(topics, ({ placement }) => placement)
  return Array.from(byPlacement, ([placement, own]) => ({
    placement,
    topics: own.length,
    bytes: own.reduce((sum, { bytes }) => sum + bytes, 0),
    remainingBytes: own.reduce((sum, { topicId }) => sum + (remaining.get(topicId) ?? 0), 0)
  })).sort((left, right) => right.bytes - left.bytes)
}

const mergeLimitOf = ({ topology, bucketSets, log, directory }: Cluster): Pick<StorageStatus, "mergeLimit"> => {
  const { settings } = topology
  const agents = directory.allMembers().filter(isProduction)
  const regionsWithoutAgents = regionsWithoutAgentsOf({ ...topology, bucketSets }, agents)
  if (regionsWithoutAgents.length === 0) return {}
  const skippedTopics = Array.from(topicsOverAllowance(log.state, log.nowMs(), settings), ({ name }) => name).sort()
  if (skippedTopics.length === 0) return {}
  return { mergeLimit: { percent: settings.mergeTransferPercent, regionsWithoutAgents, skippedTopics } }
}

export const undelete = Effect.fnUntraced(function* (
  log: CommitLog["Service"],
  { topic: deletedName, id, as: newName }: Undeletion,
  checkName: NameGuard,
  bucketSets?: BucketSets
) {
  const name = newName ?? deletedName
  const isReserved = name === CLUSTER_METADATA || (name !== deletedName && isInternalTopic(name))
  const problem = topicNameProblem(name) ?? (isReserved ? `"${name}" is the name of an internal topic` : undefined)
  if (problem !== undefined) return yield* invalid(`${name === deletedName ? "topic" : "--as"}: ${problem}`)
  yield* Effect.mapError(log.barrier, unavailable)
  const isMeant = ({ topic }: KeptTopic): boolean =>
    topic.name === deletedName && (id ?? topic.topicId) === topic.topicId
  const kept = [...log.state.keptTopics.values()].findLast(isMeant)
  if (kept === undefined) {
    const which = id === undefined ? "" : " with this id"
    const exists = log.state.topicByName(name) === undefined ? "" : ` (a live topic named "${name}" exists)`
    return yield* invalid(
      `there is no deleted topic "${deletedName}"${which} to restore${exists}: meridian storage status lists the topics that can be restored`
    )
  }
  const { topicId, partitions, configs } = kept.topic
  const region = pinnedRegionOf(configs)
  const hasLeft = region !== undefined && bucketSets !== undefined && bucketSets.get(localSetOf(region)) === undefined
  // A move leaves old copies in other regions, and `region abandon` needs the topic to restore them.
  if (hasLeft && (log.state.moves.get(topicId)?.sources.length ?? 0) === 0) {
    return yield* invalid(`topic "${deletedName}" is pinned to ${region}, which has left the cluster: create it again`)
  }
  const fix =
    newName === undefined ? "restore the deleted topic under another name with --as NAME" : "choose another name"
  const rivalOf = (): string | undefined => log.state.topicByCollisionKey(collisionKey(name))?.name
  if (rivalOf() !== undefined) return yield* invalid(`${conflictText(name, rivalOf())}: ${fix}`)
  const lacking = missingRestrictions(restrictionsOfName(log.state, name), configs)
  if (lacking.size > 0) {
    const why = `the name "${name}" keeps ${restrictionsText(lacking)} from another deleted topic`
    return yield* invalid(`${why}: ${fix}, or run \`meridian topic release ${name}\` first`)
  }
  const refusal = yield* checkName(name, "explicit")
  if (refusal?.owner === "source") return yield* invalid(`${refusal.message}: ${fix}`)
  if (refusal !== undefined) return yield* unavailable(refusal.message)
  const { result } = yield* Effect.mapError(log.submit({ kind: "restore-topic", topicId, name }), unavailable)
  switch (result) {
    case "restored":
      return { name, partitions: partitions.length, groups: kept.committedOffsets.map(({ groupId }) => groupId) }
    case "exists":
      return yield* invalid(`${conflictText(name, rivalOf())}: ${fix}`)
    case "full":
      return yield* invalid("there is no room for the committed offsets of the topic's groups: delete unused groups")
    case "unknown":
      return yield* invalid(`topic "${deletedName}" could only be restored until ${isoTime(kept.untilMs)}`)
  }
})

/** `existing` is undefined if this agent's log state does not have the topic that the sequencer found. */
const conflictText = (name: string, existing: string | undefined): string =>
  existing === undefined || existing === name
    ? `the name "${name}" is taken by another topic`
    : `the name "${name}" collides with the existing topic "${existing}", because "." and "_" count as the same character`
