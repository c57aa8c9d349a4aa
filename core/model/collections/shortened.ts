/** The first items of a list, and the length of the whole list [pure]. */
export interface Shortened<Item> {
  readonly total: number
  readonly shown: ReadonlyArray<Item>
}
