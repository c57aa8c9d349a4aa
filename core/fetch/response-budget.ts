/**
 * Limits the size of fetch responses, so that slow readers always leave memory for other readers [pure].
 *
 * Each response gets at most half of the free budget. With n slow readers, each one ends up holding budget / (n + 1),
 * and another budget / (n + 1) stays free. See Choudhury and Hahne, "Dynamic queue length thresholds for shared-memory
 * packet switches", 1998.
 */
import { assertAbout } from "#core/model/assert.ts"

export interface ResponseShare {
  readonly bytesMax: number
  /**
   * Releases everything above `bytes`. It is called when the response size is known, and with 0 once the response has
   * been written to the socket.
   */
  readonly shrinkTo: (bytes: number) => void
}

export class FetchResponseBudget {
  readonly #bytesMax: number
  #held = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  get heldBytes(): number {
    return this.#held
  }

  /** Reserves a share of the budget. The share may be 0, in which case the response still contains one batch. */
  take(bytesMax: number): ResponseShare {
    const share = Math.min(bytesMax, Math.floor((this.#bytesMax - this.#held) / 2))
    let held = share
    this.#held += share
    const shrinkTo = (bytes: number): void => {
      assertAbout(bytes, bytes >= 0, "a share cannot shrink below 0 bytes")
      if (bytes >= held) return
      this.#held -= held - bytes
      held = bytes
    }
    return { bytesMax: share, shrinkTo }
  }
}
