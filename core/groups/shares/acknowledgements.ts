/** Turns a consumer's acknowledgements for one partition into the ranges of a settlement, with Kafka's errors [pure]. */
import { type ShareGroupConfig } from "#core/config/share-config.ts"
import { type SettledRange } from "#core/log/features/shares/format.ts"
import { areOrdered, areTouching, joinRanges, splitRanges } from "#core/log/features/shares/offset-ranges.ts"
import { type SharePartition } from "#core/log/features/shares/share-partition.ts"
import { type OffsetRange } from "#core/log/format/partition.ts"
import { errorCodes, type Outcome, refusal } from "#core/protocol/error-codes.ts"

export const [GAP, ACCEPT, RELEASE, REJECT, RENEW] = [0, 1, 2, 3, 4]

/** The names of these types in metrics, and the reasons for which an agent releases records without an acknowledgement. */
export const ACKNOWLEDGEMENT_NAMES = ["gap", "accept", "release", "reject", "renew"] as const
export const EXPIRY_REASONS = ["timeout", "session_closed"] as const
export type SettlementCause = (typeof ACKNOWLEDGEMENT_NAMES | typeof EXPIRY_REASONS)[number]

export interface CausedRange extends SettledRange {
  /** Only the metrics use the cause. Records that were never delivered have none. */
  readonly cause?: SettlementCause
}

export interface AcknowledgementBatch {
  readonly firstOffset: number
  readonly lastOffset: number
  readonly acknowledgeTypes: ReadonlyArray<number>
}

/** Records that the agent has sent to a consumer, and that the consumer has not acknowledged yet. */
export interface HeldRange extends OffsetRange {
  readonly lockId: number
  /** The earlier deliveries, as in the log. */
  readonly deliveryCount: number
  /** The time on the monotonic clock at which the agent releases the records. */
  readonly untilMs: number
}

interface Holdings {
  readonly held: ReadonlyArray<HeldRange>
  readonly share: Pick<SharePartition, "endOffset" | "pending">
  readonly startOffset: number
  readonly config: ShareGroupConfig
}

interface TypedRange extends OffsetRange {
  readonly type: number
}

export const NOT_ACQUIRED = refusal(
  errorCodes.INVALID_RECORD_STATE,
  "The member does not hold these records. Their lock may have expired."
)

/** Returns the reason why the batches are malformed, if they are. */
export const batchesProblem = (
  batches: ReadonlyArray<AcknowledgementBatch>,
  isRenewAck: boolean
): string | undefined => {
  for (const [at, { firstOffset, lastOffset, acknowledgeTypes: types }] of batches.entries()) {
    if (firstOffset > lastOffset) return "FirstOffset must not exceed LastOffset."
    if (firstOffset < (batches[at - 1]?.lastOffset ?? -1)) return "AcknowledgementBatches must be in ascending order."
    if (lastOffset >= Number.MAX_SAFE_INTEGER) return "LastOffset is beyond the acquired records."
    if (types.length !== 1 && types.length !== lastOffset - firstOffset + 1)
      return "AcknowledgeTypes must have one element, or one for each offset."
    if (types.some((type) => type < GAP || type > (isRenewAck ? RENEW : REJECT)))
      return "AcknowledgeTypes must be 0 to 3, or 4 if IsRenewAck is set."
  }
  return undefined
}

/** As in Kafka, one invalid offset fails all batches, and offsets below the start offset are ignored. */
export const settledRangesOf = (
  batches: ReadonlyArray<AcknowledgementBatch>,
  { held, share, startOffset, config }: Holdings
): ReadonlyArray<CausedRange> | Outcome => {
  const spans = spansOf(batches, startOffset)
  // These checks come first, because a request may list millions of types. The first invalid batch decides the error.
  const acquired =
    share.pending.length > 0
      ? spans.filter(({ nextOffset }) => nextOffset <= Math.max(share.endOffset, startOffset))
      : spans
  if (
    !areOrdered(acquired) ||
    splitRanges(acquired, held).some(([part, range]) => range === undefined && part.nextOffset > startOffset)
  )
    return NOT_ACQUIRED
  if (acquired.length < spans.length)
    return refusal(errorCodes.INVALID_REQUEST, "LastOffset is beyond the acquired records.")
  const named = splitRanges(held, spans)
  const typed = joinRanges(
    named.flatMap(([part, batch]) => (batch === undefined ? [] : typedRangesOf(part, batch))),
    (left, right) => areTouching(left, right) && left.type === right.type
  )
  if (!config.allowsRenewal && typed.some(({ type }) => type === RENEW))
    return refusal(errorCodes.INVALID_RECORD_STATE, "The group's share.renew.acknowledge.enable is false.")
  return splitRanges(held, typed).flatMap(([part, range]) =>
    range === undefined ? [] : settledAs(part, range.type, config)
  )
}

/** Leaves out the offsets below the start offset that are negative or listed twice, because Kafka tolerates them. */
const spansOf = (
  batches: ReadonlyArray<AcknowledgementBatch>,
  startOffset: number
): ReadonlyArray<AcknowledgementBatch & OffsetRange> =>
  batches
    .map((batch, at) => ({
      ...batch,
      baseOffset: Math.max(batch.firstOffset, Math.min(startOffset, (batches[at - 1]?.lastOffset ?? -1) + 1)),
      nextOffset: batch.lastOffset + 1
    }))
    .filter(({ baseOffset, nextOffset }) => baseOffset < nextOffset)

const typedRangesOf = (
  { baseOffset, nextOffset }: OffsetRange,
  { firstOffset, acknowledgeTypes: types }: AcknowledgementBatch
): ReadonlyArray<TypedRange> =>
  types.length === 1
    ? [{ baseOffset, nextOffset, type: types[0]! }]
    : types
        .slice(baseOffset - firstOffset, nextOffset - firstOffset)
        .map((type, at) => ({ baseOffset: baseOffset + at, nextOffset: baseOffset + at + 1, type }))

/** A release is the only way in which a delivery count rises. */
export const settledAs = (
  { baseOffset, nextOffset, lockId, deliveryCount }: HeldRange,
  type: number,
  { deliveryLimit }: Pick<ShareGroupConfig, "deliveryLimit">
): CausedRange => {
  const range = { baseOffset, nextOffset, lockId, deliveryCount, cause: ACKNOWLEDGEMENT_NAMES[type]! }
  if (type !== RELEASE) return { ...range, outcome: type === RENEW ? "renewed" : "finished" }
  return {
    ...range,
    deliveryCount: deliveryCount + 1,
    outcome: deliveryCount + 1 >= deliveryLimit ? "discarded" : "released"
  }
}
