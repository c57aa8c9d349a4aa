/**
 * Encodes the fields of command results [pure]. The surrounding frame is in command-bytes.ts.
 *
 * The reader has the command, so anything that can be derived from the command is left out. Both encoding and decoding
 * reject a result that does not match its command.
 *
 *     number  kind                   fields of the result
 *     1       commit-segment         append time ms + 1 (0: no accepted batch uses it),
 *                                    [run: base offset + 1 (0: no batch was accepted), excluded batches as in entry.ts]
 *     2       create-topic           result u8, topic id (16 bytes)
 *     3       delete-topic           result u8
 *     4       create-partitions      result u8, partitions
 *     5       allocate-producer-ids  first, count
 *     6       indexed                result u8
 *     7       configure              result u8
 *     8       change-security        result u8
 *     20      delete-records         [start: result u8, log start offset + 1]
 *     21      configure-topics       result u8
 *     22      conditional            u8 (0: a condition is not met, 1: followed by the result of the inner command)
 *     23      restore-topic          result u8
 *     24      purge-topic            result u8
 *     29      rewrite                result u8
 *     31-36   transactions           result u8, producer id + 1, epoch + 1
 *     40      commit-inline          as for commit-segment
 *     44      confirm-copies         result u8
 *     45      abandon-region         result u8
 *     47-49   snapshots              result u8, and for request-snapshot: snapshot id
 *     60      claim-producers        result u8
 *     67      advance-feed           [is stored u8]
 *     70-72   offset maps            result u8
 *
 * `[x]` is a count followed by that many x.
 */
import { readExcluded, writeExcluded } from "./batch-bytes.ts"
import {
  type ResultByKind,
  type ResultOf,
  type BatchCommitResult,
  type CommitBatches,
  type CommitSegmentResult,
  type DeleteRecords,
  type DeleteRecordsResult,
  type RunSummary,
  type SentCommand
} from "./command.ts"
import { type ExcludedBatch } from "./effect.ts"
import { EntryError, type EntryReader, type EntryWriter } from "./entry-bytes.ts"
import { type Field, list, number, numberOrNone, oneOf, record, uuid } from "./field.ts"
import { REWRITE_RESULTS } from "../features/rewrites/format.ts"
import { resultsOfRun } from "../features/segments/run-results.ts"
import { SNAPSHOT_RESULT_FIELDS } from "../features/snapshots/format.ts"
import { transactionResultField } from "./transaction-bytes.ts"
import { feedResultField } from "../features/feeds/format.ts"
import { OFFSET_MAP_RESULT_FIELDS } from "../features/offset-maps/format.ts"

const result = <Result extends string>(...results: ReadonlyArray<Result>): Field<Result> => oneOf("result", results)

const FIELDS: {
  readonly [Kind in Exclude<SentCommand["kind"], CommitBatches["kind"] | "conditional">]: Field<ResultByKind[Kind]>
} = {
  "create-topic": record({ result: result("created", "exists", "collides", "evacuated"), topicId: uuid("topic id") }),
  ...SNAPSHOT_RESULT_FIELDS,
  "delete-topic": record({ result: result("deleted", "unknown", "in-snapshot") }),
  "restore-topic": record({ result: result("restored", "unknown", "exists", "full") }),
  "purge-topic": record({ result: result("purged", "unknown") }),
  "create-partitions": record({
    result: result("created", "unknown", "not-more"),
    partitions: number("partitions")
  }),
  "allocate-producer-ids": record({ first: number("first producer id"), count: number("producer id count") }),
  rewrite: record({ result: result(...REWRITE_RESULTS) }),
  "advance-feed": feedResultField,
  ...OFFSET_MAP_RESULT_FIELDS,
  "claim-producers": record({ result: result("claimed") }),
  "end-move": record({ result: result("ended", "outdated") }),
  "list-shared-ranges": record({ result: result("listed") }),
  "init-producer": transactionResultField,
  "extend-transaction": transactionResultField,
  "end-transaction": transactionResultField,
  "abort-transaction": transactionResultField,
  "write-abort-marker": transactionResultField,
  "expire-transactional-ids": transactionResultField,
  "confirm-copies": record({ result: result("confirmed") }),
  "abandon-region": record({ result: result("abandoned", "changed", "full") }),
  indexed: record({ result: result("indexed", "behind") }),
  "configure-topics": record({ result: result("configured", "changed", "unknown", "full") }),
  configure: record({ result: result("configured", "changed", "unknown", "full") }),
  "change-security": record({ result: result("changed", "conflict", "full", "too-early") }),
  "delete-records": record({
    starts: list(
      "starts",
      2,
      record({
        result: result("deleted", "unknown", "beyond", "in-snapshot"),
        logStartOffset: numberOrNone("log start offset")
      })
    )
  })
}

/** A command paired with its result. */
type CommandAndResult = {
  readonly [K in SentCommand["kind"]]: {
    readonly kind: K
    readonly command: Extract<SentCommand, { readonly kind: K }>
    readonly value: ResultByKind[K]
  }
}[SentCommand["kind"]]

