/** `meridian group list` and `describe`. */
import { Effect } from "effect"
import { type Cluster } from "#core/client/cluster.ts"
import { matchesGlob } from "#core/model/text/glob.ts"
import { shellWord } from "#core/model/text/user-text.ts"
import { exactText } from "#reports/status/cell.ts"
import { clientText, conditionCell, lagCell, type LagFields, lagNotes, offsetText } from "#reports/status/lag.ts"
import { invalid } from "../../process/command-failed.ts"
import { adminCommand } from "../shared/admin-client.ts"
import { type ClusterFlags, connectionWords } from "../shared/cluster-target.ts"
import { type Lines, linesText, printable, report, tableOr } from "../shared/output.ts"
import { placeText } from "../shared/partitions.ts"
import { groupCommandLimits } from "./limits.ts"
import { missingText } from "./reading.ts"
import { findNextRecord, type GroupReport, type PartitionReport, surveyGroups } from "./survey.ts"

interface ShowFlags extends ClusterFlags {
  readonly name: string
  readonly observeMs: number
}

export const list = adminCommand(function* (cluster, flags: ShowFlags) {
  const found = yield* surveyGroups(cluster, (name) => matchesGlob(flags.name, name), flags.observeMs)
  const groups = found.map((whole) => {
    const { partitions: _, members, ...group } = whole
    return { ...group, members: members.length, worstPartition: blockingOf(whole) ?? null }
  })
  const rows = groups.map(({ worstPartition: worst, ...group }) => [
    group.name,
    group.type,
    conditionCell(group.condition).text,
    group.members,
    lagText(group),
    group.problem ?? (worst ? placeText(worst) : "-"),
    worst?.owner ? clientText(worst.owner) : "-"
  ])
  const columns = ["group", "type", "condition", "members", "lag", "worst partition", "client"]
  return yield* report({ groups }, () => linesText(tableOr(`no group matches ${flags.name}`, columns, rows)))
})

export const describe = adminCommand(function* (cluster, flags: ShowFlags & { readonly all: boolean }) {
  const [group] = yield* surveyGroups(cluster, (name) => name === flags.name, flags.observeMs)
  if (group === undefined) return yield* invalid(missingText(flags.name))
  if (group.problem !== undefined) return yield* invalid(`cannot describe group ${group.name}: ${group.problem}`)
  const limited = (lines: Lines): Lines => {
    const omitted = flags.all ? 0 : lines.length - 1 - groupCommandLimits.rowsShown
    return omitted > 0 ? [...lines.slice(0, -omitted), `and ${omitted} more (--all lists them)`] : lines
  }
  const steps = yield* nextSteps(cluster, group, flags)
  return yield* report(group, () =>
    linesText(summaryLines(group), limited(partitionLines(group)), limited(memberLines(group)), steps)
  )
})

const lagText = (fields: LagFields): string => {
  const { text, detail } = lagCell(fields, exactText)
  return detail === undefined ? text : `${text}, ${detail}`
}

/** Returns the partition that holds the group back most, unless the group keeps up. */
const blockingOf = ({ condition, partitions }: GroupReport): PartitionReport | undefined =>
  condition === "keeping-up" ? undefined : partitions.find(({ lag, pace }) => (lag ?? 0) > 0 && pace !== "unsubscribed")

const summaryLines = (group: GroupReport): Lines => {
  const { text, hint } = conditionCell(group.condition)
  return [
    `group ${group.name}: ${text}. ${hint}`,
    `type ${group.type}, state ${group.state}, lag ${lagText(group)}`,
    ...(group.partitions.some(({ lag }) => lag === null) ? [NO_LEADER] : []),
    ...(group.lag === null && group.partitions.length > 0 ? [] : lagNotes(group))
  ]
}

const NO_LEADER = "The lag of some partitions is unknown, because their leader does not respond: see `meridian status`."

const partitionLines = ({ type, partitions }: GroupReport): Lines =>
  tableOr(
    undefined,
    ["topic", "partition", type === "share" ? "start offset" : "committed", "end offset", "lag", "pace", "client"],
    partitions.map((row) => [
      row.topic,
      row.partition,
      offsetText(row.offset),
      row.endOffset === null ? "unknown" : exactText(row.endOffset),
      lagText(row),
      row.pace ? conditionCell(row.pace).text : "-",
      row.owner ? clientText(row.owner) : type === "share" ? "shared" : "-"
    ])
  )

const memberLines = ({ type, members, partitions }: GroupReport): Lines => {
  const clients = members.map((each) => [clientText(each), each.memberId])
  if (type === "share") return tableOr(undefined, ["client", "member id"], clients)
  const owned = Map.groupBy(partitions, ({ owner }) => owner?.memberId)
  const rows = members
    .map((member) => ({ member, own: owned.get(member.memberId) ?? [] }))
    .map(({ member, own }) => ({ member, own, lag: own.reduce((sum, { lag }) => sum + (lag ?? 0), 0) }))
    .sort((left, right) => right.lag - left.lag)
    .map(({ member, own, lag }) => {
      const isKnown = own.every((row) => row.lag !== null)
      return [clientText(member), own.length, isKnown ? exactText(lag) : "unknown", member.memberId]
    })
  return tableOr(undefined, ["client", "partitions", "lag", "member id"], rows)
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

/** The reset names an offset and not a shift, so that running it twice skips only one record. */
const nextSteps = Effect.fnUntraced(function* (cluster: Cluster, group: GroupReport, flags: ClusterFlags) {
  const commandLine = (command: string, name: string, ...words: ReadonlyArray<string | number>): string => {
    // Clients choose the names. An escaped one would select another group, and one with a dash would be read as a flag.
    if (printable(name) !== name) return "  # No command is shown for a name that is not printable."
    const rest = [...words.map(String), ...connectionWords(flags)]
    return `  meridian ${command} ${(name.startsWith("-") ? [...rest, "--", name] : [name, ...rest]).map(shellWord).join(" ")}`
  }
  const worst = blockingOf(group)
  if (worst === undefined) return []
  const { row, from, first, suspects } = yield* findSuspect(cluster, group, worst)
  const { topic, partition } = row
  // A group does not report its isolation level, so the steps cover both if their next records differ.
  const next = first?.timestamp === undefined ? first : yield* findNextRecord(cluster, { ...row, ...first }, true)
  const offset = next?.offset
  const doubt = `Any of ${suspects} partitions may have the record that blocks them, so confirm it in the application's log.`
  const show = (at: number, ...more: Lines): string =>
    commandLine("topic consume", topic, "--partition", partition, "--offset", at, "--count", 1, ...more)
  // A reset would make a consumer that began at the end read the whole partition, and it must not skip a record that an
  // open transaction still hides.
  const maySkip = row.offset >= 0 && group.condition !== "slow" && offset !== undefined
  const how =
    group.members.length > 0
      ? "To skip it, stop all consumers of the group, and run:"
      : "If the application fails on it, skip it with:"
  const skip = (at: number): Lines =>
    maySkip
      ? [how, commandLine("group reset", group.name, "--topic", topic, "--partition", partition, "--to-offset", at + 1)]
      : []
  const isHidden = first !== undefined && first.offset < (offset ?? Infinity)
  return [
    ...(suspects > 1 ? [doubt] : []),
    ...(isHidden ? [UNCOMMITTED, show(first.offset, "--read-uncommitted"), ...skip(first.offset), COMMITTED] : []),
    `To see the first record of ${placeText(row)} that the group has not finished:`,
    show(offset ?? from),
    ...(row.offset < 0
      ? ["The group has no offset there, so it may have started at a later record."]
      : skip(offset ?? from))
  ]
})
