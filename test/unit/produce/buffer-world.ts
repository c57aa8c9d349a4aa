// A segment buffer on the test clock. The test completes its writes to the store and its commits to the log.
import { Context, Deferred, Effect, Layer } from "effect"
import { TestClock } from "effect/testing"
import { WrittenSegments } from "#core/fetch/cache/written-segments.ts"
import { produceLimits } from "#core/produce/limits.ts"
import { type BatchOutcome } from "#core/produce/produced-batch.ts"
import { SegmentBuffer } from "#core/produce/segment-buffer.ts"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"
import { CommitLog, type CommitLogError } from "#core/log/commit-log.ts"
import { createLogState } from "#core/log/state/log-state.ts"
import { type BatchResult } from "#core/log/format/batch-result.ts"
import { Entropy } from "#core/ports/entropy.ts"
import { QuorumNotReached, SegmentStore, type SegmentWritten } from "#core/ports/segment-store.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { unpublishedMetrics } from "../../fakes/stand-in-layers.ts"
import { type CommitSegment } from "#core/log/features/segments/format.ts"

const LOG_TIME_MS = 1_750_000_000_000
export const TOPIC = "a".repeat(32)
export const PURGED = "9".repeat(32)
export const BATCH = buildBatch({ records: [{ key: null, value: Buffer.alloc(1_000), timestampMs: 1 }] })

export const pending = (
  partition: number,
  timestampType: "create" | "append" = "create",
  producerId = -1,
  baseSequence = -1
): SegmentBatch => ({
  topicId: TOPIC,
  partition,
  timestampType,
  batch: BATCH,
  summary: { offsetCount: 1, maxTimestampMs: 1, producerId, producerEpoch: -1, baseSequence }
})

export interface Write {
  readonly segmentId: string
  readonly bucketSet: string
  readonly bytes: number
  readonly done: Deferred.Deferred<SegmentWritten, QuorumNotReached>
}
export interface Commit {
  readonly command: CommitSegment
  readonly done: Deferred.Deferred<void, CommitLogError>
}

export interface SetUp extends Partial<typeof DEFAULTS> {
  readonly result?: BatchResult
  /** The results of the first commits, which override `result`. */
  readonly results?: ReadonlyArray<BatchResult>
  readonly lease?: CommitLog["Service"]["lease"]
  /** The state of the topic `TOPIC`. */
  readonly topic?: object
  readonly isForMirrors?: boolean
  readonly nowMs?: () => number
}

export const DEFAULTS = {
  segmentBytes: 1_000_000,
  flushIntervalMs: 250,
  putBudgetPerSecond: 0,
  flushEarlyPercent: 0,
  flushRunsPerSecond: 50_000,
  segmentsInFlight: 4,
  inlineBytesPerSecond: 1_000_000,
  inlineBatchesPerSecond: 1_000,
  checkInline: () => undefined
}

