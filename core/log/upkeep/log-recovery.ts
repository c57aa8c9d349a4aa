/**
 * Recovers a log that has lost its newest rows or has a hole. `meridian metadata recover` uses it.
 *
 * The loss is first recorded in the database, which keeps agents from appending during the recovery. Segments whose
 * entries were lost are committed again in creation order, and get new offsets. Every step can be repeated after a
 * crash, because the log recognizes segments that it already has, and the loss is marked as accepted only at the end. A
 * dry run applies the same entries to the log state but writes nothing.
 */
import { Effect, Schema } from "effect"
import { chunksOf } from "effect/Array"
import { type CommitLogError, unavailable } from "../commit-log.ts"
import { assert } from "#core/model/assert.ts"
import { logLimits } from "../limits.ts"
import { type Entropy } from "#core/ports/entropy.ts"
import { type MetadataError, type MetadataStore, type PartitionOffset } from "#core/ports/metadata-store.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import { checkedEntry, type LogState, type PartitionState } from "../state/log-state.ts"
import {
  abortPageKeyOf,
  frontierOf,
  jumpPageKeyOf,
  oldCopyPageKeysOf,
  LAST_MERGE_GENERATION,
  nextGeneration,
  pageKeyOf
} from "../state/generations.ts"
import { type Command, type ResultOf } from "../format/command.ts"
import { packIdOf } from "../features/inline/format.ts"
import { type EndRecoveredTransaction } from "../features/transactions/format.ts"
import { type RewriteStep } from "../features/rewrites/format.ts"
import { type Abandonment } from "../features/risks/segment-risks.ts"
import { type LogEffect } from "../format/effect.ts"
import { migrationOf, needsMigration } from "../migrate/migration.ts"
import { decide } from "../sequencer/decide.ts"
import { cutPagesAfter } from "../tail/bulk-pages.ts"
import { type LogTail } from "../tail/log-tail.ts"
import { PRODUCER_IDS_RESOURCE } from "../state/producer-id-ranges.ts"
import { type IndexFlusher, type IndexFlusherOptions, makeIndexFlusher } from "./index-flusher.ts"
import { buildPack } from "./pack-builder.ts"
import { type SetShareFloors } from "#core/log/features/share-floors/feature.ts"
import { type SetArchive } from "#core/log/features/archive/feature.ts"
import { type Configure } from "#core/log/features/configs/format.ts"
import { buildMoveToBase } from "#core/log/features/producers/feature.ts"
import { type CommitBatches, type CommitSegmentResult } from "#core/log/features/segments/format.ts"
import { type BatchSummary } from "#core/segment/run-summary.ts"
import { type CreatePartitions, type CreateTopic, type RestoreTopic } from "../features/topics/topic-rules.ts"

/** Another process is also appending to the log, the database failed, or a step is not possible. */
export class RecoveryFailed extends Schema.TaggedError<RecoveryFailed>()("RecoveryFailed", {
  message: Schema.String,
  cause: Schema.optional(Schema.Defect())
}) {}

/**
 * The number of epochs that a recovery skips. The lost rows cannot have started this many epochs, because a standby
 * database is only seconds behind.
 */
const EPOCHS_SKIPPED = 10

/** In addition to `logLimits.producerIdsSkipped`, a recovery skips a random number of producer ids, up to 2^36. */
const RANDOM_HEX_DIGITS = 9

/** The sequencer name in the epochs that a recovery starts. */
const HOLDER = "meridian metadata recover"
const HOLDER_WITH_GAPS = `${HOLDER}, with gaps`

/** Returns whether a recovery has written to the log, and no agent has used the log since. */
export const endsWithRecovery = ({ holder }: LogState): boolean =>
  holder?.name === HOLDER || holder?.name === HOLDER_WITH_GAPS

type TopicCommand = CreateTopic | RestoreTopic | CreatePartitions | Configure | SetArchive | SetShareFloors

/**
 * A callback that receives the result that a segment commit would have, and returns the command to commit instead. To
 * accept the result, the callback returns the original command object.
 */
type Amend<E> = (result: CommitSegmentResult) => Effect.Effect<CommitBatches, E>

