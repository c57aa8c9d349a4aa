/** Formats the output of `meridian mirror status` [pure]. */
import { bytesText, countText, durationText, plural } from "#core/model/text/formatting.ts"
import { type MirrorStatus, type Progress, type TopicStatus } from "#replication/mirror/status/mirror-status.ts"
import { problemsOf } from "#replication/mirror/status/problems.ts"
import { programLimits } from "../../limits.ts"
import { type Lines, linesText, listed, textTable } from "../shared/output.ts"
import { differenceLines, groupsText, schemaLines, summaryText, TRANSACTIONAL } from "./text.ts"
import { type FedTopicStatus } from "#replication/mirror/reverse/feed-status.ts"

export interface StatusDetail {
  readonly partitions: boolean
  /** Whether to list every group, instead of only the first few. */
  readonly groups: boolean
}

export const mirrorStatusText = (status: MirrorStatus, detail: StatusDetail): string => {
  const { topics, promoted, acls, fedGroups } = status
  const rows = topics.flatMap((topic) => topicRows(topic, detail))
  const partitions = topics.reduce((sum, topic) => sum + topic.partitions.length, 0)
  if (topics.length > 1) rows.push(["(all)", String(partitions), ...progressCells(status), ""])
  return linesText(
    [summaryText({ ...status, topics: topics.length, promoted: promoted.length })],
    rows.length === 0 ? [] : textTable(COLUMNS, rows),
    feedLines(status, detail),
    status.isPaused || topics.length + status.groups.length === 0 ? [] : groupLines("group", status, detail),
    fedGroups === undefined ? [] : groupLines("group, fed back", { ...status, groups: fedGroups }, detail),
    acls === undefined ? [] : [`ACLs: ${acls} from the source`],
    schemaLines(status.schemas),
    status.differences?.length ? differenceLines(status.differences, { verbose: false }) : [],
    listed("skipped", status.skipped),
    listed("warnings", [...(status.warnings ?? []), ...expiredLines(status)]),
    listed("problems", problemsOf(status))
  )
}

const COLUMNS = ["topic", "partitions", "lag: records", "bytes", "time", "copied per second", "time left", ""]

const topicRows = (status: TopicStatus, detail: StatusDetail): ReadonlyArray<Lines> => {
  const { topic, sourceTopic, partitions } = status
  const notes = [
    topic !== sourceTopic && `from ${sourceTopic}`,
    status.isTransactional && TRANSACTIONAL,
    status.isBeingPromoted && "is being promoted"
  ]
  return [
    [topic, String(partitions.length), ...progressCells(status), notes.filter((note) => note !== false).join("; ")],
    ...(detail.partitions ? partitions : []).map((each) => {
      const note = `at offset ${each.nextOffset}${each.agent === undefined ? "" : `, by ${each.agent}`}`
      return [`  ${topic}/${each.partition}`, "", ...progressCells(each), note]
    })
  ]
}

const progressCells = ({ lag, secondsLeft }: Progress): Lines => {
  if (lag === undefined) return ["unknown", "", "", "", ""]
  const rate = `${countText(lag.recordsPerSecond)}, ${bytesText(lag.bytesPerSecond)}`
  const left = secondsLeft === undefined ? "not catching up" : durationText(secondsLeft * 1_000)
  // The mirror of a busy topic always has a small lag, which is shown as caught up.
  const isLevel = lag.seconds * 1_000 < programLimits.mirrorCaughtUpMs
  return [countText(lag.records), bytesText(lag.bytes), durationText(lag.seconds * 1_000), rate, isLevel ? "-" : left]
}

const feedLines = ({ fedBack }: MirrorStatus, detail: StatusDetail): Lines => {
  const cells = (partitions: FedTopicStatus["partitions"]): Lines => {
    const seconds = partitions.reduce((most, { lagSeconds = Infinity }) => Math.max(most, lagSeconds), 0)
    const stopped = partitions.filter(({ stop }) => stop !== undefined).length
    return [
      countText(partitions.reduce((sum, { lagRecords }) => sum + lagRecords, 0)),
      seconds === Infinity ? "unknown" : durationText(seconds * 1_000),
      stopped === 0 ? "-" : String(stopped)
    ]
  }
  const rows = fedBack.flatMap(({ topic, sourceTopic, partitions }) => [
    [topic, String(partitions.length), ...cells(partitions), topic === sourceTopic ? "" : `to ${sourceTopic}`],
    ...(detail.partitions ? partitions : []).map((each) => {
      const note = `at offset ${each.offset}, ${each.sourceOffset} at the source${each.agent === undefined ? "" : `, by ${each.agent}`}`
      return [`  ${topic}/${each.partition}`, "", ...cells([each]), note]
    })
  ])
  return rows.length === 0 ? [] : textTable(["fed back", "partitions", "lag: records", "time", "stopped", ""], rows)
}

const STATES = ["failed", "waiting", "moved", "synced"]

const groupLines = (heading: string, { groups, atMs }: MirrorStatus, detail: StatusDetail): Lines => {
  const rows = groups
    .toSorted((left, right) => STATES.indexOf(left.state) - STATES.indexOf(right.state))
    .slice(0, detail.groups ? groups.length : programLimits.mirrorGroupsShown)
    .map(({ group, state, why = "", syncedAtMs }) => {
      return [group, state, syncedAtMs === undefined ? "-" : `${durationText(atMs - syncedAtMs)} ago`, why]
    })
  if (rows.length === 0) return [groupsText(groups)]
  const table = textTable([heading, "state", "last sync", ""], rows)
  return rows.length === groups.length ? table : [...table, `${groupsText(groups)}; --groups shows all`]
}

const expiredLines = ({ missed: { ranges, others } }: MirrorStatus): Lines => {
  const known = ranges.filter(({ kind }) => kind === "expired")
  const expired = known.reduce((sum, { fromOffset, nextOffset }) => sum + nextOffset - fromOffset, others.expired)
  return expired === 0 ? [] : [`${plural(expired, "record")} not copied: already older than the topic's retention`]
}
