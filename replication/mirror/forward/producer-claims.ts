/**
 * Reports the principals of forwarded producers to the log (core/log/features/ownership/feature.ts), in the background.
 * A claim that is dropped or fails is repeated with the producer's next batch.
 */
import { Effect, Latch } from "effect"
import { type CommitLog } from "#core/log/commit-log.ts"
import { type PartitionState } from "#core/log/state/topic-state.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { keyOf, type ProducedBatch } from "#core/produce/produced-batch.ts"
import { forwardLimits } from "./limits.ts"
import { type ProducerClaim } from "#core/log/state/producer-states.ts"

export class ProducerClaims {
  readonly #due = new BoundedMap<string, ProducerClaim>(forwardLimits.forwardClaimsMax)
  readonly #notEmpty = Latch.makeUnsafe()

  /** Call this for each batch that the source has acknowledged. */
  add({ producers }: PartitionState, batch: ProducedBatch): void {
    const { owner, producerId, producerEpoch } = batch.summary
    if (owner === undefined || producers?.get(producerId)?.owner !== undefined) return
    this.#due.set(keyOf(batch), {
      topicId: batch.topicId,
      partition: batch.partition,
      producerId,
      producerEpoch,
      owner
    })
    this.#notEmpty.openUnsafe()
  }

  run(log: Pick<CommitLog["Service"], "submit">): Effect.Effect<never> {
    const submit = Effect.suspend(() => {
      const claims = [...this.#due.values()]
      this.#due.clear()
      this.#notEmpty.closeUnsafe()
      return Effect.ignore(log.submit({ kind: "claim-producers", claims }))
    })
    return Effect.forever(Effect.andThen(this.#notEmpty.await, submit))
  }
}
