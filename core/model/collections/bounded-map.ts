/**
 * A map with a maximum size [pure]. It evicts the least recently set key, and iterates in the order of the last `set`.
 */
export class BoundedMap<Key, Value> extends Map<Key, Value> {
  readonly sizeMax: number
  /**
   * An iterator over the oldest keys. It is reused for consecutive evictions, because a new iterator would walk over
   * all deleted slots again. A `set` that evicts nothing drops the iterator, because it keeps the map's old hash tables
   * alive.
   */
  #oldest: Iterator<Key> | undefined
  readonly #onEvicted: ((value: Value) => void) | undefined

  constructor(sizeMax: number, onEvicted?: (value: Value) => void) {
    super()
    this.#onEvicted = onEvicted
    this.sizeMax = sizeMax
  }

  override set(key: Key, value: Value): this {
    super.delete(key)
    super.set(key, value)
    if (this.size > this.sizeMax) this.#evict((this.#oldest ??= this.keys()).next().value)
    else this.#oldest = undefined
    return this
  }

  #evict(key: Key): void {
    this.#onEvicted?.(super.get(key)!)
    super.delete(key)
  }
}
