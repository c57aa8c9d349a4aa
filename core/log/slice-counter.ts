/**
 * Returns a function that counts the items that a generator has processed [pure]. It returns true after every
 * `itemsMax` items, and the generator should then yield (core/runtime/slices.ts).
 */
export const makeSliceCounter = (itemsMax: number): ((items: number) => boolean) => {
  let processed = 0
  return (items) => {
    processed += items
    if (processed < itemsMax) return false
    processed = 0
    return true
  }
}
