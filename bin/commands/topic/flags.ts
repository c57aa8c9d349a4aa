/** The flags and help of `meridian topic`. */
import { Argument, Flag } from "effect/cli"
import { command, commandGroup, type Flags, handledBy, listedIn } from "../shared/command.ts"
import {
  argument,
  clusterFlags,
  defaulted,
  dryRun,
  integerIn,
  time,
  optional,
  repeated,
  text,
  toggle
} from "../shared/common-flags.ts"

const load = () => import("./topic.ts")

const loadManage = () => import("./manage.ts")

const INT32_MAX = 2 ** 31 - 1

const patterns = argument("name", "Names of topics, or patterns with * and ?")
const name = argument("name", "Name of the topic")

export type CreateFlags = Flags<typeof createFlags>
const createFlags = {
  name,
  partitions: optional(integerIn("partitions", 1, INT32_MAX), "Number of partitions (default: num.partitions)"),
  placement: optional(text("placement"), "quorum, async or local:REGION (default: meridian.default.placement)"),
  region: optional(text("region"), "Region to pin the topic to; the same as --placement local:REGION"),
  inline: toggle("inline", "Write small batches through the commit log, which lowers their latency"),
  topicConfigs: repeated("topic-config", "NAME=VALUE", "Another config of the topic; may be repeated"),
  ...clusterFlags
}

const create = command("create", {
  summary: "Creates a topic that has its placement from the start; safe to repeat",
  changes: "reversibly",
  examples: [
    "meridian topic create patients --region eu-west-1 --partitions 12",
    "meridian topic create clicks --placement async --topic-config retention.ms=86400000"
  ],
  flags: createFlags,
  run: async (flags) => (await load()).create(flags)
})

const describe = command("describe", {
  summary: "Shows a topic's placement, its state, where its records are during a move, and its configs",
  changes: "nothing",
  examples: ["meridian topic describe patients"],
  flags: { name, allConfigs: toggle("all-configs", "Also show the configs that the topic inherits"), ...clusterFlags },
  run: async (flags) => (await load()).describe(flags)
})

const list = command("list", {
  summary: "Lists the topics with their partitions, placement and retention",
  changes: "nothing",
  examples: ["meridian topic list", "meridian topic list 'billing.*'"],
  flags: { patterns: patterns.pipe(Argument.variadic()), ...clusterFlags },
  run: async (flags) => (await loadManage()).list(flags)
})

export type AlterFlags = Flags<typeof alterFlags>
const alterFlags = {
  name,
  partitions: optional(
    integerIn("partitions", 1, INT32_MAX),
    "New number of partitions; keys then map to other partitions"
  ),
  topicConfigs: repeated("topic-config", "NAME=VALUE", "Config to set; may be repeated"),
  removedConfigs: repeated("remove-config", "NAME", "Config to inherit from the cluster again; may be repeated"),
  dryRun: dryRun("the old and new values"),
  ...clusterFlags
}

const alter = command("alter", {
  summary: "Changes a topic's configs, or adds partitions",
  changes: "irreversibly",
  examples: ["meridian topic alter clicks --partitions 24 --topic-config retention.ms=86400000"],
  flags: alterFlags,
  run: async (flags) => (await loadManage()).alter(flags)
})

const remove = command("delete", {
  summary: "Deletes topics, and lists them with their number of records",
  changes: "irreversibly",
  examples: ["meridian topic delete clicks", "meridian topic delete 'test-*' --dry-run"],
  flags: {
    patterns: patterns.pipe(Argument.atLeast(1)),
    confirm: toggle("confirm", "Delete the topics that a pattern matches"),
    dryRun: dryRun("the topics"),
    ...clusterFlags
  },
  run: async (flags) => (await loadManage()).remove(flags)
})

const partition = integerIn("partition", 0, INT32_MAX)
const wholeNumber = (flag: string, min: number) => integerIn(flag, min, Number.MAX_SAFE_INTEGER)
const keySeparator = optional(text("key-separator"), "Text between the key and the value in each line; \\t is a tab")

export type ProduceFlags = Flags<typeof produceFlags>
const produceFlags = {
  name,
  format: defaulted(
    Flag.Literals("format", ["text", "json"]),
    "text",
    "Whether a line is a value, or a record as `consume --json` prints it (default text)"
  ),
  key: optional(text("key"), "Key of all records"),
  keySeparator,
  headers: repeated("header", "NAME=VALUE", "Header to add to all records; may be repeated"),
  partition: optional(partition, "Partition of all records (default: by the key, as in Kafka's Java producer)"),
  compression: defaulted(
    Flag.Literals("compression", ["none", "gzip", "snappy", "lz4", "zstd"]),
    "none",
    "Codec of the batches (default none)"
  ),
  dryRun: dryRun("whether the input is valid"),
  ...clusterFlags
}

const produce = command("produce", {
  summary: "Writes each line of standard input as a record",
  changes: "irreversibly",
  examples: [
    "meridian topic produce orders --key 17 --header source=shell",
    "meridian topic produce orders --format json"
  ],
  flags: produceFlags,
  run: async (flags) => (await import("./records/produce.ts")).produce(flags)
})

export type ConsumeFlags = Flags<typeof consumeFlags>
const consumeFlags = {
  name,
  partitions: partition.pipe(
    Flag.atLeast(0),
    Flag.withDescription("Partition to read; may be repeated (default: all)")
  ),
  offset: optional(wholeNumber("offset", 0), "Start at this offset of one partition (default: the earliest)"),
  last: optional(wholeNumber("last", 0), "Print only this many records from the end of each partition"),
  sinceMs: optional(time("since"), "Print only the records from this time on, such as 2027-01-09T14:30Z or 15m"),
  untilMs: optional(time("until"), "Print only the records before this time"),
  key: optional(text("key"), "Print only the records with this key"),
  count: optional(wholeNumber("count", 1), "Stop after this many records"),
  follow: toggle("follow", "Wait for new records at the end"),
  readUncommitted: toggle("read-uncommitted", "Also print the records of open and aborted transactions"),
  keySeparator,
  raw: toggle("raw", "Also print the records that a line cannot represent, such as tombstones, to a pipe or file"),
  verbose: toggle("verbose", "Print the partition, offset, time, key and headers before each value"),
  ...clusterFlags
}

const consume = command("consume", {
  summary: "Prints a topic's records up to its current end, without joining a group",
  changes: "nothing",
  examples: [
    "meridian topic consume orders --partition 3 --offset 1200 --count 1 --verbose",
    "meridian topic consume orders --since 15m --key 17 --json",
    "meridian topic consume orders --last 10 --follow"
  ],
  flags: consumeFlags,
  isEndless: ({ follow }) => follow,
  run: async (flags) => (await import("./records/consume.ts")).consume(flags)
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

export const topic = commandGroup("topic", "Manages topics, and writes and prints their records", [
  list,
  create,
  describe,
  alter,
  remove,
  produce,
  consume,
  release
]).pipe(
  listedIn("topics", 1),
  handledBy(async () => (await import("./handlers.ts")).topicHandlers)
)
