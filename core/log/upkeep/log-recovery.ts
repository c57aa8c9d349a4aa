/**
 * Continues a log that has lost its newest rows or has a hole, while no agent runs. `meridian metadata rebuild` and
 * `recover` use it.
 *
 * Commands are decided by the sequencer's ordinary rules, at the log's time instead of the current one. Every step can be
 * repeated after a crash, because the log recognizes segments that it already has. A dry run applies the same entries to
 * the log state but writes nothing.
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
import { type LogEffect } from "../format/effect.ts"
import { hasFeature } from "#core/log/format/format-level.ts"
import { migrationOf } from "../migrate/migration.ts"
import { decide } from "../sequencer/decide.ts"
import { cutPagesAfter } from "../tail/bulk-pages.ts"
import { type LogTail } from "../tail/log-tail.ts"
import { PRODUCER_IDS_RESOURCE } from "../state/producer-id-ranges.ts"
import { type IndexFlusher, makeIndexFlusher } from "./index-flusher.ts"
import { buildPack } from "./pack-builder.ts"
import { buildMoveToBase } from "#core/log/features/producers/feature.ts"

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

export interface DecidedCommands<C extends Command> {
  readonly results: ReadonlyArray<ResultOf<C>>
  /** Appends the commands' entry. Nothing else may be appended first. */
  readonly append: Effect.Effect<void, RecoveryFailed>
}

export type LogRecovery = Readonly<ReturnType<typeof makeLogRecovery>>

/**
 * Deletes the rows after a hole in the log, and returns how many it deleted. It also deletes the index pages that the
 * remaining rows do not refer to. Pages are written with put-if-absent, so a page of the lost log would displace the
 * recovered log's page at the same offset, which may be longer or describe other records. The same applies to the chunks
 * of incomplete checkpoints.
 */
export const cutAfter = Effect.fnUntraced(function* (
  store: MetadataStore["Service"],
  { state }: LogTail,
  onProgress?: OnProgress
): Effect.fn.Return<number, MetadataError> {
  const partitions = state.storedTopics().flatMap((topic) => topic.partitions)
  yield* cutPages(store, state, partitions, onProgress)
  const incomplete = { shard: state.shard, before: Number.MAX_SAFE_INTEGER, which: "incomplete" } as const
  yield* Effect.repeat(store.deleteCheckpoints(incomplete), { until: (deleted) => deleted === 0 })
  for (let deleted = 0; ;) {
    const some = yield* store.cut({ shard: state.shard, after: state.seq })
    if (some === 0) return deleted
    deleted += some
  }
})

type OnProgress = (done: number, total: number) => void

