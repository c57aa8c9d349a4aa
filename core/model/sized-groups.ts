/** Divides a list into groups of limited size, for example the rows of several statements [pure]. */

/** A group ends when it has `itemsMax` items, or with the item that brings it to `bytes` or more. */
export const sizedGroupsOf = <Item>(
  items: ReadonlyArray<Item>,
  bytesOf: (item: Item) => number,
  { bytes, itemsMax = Infinity }: { readonly bytes: number; readonly itemsMax?: number }
): ReadonlyArray<ReadonlyArray<Item>> => {
  const groups: Array<Array<Item>> = []
  let groupBytes = Infinity
  for (const item of items) {
    if (groupBytes >= bytes || groups.at(-1)!.length === itemsMax) {
      groups.push([])
      groupBytes = 0
    }
    groups.at(-1)!.push(item)
    groupBytes += bytesOf(item)
  }
  return groups
}
