/** `meridian group list` and `describe`. */
import { matchesGlob } from "#core/model/text/glob.ts"
import { exactText } from "#reports/status/cell.ts"
import { clientText, conditionCell, lagCell, type LagFields, lagNotes, offsetText } from "#reports/status/lag.ts"
import { invalid } from "../../process/command-failed.ts"
import { adminCommand } from "../shared/admin-client.ts"
import { type ClusterFlags } from "../shared/cluster-target.ts"
import { type Lines, linesText, report, tableOr } from "../shared/output.ts"
import { placeText } from "../shared/partitions.ts"
import { groupCommandLimits } from "./limits.ts"
import { blockingOf, nextSteps } from "./next-steps.ts"
import { missingText } from "./reading.ts"
import { type GroupReport, surveyGroups } from "./survey.ts"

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
    conditionCell(group).text,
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

const summaryLines = (group: GroupReport): Lines => {
  const { text, hint } = conditionCell(group)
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
      row.pace ? conditionCell(row).text : "-",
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
