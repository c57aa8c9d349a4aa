/**
 * Derives the results of a commit's batches, and encodes them [pure]. See format/entry.ts for the notation.
 *
 *     result  append time ms + 1 (0: no accepted batch uses it),
 *             [run: base offset + 1 (0: no batch was accepted), [excluded batch] (format/batch-bytes.ts)]
 */
import { readExcluded, writeExcluded } from "#core/log/format/batch-bytes.ts"
import { EntryError, type EntryReader, type EntryWriter } from "#core/log/format/entry-bytes.ts"
import { type CommittedRun, type ExcludedBatch } from "#core/log/format/run.ts"
import { type RunSummary } from "#core/segment/run-summary.ts"
import { type BatchCommitResult, type CommitBatches, type CommitSegmentResult } from "./format.ts"
import { type ResultCodec } from "#core/log/format/kinds.ts"

/** Derives the result of each batch in a run from the log entry. */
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

const misfit = (what: string): never => {
  throw new EntryError(`does not match the command: ${what}`, 0, "command result")
}

const writeCommitResult = (writer: EntryWriter, { runs }: CommitSegmentResult, command: CommitBatches): void => {
  if (runs.length !== command.runs.length) misfit(`${runs.length} runs, but the command has ${command.runs.length}`)
  const appendTimeMs = appendTimeOf(command, runs)
  writer.varint(appendTimeMs + 1)
  writer.varint(runs.length)
  runs.forEach((results, index) => {
    const run = command.runs[index]!
    const { timestampType, batches } = run
    const baseOffset = results.find(isAccepted)?.baseOffset ?? -1
    const excluded = excludedOf(results)
    const read = resultsOfRun({ timestampType, batches, baseOffset, excluded }, appendTimeMs)
    const problem = areSame(read, results) ? runProblem(run, baseOffset, excluded) : "the batches differ"
    if (problem !== undefined) misfit(`run ${index}: ${problem}`)
    writer.varint(baseOffset + 1)
    writeExcluded(writer, excluded)
  })
}

const isAccepted = ({ result }: BatchCommitResult): boolean => result === "accepted"

/** Returns the append time, which is the same for all LogAppendTime batches, or -1 if there are none. */
const appendTimeOf = (command: CommitBatches, runs: CommitSegmentResult["runs"]): number => {
  const timed = runs.find(
    (results, index) => command.runs[index]!.timestampType === "append" && results.some(isAccepted)
  )
  if (timed === undefined) return -1
  const { appendTimeMs } = timed.find(isAccepted)!
  return appendTimeMs >= 0 ? appendTimeMs : misfit("a LogAppendTime batch has no append time")
}

const excludedOf = (results: ReadonlyArray<BatchCommitResult>): ReadonlyArray<ExcludedBatch> => {
  const excluded: Array<ExcludedBatch> = []
  results.forEach(({ result, baseOffset, appendTimeMs }, index) => {
    if (result !== "accepted") excluded.push({ index, result, baseOffset, appendTimeMs })
  })
  return excluded
}

const areSame = (left: ReadonlyArray<BatchCommitResult>, right: ReadonlyArray<BatchCommitResult>): boolean =>
  left.length === right.length &&
  left.every(({ result: batchResult, baseOffset, appendTimeMs }, index) => {
    const other = right[index]!
    return batchResult === other.result && baseOffset === other.baseOffset && appendTimeMs === other.appendTimeMs
  })

const readCommitResult = (reader: EntryReader, command: CommitBatches): CommitSegmentResult => {
  const appendTimeMs = reader.varint("append time") - 1
  const count = reader.count("runs", 2)
  if (count !== command.runs.length) reader.fail(`${count} runs, but the command has ${command.runs.length}`)
  let isCarried = false
  const runs = command.runs.map((run) => {
    const baseOffset = reader.varint("run's base offset") - 1
    const excluded = readExcluded(reader, run.batches.length)
    const problem = runProblem(run, baseOffset, excluded)
    if (problem !== undefined) reader.fail(problem)
    isCarried ||= run.timestampType === "append" && baseOffset >= 0
    return resultsOfRun({ timestampType: run.timestampType, batches: run.batches, baseOffset, excluded }, appendTimeMs)
  })
  const hasTime = appendTimeMs >= 0
  if (isCarried !== hasTime) reader.fail(hasTime ? "no batch uses the append time" : "the append time is missing")
  return { runs }
}

/** Describes why this result is impossible for the run, or returns undefined if the result is possible. */
const runProblem = (
  run: RunSummary,
  baseOffset: number,
  excluded: ReadonlyArray<ExcludedBatch>
): string | undefined => {
  const hasOffset = baseOffset >= 0
  const isAnyAccepted = excluded.length < run.batches.length
  if (hasOffset !== isAnyAccepted)
    return hasOffset ? "a run has an offset but no accepted batch" : "accepted batches have no offset"
  const offsetCount = run.batches.reduce((sum, batch) => sum + batch.offsetCount, 0)
  if (!Number.isSafeInteger(Math.max(baseOffset, 0) + offsetCount)) return `offsets from ${baseOffset} exceed 2^53 - 1`
  // Among the excluded batches, only a duplicate has an offset: the offset of the original batch.
  const wrong = excluded.find((batch) => {
    const hasFirstOffset = batch.baseOffset >= 0
    return (batch.result === "duplicate") !== hasFirstOffset
  })
  return wrong === undefined ? undefined : `invalid offset ${wrong.baseOffset} for a batch with result ${wrong.result}`
}

export const commitResult: ResultCodec<CommitBatches, CommitSegmentResult> = {
  write: writeCommitResult,
  read: readCommitResult
}