export const setUp = (options: SetUp) =>
  Effect.gen(function* () {
    const writes: Array<Write> = []
    const commits: Array<Commit> = []
    let ids = 0
    let nextOffset = 0
    const configs = new Map<string, ReadonlyMap<string, string>>()
    const storedTopicById = (topicId: string) =>
      topicId === PURGED ? undefined : { configs: configs.get(topicId) ?? new Map() }
    const partitions = [{ highWatermark: 1, expectedSequence: () => undefined }]
    const topicById = (topicId: string) => {
      const stored = storedTopicById(topicId)
      return stored && Object.assign((topicId === TOPIC && options.topic) || { partitions }, stored)
    }
    const place = (topicId: string, placement: string) =>
      configs.set(topicId, new Map([["meridian.placement", placement]]))
    const makeInline = (topicId: string) => configs.set(topicId, new Map([["meridian.inline", "true"]]))
    const store = Layer.succeed(SegmentStore, {
      write: (address, chunks) =>
        Effect.suspend(() => {
          const bytes = chunks.reduce((sum, chunk) => sum + chunk.length, 0)
          const done = Deferred.makeUnsafe<SegmentWritten, QuorumNotReached>()
          writes.push({ segmentId: address.segmentId, bucketSet: address.bucketSet, bytes, done })
          return Deferred.await(done)
        }),
      read: () => Effect.die("not read")
    })
    const state = Object.assign(createLogState(0), { storedTopicById, topicById, formatLevel: 5 })
    const listeners = new Set<Parameters<CommitLog["Service"]["onApplied"]>[0]>()
    const log = Layer.succeed(CommitLog, {
      submit: ((command: CommitSegment) =>
        Effect.suspend(() => {
          const done = Deferred.makeUnsafe<void, CommitLogError>()
          commits.push({ command, done })
          return Effect.as(Deferred.await(done), {
            runs: command.runs.map((run) =>
              run.batches.map(() => ({
                result: options.results?.[commits.length - 1] ?? options.result ?? "accepted",
                baseOffset: nextOffset++,
                appendTimeMs: -1
              }))
            )
          })
        })) as never,
      state,
      nowMs: options.nowMs ?? (() => LOG_TIME_MS),
      databaseMs: () => LOG_TIME_MS,
      steadyMs: () => LOG_TIME_MS,
      lease: options.lease ?? { isValid: () => true, renew: Effect.void },
      onApplied: (listener) => (listeners.add(listener), () => void listeners.delete(listener))
    })
    const entropy = Layer.succeed(Entropy, { uuid: () => (++ids).toString(16).padStart(32, "0") })
    /** The ids of the segments that were copied into the read cache. */
    const kept: Array<string> = []
    const cache = Layer.succeed(WrittenSegments, {
      segmentIdOf: (random) => random,
      keep: ({ segmentId }) => void kept.push(segmentId)
    })
    const layerOf = options.isForMirrors === true ? SegmentBuffer.layerForMirrors : SegmentBuffer.layerForClients
    const layer = layerOf({ ...DEFAULTS, ...options })
    const built = yield* Layer.build(Layer.provide(layer, [store, log, entropy, cache, unpublishedMetrics]))
    const buffer = Context.get(built, SegmentBuffer)
    const append = (...batches: ReadonlyArray<SegmentBatch>) => {
      const outcome: { value?: ReadonlyArray<BatchOutcome> } = {}
      buffer.append(batches, (outcomes) => (outcome.value = outcomes))
      return outcome
    }
    /** Lets everything run that can run without time passing. */
    const settleNow = Effect.repeat(TestClock.adjust(0), { times: 10 })
    /** Without a flush interval, this also lets a segment's wait for further requests end. */
    const groupMs = options.flushIntervalMs === 0 ? produceLimits.groupFlushMs : 0
    const settle = Effect.all([settleNow, TestClock.adjust(groupMs), settleNow])
    const written = (index: number) => Deferred.succeed(writes[index]!.done, { ackedBuckets: ["a", "b"] })
    /** Each of these steps settles afterwards. */
    const step = (complete: (index: number) => Effect.Effect<unknown>) => (index: number) =>
      Effect.suspend(() => Effect.andThen(complete(index), settle))
    const steps = {
      send: (...batches: ReadonlyArray<SegmentBatch>) => Effect.suspend(() => Effect.as(settle, append(...batches))),
      write: step(written),
      fail: step((index) => Deferred.fail(writes[index]!.done, quorumNotReached(writes[index]!))),
      commit: step((index) => Deferred.succeed(commits[index]!.done, undefined))
    }
    const committedIds = () => commits.map(({ command }) => command.segmentId)
    const seen = { state, configs, writes, kept, commits, committedIds, listeners }
    return { ...seen, ...steps, append, place, makeInline, buffer, settle, settleNow, written }
  })

export const quorumNotReached = ({ segmentId }: Write): QuorumNotReached =>
  new QuorumNotReached({ segmentId, needed: 2, acked: [], failures: [] })

export const offsetsOf = ({ value }) => value?.map(({ baseOffset }) => baseOffset)
