/**
 * A doubly linked list whose items hold their own links [pure]. Every operation takes constant time. A Map in insertion
 * order cannot replace it in a large LRU cache, because finding a Map's first key walks over all deleted slots.
 */

/** An item can be in one list at a time. */
export interface Linked<Item> {
  previous: Item | undefined
  next: Item | undefined
}

export class LinkedList<Item extends Linked<Item>> {
  #first: Item | undefined
  #last: Item | undefined

  get first(): Item | undefined {
    return this.#first
  }

  append(item: Item): void {
    item.previous = this.#last
    item.next = undefined
    if (this.#last === undefined) this.#first = item
    else this.#last.next = item
    this.#last = item
  }

  /** The item must be in this list. */
  remove({ previous, next }: Item): void {
    if (previous === undefined) this.#first = next
    else previous.next = next
    if (next === undefined) this.#last = previous
    else next.previous = previous
  }
}
