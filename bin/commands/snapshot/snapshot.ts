/** `meridian snapshot`. Any agent can execute its actions (replication/snapshots/snapshot-command.ts). */
import { Effect } from "effect"
import {
  type Creation,
  SnapshotCommand,
  type SnapshotRanges,
  type SnapshotSummary,
  type TopicRanges,
  type WaitedFor
} from "#replication/snapshots/snapshot-requests.ts"
import { firstItemsText, isoSeconds, plural } from "#core/model/text/formatting.ts"
import { failed, invalid } from "../../process/command-failed.ts"
import { type ClusterFlags, connectCommand, clusterCommand } from "../shared/cluster-client.ts"
import { dryRunNote, jsonText, linesText, printable, quietly, report, textTable, WantsJson } from "../shared/output.ts"

interface ShowFlags extends ClusterFlags {
  readonly name: string
  readonly spark: boolean
}

export const create = Effect.fnUntraced(function* (flags: ShowFlags & Creation) {
  const { name, topics, ttlMs, waitMs } = flags
  const isForProgram = yield* checkFormat(flags)
  if (topics.length === 0) return yield* invalid("--topic is missing: name at least one topic")
  const send = yield* connectCommand(flags, SnapshotCommand)
  const created = yield* send("create", { name, topics, ttlMs, waitMs })
  if (created.outcome === "timed-out") return yield* failed(timedOutText(name, created))
  const { snapshot, outcome } = created
  const isReused = outcome === "existed"
  if (isReused && isForProgram) process.stderr.write(createdText(snapshot, isReused))
  return yield* report({ ...snapshot, isReused }, flags.spark ? sparkText : () => createdText(snapshot, isReused))
}, quietly)

export const list = clusterCommand(SnapshotCommand, function* (send) {
  return yield* report(yield* send("list", {}), ({ snapshots }) => listText(snapshots))
})

export const show = Effect.fnUntraced(function* (flags: ShowFlags) {
  yield* checkFormat(flags)
  const send = yield* connectCommand(flags, SnapshotCommand)
  return yield* report(yield* send("show", { name: flags.name }), flags.spark ? sparkText : rangesText)
}, quietly)

export const remove = clusterCommand(SnapshotCommand, function* (send, flags: { name: string; dryRun: boolean }) {
  const { name, dryRun: isDryRun } = flags
  const existed = isDryRun
    ? (yield* send("list", {})).snapshots.some((each) => each.name === name)
    : (yield* send("delete", { name })).existed
  const text = existed ? `snapshot "${name}" ${isDryRun ? "would be" : "is"} deleted` : `there is no snapshot "${name}"`
  return yield* report({ name, existed, isDryRun }, () => `${text}\n${dryRunNote(isDryRun)}`)
})

/** Returns whether a program reads the output. */
const checkFormat = Effect.fnUntraced(function* ({ spark }: ShowFlags) {
  const json = yield* WantsJson
  return json && spark ? yield* invalid("--json and --spark exclude each other: choose one") : json || spark
})

const sparkText = (snapshot: SnapshotRanges): string => jsonText(sparkOptionsOf(snapshot))

const timeText = (time: string): string => isoSeconds(Date.parse(time))

const TOPICS_LISTED = 3

export const listText = (snapshots: ReadonlyArray<SnapshotSummary>): string => {
  if (snapshots.length === 0) return "there are no snapshots\n"
  const rows = snapshots.map(({ name, takenAt, expiresAt, partitionCount, topics }) => [
    name,
    timeText(takenAt),
    timeText(expiresAt),
    String(partitionCount),
    someOf(topics.slice(0, TOPICS_LISTED), topics.length)
  ])
  return linesText(textTable(["snapshot", "taken at", "expires at", "partitions", "topics"], rows))
}

const someOf = (listed: ReadonlyArray<string>, count: number): string => printable(firstItemsText(listed, count))

const headLines = ({ name, takenAt, expiresAt, topics }: SnapshotRanges): ReadonlyArray<string> => [
  `snapshot "${name}" was taken at ${timeText(takenAt)}, and expires at ${timeText(expiresAt)}`,
  ...topics
    .filter(({ isMirror }) => isMirror)
    .map(({ topic }) => `${topic} is or was a mirror topic: its ranges may cut transactions of the source cluster`)
]

const createdText = (snapshot: SnapshotRanges, existed: boolean): string => {
  const { name, topics } = snapshot
  const partitionCount = topics.reduce((sum, { partitions }) => sum + partitions.length, 0)
  return linesText([
    ...(existed ? [`snapshot "${name}" already exists, and is unchanged`] : []),
    ...headLines(snapshot),
    `it has ${plural(partitionCount, "partition")} of ${plural(topics.length, "topic")} (see: meridian snapshot show ${name})`
  ])
}

export const rangesText = (snapshot: SnapshotRanges): string => {
  const rows = snapshot.topics.flatMap(({ topic, partitions }) =>
    partitions.map(({ partition, startOffset, endOffset }) => [topic, partition, startOffset, endOffset].map(String))
  )
  return linesText(headLines(snapshot), textTable(["topic", "partition", "start offset", "end offset"], rows))
}

/**
 * Returns the options with which Spark reads exactly the snapshot. Spark's options are strings, so three of them are
 * JSON within JSON. `assign` replaces `subscribe`, with which Spark would fail once a topic has more partitions.
 */
export const sparkOptionsOf = ({ topics }: SnapshotRanges): Readonly<Record<string, string>> => {
  const byTopic = (valueOf: (partitions: TopicRanges["partitions"]) => unknown): string =>
    JSON.stringify(Object.fromEntries(topics.map(({ topic, partitions }) => [topic, valueOf(partitions)])))
  const offsets = (which: "startOffset" | "endOffset"): string =>
    byTopic((partitions) => Object.fromEntries(partitions.map((range) => [range.partition, range[which]])))
  return {
    assign: byTopic((partitions) => partitions.map(({ partition }) => partition)),
    startingOffsets: offsets("startOffset"),
    endingOffsets: offsets("endOffset"),
    "kafka.isolation.level": "read_committed"
  }
}

export const timedOutText = (name: string, waited: WaitedFor): string => {
  const { transactionCount: count, transactionalIds, compactedTopics } = waited
  const reasons = [
    ...(count === 0 ? [] : [`${plural(count, "transaction")} did not end (${someOf(transactionalIds, count)})`]),
    ...(compactedTopics.length === 0 ? [] : [`the compaction of ${compactedTopics.join(", ")} did not finish a step`])
  ]
  const why = reasons.length === 0 ? "its wait ended" : reasons.join(", and ")
  return `snapshot "${name}" was not taken, because ${why}: try again, if necessary with a longer --wait`
}
