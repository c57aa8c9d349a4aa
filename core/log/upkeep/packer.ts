/**
 * Moves inline runs from the log to the buckets (features/inline/format.ts). Every agent starts this task, but only the
 * acting sequencer's agent writes packs.
 *
 * After an idle period, the first inline runs are packed immediately, because a database that loses rows also loses
 * the runs that are not packed yet. Later packs follow at most once per `logLimits.packIntervalMs` if markers are
 * waiting, and otherwise once per `logLimits.recordPackIntervalMs`. A pack does not wait if it is full, or if the
 * previous pack had to end early. A cluster without inline runs writes nothing.
 *
 * If a write fails while the next index flush is waiting for a pack, the packer defers that window's packs. It writes
 * deferred packs before any new pack, oldest first, so that a salvage finds no gap between the packs in the buckets.
 *
 * The packer has no state that a successor would need. Each attempt builds a new segment from the log state, and the
 * sequencer accepts only a pack that starts at the oldest unpacked entry and is within the orphan horizon. A crash, a
 * pause or a second packer therefore leaves at most an orphan, which scrub deletes.
 */
import { Effect, Latch, Layer, Schema } from "effect"
import { Entropy } from "#core/ports/entropy.ts"
import { SegmentStore, type QuorumNotReached } from "#core/ports/segment-store.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import { WriteHold } from "#core/ports/write-hold.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { CommitLog, type CommitLogError } from "../commit-log.ts"
import { logLimits } from "../limits.ts"
import { SequencerView } from "../sequenced-log.ts"
import { type DeferredPack, packIdOf } from "../features/inline/format.ts"
import { inSlices } from "#core/runtime/slices.ts"
import { type AppliedEntry } from "../state/log-state.ts"
import { packSlices } from "./pack-builder.ts"
import { type PackRuns } from "../features/inline/feature.ts"

interface PackerOptions {
  readonly bucketSet: string
}

interface Packer extends PackerOptions {
  readonly log: CommitLog["Service"]
  readonly sequencer: SequencerView["Service"]
  readonly store: SegmentStore["Service"]
  readonly entropy: Entropy["Service"]
  /** A latch that is open while this agent is the acting sequencer and there are runs to pack, or packs to write. */
  readonly hasWork: Latch.Latch
  /** A latch that is open while the unpacked runs fill a pack. */
  readonly isFull: Latch.Latch
  /** A latch that is open while the unpacked runs fill a pack, or may include a marker. */
  readonly isUrgent: Latch.Latch
  /** No entry after this seq has written a marker. */
  markerSeq: number
  /** The time at which the last pack was built that left no inline runs behind. */
  caughtUpMs: number
}

type Services = CommitLog | SequencerView | SegmentStore | Entropy | Metrics

export const layer = (options: PackerOptions): Layer.Layer<never, never, Services> =>
  Layer.effectDiscard(start(options))

const start = Effect.fnUntraced(function* (options: PackerOptions) {
  const log = yield* CommitLog
  const packer: Packer = {
    ...options,
    log,
    sequencer: yield* SequencerView,
    store: yield* SegmentStore,
    entropy: yield* Entropy,
    hasWork: Latch.makeUnsafe(),
    isFull: Latch.makeUnsafe(),
    isUrgent: Latch.makeUnsafe(),
    markerSeq: log.state.seq,
    caughtUpMs: Number.NEGATIVE_INFINITY
  }
  const update = (): void => updateLatches(packer)
  const onApplied = ({ seq, effects, isFromCheckpoint }: AppliedEntry): void => {
    if (isFromCheckpoint === true || effects.some(({ kind }) => kind === "runs-inlined")) packer.markerSeq = seq
    update()
  }
  const subscriptions = [log.onApplied(onApplied), packer.sequencer.onChange(update)]
  yield* Effect.addFinalizer(() => Effect.sync(() => subscriptions.forEach((unsubscribe) => unsubscribe())))
  update()
  yield* observeUnpacked(packer)
  yield* startBackgroundTask({
    work: Effect.as(packWhenDue(packer), "succeeded"),
    pauseMs: (_, result) => (result === undefined ? logLimits.packRetryMs : 0),
    failureEvent: "pack.failed"
  })
})

const hasWork = ({ sequencer, log }: Packer): boolean =>
  sequencer.isActing() && log.state.unpacked.waitingSinceMs !== undefined

const updateLatches = (packer: Packer): void => {
  setOpen(packer.hasWork, hasWork(packer))
  const { byteLength, firstSeq } = packer.log.state.unpacked
  setOpen(packer.isFull, byteLength >= logLimits.packBytes)
  setOpen(packer.isUrgent, byteLength >= logLimits.packBytes || firstSeq <= packer.markerSeq)
}

