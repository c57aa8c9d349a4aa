/**
 * The advice of `meridian group describe`: how to see the record at which a group has stopped, and how to skip it.
 *
 * Skipping loses the record for the application. The command therefore offers it only if the group is stalled, if no other
 * partition could explain that, and if it has read the record. A group without members may simply be switched off.
 */
import { Effect } from "effect"
import { type Cluster } from "#core/client/cluster.ts"
import { commandAbout } from "#core/model/text/shell-words.ts"
import { type ClusterFlags, connectionWords } from "../shared/cluster-target.ts"
import { type Lines } from "../shared/output.ts"
import { placeText } from "../shared/partitions.ts"
import { groupCommandLimits } from "./limits.ts"
import { findNextRecord, type GroupReport, type PartitionReport } from "./survey.ts"

/** Returns the partition that holds the group back most, unless the group keeps up. One without an offset proves nothing. */
export const blockingOf = ({ condition, partitions }: GroupReport): PartitionReport | undefined =>
  condition === "keeping-up"
    ? undefined
    : partitions.find(({ offset, lag, pace }) => offset >= 0 && (lag ?? 0) > 0 && pace !== "unsubscribed")

/** The owner may also be stuck on a record that was deleted since, or in a partition in which it has no offset yet. */
const isOnlySuspect = ({ condition, partitions }: GroupReport, row: PartitionReport): boolean => {
  const isSuspect = ({ pace, owner }: PartitionReport): boolean =>
    pace === "stalled" || (pace === "unknown" && owner?.memberId === row.owner?.memberId)
  return condition === "stalled" && row.missedRecords === undefined && partitions.filter(isSuspect).length === 1
}

/**
 * A record that blocks a client also stops its other partitions, where the lag may grow faster. Their records have
 * usually arrived later, so this returns the partition with the oldest next record, even if that is not committed.
 */
const findSuspect = Effect.fnUntraced(function* (cluster: Cluster, group: GroupReport, worst: PartitionReport) {
  const isBlockedToo = ({ offset, lag, pace, owner }: PartitionReport): boolean =>
    offset >= 0 && (lag ?? 0) > 0 && pace !== "slow" && pace === worst.pace && owner?.memberId === worst.owner?.memberId
  const rows = group.partitions.filter((row) => row === worst || isBlockedToo(row))
  const read = (row: PartitionReport) => {
    const from = Math.max(row.offset, row.logStartOffset ?? 0)
    return Effect.map(findNextRecord(cluster, { ...row, offset: from }, false), (first) => ({ row, from, first }))
  }
  const { suspectsMax, requestsInFlight } = groupCommandLimits
  const found = yield* Effect.forEach(rows.slice(0, suspectsMax), read, { concurrency: requestsInFlight })
  const timeOf = ({ first }: (typeof found)[number]): number => first?.timestamp ?? Infinity
  return { ...found.reduce((oldest, each) => (timeOf(each) < timeOf(oldest) ? each : oldest)), suspects: rows.length }
})

const UNCOMMITTED =
  "With isolation.level=read_uncommitted, which is Java's default, the next record is in an aborted or open transaction. To see it:"
const COMMITTED = "The following steps apply only with isolation.level=read_committed."
const SKIP =
  "Only if the application's log shows that it fails on this record: stop all its consumers, and skip the record with:"

/** The reset names an offset and not a shift, so that running it twice skips only one record. */
export const nextSteps = Effect.fnUntraced(function* (cluster: Cluster, group: GroupReport, flags: ClusterFlags) {
  const commandLine = (command: string, name: string, ...words: ReadonlyArray<string | number>): string => {
    const line = commandAbout(command, name, [...words.map(String), ...connectionWords(flags)])
    return `  ${line ?? "# No command is shown for a name that is not printable."}`
  }
  const worst = blockingOf(group)
  if (worst === undefined) return []
  const { row, from, first, suspects } = yield* findSuspect(cluster, group, worst)
  const { topic, partition } = row
  // A group does not report its isolation level, so the steps cover both if their next records differ.
  const next = first?.timestamp === undefined ? first : yield* findNextRecord(cluster, { ...row, ...first }, true)
  const doubt = `Any of ${suspects} partitions may have the record that blocks them, so confirm it in the application's log.`
  const show = (at: number, ...more: Lines): string =>
    commandLine("topic consume", topic, "--partition", partition, "--offset", at, "--count", 1, ...more)
  // An open transaction may block the consumer instead, and a reset must not skip a record that it still hides.
  const maySkip = isOnlySuspect(group, row) && next?.timestamp !== undefined
  const skip = (at: number): Lines =>
    maySkip
      ? [
          SKIP,
          commandLine("group reset", group.name, "--topic", topic, "--partition", partition, "--to-offset", at + 1)
        ]
      : []
  const isHidden = first !== undefined && first.offset < (next?.offset ?? Infinity)
  return [
    ...(suspects > 1 && group.condition === "stalled" ? [doubt] : []),
    ...(isHidden ? [UNCOMMITTED, show(first.offset, "--read-uncommitted"), ...skip(first.offset), COMMITTED] : []),
    `To see the first record of ${placeText(row)} that the group has not finished:`,
    show(next?.offset ?? from),
    ...skip(next?.offset ?? from)
  ]
})
