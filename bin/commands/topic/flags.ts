/** The flags and help of `meridian topic`. */
import { command, commandGroup, handledBy, listedIn } from "../shared/command.ts"
import { argument, clusterFlags, dryRun, integerIn, optional, repeated, text, toggle } from "../shared/common-flags.ts"

const load = () => import("./topic.ts")

const name = argument("name", "Name of the topic")

const create = command("create", {
  summary: "Creates a topic that has its placement from the start; safe to repeat",
  changes: "reversibly",
  examples: [
    "meridian topic create patients --region eu-west-1 --partitions 12",
    "meridian topic create clicks --placement async --topic-config retention.ms=86400000"
  ],
  flags: {
    name,
    partitions: optional(integerIn("partitions", 1, 2 ** 31 - 1), "Number of partitions (default: num.partitions)"),
    placement: optional(text("placement"), "quorum, async or local:REGION (default: meridian.default.placement)"),
    region: optional(text("region"), "Region to pin the topic to; the same as --placement local:REGION"),
    inline: toggle("inline", "Write small batches through the commit log, which lowers their latency"),
    topicConfigs: repeated("topic-config", "NAME=VALUE", "Another config of the topic; may be repeated"),
    ...clusterFlags
  },
  run: async (flags) => (await load()).create(flags)
})

const describe = command("describe", {
  summary: "Shows a topic's placement, its state, where its records are during a move, and its configs",
  changes: "nothing",
  examples: ["meridian topic describe patients"],
  flags: { name, allConfigs: toggle("all-configs", "Also show the configs that the topic inherits"), ...clusterFlags },
  run: async (flags) => (await load()).describe(flags)
})

const release = command("release", {
  summary:
    "Ends the pin and the inline opt-out that the names of deleted topics keep, and frees the names of deleted mirrors",
  changes: "irreversibly",
  examples: ["meridian topic release patients", "meridian topic release 'test-*' --dry-run"],
  flags: {
    name: argument("name", "Name of a deleted topic, or a pattern with * and ?"),
    dryRun: dryRun("the names and their restrictions"),
    ...clusterFlags
  },
  run: async (flags) => (await load()).release(flags)
})

export const topic = commandGroup(
  "topic",
  "Creates and describes topics with their placement, which kafka-topics.sh does not know",
  [create, describe, release]
).pipe(
  listedIn("topics", 1),
  handledBy(async () => (await import("./handlers.ts")).topicHandlers)
)
