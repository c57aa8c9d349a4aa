import { type BatchCommitResult } from "../../format/command.ts"
import { type CommittedRun } from "../../format/effect.ts"

/** Derives the result of each batch in a run from the log entry [pure]. */
export const resultsOfRun = (
  run: Pick<CommittedRun, "timestampType" | "batches" | "baseOffset" | "excluded">,
  appendTimeMs: number
): ReadonlyArray<BatchCommitResult> => {
  const acceptedTimeMs = run.timestampType === "append" ? appendTimeMs : -1
  let nextOffset = run.baseOffset
  let excludedAt = 0
  return run.batches.map((batch, index) => {
    const excluded = run.excluded[excludedAt]
    if (excluded?.index === index) {
      excludedAt += 1
      return { result: excluded.result, baseOffset: excluded.baseOffset, appendTimeMs: excluded.appendTimeMs }
    }
    const baseOffset = nextOffset
    nextOffset += batch.offsetCount
    return { result: "accepted", baseOffset, appendTimeMs: acceptedTimeMs }
  })
}
