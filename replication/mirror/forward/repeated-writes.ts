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
import { withPinCheck } from "../pinned-reads.ts"
import { findOriginalAtSource, findOriginalHere, retryOf } from "./originals.ts"
import { acceptedOffsetOf } from "./write-rules.ts"

interface Attempt {
  readonly batch: Buffer
  /** The id that the client uses. */
  readonly producerId: number
  readonly isForwarded: boolean
}

export class RepeatedWrites {
  readonly #state: PartitionState
  /** The offsets of the batches that the log state does not have yet. The copier limits their number. */
  readonly #inFlight = new Map<string, number>()

  constructor(state: PartitionState) {
    this.#state = state
  }

  /** Must be called with all batches that are copied, in their order. */
  readonly find = Effect.fnUntraced(
    { self: this },
    function* (
      this: RepeatedWrites,
      mirror: OpenMirror,
      batches: Buffer
    ): Effect.fn.Return<ReadonlyArray<OffsetRange>, Failure> {
      const [state, repeated] = [this.#state, new Array<OffsetRange>()]
      this.trim()
      for (const attempt of attemptsIn(mirror.log.state, state, batches)) {
        const { batch, isForwarded } = attempt
        const offset = batchHeader.baseOffset(batch, 0)
        const first =
          this.#inFlight.get(keyOf(attempt, !isForwarded)) ?? otherAttemptInLog(mirror.log.state, state, attempt)
        if (first !== undefined && first < offset && (yield* checkRepeated(mirror, state, first, batch))) {
          repeated.push({ offset, endOffset: batchHeader.nextOffset(batch, 0) })
        } else this.#inFlight.set(keyOf(attempt, isForwarded), offset)
      }
      return repeated
    }
  )

  /** Forgets the batches that the log state has by now. */
  trim(): void {
    for (const [key, offset] of this.#inFlight) {
      if (offset >= this.#state.highWatermark) return
      this.#inFlight.delete(key)
    }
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

const checkRepeated = (
  mirror: OpenMirror,
  state: PartitionState,
  first: number,
  batch: Buffer
): Effect.Effect<boolean, Failure> => {
  const retry = retryOf(mirror.log.state, batch)
  return first < state.highWatermark
    ? Effect.map(
        findOriginalHere(withPinCheck(mirror, state, mirror.directory.self.region), state, first, retry),
        (original) => original?.isWhole === true && original.offset < batchHeader.baseOffset(batch, 0)
      )
    : Effect.map(
        findOriginalAtSource(mirror.source, { ...sourcePlaceOf(state), offset: first - shiftOf(state) }, retry),
        (original) => original?.isWhole === true
      )
}
