/** The flags and help of `meridian snapshot`. */
import { Argument, Command } from "effect/cli"
import { logLimits } from "#core/log/limits.ts"
import { clusterFlags, command, defaulted, lazily, repeated, text, toggle } from "../shared/common-flags.ts"
import { durationFlagText } from "../shared/duration.ts"

const load = () => import("./snapshot.ts")

const name = Argument.String("name").pipe(Argument.withDescription("Name of the snapshot"))
const json = toggle("json", "Print JSON")
const spark = toggle("spark", "Print the options of Spark's Kafka source, as a JSON object")

const duration = (flag: string, description: string, defaultMs: number, maxMs: number) => {
  const value = durationFlagText(defaultMs)
  return defaulted(text(flag), value, `${description} (default ${value}, at most ${durationFlagText(maxMs)})`)
}

const create = command(
  "create",
  "Records the offsets of topics at one point of the log, and keeps their records until the snapshot expires",
  {
    name,
    topics: repeated("topic", "NAME", "Topic to include; may be repeated, or be a comma-separated list"),
    ttl: duration("ttl", "Time until the expiry", logLimits.snapshotTtlMsDefault, logLimits.snapshotTtlMsMax),
    wait: duration(
      "wait",
      "Time for which new transactions may be held back, so that the open ones can end",
      logLimits.snapshotWaitMsDefault,
      logLimits.snapshotWaitMsMax
    ),
    json,
    spark,
    ...clusterFlags
  },
  (flags) => lazily(async () => (await load()).create(flags))
)

const list = command("list", "Lists the snapshots", { json, ...clusterFlags }, (flags) =>
  lazily(async () => (await load()).list(flags))
)

const show = command("show", "Shows the offset ranges of a snapshot", { name, json, spark, ...clusterFlags }, (flags) =>
  lazily(async () => (await load()).show(flags))
)

const remove = command(
  "delete",
  "Deletes a snapshot, so that retention and compaction continue",
  { name, ...clusterFlags },
  (flags) => lazily(async () => (await load()).remove(flags))
)

export const snapshot = Command.make("snapshot").pipe(
  Command.withDescription("Manages snapshots, which are offset ranges that batch jobs can read repeatedly"),
  Command.withSubcommands([create, list, show, remove])
)
