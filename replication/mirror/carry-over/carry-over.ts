/**
 * Appends the committed records that reached the source after the promotion to their promoted partition, in steps of one
 * batch. The command repeats its request until the partition is done.
 *
 * Invariants:
 * - The log stores the source offset at which the last step ended, in the same entry as the step's records. It accepts
 *   only a step that continues from there, so no record is carried over twice, however often a step is repeated.
 * - That offset is deleted with the topic, so nothing is carried over into a recreated topic of the same name.
 * - The reverse feed resumes only after the steps have passed all of its foreign ranges.
 */
import { Effect } from "effect"
import { offsetAt } from "#core/client/admin/topics.ts"
import { feedProgressOf } from "#core/log/features/feeds/feed-progress.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { promotionOf } from "#core/log/features/ownership/topic-ownership.ts"
import { collisionKeyOf, isAmbiguousId, producerIdKindOf } from "#core/log/state/producer-id-ranges.ts"
import { foreignReadProblem } from "#core/model/topic-placement.ts"
import { type BatchOutcome } from "#core/produce/produced-batch.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type Retry } from "#core/records/compare-records.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { findOriginalHere, OriginalScan, withPinCheck } from "../forward/originals.ts"
import { acceptedOffsetOf } from "../forward/write-rules.ts"
import { untranslatedIdOf } from "../source/source-producer-ids.ts"
import { findStartOfFed } from "./late-sample.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure, MirrorError } from "../mirror-error.ts"
import { type MirrorServices, type OpenMirror } from "../mirror-services.ts"
import { addTopicIdToNote } from "../promotion/promoted-topics.ts"
import { submitFeedUpdates, uncarriedOf } from "../reverse/stored-progress.ts"
import { confirmPromotedSource } from "../source/source-history.ts"
import {
  type LateRange,
  lateRangesOf,
  offsetCountOf,
  type PromotedPartition,
  restoredRangesOf,
  unknownRangesProblem
} from "./late-ranges.ts"
import { buildLateBatch, type Destination, type LateBatch, type LateCounts, originOf } from "./late-records.ts"
import { anonymousSummaryOf } from "../copy/copied-batches.ts"
import { fetchAt } from "../source/source-cluster.ts"
import { type CarryStep } from "#core/segment/run-summary.ts"

export interface CarryRequest {
  /** The `nextOffset` of the previous response, or 0. A dry run stores nothing, so it needs this to continue. */
  readonly fromOffset: number
  readonly endOffset: number
  readonly isDryRun: boolean
}

export interface CarriedCounts extends LateCounts {
  /** The late offsets that the source has deleted. They may include those of an ended feed. */
  readonly lost: number
}

/** The counts cover only this request. */
export interface Carried extends CarriedCounts {
  readonly nextOffset: number
  /** The number of late offsets below `endOffset` that remain. */
  readonly offsetsLeft: number
  /** Whether a transaction that is open at the source blocks the next step. */
  readonly isBlocked: boolean
  readonly isFedBack: boolean
}

export const NOTHING_CARRIED: CarriedCounts = { records: 0, retried: 0, unacknowledged: 0, lost: 0 }

export const sumOfCounts = (left: CarriedCounts, right: CarriedCounts): CarriedCounts => ({
  records: left.records + right.records,
  retried: left.retried + right.retried,
  unacknowledged: left.unacknowledged + right.unacknowledged,
  lost: left.lost + right.lost
})

export const carryOver = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  late: PromotedPartition,
  { fromOffset, endOffset, isDryRun }: CarryRequest
): Effect.fn.Return<Carried, Failure> {
  const { log, document } = mirror
  const { topic, partition } = late.state
  if (!isDryRun && late.promoted.topicId === undefined)
    yield* addTopicIdToNote(log, document.name, late.promoted, topic.topicId)
  const untilMs = (yield* monotonicMs) + mirrorLimits.mirrorCarryMs
  let [counts, nextOffset, isBlocked] = [NOTHING_CARRIED, fromOffset, false]
  const remaining = () => lateRangesOf(log.state, late, { fromOffset: nextOffset, nextOffset: endOffset })
  while ((yield* monotonicMs) < untilMs) {
    const [range] = remaining()
    if (range === undefined) break
    const afterOffset = log.state.offsetMaps.get(topic.topicId, partition).carriedOffset
    const found = yield* readUnrestoredStep(mirror, late, range)
    yield* confirmPromotedSource(mirror, late)
    isBlocked = found === undefined
    if (found === undefined || found === "unfinished") break
    const step = { afterOffset, fromOffset: range.fromOffset, nextOffset: found.nextOffset }
    if (isDryRun) nextOffset = step.nextOffset
    if (isDryRun || (yield* commitStep(mirror, late.state, step, found))) counts = sumOfCounts(counts, found)
  }
  if (remaining().length === 0) scans.delete(late.state)
  if (!isDryRun) yield* releaseFeed(mirror, late.state)
  if (!isDryRun && Object.values(counts).some((count) => count > 0)) {
    yield* logEvent("mirror.records_carried_over", { mirror: document.name, topic: topic.name, partition, ...counts })
  }
  const isFedBack = feedProgressOf(log.state, late.state) !== undefined
  return { ...counts, nextOffset, offsetsLeft: offsetCountOf(remaining()), isBlocked, isFedBack }
})