interface CommitOptions<E> {
  readonly amend?: Amend<E>
  /** The batches that the log must reject. It accepts all other transactional batches without a check. */
  readonly omitted?: ReadonlySet<BatchSummary>
  /** The transactions that end right after the segment, in the same entry. */
  readonly after?: ReadonlyArray<EndRecoveredTransaction>
}

export interface LogRecovery {
  /**
   * Starts an epoch that has no agent as its sequencer, and that is later than all epochs in the lost rows. An agent
   * that was paused during the loss can then be recognized by its older epoch. This step also skips the producer ids
   * that lost entries may have allocated, and migrates an old backup.
   */
  readonly begin: Effect.Effect<void, RecoveryFailed>
  /**
   * Records in the log that the recovered records have gaps, so that a jump in a producer's sequence numbers does not
   * necessarily mean that a batch was rejected. A recovery that is stopped and run again needs this fact.
   */
  readonly noteGaps: Effect.Effect<void, RecoveryFailed>
  readonly hasGaps: () => boolean
  /** Whether an earlier invocation has started to recover this log, and no agent has used the log since. */
  readonly isResumed: boolean
  /**
   * Returns whether the recovery, in dry-run mode, has dropped the location of this offset from memory. Dry-run mode
   * writes no index pages, so the offset can then no longer be looked up.
   */
  readonly isDropped: (partition: PartitionState, offset: number) => boolean
  /** Commits a segment. If there are too many runs in memory, it first moves them to index pages. */
  readonly commit: <E = never>(
    command: CommitBatches,
    options?: CommitOptions<E>
  ) => Effect.Effect<CommitSegmentResult, E | RecoveryFailed>
  /**
   * Commits segments in one entry, stopping before the first segment that has a rejected batch. Returns how many it
   * committed.
   */
  readonly commitAccepted: (commands: ReadonlyArray<CommitBatches>) => Effect.Effect<number, RecoveryFailed>
  /** Ends transactions in as few entries as possible. Each transaction ends in one entry. */
  readonly endTransactions: (commands: ReadonlyArray<EndRecoveredTransaction>) => Effect.Effect<void, RecoveryFailed>
  readonly expireTransactionalIds: (transactionalIds: ReadonlyArray<string>) => Effect.Effect<void, RecoveryFailed>
  /** Submits a topic change again that was in the lost part of the log. */
  readonly submit: <C extends TopicCommand>(command: C) => Effect.Effect<ResultOf<C>, RecoveryFailed>
  /** Records lost offsets. Returns false if the log has no room for them. */
  readonly abandon: (abandonment: Abandonment) => Effect.Effect<boolean, RecoveryFailed>
  /** Appends one step of a rewrite. It fails if the log does not accept the step. */
  readonly step: (step: RewriteStep) => Effect.Effect<void, RecoveryFailed>
  /** Moves all runs into index pages and all segments into lists. */
  readonly flush: Effect.Effect<void, RecoveryFailed>
  /** Packs all inline runs, and writes a checkpoint so that agents do not replay the recovery's entries. */
  readonly checkpoint: Effect.Effect<void, RecoveryFailed>
}

/**
 * Deletes the rows after a hole in the log, and returns how many it deleted. It also deletes the index pages that the
 * remaining rows do not refer to. Pages are written with put-if-absent, so a page of the lost log would displace the
 * recovered log's page at the same offset, which may be longer or describe other records. The same applies to the chunks
 * of incomplete checkpoints.
 */
export const cutAfter = Effect.fnUntraced(function* (
  store: MetadataStore["Service"],
  { state }: LogTail
): Effect.fn.Return<number, MetadataError> {
  const partitions = state.storedTopics().flatMap((topic) => topic.partitions)
  yield* cutPages(store, state, partitions)
  const incomplete = { shard: state.shard, before: Number.MAX_SAFE_INTEGER, which: "incomplete" } as const
  yield* Effect.repeat(store.deleteCheckpoints(incomplete), { until: (deleted) => deleted === 0 })
  for (let deleted = 0; ;) {
    const some = yield* store.cut({ shard: state.shard, after: state.seq })
    if (some === 0) return deleted
    deleted += some
  }
})