const setOpen = (latch: Latch.Latch, isOpen: boolean): void => void (isOpen ? latch.openUnsafe() : latch.closeUnsafe())

const packWhenDue = Effect.fnUntraced(function* (packer: Packer) {
  yield* (yield* WriteHold).ended
  updateLatches(packer)
  yield* packer.hasWork.await
  const [deferred] = packer.log.state.unpacked.deferred.values()
  if (deferred === undefined) {
    yield* waitUntil(packer.caughtUpMs + logLimits.packIntervalMs, packer.isFull)
    yield* waitUntil(packer.caughtUpMs + logLimits.recordPackIntervalMs, packer.isUrgent)
  }
  const attempt = Effect.tapErrorTag(
    deferred === undefined ? writePack(packer) : writeDeferred(packer, deferred),
    "QuorumNotReached",
    () => deferWindow(packer)
  )
  // If this agent is deposed during the attempt, the failure does not matter, because its successor packs the runs.
  yield* Effect.catch(attempt, (error) => (hasWork(packer) ? Effect.fail(error) : Effect.void))
})

const waitUntil = Effect.fnUntraced(function* (untilMs: number, orOpen: Latch.Latch) {
  const waitMs = untilMs - (yield* monotonicMs)
  if (waitMs > 0 && !orOpen.isOpen()) yield* Effect.raceFirst(Effect.sleep(waitMs), orOpen.await)
})

class PackTooLate extends Schema.TaggedError<PackTooLate>()("PackTooLate", { message: Schema.String }) {}

type Attempt = Effect.fn.Return<void, QuorumNotReached | CommitLogError | PackTooLate>

const writePack = Effect.fnUntraced(function* (packer: Packer): Attempt {
  const { log, store, sequencer } = packer
  const lastSeq = log.state.unpacked.entries.at(-1)?.seq
  if (!sequencer.isActing() || lastSeq === undefined) return
  const address = newAddress(packer)
  const { pack, chunks } = yield* inSlices(packSlices(log.state, address))
  if (pack.throughSeq >= lastSeq) packer.caughtUpMs = yield* monotonicMs
  const { ackedBuckets } = chunks.length === 0 ? { ackedBuckets: [] } : yield* store.write(address, chunks)
  yield* submitPack(packer, { kind: "pack-runs", pack: { ...pack, ackedBuckets } })
})

const writeDeferred = Effect.fnUntraced(function* ({ log, store }: Packer, pack: DeferredPack): Attempt {
  const { segmentId, bytes } = pack
  const { ackedBuckets } = yield* store.write(pack, [bytes], { mayExist: true })
  yield* log.submit({ kind: "confirm-pack", segmentId, ackedBuckets })
  yield* logEvent("pack.written", { segmentId, segmentBytes: bytes.length, result: "confirmed" })
})

/** Defers the packs of the next window, so that its runs can leave memory. */
const deferWindow = Effect.fnUntraced(function* (packer: Packer): Attempt {
  const { state } = packer.log
  const { indexedAtSeq } = state
  while (packer.sequencer.isActing() && state.unpacked.firstSeq <= indexedAtSeq) {
    const { pack, chunks } = yield* inSlices(packSlices(state, newAddress(packer), logLimits.deferredPackBytes))
    const bytes = chunks.length === 0 ? {} : { deferredBytes: Buffer.concat(chunks) }
    yield* submitPack(packer, { kind: "pack-runs", pack: { ...pack, ackedBuckets: [] }, ...bytes })
  }
})

const newAddress = ({ log, entropy, bucketSet }: Packer): SegmentAddress => ({
  segmentId: packIdOf(entropy.uuid()),
  createdAtMs: log.nowMs(),
  bucketSet
})

const submitPack = Effect.fnUntraced(function* ({ log }: Packer, command: PackRuns): Attempt {
  const { result } = yield* log.submit(command)
  const { segmentId, firstSeq, throughSeq, segmentBytes } = command.pack
  if (result === "too-late") {
    return yield* new PackTooLate({ message: `the creation time of pack ${segmentId} is outside the orphan horizon` })
  }
  const event = command.deferredBytes === undefined ? "pack.written" : "pack.deferred"
  yield* logEvent(event, { segmentId, firstSeq, throughSeq, segmentBytes, result })
})

const observeUnpacked = Effect.fnUntraced(function* ({ log }: Packer) {
  const { observe } = yield* Metrics
  const { unpacked } = log.state
  yield* observe("meridian_unpacked_bytes", () => [{ value: unpacked.byteLength + unpacked.deferredBytes }])
  yield* observe("meridian_unpacked_age_seconds", () => {
    const waitedMs = log.databaseMs() - (unpacked.waitingSinceMs ?? Infinity)
    return [{ value: Math.max(0, waitedMs) / 1_000 }]
  })
})
