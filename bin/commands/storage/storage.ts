/**
 * `meridian storage status` and `undelete`. Any agent can execute them
 * (bin/commands/storage/handlers.ts).
 */
import { bytesText, countText, durationText, isoSeconds, plural, storedTopicText } from "#core/model/text/formatting.ts"
import { type PlacementStorage, StorageCommand, type StorageStatus, type Undeletion } from "./requests.ts"
import { GiB } from "#core/model/byte-units.ts"
import { topicsText } from "#regions/pinned-topics.ts"
import { type Amount, type Backlog } from "#replication/garbage-collection/storage-report.ts"
import { type MoveProgress } from "#replication/rewrite/move/move-progress.ts"
import { erasureLines } from "#reports/status/sections/erasure/view.ts"
import { clusterCommand } from "../shared/cluster-client.ts"
import { linesText, printable, report, textTable } from "../shared/output.ts"

export const status = clusterCommand(StorageCommand, function* (send) {
  return yield* report(yield* send("status", {}), storageText)
})

export const undelete = clusterCommand(StorageCommand, function* (send, { topic, as, id }: Undeletion) {
  return yield* report(yield* send("undelete", { topic, as, id }), ({ name, partitions, groups }) => {
    const offsets = groups.length === 0 ? "" : `, and the committed offsets of ${printable(groups.join(", "))}`
    return `topic "${name}" is restored, with ${plural(partitions, "partition")}${offsets}\n`
  })
})

const LIVE_COLUMNS = ["live", "not merged", "not compacted", "deleted, still stored"]

export const storageText = (status: StorageStatus): string => {
  const topics = status.topics.toSorted((left, right) => right.bytes - left.bytes)
  const skipped = new Set(status.mergeLimit?.skippedTopics)
  const { placements, moves } = status
  const isPlaced = placements.some(({ placement }) => placement !== "quorum")
  const live = topics
    .filter(({ untilMs }) => untilMs === undefined)
    .map(({ name, placement, bytes, unmergedBytes, dirtyBytes, isInSnapshot, deletedBytes }) => [
      name,
      bytesText(bytes),
      `${bytesText(unmergedBytes)}${skipped.has(name) ? " (skipped)" : ""}`,
      dirtyBytes === undefined
        ? "-"
        : `${bytesText(dirtyBytes)}${isInSnapshot === true ? " (paused by a snapshot)" : ""}`,
      `${status.areTopicsWhole ? "" : ">= "}${bytesText(deletedBytes)}`,
      ...(isPlaced ? [placement] : [])
    ])
  const kept = topics.flatMap(({ name, bytes, topicId, deletedAtMs = 0, untilMs }) => {
    if (untilMs === undefined) return []
    const until = untilMs > deletedAtMs ? isoSeconds(untilMs) : "cannot be undeleted"
    return [[name, bytesText(bytes), isoSeconds(deletedAtMs), until, topicId]]
  })
  const sets = status.sets
    .filter(({ stored, garbage }) => stored.segments + garbage.segments > 0)
    .map(({ bucketSet, copies, stored, small, garbage, due, isWhole }) => [
      bucketSet,
      String(copies),
      ...[stored, small, garbage, due].map((amount) => `${isWhole ? "" : ">= "}${amountText(amount)}`)
    ])
  return linesText(
    table(["topic", ...LIVE_COLUMNS, ...(isPlaced ? ["placement"] : [])], live),
    table(["deleted topic", "kept", "deleted at", "can be undeleted until", "id"], kept),
    table(["placement", "topics", "live", "not in place yet"], isPlaced ? placements.map(placementRow) : []),
    table(["moving topic", "to", "from bucket set", "copied", "since", "state"], moves.map(moveRow)),
    table(["bucket set", "copies", "stored", "small segments", "garbage", "due for deletion"], sets),
    status.sets.flatMap(localSetLines),
    noteLines(status),
    summaryOf(status),
    status.erasure === undefined ? [] : erasureLines(status.erasure).map(printable),
    mergeLimitLines(status)
  )
}

const placementRow = ({ placement, topics, bytes, remainingBytes }: PlacementStorage): ReadonlyArray<string> => [
  placement,
  countText(topics),
  bytesText(bytes),
  remainingBytes === 0 ? "-" : bytesText(remainingBytes)
]

const PHASE_TEXTS: Readonly<Record<MoveProgress["phase"], string>> = {
  copying: "copying",
  paused: "paused while the topic is deleted",
  cleaning: "copied; old copies remain until garbage collection deletes them"
}