/** Throws EntryError if the result does not match the command. */
export const writeResult = (writer: EntryWriter, command: SentCommand, value: ResultOf<SentCommand>): void => {
  const pair = { kind: command.kind, command, value } as CommandAndResult
  const problem = problemOf(pair)
  if (problem !== undefined) throw new EntryError(problem, 0, "command result")
  if (pair.kind === "commit-segment" || pair.kind === "commit-inline") {
    return writeCommitResult(writer, pair.command, pair.value)
  }
  if (pair.kind === "conditional") {
    const inner = pair.value.inner
    writer.u8(inner === undefined ? 0 : 1)
    return inner === undefined ? undefined : writeResult(writer, pair.command.command, inner)
  }
  const fields: Pick<Field<never>, "write"> = FIELDS[pair.kind]
  fields.write(writer, value as never, new Map())
}

/** Throws EntryError if the result does not match the command. */
export const readResult = <C extends SentCommand>(reader: EntryReader, command: C): ResultOf<C> => {
  if (command.kind === "conditional") {
    return { inner: reader.isSet("conditions met") ? readResult(reader, command.command) : undefined } as ResultOf<C>
  }
  const value =
    command.kind === "commit-segment" || command.kind === "commit-inline"
      ? readCommitResult(reader, command)
      : FIELDS[command.kind].read(reader, [])
  const problem = problemOf({ kind: command.kind, command, value } as CommandAndResult)
  return problem === undefined ? (value as ResultOf<C>) : reader.fail(problem)
}

/**
 * Describes the mismatch between the result and the command, or returns undefined if they match. Segment results are
 * checked while they are written and read.
 */
const problemOf = ({ kind, command, value }: CommandAndResult): string | undefined => {
  switch (kind) {
    case "create-topic":
      return value.result === "created" && value.topicId !== command.topicId
        ? `topic ${value.topicId} was created, not ${command.topicId}`
        : undefined
    case "create-partitions": {
      const { result, partitions } = value
      const isFitting =
        result === "created"
          ? partitions === command.partitions
          : result === "unknown"
            ? partitions === 0
            : partitions >= command.partitions
      return isFitting ? undefined : `${partitions} partitions, but ${command.partitions} were requested: ${result}`
    }
    case "allocate-producer-ids":
      return value.count > 0 && Number.isSafeInteger(value.first + value.count)
        ? undefined
        : `${value.count} producer ids from ${value.first}`
    case "delete-records":
      return problemOfStarts(command, value)
    default:
      return undefined
  }
}

const problemOfStarts = (command: DeleteRecords, { starts }: DeleteRecordsResult): string | undefined => {
  if (starts.length !== command.starts.length)
    return `${starts.length} log starts, but the command has ${command.starts.length}`
  const wrong = starts.findIndex(({ result, logStartOffset }, index) => {
    const { offset } = command.starts[index]!
    if (result === "unknown") return logStartOffset !== -1
    return result === "deleted" ? logStartOffset < offset : logStartOffset < 0 || logStartOffset >= offset
  })
  return wrong < 0 ? undefined : `log start ${starts[wrong]!.logStartOffset}: ${starts[wrong]!.result}`
}

const misfit = (what: string): never => {
  throw new EntryError(`does not match the command: ${what}`, 0, "command result")
}

const writeCommitResult = (writer: EntryWriter, command: CommitBatches, { runs }: CommitSegmentResult): void => {
  if (runs.length !== command.runs.length) misfit(`${runs.length} runs, but the command has ${command.runs.length}`)
  const appendTimeMs = appendTimeOf(command, runs)
  writer.varint(appendTimeMs + 1)
  writer.varint(runs.length)
  for (const [index, results] of runs.entries()) {
    const run = command.runs[index]!
    const baseOffset = results.find(({ result: batchResult }) => batchResult === "accepted")?.baseOffset ?? -1
    const excluded = excludedOf(results)
    const read = resultsOfRun(
      { timestampType: run.timestampType, batches: run.batches, baseOffset, excluded },
      appendTimeMs
    )
    const problem = areSame(read, results) ? runProblem(run, baseOffset, excluded) : "the batches differ"
    if (problem !== undefined) misfit(`run ${index}: ${problem}`)
    writer.varint(baseOffset + 1)
    writeExcluded(writer, excluded)
  }
}

const isTimeCarried = (run: RunSummary, baseOffset: number): boolean =>
  run.timestampType === "append" && baseOffset >= 0

/** Returns the append time, which is the same for all LogAppendTime batches, or -1 if there are none. */
const appendTimeOf = (command: CommitBatches, runs: CommitSegmentResult["runs"]): number => {
  for (const [index, run] of command.runs.entries()) {
    const accepted = runs[index]!.find(({ result: batchResult }) => batchResult === "accepted")
    if (accepted === undefined || !isTimeCarried(run, accepted.baseOffset)) continue
    return accepted.appendTimeMs >= 0 ? accepted.appendTimeMs : misfit("a LogAppendTime batch has no append time")
  }
  return -1
}

const excludedOf = (results: ReadonlyArray<BatchCommitResult>): ReadonlyArray<ExcludedBatch> => {
  const excluded: Array<ExcludedBatch> = []
  for (const [index, { result: batchResult, baseOffset, appendTimeMs }] of results.entries()) {
    if (batchResult !== "accepted") excluded.push({ index, result: batchResult, baseOffset, appendTimeMs })
  }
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
    isCarried ||= isTimeCarried(run, baseOffset)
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
