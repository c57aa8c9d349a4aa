/**
 * Reads offset ranges of a topic's partitions, and passes on the records that the flags of `topic consume` select.
 *
 * The next fetch runs while the previous one is visited. No further fetch starts, so a slow visitor slows down the read.
 */
import { Effect, Fiber } from "effect"
import { type PartitionOffset } from "#core/client/admin/list-offsets.ts"
import { offsetAt } from "#core/client/admin/topics.ts"
import { type Cluster } from "#core/client/cluster.ts"
import { clientLimits } from "#core/client/limits.ts"
import { type FetchedOnce, fetchOnce } from "#core/client/reading/fetch-once.ts"
import { bytesText } from "#core/model/text/formatting.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { RecordError } from "#core/records/record-error.ts"
import { programLimits } from "../../../limits.ts"
import { type CommandFailed, failed } from "../../../process/command-failed.ts"
import { printNote } from "../../shared/output.ts"
import type { ConsumeFlags } from "../flags.ts"

/** The offsets of a partition that remain to be read. `end` is exclusive, and Infinity waits for new records. */
export interface Range extends PartitionOffset {
  readonly end: number
}

export interface Visitor {
  /** Gets each selected record, in the order of its partition. */
  readonly onRecord: (record: RecordCursor, partition: number) => void
  /** Runs after each batch. */
  readonly afterBatch?: () => Effect.Effect<void, CommandFailed>
  readonly isDone?: () => boolean
  /** Returns the ranges of partitions that were added since the previous call. */
  readonly addedRanges?: () => ReadonlyArray<Range>
}

export const timeoutMs = programLimits.consumeRequestMs

export type RangeReader = ReturnType<typeof makeRangeReader>

export const makeRangeReader = (cluster: Cluster, flags: ConsumeFlags) => {
  const isSelected = selectionOf(flags)
  const record = new RecordCursor()
  let readBytes = 0

  const visit = Effect.fnUntraced(function* (
    { batches, partition, offset }: FetchedOnce,
    end: number,
    visitor: Visitor
  ) {
    const { onRecord, afterBatch, isDone } = visitor
    for (let at = 0; at < batches.length && !isDone?.(); at += batchHeader.batchBytes(batches, at)) {
      if (batchHeader.baseOffset(batches, at) >= end) break
      if (batchHeader.isControl(batches, at)) continue
      try {
        record.open(batches, at)
        while (!isDone?.() && record.next()) {
          if (record.offset >= offset && record.offset < end && isSelected(record)) onRecord(record, partition)
        }
      } catch (error) {
        if (!(error instanceof RecordError)) throw error
        const fix = `continue with --partition ${partition} --offset ${batchHeader.nextOffset(batches, at)}`
        yield* failed(
          `the batch at offset ${batchHeader.baseOffset(batches, at)} cannot be decoded (${error.message}): ${fix}`
        )
      }
      if (afterBatch !== undefined) yield* afterBatch()
    }
    readBytes += batches.length
  })

  const read = Effect.fnUntraced(function* (all: ReadonlyArray<Range>, partitionBytes: number, visitor: Visitor) {
    let ranges = all.filter(({ offset, end }) => offset < end)
    const waitMs = clientLimits.consumerWaitMs
    const options = { partitionBytes, waitMs, timeoutMs, isReadCommitted: !flags.readUncommitted }
    const startFetch = () => Effect.forkScoped(fetchOnce(cluster, ranges, options), { startImmediately: true })
    let advancedAtMs = performance.now()
    let fetching = yield* startFetch()
    while (ranges.length > 0 && !visitor.isDone?.()) {
      const ends = new Map(ranges.map(({ partition, end }) => [partition, end]))
      // A response has a size limit, so the partitions that have had no records come first in the next request.
      const fetched = (yield* Fiber.join(fetching)).toSorted((a, b) => a.batches.length - b.batches.length)
      const isAdvancing = fetched.some(({ offset, nextOffset }) => nextOffset > offset)
      const remainders = yield* Effect.forEach(fetched, (each) =>
        remainderOf(cluster, flags, each, ends.get(each.partition)!)
      )
      ranges = [...remainders.flat(), ...(visitor.addedRanges?.() ?? [])]
      fetching = yield* startFetch()
      for (const each of fetched.toSorted((a, b) => a.partition - b.partition))
        yield* visit(each, ends.get(each.partition)!, visitor)
      const stalled = ranges.find(({ end }) => end < Infinity)
      if (isAdvancing || stalled === undefined) advancedAtMs = performance.now()
      else if (performance.now() - advancedAtMs > timeoutMs) {
        yield* failed(
          `partition ${stalled.partition} returns no records at offset ${stalled.offset}: see \`meridian status\``
        )
      }
    }
  }, Effect.scoped)

  return { read, progressText: (): string => `read ${bytesText(readBytes)}` }
}

/** Producers set the timestamps, so a record of the time window can be at any offset, between records outside it. */
const selectionOf = ({ key, sinceMs = -Infinity, untilMs = Infinity }: ConsumeFlags) => {
  const wantedKey = key === undefined ? undefined : Buffer.from(key)
  return (record: RecordCursor): boolean =>
    record.timestamp >= sinceMs &&
    record.timestamp < untilMs &&
    (wantedKey === undefined || record.key()?.equals(wantedKey) === true)
}

/** Returns what remains of a range after a fetch, and reports any records that the command will not print. */
const remainderOf = Effect.fnUntraced(function* (
  cluster: Cluster,
  flags: ConsumeFlags,
  fetched: FetchedOnce,
  end: number
) {
  const { topic, partition } = fetched
  let offset = fetched.nextOffset
  if (fetched.isOutOfRange) {
    const start = yield* offsetAt(cluster, fetched, "earliest", timeoutMs)
    if (start <= offset)
      return yield* failed(`partition ${partition} no longer has offset ${offset}: the topic may have been recreated`)
    yield* printNote(`partition ${partition}: offsets ${offset} to ${start - 1} were deleted before they were read`)
    offset = start
  }
  if (offset >= end) return []
  if (flags.follow || flags.readUncommitted || !fetched.hasOpenTransaction || offset < fetched.lastStableOffset)
    return [{ topic, partition, offset, end }]
  yield* noteOpenTransaction(partition, offset)
  return []
})

export const noteOpenTransaction = (partition: number, offset: number): Effect.Effect<void> =>
  printNote(
    `partition ${partition}: an open transaction hides the records from offset ${offset}: add --read-uncommitted or --follow`
  )