/** Skips the offsets whose records a recovery of 0.4.0 has restored, or ends the step before them. */
const readUnrestoredStep: typeof readStep = (mirror, late, { fromOffset, nextOffset }) => {
  const message =
    foreignReadProblem(late.state.topic, mirror.directory.self.region) ??
    unknownRangesProblem(mirror.log.state, mirror.document.name, late.state.topic)
  if (message !== undefined) return Effect.fail(new MirrorError({ message }))
  const ranges = restoredRangesOf(mirror.log.state, mirror.document.name, late.state)
  const restored = ranges.find((each) => each.nextOffset > fromOffset && each.fromOffset < nextOffset)
  if (restored === undefined || restored.fromOffset > fromOffset)
    return readStep(mirror, late, { fromOffset, nextOffset: restored?.fromOffset ?? nextOffset })
  return Effect.succeed(skipTo(Math.min(nextOffset, restored.nextOffset)))
}

/** Returns a step that carries nothing over. */
const skipTo = (nextOffset: number): LateBatch & CarriedCounts => {
  return { ...NOTHING_CARRIED, batch: undefined, sequences: [], nextOffset }
}

/**
 * Returns undefined if the range starts with a transaction that is still open, or behind one. `unfinished` means that
 * the next request has to continue the search for retries.
 */
const readStep = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  { promoted, state }: PromotedPartition,
  { fromOffset, nextOffset }: LateRange
): Effect.fn.Return<(LateBatch & CarriedCounts) | "unfinished" | undefined, Failure> {
  const { log, source, document } = mirror
  const place = { topic: promoted.sourceTopic, partition: state.partition }
  const { mirrorCarryBytes, mirrorQueryMs } = mirrorLimits
  const fetched = yield* fetchAt(source, { ...place, offset: fromOffset }, mirrorCarryBytes, { isReadCommitted: true })
  const unreadable = (why: unknown): MirrorError =>
    new MirrorError({ message: `offset ${fromOffset} of the source cannot be read: ${String(why)}` })
  const promotion = promotionOf(log.state, state.topic)
  if (fetched.nextOffset > fromOffset) {
    // The sequencer recognizes the retries that arrive after this capture, and the comparison finds the earlier ones.
    const known = { mirror: document.name, issuer: log.state, promotion, producers: state.producers?.capture() }
    const checked = withPinCheck(mirror, state, mirror.directory.self.region)
    const compared = yield* compareLateBatches(checked, { promoted, state }, known, fetched.batches)
    if (compared === undefined) return "unfinished"
    const range = { fromOffset, nextOffset: Math.min(nextOffset, fetched.nextOffset) }
    const build = () => buildLateBatch({ ...known, compared }, fetched.batches, range)
    return { ...(yield* Effect.try({ try: build, catch: unreadable })), lost: 0 }
  }
  const startOffset = Math.min(yield* offsetAt(source, place, "earliest", mirrorQueryMs), nextOffset)
  if (startOffset > fromOffset) {
    const scope = { clusterId: log.state.clusterId ?? "", term: promotion?.term ?? 0 }
    const fedOffset = yield* findStartOfFed(source, scope, { ...place, offset: startOffset })
    return { ...skipTo(startOffset), lost: Math.max(0, fedOffset - fromOffset) }
  }
  return fetched.hasOpenTransaction ? undefined : yield* unreadable("the response has no records")
})

/** Returns false if another request has taken this step, or a producer has retried one of its batches. */
const commitStep = Effect.fnUntraced(function* (
  { log, buffer }: MirrorServices,
  { topic: { topicId }, partition }: PartitionState,
  step: CarryStep,
  { batch, sequences }: LateBatch
): Effect.fn.Return<boolean, Failure> {
  if (batch === undefined) {
    return (yield* log.submit({ kind: "skip-late-records", topicId, partition, step })).result === "skipped"
  }
  const summary = anonymousSummaryOf(batchHeader.recordCount(batch, 0), batchHeader.maxTimestamp(batch, 0))
  const carried = sequences.length === 0 ? step : { ...step, sequences }
  const outcome = yield* Effect.callback<BatchOutcome>((resume) => {
    const late = { topicId, partition, timestampType: "create", batch, summary, carried } as const
    buffer.append([late], ([only]) => resume(Effect.succeed(only!)))
  })
  if ("_tag" in outcome) return yield* Effect.fail(outcome)
  if (outcome.result === "accepted" || outcome.result === "notNext") return outcome.result === "accepted"
  return yield* new MirrorError({ message: `the commit log rejected the late records: ${outcome.result}` })
})

