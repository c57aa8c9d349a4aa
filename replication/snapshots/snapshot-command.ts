/**
 * Handles the cluster command `snapshot`.
 *
 * A creation requests the snapshot from the sequencer, and follows the log until it is taken or abandoned. The sequencer
 * does all the work (core/log/features/snapshots/snapshots.ts), so nothing is left to clean up if this agent stops meanwhile.
 */
import { Effect } from "effect"
import { type CommandRefused, implement, invalid, unavailable } from "#core/server/cluster-commands.ts"
import { awaitState, CommitLog } from "#core/log/commit-log.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { logLimits } from "#core/log/limits.ts"
import { type LogState, type TopicState } from "#core/log/state/log-state.ts"
import {
  obstaclesOf,
  partitionCountOf,
  type RequestedTopic,
  type Snapshot,
  type SnapshotRequest
} from "#core/log/features/snapshots/snapshots.ts"
import { findRetainedStarts, type RetentionParts } from "#core/log/upkeep/retention.ts"
import { isInternalTopic } from "#core/model/internal-topics.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { isoTime } from "#core/model/text/formatting.ts"
import { matches } from "../mirror/document/topic-patterns.ts"
import {
  type Created,
  type Creation,
  PENDING_MS_MAX,
  SnapshotCommand,
  type SnapshotRanges,
  type SnapshotSummary,
  type WaitedFor
} from "./snapshot-requests.ts"

export const snapshotHandlers = Effect.gen(function* () {
  const [log, store] = [yield* CommitLog, yield* MetadataStore]
  const { state } = log
  const catchUp = Effect.mapError(log.barrier, unavailable)
  return implement(SnapshotCommand, {
    create: (creation) => Effect.andThen(catchUp, createSnapshot(log, store, creation)),
    list: () => Effect.map(catchUp, () => ({ snapshots: state.snapshots.taken.map((each) => summaryOf(state, each)) })),
    show: Effect.fnUntraced(function* ({ name }) {
      yield* catchUp
      const snapshot = state.snapshots.named(name)
      if (snapshot !== undefined) return rangesOf(state, snapshot)
      return yield* invalid(`there is no snapshot "${name}": it may have expired (see: meridian snapshot list)`)
    }),
    delete: Effect.fnUntraced(function* ({ name }) {
      yield* catchUp
      const snapshot = state.snapshots.named(name)
      if (snapshot === undefined) return { existed: false }
      yield* Effect.mapError(log.submit({ kind: "delete-snapshot", snapshotId: snapshot.snapshotId }), unavailable)
      return { existed: true }
    })
  })
})

const TRANSACTIONAL_IDS_LISTED = 10

/** The log state must be current. A recent snapshot that has the name and the topics is returned unchanged. */
const createSnapshot = Effect.fnUntraced(function* (
  log: CommitLog["Service"],
  store: RetentionParts["store"],
  { name, topics: patterns, ...times }: Creation
): Effect.fn.Return<Created, CommandRefused> {
  const { state } = log
  const topics = findTopics(state, patterns)
  if (typeof topics === "string") return yield* invalid(topics)
  yield* deleteIfExpired(log, name)
  const existed = state.snapshots.named(name) !== undefined
  let waitedFor = NOTHING
  if (!existed) {
    const requested = yield* Effect.forEach(topics, (topic) => requestedTopicOf(log, store, topic))
    waitedFor = yield* awaitSettled(log, yield* request(log, { name, ...times, topics: requested }))
  }
  const snapshot = state.snapshots.named(name)
  if (snapshot === undefined) {
    yield* logEvent("snapshot.timed_out", { snapshot: name, waitMs: times.waitMs, ...waitedFor })
    return { outcome: "timed-out", ...waitedFor }
  }
  const topicIds = new Set(snapshot.topics.map(({ topicId }) => topicId))
  if (topicIds.size !== topics.length || !topics.every(({ topicId }) => topicIds.has(topicId))) {
    return yield* invalid(`snapshot "${name}" already exists with other topics: delete it, or choose another name`)
  }
  // Such a snapshot is that of a periodic job's previous run, and would expire while this run reads it.
  if (existed && snapshot.expiresAtMs - log.databaseMs() < times.ttlMs / 2) {
    return yield* invalid(
      `snapshot "${name}" already exists, and expires in less than half of --ttl: delete it, or choose another name`
    )
  }
  return { outcome: existed ? "existed" : "taken", snapshot: rangesOf(state, snapshot) }
})

/** The sequencer deletes an expired snapshot only at its next retention check, which may be minutes away. */
const deleteIfExpired = Effect.fnUntraced(function* (log: CommitLog["Service"], name: string) {
  const snapshot = log.state.snapshots.named(name)
  if (snapshot === undefined || snapshot.expiresAtMs > log.databaseMs()) return
  yield* log.submit({ kind: "delete-snapshot", snapshotId: snapshot.snapshotId })
  yield* logEvent("snapshot.expired", { snapshot: name })
  yield* log.barrier
}, Effect.mapError(unavailable))

