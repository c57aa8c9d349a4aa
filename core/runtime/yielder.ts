/** Lets a long loop on the main thread yield, so that the agent serves clients in between. */
import { Effect } from "effect"

/** Returns a function that counts the items that a loop has processed. Its effect yields after every `itemsMax` items. */
export const makeYielder = (itemsMax: number): ((items: number) => Effect.Effect<void>) => {
  let processed = 0
  return (items) => {
    processed += items
    if (processed < itemsMax) return Effect.void
    processed = 0
    return Effect.yieldNow
  }
}