const cutPages = (
  store: MetadataStore["Service"],
  state: LogState,
  partitions: ReadonlyArray<PartitionState>
): Effect.Effect<void, MetadataError> =>
  Effect.forEach(
    chunksOf(partitions, logLimits.recoveryPartitionsPerRead),
    (some) =>
      cutPagesAfter(
        store,
        some.flatMap((partition) => pageEndsOf(state, partition))
      ),
    { discard: true }
  )

/** Returns each key under which the partition may have pages, and the offset at which those pages must end. */
const pageEndsOf = ({ offsetMaps }: LogState, state: PartitionState): ReadonlyArray<PartitionOffset> => {
  const { topic, partition, residentOffset: offset } = state
  const { topicId } = topic
  return [
    { topicId, partition, offset },
    { ...abortPageKeyOf(topicId, partition), offset: state.transactions?.aborts.pagedOffset ?? 0 },
    { ...jumpPageKeyOf(topicId, partition), offset: offsetMaps.get(topicId, partition).nextPage },
    ...oldCopyPageKeysOf(topicId, partition).map((key) => ({ ...key, offset })),
    // Delete the pages of unfinished rewrites. If the entry that sealed a rewrite was lost, that rewrite's pages would
    // conflict with those of the next rewrite. If the entry survived, the pages are written again.
    ...Array.from(generationsAtWork(state), (generation) => ({
      ...pageKeyOf(topicId, partition, generation),
      offset: frontierOf(state, generation)
    }))
  ]
}

/**
 * The number of new compaction generations whose index pages a recovery deletes. The lost entries must have started
 * fewer compaction passes than this.
 */
const PASSES_LOST = 3

const generationsAtWork = (partition: PartitionState): ReadonlySet<number> =>
  new Set([
    ...Array.from({ length: LAST_MERGE_GENERATION }, (_, index) => index + 1),
    // A move extends a rewritten range, or replaces it with the next higher generation.
    ...partition.rewrittenRanges.flatMap(({ generation }) => [generation, generation + 1]),
    ...Array.from({ length: 1 + PASSES_LOST }, (_, index) => nextGeneration(partition) - 1 + index)
  ])

interface RecoveryParts {
  readonly store: MetadataStore["Service"]
  /** The tail must have applied the whole log. */
  readonly tail: LogTail
  readonly entropy: Entropy["Service"]
  readonly region: string
  /** The maximum number of runs in an index page. It must be the same value that the agents use. */
  readonly pageRuns?: number
  /** The bucket set of packs. */
  readonly bucketSet: string
  /** Writes a segment to a quorum of its buckets, and returns their names. In dry-run mode it must write nothing. */
  readonly writeSegment: (
    address: SegmentAddress,
    bytes: Buffer
  ) => Effect.Effect<ReadonlyArray<string>, RecoveryFailed>
  readonly isDryRun: boolean
}

export const makeLogRecovery = (parts: RecoveryParts): LogRecovery => {
  // Flush only when there are too many runs in memory.
  const flusher = makeRecoveryFlusher(parts, { maxMs: Infinity, keepEntries: Infinity })
  const droppedFrom: DroppedFrom = new Map()
  const room = Effect.gen(function* () {
    if (isFull(parts) || parts.tail.state.unpacked.byteLength >= logLimits.packBytes) yield* packAll(parts)
    yield* parts.isDryRun ? dropRuns(parts, droppedFrom) : makeRoom(parts, flusher)
  })
  return {
    begin: begin(parts),
    noteGaps: Effect.suspend(() =>
      hasGaps(parts) ? Effect.void : append(parts, [{ kind: "epoch-begun", holder: holderOf(parts, HOLDER_WITH_GAPS) }])
    ),
    hasGaps: () => hasGaps(parts),
    isResumed: endsWithRecovery(parts.tail.state),
    isDropped: (partition, offset) =>
      (droppedFrom.get(partition) ?? Infinity) <= offset && offset < partition.residentOffset,
    commit: (command, options = {}) => Effect.andThen(room, commit(parts, command, options)),
    commitAccepted: (commands) => Effect.andThen(room, commitAccepted(parts, commands)),
    endTransactions: (commands) =>
      Effect.forEach(splitIntoEntries(commands), (some) => Effect.andThen(room, endTransactions(parts, some)), {
        discard: true
      }),
    expireTransactionalIds: (transactionalIds) =>
      Effect.asVoid(
        Effect.suspend(() =>
          submit(parts, { kind: "expire-transactional-ids", transactionalIds, seenSeq: parts.tail.state.seq })
        )
      ),
    submit: (command) => Effect.andThen(room, changeTopic(parts, command)),
    abandon: (abandonment) =>
      Effect.suspend(() => {
        const { seq: seenSeq, abandoned } = parts.tail.state
        const command = { kind: "abandon-region", seenSeq, seenCount: abandoned.all.length, abandonment } as const
        return Effect.map(submit(parts, command), ({ result }) => result === "abandoned")
      }),
    step: (step) =>
      Effect.flatMap(submit(parts, { kind: "rewrite", step }), ({ result }) =>
        result === "done"
          ? Effect.void
          : Effect.fail(
              new RecoveryFailed({ message: `the log rejects step ${step.name} of plan ${step.planId}: ${result}` })
            )
      ),
    flush: flush(parts),
    checkpoint: checkpoint(parts, flusher)
  }
}