const moveRow = (move: MoveProgress): ReadonlyArray<string> => [
  storedTopicText(move.topic, move.isDeleted),
  move.placement,
  move.fromSets.join(", "),
  `${bytesText(move.totalBytes - move.remainingBytes)} of ${bytesText(move.totalBytes)}`,
  isoSeconds(move.startedAtMs),
  PHASE_TEXTS[move.phase]
]

const localSetLines = (set: StorageStatus["sets"][number]): ReadonlyArray<string> => {
  const { bucketSet, liveTopics, topics, stored, isWhole } = set
  if (liveTopics === undefined) return []
  const names = topics?.map(({ name, isDeleted }) => storedTopicText(name, isDeleted)).sort() ?? liveTopics
  if (names.length > 0) return [`${bucketSet} has the only copies of records of ${topicsText(names)}`]
  return stored.segments > 0 || !isWhole
    ? [`${bucketSet} has no live records, but garbage collection has not checked all of its segments yet`]
    : [`${bucketSet} has no live segments`]
}

const noteLines = ({ topics, sharedBytes, purgedBytes }: StorageStatus): ReadonlyArray<string> => [
  ...topics.flatMap(({ name, lostBytes, untilMs }) =>
    lostBytes === undefined
      ? []
      : `${bytesText(lostBytes)} of ${storedTopicText(name, untilMs !== undefined)} were given up with a region, and are not counted`
  ),
  ...(purgedBytes > 0
    ? [`${bytesText(purgedBytes)} of purged topics are still stored beside other topics' records`]
    : []),
  ...(sharedBytes > 0
    ? [
        `${bytesText(sharedBytes)} of live records are being rewritten, because they share segments with deleted records or old copies`
      ]
    : [])
]

const summaryOf = ({ topics, sets, freeing, delayMs, backlog }: StorageStatus): ReadonlyArray<string> => {
  const atLeast = sets.every(({ isWhole }) => isWhole) ? "" : "at least "
  const liveBytes = topics.reduce((sum, { bytes }) => sum + bytes, 0)
  const allBytes = sets.reduce((sum, { stored, garbage }) => sum + stored.bytes + garbage.bytes, 0)
  const dollars = (of: "stored" | "garbage"): string =>
    `${atLeast}$${sets.reduce((sum, set) => sum + (set[of].bytes / GiB) * set.dollarsPerGib, 0).toFixed(2)}`
  const isBilled = sets.some(({ dollarsPerGib }) => dollarsPerGib > 0)
  const cost = `the stored segments cost ${dollars("stored")} a month; deleting the garbage saves ${dollars("garbage")} a month`
  return [
    `the topics contain ${bytesText(liveBytes)}, including the deleted topics that are still kept`,
    `one copy of all segments takes ${atLeast}${bytesText(allBytes)}, including garbage`,
    ...(isBilled ? [cost] : []),
    ...(freeing === "on"
      ? [`garbage is deleted ${durationText(delayMs)} after it is found`, ...backlogLines(backlog)]
      : ["garbage is not deleted: storage.free.enable is false"])
  ]
}

const backlogLines = (backlog: Backlog | undefined): ReadonlyArray<string> => {
  if (backlog === undefined || backlog.rangesMs === 0) return []
  const late = backlog.lateMs > 0 ? `; the oldest check has been due for ${durationText(backlog.lateMs)}` : ""
  return [`garbage collection has yet to check the segments of ${durationText(backlog.rangesMs)}${late}`]
}

const mergeLimitLines = ({ mergeLimit }: StorageStatus): ReadonlyArray<string> => {
  if (mergeLimit === undefined) return []
  const { percent, regionsWithoutAgents, skippedTopics } = mergeLimit
  const regions = regionsWithoutAgents.join(", ")
  return [
    `merging skips ${plural(skippedTopics.length, "topic")} to limit the transfer to ${regions}, where no agent runs (merge.transfer.percent is ${percent})`,
    `to merge all topics without any transfer, run agents with --roles background in ${regions}`
  ]
}

const table = (columns: ReadonlyArray<string>, rows: ReadonlyArray<ReadonlyArray<string>>): ReadonlyArray<string> =>
  rows.length === 0 ? [] : textTable(columns, rows)

const amountText = ({ segments, bytes }: Amount): string =>
  segments === 0 ? "-" : `${bytesText(bytes)} in ${countText(segments)} ${segments === 1 ? "segment" : "segments"}`
