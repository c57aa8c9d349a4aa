/**
 * The segment buffer that all mirrors of an agent share. It limits the bytes that are written but not yet committed.
 */
import { Effect, Latch, Semaphore } from "effect"
import { type SegmentBuffer } from "#core/produce/segment-buffer.ts"

type Appending = Pick<SegmentBuffer["Service"], "append">

export class CopyBuffer implements Appending {
  readonly #buffer: Appending
  readonly #hasRoom = Latch.makeUnsafe(true)
  readonly #turn = Semaphore.makeUnsafe(1)
  #bytesLeft: number

  constructor(buffer: Appending, bytesMax: number) {
    this.#buffer = buffer
    this.#bytesLeft = bytesMax
  }

  /** Calls `write` as soon as there is room. Callers are served one at a time, in order. */
  inTurn(write: () => void): Effect.Effect<void> {
    return this.#turn.withPermit(Effect.map(this.#hasRoom.await, write))
  }

  readonly append: Appending["append"] = (batches, onResolved) => {
    const bytes = batches.reduce((sum, { batch }) => sum + batch.length, 0)
    this.#bytesLeft -= bytes
    if (this.#bytesLeft <= 0) this.#hasRoom.closeUnsafe()
    this.#buffer.append(batches, (outcomes) => {
      this.#bytesLeft += bytes
      if (this.#bytesLeft > 0) this.#hasRoom.openUnsafe()
      onResolved(outcomes)
    })
  }
}
