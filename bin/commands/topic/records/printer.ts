/**
 * Prints the records of `topic consume`, up to `--count`.
 *
 * Lines with keys can be the input of `topic produce`, which cannot tell that a line misrepresents its record. So the
 * printer stops before such a record. Values alone are printed with a note, because they are no copy of the records, and
 * programs such as jq read values of several lines.
 */
import { Effect } from "effect"
import { type RecordCursor } from "#core/records/record-cursor.ts"
import { type CommandFailed, invalid } from "../../../process/command-failed.ts"
import { isOutputLost } from "../../../process/standard-streams.ts"
import { printNote, reportBytes } from "../../shared/output.ts"
import type { ConsumeFlags } from "../flags.ts"
import { jsonFormat, lineProblemOf, separatorOf, textFormat } from "./formats.ts"
import { LineBuffer } from "./line-buffer.ts"
import { type Visitor } from "./ranges.ts"

const COPY_FIX = "To copy or export records, use --json, which `topic produce --format json` reads"

export const makePrinter = (
  flags: ConsumeFlags,
  output: "json" | "terminal" | "lines"
): Visitor & { readonly isEmpty: () => boolean } => {
  const { count = Infinity } = flags
  const format = output === "json" ? jsonFormat(flags.name) : textFormat(flags, output === "terminal")
  const separator = separatorOf(flags.keySeparator)
  const isChecked = output === "lines" && !flags.raw && !flags.verbose
  const lines = new LineBuffer()
  let printed = 0
  let hasNoted = false
  let note: string | undefined
  let refusal: CommandFailed | undefined
  let isLost = false

  const check = (record: RecordCursor, partition: number): void => {
    if (separator === undefined && hasNoted) return
    const problem = lineProblemOf(record, separator, printed === 0)
    const omitted = separator !== undefined && record.headerCount > 0 && !hasNoted ? "has headers" : undefined
    if (problem === undefined && omitted === undefined) return
    const text = `the record at offset ${record.offset} of partition ${partition} ${problem ?? omitted}, which a line of text cannot represent`
    if (problem !== undefined && separator !== undefined)
      refusal = invalid(`${text}, so the output is incomplete. ${COPY_FIX}. To print such records anyway, add --raw`)
    else [note, hasNoted] = [`${text}. ${COPY_FIX}`, true]
  }

  return {
    onRecord: (record, partition) => {
      if (isChecked) check(record, partition)
      if (refusal !== undefined) return
      format(record, partition, lines)
      printed++
    },
    afterBatch: Effect.fnUntraced(function* () {
      const bytes = lines.take()
      if (bytes.length > 0) yield* reportBytes(bytes)
      if (note !== undefined) yield* printNote(note)
      note = undefined
      isLost = isOutputLost()
      if (refusal !== undefined && !isLost) yield* refusal
    }),
    isDone: () => printed === count || refusal !== undefined || isLost,
    isEmpty: () => printed === 0
  }
}
