/** Lists the problems of a mirror [pure]. An unknown lag or state is a problem too, and makes `status --check` fail. */
import { durationText, isoSeconds, plural } from "#core/model/text/formatting.ts"
import { foreignCountOf } from "../reverse/stored-progress.ts"
import { COPY_ADVICE, namesText } from "../mirrored-topic.ts"
import { type LateWrite } from "./mirror-report.ts"
import { type MirrorStatus, type TopicStatus } from "./mirror-status.ts"

type Lines = ReadonlyArray<string>

export const problemsOf = (status: MirrorStatus): Lines => [
  ...unknownLagLines(status),
  ...status.troubles,
  ...(status.schemas?.state === "unknown" ? ["it is unknown whether the schemas are copied"] : []),
  ...status.topics.flatMap((topic) => partitionProblems(topic, status.troubles)),
  ...feedLines(status),
  ...groupProblemsOf(status),
  ...staleLines(status),
  ...lossesOf(status)
]

const staleLines = ({ missed: { ranges } }: MirrorStatus): Lines =>
  ranges
    .filter(({ kind }) => kind === "stale")
    .map(
      ({ topic, partition, fromOffset, nextOffset }) =>
        `${topic}/${partition}: ${plural(nextOffset - fromOffset, "record")} not copied at offset ${fromOffset}: an unacknowledged forwarded write reached the source after a rollback, or a switched producer sent it to both clusters, so the clusters differ until the source deletes it: in a compacted topic, write the current values of its keys again`
    )

/** Describes the records that reached the source and that the mirror does not copy. */
export const lossesOf = ({ name, lateWrites, missed: { ranges, others } }: MirrorStatus): Lines => [
  ...lateWrites.map((late) => lateText(name, late)),
  ...ranges
    .filter(({ kind }) => kind === "lost")
    .map(
      ({ topic, partition, fromOffset, nextOffset }) =>
        `${topic}/${partition}: the source deleted offsets ${fromOffset} to ${nextOffset - 1} before they were copied: they are lost; increase the retention at the source`
    ),
  ...(others.lost === 0 ? [] : [`${plural(others.lost, "more record")} lost before these`])
]

/** Warns of the abandoned records of promoted topics that have no way back, or are losing it. */
export const abandonedCopyLines = (
  { abandonedCopies = [] }: MirrorStatus,
  isAffected: (topic: string) => boolean
): Lines => {
  const names = abandonedCopies.map(({ topic }) => topic).filter(isAffected)
  return names.length === 0
    ? []
    : [`these topics lack abandoned records that the source may still have: ${namesText(names)}: ${COPY_ADVICE}`]
}

export const contactText = (lastContactAtMs: number | undefined, nowMs: number): string =>
  lastContactAtMs === undefined
    ? "the time of the last contact with the source is unknown"
    : `last contact with the source ${durationText(nowMs - lastContactAtMs)} ago, at ${isoSeconds(lastContactAtMs)}`

export const producersText = (producerIds: ReadonlyArray<number>): string => {
  const names = producerIds.map((id) => (id < 0 ? "a producer without an id" : `producer id ${id}`))
  return names.length === 0 ? "" : ` by ${names.join(", ")}`
}

/**
 * Returns one line for each reason why lags are unknown. A partition with a problem of its own is listed with that
 * problem instead.
 */
const unknownLagLines = ({ name, isPaused, topics, atMs }: MirrorStatus): Lines => {
  if (isPaused)
    return [`the mirror is paused, so lag and late writes are unknown: \`meridian mirror resume ${name}\` resumes it`]
  const unknown = topics.flatMap(({ topic, partitions }) =>
    partitions.flatMap((each) => (each.lag === undefined && each.trouble === undefined ? [{ topic, ...each }] : []))
  )
  const byReason = Map.groupBy(unknown, ({ agent, lastContactAtMs }) =>
    agent === undefined ? "agent" : lastContactAtMs === undefined ? "start" : "source"
  )
  return Array.from(byReason, ([reason, some]) => {
    const earliestMs = some.reduce((earliest, each) => Math.min(earliest, each.lastContactAtMs ?? atMs), atMs)
    const why = reason === "source" ? contactText(earliestMs, atMs) : NO_CONTACT[reason]
    const topicNames = namesText([...new Set(some.map(({ topic }) => topic))])
    return `the lag is unknown for ${plural(some.length, "partition")} of ${topicNames}: ${why}`
  })
}

const NO_CONTACT = {
  agent:
    "no agent reports on them, which is normal for a few seconds after an agent starts or fails; if it persists, see `meridian status`",
  start: "the source has not responded since their agent took them over"
} as const

/** Returns one line for each distinct problem, with the partitions that have it. */
const partitionLines = <Partition extends { readonly partition: number }>(
  topic: string,
  partitions: ReadonlyArray<Partition>,
  problemOf: (partition: Partition) => string | undefined
): Lines =>
  [...Map.groupBy(partitions, problemOf)].flatMap(([why, some]) =>
    why === undefined ? [] : [`${topic}/${some.map(({ partition }) => partition).join(",")}: ${why}`]
  )

/** Omits problems that are already listed for the whole topic. */
const partitionProblems = ({ topic, partitions }: TopicStatus, known: Lines): Lines =>
  partitionLines(topic, partitions, ({ trouble }) =>
    trouble !== undefined && known.includes(`topic ${topic}: ${trouble}`) ? undefined : trouble
  )

/** Describes the late records at which reverse feeds have stopped. `problemsOf` reports them with their feeds. */
export const feedLossesOf = ({ name, fedBack }: MirrorStatus): Lines =>
  fedBack.flatMap(({ topic, partitions }) =>
    partitions
      .filter(({ foreign }) => foreign.length > 0)
      .map(({ partition, foreign }) =>
        lateText(name, { topic, partition, records: foreignCountOf(foreign), producerIds: [] })
      )
  )

const feedLines = ({ fedBack, isPaused }: MirrorStatus): Lines =>
  fedBack.flatMap(({ topic, partitions }) =>
    partitionLines(topic, partitions, ({ problem, agent, lagRecords }) => {
      const isUnknown = agent === undefined && !isPaused
      const why = problem ?? (isUnknown ? `the reverse feed's state is unknown: ${NO_CONTACT.agent}` : undefined)
      return why === undefined || lagRecords === 0 ? why : `${why} (retention and compaction wait for the feed)`
    })
  )

export const groupProblemsOf = ({ groups, fedGroups = [] }: MirrorStatus): Lines => [
  ...failedGroupLines(groups, "copied"),
  ...failedGroupLines(fedGroups, "fed to the source")
]

const failedGroupLines = (groups: MirrorStatus["groups"], action: string): Lines => {
  const failed = groups.filter(({ state }) => state === "failed").map(({ group }) => group)
  return failed.length === 0
    ? []
    : [`the offsets of ${plural(failed.length, "group")} cannot be ${action}: ${namesText(failed)}`]
}

const lateText = (mirror: string, { topic, partition, records, isUpperBound, producerIds }: LateWrite): string =>
  records === 0
    ? `${topic}/${partition}: a transaction that the promotion aborted here was later committed at the source${producersText(producerIds)}: send its records again`
    : `${topic}/${partition}: ${isUpperBound === true ? "up to " : ""}${plural(records, "record")} written to the source after the promotion${producersText(producerIds)}: move the producers here, and run \`meridian mirror carry-over ${mirror}\``