const cutPages = (
  store: MetadataStore["Service"],
  state: LogState,
  partitions: ReadonlyArray<PartitionState>,
  onProgress?: OnProgress
): Effect.Effect<void, MetadataError> =>
  Effect.forEach(
    chunksOf(partitions, logLimits.recoveryPartitionsPerRead),
    (some, index) => {
      onProgress?.(index * logLimits.recoveryPartitionsPerRead, partitions.length)
      const ends = some.flatMap((partition) => pageEndsOf(state, partition))
      return cutPagesAfter(store, ends)
    },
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

export const makeLogRecovery = (parts: RecoveryParts) => {
  const flusher = makeRecoveryFlusher(parts)
  const room = Effect.gen(function* () {
    if (flusher.isFull() || parts.tail.state.unpacked.byteLength >= logLimits.packBytes) yield* packAll(parts)
    yield* parts.isDryRun ? dropRuns(parts, flusher) : makeRoom(flusher)
  })
  const decideWithRoom = <C extends Command>(commands: ReadonlyArray<C>, atMs?: number) =>
    Effect.map(room, () => decideEntry(parts, commands, atMs))
  const submitAll = <C extends Command>(commands: ReadonlyArray<C>) =>
    Effect.flatMap(decideWithRoom(commands), (decided) => Effect.as(decided.append, decided.results))
  return {
    /**
     * Starts an epoch that has no agent as its sequencer, and that is later than all epochs in the lost rows. An agent
     * that was paused during the loss can then be recognized by its older epoch. This step also skips the producer ids
     * that lost entries may have allocated, and migrates an old backup.
     */
    begin: begin(parts),
    /**
     * Decides commands that fit into one entry. The log's time advances only up to `atMs`, because a later time could make
     * the remaining segments too old to be committed.
     */
    decide: decideWithRoom,
    /** Decides and appends commands that fit into one entry. */
    submitAll,
    submit: <C extends Command>(command: C) => Effect.map(submitAll([command]), (results) => results[0]!),
    /** Deletes the index pages that the lost rows have left for partitions which are created again. */
    clearPages: (partitions: ReadonlyArray<PartitionState>): Effect.Effect<void, RecoveryFailed> =>
      parts.isDryRun ? Effect.void : Effect.mapError(cutPages(parts.store, parts.tail.state, partitions), toFailure),
    /** Packs all inline runs, and writes a checkpoint so that agents do not replay the recovery's entries. */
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
  const { shard, seq, nonce: prevNonce } = state
  const nonce = entropy.uuid()
  const row = { shard, seq: seq + 1, epoch, nonce, prevNonce, isKept, entry: checkedEntry(state, effects, epoch) }
  const outcome = isDryRun ? undefined : yield* Effect.mapError(store.append(row), toFailure)
  if (outcome === "taken") return yield* new RecoveryFailed({ message: "another process is also appending to the log" })
  tail.applyRows([row])
})

const begin = Effect.fnUntraced(function* (parts: RecoveryParts) {
  const holder = { name: HOLDER, session: parts.entropy.uuid(), region: parts.region }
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
  const ambiguous = hasFeature(state, "switchedProducers") ? [] : [skip]
  const { effects, base } = buildMoveToBase({ clusterId, nextProducerId: first + ambiguous.length * count })
  return [...ambiguous, ...effects, { ...skip, first: base }]
}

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

const decideEntry = <C extends Command>(
  parts: RecoveryParts,
  commands: ReadonlyArray<C>,
  atMs = 0
): DecidedCommands<C> => {
  const { state } = parts.tail
  const { results, effects } = decide(state, commands, { nowMs: Math.max(atMs, state.timeMs) })
  return {
    results: results as ReadonlyArray<ResultOf<C>>,
    append: effects.length === 0 ? Effect.void : append(parts, effects)
  }
}

const submit = <C extends Command>(parts: RecoveryParts, command: C): Effect.Effect<ResultOf<C>, RecoveryFailed> =>
  Effect.suspend(() => {
    const decided = decideEntry(parts, [command])
    return Effect.as(decided.append, decided.results[0]!)
  })

/** It flushes only when there are too many runs in memory. */
const makeRecoveryFlusher = (parts: RecoveryParts): IndexFlusher => {
  const { store, region, pageRuns = logLimits.indexPageRuns } = parts
  const { state } = parts.tail
  const { residentRunsMax } = logLimits
  return makeIndexFlusher({
    store,
    shard: state.shard,
    state: () => state,
    submit: (command) => Effect.mapError(submit(parts, command), (cause) => unavailable("indefinite", cause)),
    options: { homeRegion: region, pageRuns, residentRunsMax, maxMs: Infinity, keepEntries: Infinity }
  })
}

/**
 * Flushes while there are too many runs in memory. The flusher also writes checkpoints and trims the log, so an
 * interrupted recovery resumes quickly.
 */
const makeRoom = Effect.fnUntraced(function* (flusher: IndexFlusher) {
  for (let windows = 0; flusher.isFull(); windows += 1) {
    assert(windows < WINDOWS_IN_MEMORY_MAX, "runs must leave memory when their window is flushed")
    yield* Effect.mapError(flusher.runOnce, toFailure)
  }
})

/** A dry run cannot write index pages, so it drops all runs when there are too many in memory. */
const dropRuns = (parts: RecoveryParts, flusher: IndexFlusher): Effect.Effect<unknown, RecoveryFailed> =>
  flusher.isFull() ? submit(parts, { kind: "indexed", throughSeq: parts.tail.state.seq }) : Effect.void

const checkpoint = Effect.fnUntraced(function* (parts: RecoveryParts, flusher: IndexFlusher) {
  const { state } = parts.tail
  yield* packAll(parts)
  // Chunks are written with put-if-absent, so pass any seq at which the lost log has left a checkpoint.
  const stored = yield* Effect.mapError(parts.store.checkpoints(state.shard), toFailure)
  while (stored.some(({ seq }) => seq === state.seq)) yield* append(parts, [])
  if (yield* Effect.mapError(flusher.checkpoint, toFailure)) return
  return yield* new RecoveryFailed({ message: "the checkpoint cannot be read back: run the recovery again" })
})

/**
 * Two flushes always empty the memory: the first covers the entries up to `indexedAtSeq`, and the second covers all
 * later entries.
 */
const WINDOWS_IN_MEMORY_MAX = 2

const toFailure = (error: MetadataError | CommitLogError): RecoveryFailed =>
  new RecoveryFailed({ message: error.message, cause: error })
