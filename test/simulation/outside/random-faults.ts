/**
 * The active faults for calls to an external service, each with a filter and a probability [pure].
 *
 * Faults are drawn once for each call, when it is made. The first active fault that hits applies.
 */
import { type Prng } from "../engine/prng.ts"

export interface ActiveFault<Kind extends string> {
  readonly kind: Kind
  /** The probability for each matching call. */
  readonly chance: number
  /** Matches only the caller with this name. */
  readonly caller?: string
  /** Matches only these operations. */
  readonly operations?: ReadonlyArray<string>
  /** Matches only calls with more than this many bytes. */
  readonly bytesAbove?: number
}

export class RandomFaults<Kind extends string> {
  readonly #active = new Set<ActiveFault<Kind>>()

  /** Activates the fault until the returned function is called. */
  add(fault: ActiveFault<Kind>): () => void {
    this.#active.add(fault)
    return () => void this.#active.delete(fault)
  }

  clear(): void {
    this.#active.clear()
  }

  draw(
    random: Prng,
    call: { readonly caller: string; readonly operation: string; readonly bytes?: number }
  ): Kind | undefined {
    for (const { kind, chance, caller, operations, bytesAbove } of this.#active) {
      if (bytesAbove !== undefined && (call.bytes ?? 0) <= bytesAbove) continue
      if (caller !== undefined && caller !== call.caller) continue
      if (operations !== undefined && !operations.includes(call.operation)) continue
      if (random.chance(chance)) return kind
    }
    return undefined
  }
}