/** Returns the distinct topics that have the names or match the patterns, sorted by name. */
const findTopics = (state: LogState, patterns: ReadonlyArray<string>): OrProblem<ReadonlyArray<TopicState>> => {
  const all = state.topics().map(({ name }) => name)
  // A pattern that matches nothing is reported like an unknown name.
  const names = patterns.flatMap((pattern) => {
    const matched = state.topicByName(pattern) === undefined ? all.filter((name) => matches(pattern, name)) : []
    return matched.length > 0 ? matched : [pattern]
  })
  const topics: Array<TopicState> = []
  for (const name of [...new Set(names)].sort()) {
    const topic = state.topicByName(name)
    if (topic === undefined) return `--topic: there is no topic ${JSON.stringify(truncate(name))}`
    if (isInternalTopic(name)) return `--topic: ${name} is an internal topic, in which Meridian stores no records`
    topics.push(topic)
  }
  const partitionCount = topics.reduce((sum, { partitions }) => sum + partitions.length, 0)
  return partitionCount > logLimits.snapshotPartitionsMax ? fullText(state) : topics
}

/**
 * A snapshot leaves out the records that exist only because an earlier snapshot keeps them. Otherwise snapshots whose
 * lifetimes overlap would keep those records indefinitely, and retention would never delete anything.
 */
const requestedTopicOf = (log: CommitLog["Service"], store: RetentionParts["store"], topic: TopicState) => {
  const { topicId } = topic
  if (!log.state.snapshots.includes(topicId)) return Effect.succeed<RequestedTopic>({ topicId, startOffsets: [] })
  const starts = findRetainedStarts({ store, state: () => log.state, steadyMs: log.steadyMs }, topic)
  return Effect.mapBoth(starts, { onSuccess: (startOffsets) => ({ topicId, startOffsets }), onFailure: unavailable })
}

/** Submits the request, after waiting for other pending snapshots. Returns the id of the snapshot that has the name. */
const request = Effect.fnUntraced(function* (
  log: CommitLog["Service"],
  requested: SnapshotRequest
): Effect.fn.Return<number, CommandRefused> {
  const submit = Effect.mapError(log.submit({ kind: "request-snapshot", ...requested }), unavailable)
  for (;;) {
    const { result, snapshotId } = yield* submit
    switch (result) {
      case "requested":
      case "exists":
        return snapshotId
      case "busy":
        yield* awaitSettled(log, snapshotId)
        continue
      case "full":
        return yield* invalid(fullText(log.state))
      case "unknown-topic":
        return yield* invalid("--topic: one of the topics has just been deleted")
    }
  }
})

const fullText = ({ snapshots }: LogState): string =>
  `a cluster can have ${logLimits.snapshotsMax} snapshots with ${logLimits.snapshotPartitionsMax} partitions in all, ` +
  `and has ${snapshots.taken.length} with ${snapshots.partitionCount}: delete a snapshot, or choose fewer topics`

const NOTHING: WaitedFor = { transactionCount: 0, transactionalIds: [], compactedTopics: [] }

/** Waits until the snapshot is no longer pending, and returns the last obstacles that this agent saw. */
const awaitSettled = Effect.fnUntraced(function* (
  log: CommitLog["Service"],
  snapshotId: number
): Effect.fn.Return<WaitedFor, CommandRefused> {
  const { state } = log
  let waitedFor = NOTHING
  const isSettled = (): boolean => {
    if (state.snapshots.pending?.snapshotId !== snapshotId) return state.seq >= snapshotId
    waitedFor = describeObstacles(state)
    return false
  }
  yield* awaitState(log, isSettled, PENDING_MS_MAX)
  if (!isSettled()) return yield* unavailable("the commit log does not advance: try again")
  return waitedFor
})

const describeObstacles = (state: LogState): WaitedFor => {
  const { producerIds = [], compactedTopicIds = [] } = obstaclesOf(state) ?? {}
  const open = Array.from(producerIds, (producerId) => {
    const producer = state.transactions.ofProducer(producerId)
    return { id: producer?.transactionalId ?? `producer id ${producerId}`, startedSeq: producer?.open?.startedSeq ?? 0 }
  }).sort((left, right) => left.startedSeq - right.startedSeq)
  return {
    transactionCount: open.length,
    transactionalIds: open.slice(0, TRANSACTIONAL_IDS_LISTED).map(({ id }) => truncate(id)),
    compactedTopics: Array.from(compactedTopicIds, (topicId) => state.topicById(topicId)!.name)
  }
}

const headOf = ({ name, takenAtMs, expiresAtMs }: Snapshot) => ({
  name,
  takenAt: isoTime(takenAtMs),
  expiresAt: isoTime(expiresAtMs)
})

const summaryOf = (state: LogState, snapshot: Snapshot): SnapshotSummary => ({
  ...headOf(snapshot),
  topics: snapshot.topics.map(({ topicId }) => state.topicById(topicId)!.name),
  partitionCount: partitionCountOf(snapshot)
})

export const rangesOf = (state: LogState, snapshot: Snapshot): SnapshotRanges => ({
  ...headOf(snapshot),
  topics: snapshot.topics.map(({ topicId, startOffsets, endOffsets }) => {
    const { name, configs } = state.topicById(topicId)!
    const partitions = endOffsets.map((endOffset, partition) => ({
      partition,
      startOffset: startOffsets[partition]!,
      endOffset
    }))
    // A snapshot from before format level 6 does not list its mirror topics.
    const isMirror = snapshot.mirrorTopicIds?.includes(topicId) === true || isMirrored({ configs })
    return { topic: name, isMirror, partitions }
  })
})
