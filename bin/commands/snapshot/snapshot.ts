/** `meridian snapshot`. Any agent can execute its actions (replication/snapshots/snapshot-command.ts). */
import { Effect } from "effect"
import { type Creation, SnapshotCommand, type SnapshotRanges } from "#replication/snapshots/snapshot-requests.ts"
import { failed, invalid } from "../../process/command-failed.ts"
import { type ClusterFlags, connectCommand } from "../shared/cluster-client.ts"
import { dryRunNote, jsonText, quietly, report, WantsJson } from "../shared/output.ts"
import { createdText, listText, rangesText, sparkOptionsOf, timedOutText } from "./text.ts"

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

export const list = Effect.fnUntraced(function* (flags: ClusterFlags) {
  const send = yield* connectCommand(flags, SnapshotCommand)
  return yield* report(yield* send("list", {}), ({ snapshots }) => listText(snapshots))
}, quietly)

export const show = Effect.fnUntraced(function* (flags: ShowFlags) {
  yield* checkFormat(flags)
  const send = yield* connectCommand(flags, SnapshotCommand)
  return yield* report(yield* send("show", { name: flags.name }), flags.spark ? sparkText : rangesText)
}, quietly)

export const remove = Effect.fnUntraced(function* (
  flags: ClusterFlags & { readonly name: string; readonly dryRun: boolean }
) {
  const { name, dryRun: isDryRun } = flags
  const send = yield* connectCommand(flags, SnapshotCommand)
  const existed = isDryRun
    ? (yield* send("list", {})).snapshots.some((each) => each.name === name)
    : (yield* send("delete", { name })).existed
  const text = existed ? `snapshot "${name}" ${isDryRun ? "would be" : "is"} deleted` : `there is no snapshot "${name}"`
  return yield* report({ name, existed, isDryRun }, () => `${text}\n${dryRunNote(isDryRun)}`)
}, quietly)

/** Returns whether a program reads the output. */
const checkFormat = Effect.fnUntraced(function* ({ spark }: ShowFlags) {
  const json = yield* WantsJson
  return json && spark ? yield* invalid("--json and --spark exclude each other: choose one") : json || spark
})

const sparkText = (snapshot: SnapshotRanges): string => jsonText(sparkOptionsOf(snapshot))
