/** `meridian segment inspect`: prints the contents of a segment file. The exit code is 1 if a check fails. */
import { readFile } from "node:fs/promises"
import { Effect } from "effect"
import { formatReport, inspectSegment } from "#core/segment/segment-inspect.ts"
import { invalid } from "../../process/command-failed.ts"
import { explainFileError } from "../../process/files.ts"
import { report } from "../shared/output.ts"

export const run = Effect.fnUntraced(function* (options: { readonly file: string; readonly records: boolean }) {
  const bytes = yield* Effect.tryPromise({
    try: () => readFile(options.file),
    catch: (error) => invalid(`cannot read ${options.file}: ${explainFileError(error)}`)
  })
  const inspected = inspectSegment(bytes, { records: options.records })
  const { length } = inspected.problems
  const problem = length > 0 ? `${options.file}: ${length} of its checks failed` : undefined
  return yield* report(inspected, formatReport, problem)
})
