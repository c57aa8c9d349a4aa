/** Decides whether a failed seed has caught a mutation [pure]. */
import type { CheckFailed } from "../engine/check-failed.ts"
import { type Mutation } from "./mutation.ts"

export interface Outcome {
  readonly isCaught: boolean
  readonly text: string
}

/** An edit that uses a renamed variable or method throws one of these errors, and never injects its bug. */
const STALE_EDIT = /ReferenceError|is not a function/

/** `attempt` is the number of seeds that have run, including the failed one. */
export const judgeFailure = (
  { name, caughtBy }: Mutation,
  { check, message, facts }: Pick<CheckFailed, "check" | "message" | "facts">,
  { seed, attempt }: { readonly seed: number; readonly attempt: number }
): Outcome => {
  const found = `${check}: ${message} (seed ${seed}, attempt ${attempt})`
  const details = `${found} ${JSON.stringify(facts)}\n`
  if (STALE_EDIT.test(details)) return { isCaught: false, text: `FAILED ${name} uses an unknown name, ${details}` }
  if (!caughtBy.includes(check)) return { isCaught: false, text: `FAILED ${name} fails an unlisted check, ${details}` }
  return { isCaught: true, text: `caught ${name}: ${found}\n` }
}