const append = Effect.fnUntraced(function* (
  { store, tail, entropy, isDryRun }: RecoveryParts,
  effects: ReadonlyArray<LogEffect>
) {
  const { state } = tail
  const isKept = effects[0]?.kind === "epoch-begun"
  const epoch = isKept ? state.epoch + 1 : state.epoch
  const row = {
    shard: state.shard,
    seq: state.seq + 1,
    epoch,
    nonce: entropy.uuid(),
    prevNonce: state.nonce,
    isKept,
    entry: checkedEntry(state, effects, epoch)
  }
  const outcome = isDryRun ? undefined : yield* Effect.mapError(store.append(row), toFailure)
  if (outcome === "taken")
    return yield* Effect.fail(new RecoveryFailed({ message: "another process is also appending to the log" }))
  tail.applyRows([row])
})

const hasGaps = ({ tail }: RecoveryParts): boolean => tail.state.holder?.name === HOLDER_WITH_GAPS

const holderOf = ({ entropy, region }: RecoveryParts, name: string) => ({ name, session: entropy.uuid(), region })

const begin = Effect.fnUntraced(function* (parts: RecoveryParts) {
  const holder = holderOf(parts, hasGaps(parts) ? HOLDER_WITH_GAPS : HOLDER)
  for (let epochs = 1; epochs < EPOCHS_SKIPPED; epochs += 1) yield* append(parts, [{ kind: "epoch-begun", holder }])
  // Skip a random number of extra ids. The same backup may have been recovered before, and producers may still be using
  // the ids that were allocated after that earlier recovery.
  const randomCount = Number.parseInt(holder.session.slice(-RANDOM_HEX_DIGITS), 16)
  const skipped = buildIdSkips(parts.tail.state, logLimits.producerIdsSkipped + randomCount)
  yield* append(parts, [{ kind: "epoch-begun", holder }, ...skipped, ...migrationOf(parts.tail.state)])
})

/** If the backup's producer ids have not moved to the cluster's base, the lost rows may have moved them. */
const buildIdSkips = (state: LogState, count: number): ReadonlyArray<LogEffect> => {
  const { clusterId, nextProducerId: first } = state
  const skip = { kind: "producer-ids-allocated", first, count } as const
  if (state.configsOf(PRODUCER_IDS_RESOURCE).size > 0) return [skip]
  const ambiguous = needsMigration(state) ? [skip] : []
  const { effects, base } = buildMoveToBase({ clusterId, nextProducerId: first + ambiguous.length * count })
  return [...ambiguous, ...effects, { ...skip, first: base }]
}

