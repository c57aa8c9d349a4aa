/**
 * Packs objects whose fields are numbers into one array [pure]. Sending thousands of objects to a worker thread takes
 * milliseconds, but sending the array takes one copy.
 */

type Row<Field extends string> = Readonly<Record<Field, number>>

export const packRows = <Field extends string>(
  fields: ReadonlyArray<Field>,
  rows: ReadonlyArray<Row<NoInfer<Field>>>
): Float64Array => {
  const table = new Float64Array(rows.length * fields.length)
  let at = 0
  for (const row of rows) for (const field of fields) table[at++] = row[field]
  return table
}

export const unpackRows = <Field extends string>(
  fields: ReadonlyArray<Field>,
  table: Float64Array
): ReadonlyArray<Row<Field>> => {
  const rows: Array<Row<Field>> = []
  for (let at = 0; at < table.length;) {
    const row = {} as Record<Field, number>
    for (const field of fields) row[field] = table[at++]!
    rows.push(row)
  }
  return rows
}
