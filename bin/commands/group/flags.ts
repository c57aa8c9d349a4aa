/** The flags and help of `meridian group`. */
import { Argument, Flag } from "effect/cli"
import { paceLimits } from "#core/groups/rules/limits.ts"
import { command, commandGroup, type Flags, listedIn } from "../shared/command.ts"
import {
  argument,
  clusterFlags,
  defaulted,
  dryRun,
  duration,
  durationFlagText,
  integerIn,
  optional,
  time,
  toggle,
  topicPatterns
} from "../shared/common-flags.ts"

const name = argument("name", "Name of the group")

const observeMs = defaulted(
  duration("observe", 0, 3_600_000),
  paceLimits.windowMs,
  `How long to observe a group with lag, to tell whether it is stalled or slow; raise it above the application's commit interval (default ${durationFlagText(paceLimits.windowMs)})`
)

const list = command("list", {
  summary:
    "Lists consumer groups and share groups with the stalled ones first, and shows their condition and the client that holds each back",
  changes: "nothing",
  examples: ["meridian group list", "meridian group list 'billing-*' --observe 0s"],
  flags: {
    name: argument("pattern", "Name, or pattern with * and ?, of the groups (default: all)").pipe(
      Argument.withDefault("*")
    ),
    observeMs,
    ...clusterFlags
  },
  run: async (flags) => (await import("./show.ts")).list(flags)
})

const describe = command("describe", {
  summary: "Shows whether a group is stalled, slow or rebalancing, its worst partitions, and the clients that own them",
  changes: "nothing",
  examples: ["meridian group describe shipping"],
  flags: {
    name,
    all: toggle("all", "List all partitions and members, and not only the worst"),
    observeMs,
    ...clusterFlags
  },
  run: async (flags) => (await import("./show.ts")).describe(flags)
})

const OFFSET_MAX = Number.MAX_SAFE_INTEGER

export type ResetFlags = Flags<typeof resetFlags>
const resetFlags = {
  name,
  topics: topicPatterns("topic", 1, "to reset; a pattern matches only the group's topics"),
  partition: optional(integerIn("partition", 0, 2 ** 31 - 1), "The only partition to reset (default: all)"),
  toEarliest: toggle("to-earliest", "Continue at the first remaining record"),
  toLatest: toggle("to-latest", "Continue after the last record"),
  toOffset: optional(integerIn("to-offset", 0, OFFSET_MAX), "Continue at this offset"),
  toTimeMs: optional(time("to-time"), "Continue at the first record whose timestamp is at or after this time"),
  shiftBy: optional(
    integerIn("shift-by", -OFFSET_MAX, OFFSET_MAX),
    "Skip this many offsets, or go back if it is negative"
  ),
  create: optional(
    Flag.Literals("create", ["consumer", "share"]),
    "Create the group with this type, if it does not exist"
  ),
  dryRun: dryRun("the old and the new offsets"),
  ...clusterFlags
}

const reset = command("reset", {
  summary: "Sets the offsets of a group that has no members, so that it skips or repeats records",
  changes: "irreversibly",
  examples: [
    "meridian group reset shipping --topic orders --partition 3 --to-offset 1042",
    "meridian group reset shipping --topic '*' --to-time 2027-01-09T08:00:00Z --dry-run"
  ],
  flags: resetFlags,
  run: async (flags) => (await import("./change.ts")).reset(flags)
})

const remove = command("delete", {
  summary: "Deletes a group that has no members, or only its offsets in some topics",
  changes: "irreversibly",
  examples: ["meridian group delete shipping --dry-run", "meridian group delete shipping --topic old-orders"],
  flags: {
    name,
    topics: topicPatterns("topic", 0, "whose offsets are deleted instead of the group"),
    dryRun: dryRun("the offsets that would be deleted"),
    ...clusterFlags
  },
  run: async (flags) => (await import("./change.ts")).remove(flags)
})

export const group = commandGroup("group", "Lists, describes, resets and deletes consumer groups and share groups", [
  list,
  describe,
  reset,
  remove
]).pipe(listedIn("topics", 2))
