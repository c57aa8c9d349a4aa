/**
 * Compares a duplicate with the stored records before it is acknowledged, if its sequences do not prove that it is a retry.
 *
 *     the reason for doubt                                 the batch is refused if the stored records are
 *     its client has the trait `reusesSequences`           different
 *     another producer may have its id (`SharedIds`)       different, or absent
 *     its source topic may be new (`PassedResult`)         different, or absent
 *
 * If a check fails, the handler must close the connection. After a retriable error, librdkafka would take the success
 * of its next batch as proof that this one is stored.
 */
import { Effect } from "effect"
import { compareWithStored } from "./original-records.ts"
import { isDuplicate } from "#core/log/format/batch-result.ts"
import { originalOffsetsOf } from "#core/log/state/producer-states.ts"
import { type TopicState } from "#core/log/state/topic-state.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { type BatchOutcome } from "#core/produce/produced-batch.ts"
import { type Client } from "#core/model/client-libraries.ts"
import { produceLimits } from "../limits.ts"
import { isPassed, mayBePassed, type SharedIds } from "../write-forwarding.ts"
import { type SearchServices } from "#core/fetch/timestamp-search.ts"
import { type Accepted } from "../produce-response.ts"
import { type BatchCommitResult } from "#core/log/features/segments/format.ts"

type Outcomes = ReadonlyArray<BatchOutcome>
type Checked<A> = Effect.Effect<A, { readonly message: string }>

export interface Confirmation {
  readonly confirm: (outcomes: Outcomes) => Checked<Outcomes>
  /** Releases the bytes of the batches. */
  readonly release: () => void
}

const REUSED: BatchCommitResult = { result: "outOfOrderSequence", baseOffset: -1, appendTimeMs: -1 }

/** Returns undefined if no batch can need the check. Otherwise it retains the batches, so call it before `park`. */
export const prepareConfirmation = (
  services: SearchServices & { readonly buffer: { readonly sharedIds: SharedIds | undefined } },
  { traits }: Client,
  accepted: ReadonlyArray<Accepted>
): Confirmation | undefined => {
  const { sharedIds } = services.buffer
  const reusesSequences = traits.has("reusesSequences")
  /** A topic's batches are adjacent in a request, so each topic is looked up once. */
  let checked: TopicState | undefined
  const isInDoubt = ({ state: { topic }, summary }: Accepted): boolean => {
    if (summary.producerId < 0) return false
    if (reusesSequences || sharedIds?.mayBeShared(summary) === true) return true
    return topic !== checked && mayBePassed(services.log.state, (checked = topic))
  }
  if (!accepted.some(isInDoubt)) return undefined
  const confirmBatch = (outcome: BatchOutcome, index: number): Checked<BatchOutcome> => {
    const { state, batch, summary } = accepted[index]!
    const retry = { batch, comparesTimestamps: !reusesSequences }
    if (sharedIds !== undefined && (isPassed(outcome) || sharedIds.mayBeShared(summary)))
      return sharedIds.confirm(services, state, retry, outcome)
    return reusesSequences && "result" in outcome && isDuplicate(outcome.result)
      ? refuseIfReused(services, accepted[index]!, outcome)
      : Effect.succeed(outcome)
  }
  return {
    confirm: (outcomes) => Effect.forEach(outcomes, confirmBatch, { concurrency: produceLimits.confirmationsAtOnce }),
    release: bufferPool.hold(accepted.map(({ batch }) => batch))
  }
}

const refuseIfReused = Effect.fnUntraced(function* (
  services: SearchServices,
  accepted: Accepted,
  duplicate: BatchCommitResult
) {
  const { state, batch } = accepted
  if (duplicate.baseOffset < 0 || duplicate.baseOffset >= state.highWatermark) yield* services.log.barrier
  const offset = duplicate.baseOffset < 0 ? rememberedOffsetOf(accepted) : duplicate.baseOffset
  // The client rewinds only by its last request, so an older duplicate has not reused its sequences.
  if (offset < 0) return duplicate
  const match = yield* compareWithStored(services, state, offset, { batch, comparesTimestamps: false })
  return match === "different" ? REUSED : duplicate
})

/** Returns the offset of the batch's first sequence, or -1 if the partition has forgotten it. */
const rememberedOffsetOf = ({ state, summary }: Accepted): number => {
  const producer = state.producers?.get(summary.producerId)
  return producer?.epoch === summary.producerEpoch ? originalOffsetsOf(producer, summary, -1).baseOffset : -1
}