const commit = Effect.fnUntraced(function* <E>(
  parts: RecoveryParts,
  command: CommitBatches,
  { amend, omitted = new Set(), after = [] }: CommitOptions<E>
) {
  const { state } = parts.tail
  // Decide the command at the segment's creation time, so that it is not rejected as too late.
  const options = { nowMs: Math.max(command.createdAtMs, state.timeMs), isRecovery: true, omitted }
  const first = decide(state, [command, ...after], options)
  const amended = amend === undefined ? command : yield* amend(first.results[0] as CommitSegmentResult)
  const { results, effects } = amended === command ? first : decide(state, [amended, ...after], options)
  yield* append(parts, effects)
  return results[0] as CommitSegmentResult
})

const commitAccepted = Effect.fnUntraced(function* (parts: RecoveryParts, commands: ReadonlyArray<CommitBatches>) {
  const { state } = parts.tail
  const decideAll = (some: ReadonlyArray<CommitBatches>) =>
    decide(state, some, { nowMs: Math.max(some.at(-1)!.createdAtMs, state.timeMs), isRecovery: true })
  const all = decideAll(commands)
  const rejected = (all.results as ReadonlyArray<CommitSegmentResult>).findIndex(({ runs }) =>
    runs.some((batches) => batches.some(({ result }) => result !== "accepted"))
  )
  if (rejected === 0) return 0
  yield* append(parts, rejected < 0 ? all.effects : decideAll(commands.slice(0, rejected)).effects)
  return rejected < 0 ? commands.length : rejected
})

const splitIntoEntries = (
  commands: ReadonlyArray<EndRecoveredTransaction>
): ReadonlyArray<ReadonlyArray<EndRecoveredTransaction>> => {
  const entries: Array<Array<EndRecoveredTransaction>> = []
  let markers = Infinity
  for (const command of commands) {
    markers += command.partitions.length
    if (markers > logLimits.markersPerEntry || entries.at(-1)!.length === logLimits.commandsPerEntry) {
      entries.push([])
      markers = command.partitions.length
    }
    entries.at(-1)!.push(command)
  }
  return entries
}

const endTransactions = Effect.fnUntraced(function* (
  parts: RecoveryParts,
  commands: ReadonlyArray<EndRecoveredTransaction>
) {
  const { state } = parts.tail
  const { effects } = decide(state, commands, { nowMs: state.timeMs, isRecovery: true })
  if (effects.length > 0) yield* append(parts, effects)
})

/** Moves all inline runs to the buckets. No agent does so during a recovery, and an index flush waits for them. */
const packAll = Effect.fnUntraced(function* (parts: RecoveryParts) {
  const { tail, entropy, bucketSet } = parts
  const { state } = tail
  for (const { segmentId, bytes, ...address } of state.unpacked.deferred.values()) {
    const ackedBuckets = yield* parts.writeSegment({ segmentId, ...address }, Buffer.from(bytes))
    yield* submit(parts, { kind: "confirm-pack", segmentId, ackedBuckets })
  }
  while (state.unpacked.entries.length > 0) {
    const address = { segmentId: packIdOf(entropy.uuid()), createdAtMs: state.timeMs, bucketSet }
    const { pack, chunks } = buildPack(state, address)
    const ackedBuckets = chunks.length === 0 ? [] : yield* parts.writeSegment(address, Buffer.concat(chunks))
    const { result } = yield* submit(parts, { kind: "pack-runs", pack: { ...pack, ackedBuckets } })
    assert(result === "packed", `the log must accept the pack of a recovery, but the result is ${result}`)
  }
})

/**
 * Decides and appends a command without advancing the log's time. A later time could make the remaining segments too
 * old to be committed.
 */
const submit = <C extends Command>(
  parts: RecoveryParts,
  command: C,
  databaseMs = Infinity
): Effect.Effect<ResultOf<C>, RecoveryFailed> =>
  Effect.suspend(() => {
    const { state } = parts.tail
    // A topic must be pinned even if the restored log has its region as evacuated (placement-rules.ts).
    const isRecovery = command.kind === "configure"
    const { results, effects } = decide(state, [command], { nowMs: state.timeMs, databaseMs, isRecovery })
    return Effect.as(effects.length === 0 ? Effect.void : append(parts, effects), results[0] as ResultOf<C>)
  })

