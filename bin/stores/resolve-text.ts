/** Resolves the references in a topology field to their current values. A file that hangs is reported as an error. */
import { Effect } from "effect"
import { resolveReferences } from "#regions/topology/references.ts"
import { programLimits } from "../limits.ts"

interface WrittenText {
  readonly field: string
  readonly written: string
  readonly directory: string
  readonly form?: "text" | "url"
}

/** Fails with a message that starts with the field's name. */
export const resolveText = ({ field, written, directory, form = "text" }: WrittenText): Effect.Effect<string, string> =>
  Effect.promise(() => resolveReferences(written, { directory, environment: process.env }, form)).pipe(
    Effect.timeoutOrElse({
      duration: programLimits.secretReadMs,
      orElse: () => Effect.succeed({ problem: `a file cannot be read within ${programLimits.secretReadMs} ms` })
    }),
    Effect.flatMap((resolved) =>
      "problem" in resolved ? Effect.fail(`${field}: ${resolved.problem}`) : Effect.succeed(resolved.text)
    )
  )

/** Resolves several fields. Errors name a field with `prefix`, the path of the object that contains it. */
export const resolveFields = Effect.fnUntraced(function* (
  fields: Iterable<readonly [field: string, written: string]>,
  { prefix = "", directory = process.cwd() } = {}
): Effect.fn.Return<Readonly<Record<string, string>>, string> {
  const texts: Record<string, string> = {}
  for (const [field, written] of fields)
    texts[field] = yield* resolveText({ field: prefix + field, written, directory })
  return texts
})
