/** Caches what is computed from an immutable object, for as long as that object lives [pure]. */

/** Returns a function that calls `compute` only once for each object. The object must never be changed in place. */
export const memoized = <Key extends object, Value>(compute: (key: Key) => Value): ((key: Key) => Value) => {
  const values = new WeakMap<Key, Value>()
  return (key) => values.getOrInsertComputed(key, compute)
}