const changeTopic = Effect.fnUntraced(function* <C extends TopicCommand>(parts: RecoveryParts, command: C) {
  if (command.kind !== "create-topic" && command.kind !== "restore-topic" && command.kind !== "create-partitions")
    return yield* submit(parts, command)
  const { state } = parts.tail
  const known = state.storedTopicById(command.topicId)?.partitions.length ?? 0
  // The lost rows restored the topic within its grace period, but the log's time may now be past that period. The
  // command is therefore decided at a time within the period.
  const result = yield* submit(parts, command, (state.keptTopics.get(command.topicId)?.untilMs ?? Infinity) - 1)
  // After a hole in the log, the database may still have index pages of the new partitions.
  const added = parts.isDryRun ? [] : (state.topicById(command.topicId)?.partitions.slice(known) ?? [])
  yield* Effect.mapError(cutPages(parts.store, state, added), toFailure)
  return result
})

const makeRecoveryFlusher = (parts: RecoveryParts, options: Omit<IndexFlusherOptions, "homeRegion">): IndexFlusher => {
  const { store, region, pageRuns = logLimits.indexPageRuns } = parts
  const { state } = parts.tail
  return makeIndexFlusher({
    store,
    shard: state.shard,
    state: () => state,
    submit: (command) => Effect.mapError(submit(parts, command), (cause) => unavailable("indefinite", cause)),
    options: { homeRegion: region, pageRuns, residentRunsMax: logLimits.residentRunsMax, ...options }
  })
}

/**
 * Flushes while there are too many runs in memory. The flusher also writes checkpoints and trims the log, so an
 * interrupted recovery resumes quickly.
 */
const makeRoom = (parts: RecoveryParts, flusher: IndexFlusher): Effect.Effect<void, RecoveryFailed> =>
  flushWhile(flusher, () => isFull(parts))

const isFull = ({ tail }: RecoveryParts): boolean => tail.state.residentRuns >= logLimits.residentRunsMax

/** For each partition, the first offset of the runs that were dropped from memory in dry-run mode. */
type DroppedFrom = Map<PartitionState, number>

/** In dry-run mode, the recovery cannot write index pages, so it drops all runs when there are too many in memory. */
const dropRuns = Effect.fnUntraced(function* (parts: RecoveryParts, droppedFrom: DroppedFrom) {
  if (!isFull(parts)) return
  const { state } = parts.tail
  for (const partition of state.storedTopics().flatMap((topic) => topic.partitions)) {
    if (!droppedFrom.has(partition)) droppedFrom.set(partition, partition.residentOffset)
  }
  yield* submit(parts, { kind: "indexed", throughSeq: state.seq })
})

const flush = Effect.fnUntraced(function* (parts: RecoveryParts) {
  const { state } = parts.tail
  yield* packAll(parts)
  yield* flushWhile(
    makeRecoveryFlusher(parts, { maxMs: 0 }),
    () => state.residentRuns + state.rewrites.unlisted.length > 0
  )
})

const checkpoint = Effect.fnUntraced(function* (parts: RecoveryParts, flusher: IndexFlusher) {
  const { state } = parts.tail
  yield* packAll(parts)
  // Chunks are written with put-if-absent, so pass any seq at which the lost log has left a checkpoint.
  const stored = yield* Effect.mapError(parts.store.checkpoints(state.shard), toFailure)
  while (stored.some(({ seq }) => seq === state.seq)) yield* append(parts, [])
  if (yield* Effect.mapError(flusher.checkpoint, toFailure)) return
  return yield* new RecoveryFailed({ message: "the checkpoint cannot be read back: run the recovery again" })
})

const flushWhile = Effect.fnUntraced(function* (flusher: IndexFlusher, isDue: () => boolean) {
  for (let windows = 0; isDue(); windows += 1) {
    assert(windows < WINDOWS_IN_MEMORY_MAX, "runs must leave memory when their window is flushed")
    yield* Effect.mapError(flusher.runOnce, toFailure)
  }
})

/**
 * Two flushes always empty the memory: the first covers the entries up to `indexedAtSeq`, and the second covers all
 * later entries.
 */
const WINDOWS_IN_MEMORY_MAX = 2

const toFailure = (error: MetadataError | CommitLogError): RecoveryFailed =>
  new RecoveryFailed({ message: error.message, cause: error })
