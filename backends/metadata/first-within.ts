/** Returns the first rows, as far as they fit into `bytesMax`, but at least one row [pure]. */
export const firstWithin = <Row>(rows: Iterable<Row>, bytesMax: number, bytesOf: (row: Row) => number): Array<Row> => {
  const first: Array<Row> = []
  let bytes = 0
  for (const row of rows) {
    bytes += bytesOf(row)
    if (first.length > 0 && bytes > bytesMax) break
    first.push(row)
  }
  return first
}
