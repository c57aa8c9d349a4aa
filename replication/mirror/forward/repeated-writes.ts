/**
 * Finds the batches that the source has twice, because their producer changed clusters between a write and its retry.
 * The source sees one attempt under the producer's own id, and the other under a translated id. The mirror omits the
 * second one, as a stale write (stale-writes.ts).
 *
 * Invariant: a batch is omitted only if all of its records were read back from an earlier offset.
 */
import { Effect } from "effect"
import { collisionKeyOf, isAmbiguousId, type Issuer } from "#core/log/state/producer-id-ranges.ts"
import { shiftOf, termOf } from "#core/log/features/ownership/topic-ownership.ts"
import { type PartitionState } from "#core/log/state/topic-state.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { SOURCE_OWNER } from "#core/security/rules/producer-owner.ts"
import { type OffsetRange } from "../verify/compare-batches.ts"
import { type Failure } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { sourcePlaceOf } from "../mirrored-topic.ts"
import { clientProducerIdOf } from "../source/source-producer-ids.ts"
import { findOriginalAtSource, findOriginalHere, retryOf, withPinCheck } from "./originals.ts"
import { acceptedOffsetOf } from "./write-rules.ts"

interface Attempt {
  readonly batch: Buffer
  /** The id that the client uses. */
  readonly producerId: number
  readonly isForwarded: boolean
}

/** The offsets of a partition's batches that the log state does not have yet. The copier limits their number. */
export type BatchesInFlight = Map<string, number>

/** Must be called with all batches that are copied, in their order. */
export const findRepeatedWrites = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  state: PartitionState,
  inFlight: BatchesInFlight,
  batches: Buffer
): Effect.fn.Return<ReadonlyArray<OffsetRange>, Failure> {
  const repeated: Array<OffsetRange> = []
  forgetCommitted(inFlight, state)
  for (const attempt of attemptsIn(mirror.log.state, state, batches)) {
    const { batch, isForwarded } = attempt
    const offset = batchHeader.baseOffset(batch, 0)
    const first = inFlight.get(keyOf(attempt, !isForwarded)) ?? otherAttemptInLog(mirror.log.state, state, attempt)
    if (first !== undefined && first < offset && (yield* checkRepeated(mirror, state, first, batch))) {
      repeated.push({ offset, endOffset: batchHeader.nextOffset(batch, 0) })
    } else inFlight.set(keyOf(attempt, isForwarded), offset)
  }
  return repeated
})

export const forgetCommitted = (inFlight: BatchesInFlight, { highWatermark }: PartitionState): void => {
  for (const [key, offset] of inFlight) {
    if (offset >= highWatermark) return
    inFlight.delete(key)
  }
}

const keyOf = ({ batch, producerId }: Attempt, isForwarded: boolean): string =>
  `${producerId}/${batchHeader.producerEpoch(batch, 0)}/${batchHeader.baseSequence(batch, 0)}/${isForwarded}`

const attemptsIn = ({ clusterId }: Issuer, { topic }: PartitionState, batches: Buffer): ReadonlyArray<Attempt> => {
  const [scope, attempts] = [{ clusterId: clusterId!, term: termOf(topic) }, new Array<Attempt>()]
  batchHeader.walkBatches(batches, (at, length) => {
    const sourceId = batchHeader.producerId(batches, at)
    if (sourceId < 0 || batchHeader.isTransactional(batches, at)) return
    const producerId = clientProducerIdOf(scope, sourceId) ?? sourceId
    attempts.push({ batch: batches.subarray(at, at + length), producerId, isForwarded: producerId !== sourceId })
  })
  return attempts
}

/** Returns the `acceptedOffsetOf` the same sequences, if they have taken the other way. */
const otherAttemptInLog = (issuer: Issuer, { producers }: PartitionState, attempt: Attempt): number | undefined => {
  const { batch, producerId, isForwarded } = attempt
  const isAmbiguous = isAmbiguousId(issuer, producerId)
  const other = producers?.get(isAmbiguous && isForwarded ? collisionKeyOf(producerId) : producerId)
  if (other === undefined || (other.owner === SOURCE_OWNER) !== isForwarded) return undefined
  const offset = acceptedOffsetOf(other, batch, 0)
  // If two producers share the id, each batch of the slower one would cause a search.
  return isAmbiguous && offset === -1 ? undefined : offset
}

const checkRepeated = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  state: PartitionState,
  first: number,
  batch: Buffer
) {
  const retry = retryOf(mirror.log.state, batch)
  if (first >= state.highWatermark) {
    const place = { ...sourcePlaceOf(state), offset: first - shiftOf(state) }
    return (yield* findOriginalAtSource(mirror.source, place, retry))?.isWhole === true
  }
  const checked = withPinCheck(mirror, state, mirror.directory.self.region)
  const original = yield* findOriginalHere(checked, state, first, retry)
  return original?.isWhole === true && original.offset < batchHeader.baseOffset(batch, 0)
})
