/** `meridian topic consume`: prints records, without joining a group or committing an offset. */
import { Effect } from "effect"
import { type PartitionPlace } from "#core/client/admin/list-offsets.ts"
import { type Cluster } from "#core/client/cluster.ts"
import { clientLimits } from "#core/client/limits.ts"
import { fetchOnce } from "#core/client/reading/fetch-once.ts"
import { programLimits } from "../../../limits.ts"
import { invalid } from "../../../process/command-failed.ts"
import { adminCommand } from "../../shared/admin-client.ts"
import { printNote, reportBytes, showProgress, WantsJson } from "../../shared/output.ts"
import { findPlaces, placesOf, placeText, readExtents, readOffsets, requireOffsetIn } from "../../shared/partitions.ts"
import type { ConsumeFlags } from "../flags.ts"
import { narrowToLast } from "./last-records.ts"
import { makePrinter } from "./printer.ts"
import { makeRangeReader, noteOpenTransaction, type Range, type RangeReader, timeoutMs } from "./ranges.ts"

export const consume = adminCommand(function* (cluster, flags: ConsumeFlags) {
  const { name: topic, follow } = flags
  const places = yield* findPlaces(cluster, topic, flags.partitions)
  const reader = makeRangeReader(cluster, flags)
  const found = yield* findRanges(cluster, flags, places, reader)
  const ranges = follow ? found.map((range) => ({ ...range, end: Infinity })) : found
  const printer = makePrinter(flags, (yield* WantsJson) ? "json" : process.stdout.isTTY ? "terminal" : "lines")
  let partitionCount = places.length
  const addedRanges = (): ReadonlyArray<Range> => {
    if (!follow || flags.partitions.length > 0) return []
    const added = placesOf(topic, cluster.view()!.topics.get(topic)!.leaders.length).slice(partitionCount)
    partitionCount += added.length
    return added.map((place) => ({ ...place, offset: 0, end: Infinity }))
  }
  if (!follow) yield* showProgress(reader.progressText)
  const partitionBytes =
    flags.count === undefined ? programLimits.consumedPartitionBytes : clientLimits.consumerPartitionBytesMax
  yield* reader.read(ranges, partitionBytes, { ...printer, addedRanges })
  if (printer.isEmpty()) yield* printNote("no records")
  return yield* reportBytes(Buffer.alloc(0))
})

/** Returns the range of each partition, up to its current end. `--until` cannot shorten a range (see `selectionOf`). */
const findRanges = Effect.fnUntraced(function* (
  cluster: Cluster,
  flags: ConsumeFlags,
  places: ReadonlyArray<PartitionPlace>,
  reader: RangeReader
) {
  const { offset, last, sinceMs, untilMs, follow } = flags
  if (offset !== undefined && sinceMs !== undefined) return yield* invalid("give only one of --offset and --since")
  if (follow && untilMs !== undefined) return yield* invalid("give only one of --follow and --until")
  if ((sinceMs ?? -Infinity) > (untilMs ?? Infinity)) return yield* invalid("--since must not be later than --until")
  if (offset !== undefined && places.length > 1) return yield* invalid("--offset needs one --partition")
  const extents = yield* readExtents(cluster, places, timeoutMs)
  const since = yield* readOffsets(cluster, places, sinceMs, timeoutMs)
  const ranges: Array<Range> = []
  for (const extent of extents) {
    const { topic, partition, start, end } = extent
    yield* requireOffsetIn(extent, "--offset", offset)
    const atTime = sinceMs === undefined ? undefined : (since.get(placeText(extent)) ?? end)
    ranges.push({ topic, partition, offset: offset ?? atTime ?? start, end })
  }
  if (last === undefined) return ranges
  yield* showProgress(() => `searching for the last records: ${reader.progressText()}`)
  return yield* narrowToLast(
    reader,
    flags.readUncommitted ? ranges : yield* stableRanges(cluster, ranges, follow),
    last
  )
}, Effect.scoped)

/** Ends each range at its first open transaction, whose commit would otherwise add records to those that were counted. */
const stableRanges = Effect.fnUntraced(function* (cluster: Cluster, ranges: ReadonlyArray<Range>, follow: boolean) {
  const ends = ranges.map((range) => ({ ...range, offset: range.end }))
  const fetched = yield* fetchOnce(cluster, ends, { partitionBytes: 1, timeoutMs, isReadCommitted: true })
  const hidden = fetched.filter((each) => each.hasOpenTransaction && each.lastStableOffset < each.offset)
  if (!follow) for (const each of hidden) yield* noteOpenTransaction(each.partition, each.lastStableOffset)
  const stableEnds = new Map(hidden.map((each) => [each.partition, each.lastStableOffset]))
  return ranges.map((range): Range => ({ ...range, end: stableEnds.get(range.partition) ?? range.end }))
})
