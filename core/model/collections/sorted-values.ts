/**
 * Keeps values in the order of their string keys [pure]. Changes are collected, and are merged into the order when it is
 * next read. A change therefore costs one binary search and a copy of the array, instead of a sort of all values.
 */

/** Changes are merged without a reader once there are this many, so that no single merge takes long. */
const PENDING_MAX = 4_096

export class SortedValues<Value> {
  #keys: ReadonlyArray<string> = []
  #values: ReadonlyArray<Value> = []
  /** An undefined value marks a deleted key. */
  readonly #pending = new Map<string, Value | undefined>()

  /** Returns the values in key order. After each change, this is a new array. The arrays are never modified. */
  values(): ReadonlyArray<Value> {
    if (this.#pending.size > 0) this.#merge()
    return this.#values
  }

  set(key: string, value: Value): void {
    this.#change(key, value)
  }

  delete(key: string): void {
    this.#change(key, undefined)
  }

  clear(): void {
    this.#keys = []
    this.#values = []
    this.#pending.clear()
  }

  #change(key: string, value: Value | undefined): void {
    if (this.#pending.size >= PENDING_MAX) this.#merge()
    this.#pending.set(key, value)
  }

  #merge(): void {
    const keys: Array<ReadonlyArray<string>> = []
    const values: Array<ReadonlyArray<Value>> = []
    let copied = 0
    for (const key of [...this.#pending.keys()].sort()) {
      const at = countWhile(this.#keys, (known) => known < key, copied)
      const value = this.#pending.get(key)
      keys.push(this.#keys.slice(copied, at), value === undefined ? [] : [key])
      values.push(this.#values.slice(copied, at), value === undefined ? [] : [value])
      copied = this.#keys[at] === key ? at + 1 : at
    }
    // `concat` copies whole arrays, whereas `flat` visits each element.
    this.#keys = ([] as Array<string>).concat(...keys, this.#keys.slice(copied))
    this.#values = ([] as Array<Value>).concat(...values, this.#values.slice(copied))
    this.#pending.clear()
  }
}

/**
 * Counts the leading items that satisfy the condition, by binary search. No later item may satisfy it. The first `from`
 * items are known to do so.
 */
export const countWhile = <Item>(items: ReadonlyArray<Item>, condition: (item: Item) => boolean, from = 0): number => {
  let low = from
  for (let high = items.length; low < high;) {
    const middle = (low + high) >>> 1
    if (condition(items[middle]!)) low = middle + 1
    else high = middle
  }
  return low
}
