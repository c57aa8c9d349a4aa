/** Divides a list into groups of limited size, for example the rows of several statements [pure]. */

/** A group ends when it has `itemsMax` items, or with the item that brings it to `size` or more. */
export const sizedGroupsOf = <Item>(
  items: ReadonlyArray<Item>,
  sizeOf: (item: Item) => number,
  { size, itemsMax = Infinity }: { readonly size: number; readonly itemsMax?: number }
): ReadonlyArray<ReadonlyArray<Item>> => {
  const groups: Array<Array<Item>> = []
  let groupSize = Infinity
  for (const item of items) {
    if (groupSize >= size || groups.at(-1)!.length === itemsMax) {
      groups.push([])
      groupSize = 0
    }
    groups.at(-1)!.push(item)
    groupSize += sizeOf(item)
  }
  return groups
}

/** A group ends before the item that would make it larger than `sizeMax`. Only a group of one item can be larger. */
export const groupsWithin = <Item>(
  items: ReadonlyArray<Item>,
  sizeOf: (item: Item) => number,
  sizeMax: number
): ReadonlyArray<ReadonlyArray<Item>> => {
  const groups: Array<Array<Item>> = []
  let groupSize = Infinity
  for (const item of items) {
    const size = sizeOf(item)
    if (groupSize + size > sizeMax) {
      groups.push([])
      groupSize = 0
    }
    groups.at(-1)!.push(item)
    groupSize += size
  }
  return groups
}