/** Removes the offsets that have been carried over from the feed's foreign ranges. A feed without any resumes. */
const releaseFeed = Effect.fnUntraced(function* (
  { log }: MirrorServices,
  state: PartitionState
): Effect.fn.Return<void, Failure> {
  const place = { topicId: state.topic.topicId, partition: state.partition }
  for (let conflicts = 0; conflicts < mirrorLimits.mirrorConflictsMax; conflicts++) {
    const { carriedOffset } = log.state.offsetMaps.get(place.topicId, place.partition)
    const stored = feedProgressOf(log.state, state)
    if (stored === undefined || (stored.foreign[0]?.sourceOffset ?? Infinity) >= carriedOffset) return
    const foreign = uncarriedOf(stored.foreign, carriedOffset)
    const stop = foreign.length === 0 && stored.stop?.kind === "foreign" ? undefined : stored.stop
    const progress = { ...stored, revision: stored.revision + 1, foreign, stop }
    const [isStored] = yield* submitFeedUpdates(log, [{ ...place, progress, jumps: [], bytes: 0 }])
    if (isStored === true) return
  }
  return yield* new MirrorError({ message: "the reverse feed keeps changing its progress: run the command again" })
})

/** The scans that the next step continues. A step takes its scan out, so no other step can use it or see it fail. */
const scans = new WeakMap<PartitionState, OriginalScan>()

/**
 * Finds the late batches that their producers have also written to this cluster.
 *
 * A partition forgets a producer's sequences when the producer expires or changes its epoch. Its state can therefore
 * prove that a batch was retried, but only its records can prove the opposite.
 *
 * Returns `Destination.compared`, or undefined if the time for one request is over before the scan is.
 */
const compareLateBatches = Effect.fnUntraced(function* (
  services: MirrorServices,
  { promoted, state }: PromotedPartition,
  to: Destination,
  batches: Buffer
): Effect.fn.Return<Destination["compared"], Failure> {
  const [compared, unlocated] = [new Map<number, boolean>(), new Array<Retry>()]
  for (const retry of unprovenIn(to, batches)) {
    const producerId = untranslatedIdOf(to.issuer, batchHeader.producerId(retry.batch, 0))
    const offset =
      acceptedOffsetOf(state.producers?.get(producerId), retry.batch, 0) ??
      acceptedOffsetOf(state.producers?.get(collisionKeyOf(producerId)), retry.batch, 0)
    const isHere =
      offset !== undefined && offset >= 0 && (yield* findOriginalHere(services, state, offset, retry))?.isWhole === true
    if (offset !== undefined) compared.set(batchHeader.baseOffset(retry.batch, 0), isHere)
    if (!isHere) unlocated.push(retry)
  }
  const scan = scans.get(state) ?? new OriginalScan(services, state, promoted.copiedOffsets[state.partition] ?? 0)
  scans.delete(state)
  const originals = yield* scan.find(unlocated, { untilMs: (yield* monotonicMs) + mirrorLimits.mirrorCarryMs })
  scans.set(state, scan)
  if (originals === undefined) return undefined
  for (const [index, { batch, comparesTimestamps: mayShareId }] of unlocated.entries()) {
    // What compaction has left of a batch is enough, unless two producers may have its id.
    const original = originals[index]
    if (original !== undefined && (original.isWhole || !mayShareId))
      compared.set(batchHeader.baseOffset(batch, 0), true)
  }
  return compared
})

/** Returns the batches of idempotent producers that their headers do not reliably exclude from the carry-over. */
const unprovenIn = (to: Destination, batches: Buffer): ReadonlyArray<Retry> => {
  const { issuer } = to
  return batchHeader.splitBatches(batches).flatMap((batch) => {
    const sourceId = batchHeader.producerId(batch, 0)
    if (sourceId < 0 || batchHeader.isTransactional(batch, 0)) return []
    const mayShareId =
      producerIdKindOf(issuer, sourceId) === "ambiguous" || isAmbiguousId(issuer, untranslatedIdOf(issuer, sourceId))
    const origin = originOf(to, batch, 0)
    return origin === "late" || (origin === "retried" && mayShareId) ? [{ batch, comparesTimestamps: mayShareId }] : []
  })
}
