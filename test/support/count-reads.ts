/**
 * Counts how often a property of these objects is read from now on, so that a test can measure work without a clock.
 */
export function countReads(objects: Iterable<object>, property: string): { readonly count: number } {
  const reads = { count: 0 }
  for (const object of objects) {
    let value: unknown = Reflect.get(object, property)
    Object.defineProperty(object, property, {
      get: () => {
        reads.count += 1
        return value
      },
      set: (next: unknown) => {
        value = next
      }
    })
  }
  return reads
}
