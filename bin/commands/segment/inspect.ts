/** `meridian segment inspect`: prints the contents of a segment file. The exit code is 1 if a check fails. */
import { readFile } from "node:fs/promises"
import { Effect } from "effect"
import { formatReport, inspectSegment } from "#core/segment/segment-inspect.ts"
import { type CommandFailed, failed, invalid } from "../../process/command-failed.ts"
import { explainFileError } from "../../process/file-error.ts"
import { jsonText, print } from "../shared/output.ts"

export const run = Effect.fnUntraced(function* (options: {
  readonly file: string
  readonly records: boolean
  readonly json: boolean
}): Effect.fn.Return<void, CommandFailed> {
  const bytes = yield* Effect.tryPromise({
    try: () => readFile(options.file),
    catch: (error) => invalid(`cannot read ${options.file}: ${explainFileError(error)}`)
  })
  const report = inspectSegment(bytes, { records: options.records })
  yield* print(options.json ? jsonText(report) : formatReport(report))
  if (report.problems.length > 0) {
    return yield* failed(`${options.file}: ${report.problems.length} of its checks failed`)
  }
})
