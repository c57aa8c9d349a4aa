/**
 * Kafka's tools must print the same for Meridian as for Apache Kafka. Each command runs against both, and its output is
 * compared, including errors.
 *
 * Consecutive commands go to different regions, so a change made through one region is read through another. `alike`
 * first normalizes the names and numbers that each cluster chooses itself. Any other difference must be declared with
 * its reason in the command's `differs`. A declared difference that no longer occurs also fails the test.
 */
import { strict as assert } from "node:assert"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { kafkaTool, startKafka } from "../../peers/apache-kafka/kafka.ts"
import { ToolShell } from "../../peers/apache-kafka/tool-shell.ts"
import { freePorts } from "../harness.ts"
import { type SystemTest } from "../system-test.ts"

const deadlineMs = 60_000
const learnedMs = 5_000

export interface Command {
  readonly tool: string
  /** The arguments, without `--bootstrap-server`. */
  readonly args: string
  /** The tool's standard input. Such a tool sends its input only when it exits, so it runs in its own process. */
  readonly input?: string
  /** Removes what each cluster chooses itself from the standard output, before the replacements for all tools. */
  readonly normalize?: (stdout: string) => string
  readonly differs?: Difference
}

interface Difference {
  readonly why: string
  /** Matches all text that may differ, in either output. */
  readonly where: RegExp
}

const records = Array.from({ length: 60 }, (_, index) => `key-${index % 7}:value-${index}\n`).join("")
const keyed = "--reader-property parse.key=true --reader-property key.separator=:"

const minIsr = {
  why: "a Kafka with eligible leader replicas (KIP-966) sets min.insync.replicas of the whole cluster by itself",
  where: /^(Topic: orders .*Configs: .*| min\.insync\.replicas=1 .*)\n/gm
}

/**
 * The commands run in this order, and later ones depend on earlier ones. `DIR` is the directory with the files below.
 */
const commands: ReadonlyArray<Command> = [
  { tool: "topics", args: "--create --topic orders --partitions 3" },
  { tool: "topics", args: "--create --topic orders --partitions 3" },
  { tool: "topics", args: "--create --topic orders --partitions 3 --if-not-exists" },
  { tool: "topics", args: "--create --topic compacted --config cleanup.policy=compact --config min.insync.replicas=1" },
  { tool: "topics", args: "--create --topic wrong --config retention.ms=soon" },
  { tool: "topics", args: "--create --topic wrong --config no.such=1" },
  { tool: "topics", args: "--create --topic a/b" },
  { tool: "topics", args: "--create --topic none --partitions 0" },
  { tool: "topics", args: "--list" },
  { tool: "topics", args: "--describe", differs: minIsr },
  { tool: "topics", args: "--describe --topic orders", differs: minIsr },
  { tool: "topics", args: "--describe --topic nope" },
  { tool: "topics", args: "--describe --topics-with-overrides", differs: minIsr },
  { tool: "topics", args: "--describe --unavailable-partitions" },
  { tool: "topics", args: "--describe --under-replicated-partitions" },
  { tool: "topics", args: "--describe --under-min-isr-partitions" },
  { tool: "topics", args: "--alter --topic orders --partitions 4" },
  { tool: "topics", args: "--alter --topic orders --partitions 2" },
  { tool: "topics", args: "--alter --topic nope --partitions 2" },
  { tool: "console-producer", args: `--topic orders ${keyed}`, input: records },
  { tool: "console-producer", args: "--topic compacted --reader-property parse.key=true", input: "a\t1\n" },
  { tool: "get-offsets", args: "--topic orders" },
  { tool: "get-offsets", args: "--topic orders --time earliest" },
  { tool: "get-offsets", args: "--topic compacted --time max-timestamp --partitions 0,3" },
  { tool: "get-offsets", args: "--topic-partitions orders:1-3,compacted:0" },
  { tool: "get-offsets", args: "--topic orders --time 0" },
  { tool: "get-offsets", args: "--topic orders --time 99999999999999" },
  { tool: "get-offsets", args: "--topic orders --time earliest-local" },
  { tool: "get-offsets", args: "--topic orders --time latest-tiered" },
  { tool: "get-offsets", args: "--topic nope" },
  { tool: "configs", args: "--entity-type topics --entity-name orders --describe" },
  { tool: "configs", args: "--entity-type topics --entity-name orders --describe --all", differs: minIsr },
  {
    tool: "configs",
    args: "--entity-type topics --entity-name orders --alter --add-config retention.ms=60000000,max.message.bytes=2000000"
  },
  { tool: "configs", args: "--entity-type topics --entity-name orders --alter --add-config retention.ms=-7" },
  { tool: "configs", args: "--entity-type topics --entity-name orders --alter --add-config no.such=1" },
  { tool: "configs", args: "--entity-type topics --entity-name orders --describe" },
  { tool: "configs", args: "--entity-type topics --entity-name orders --alter --delete-config retention.ms" },
  { tool: "configs", args: "--entity-type topics --entity-name orders --alter --delete-config retention.ms" },
  { tool: "configs", args: "--entity-type topics --describe", differs: minIsr },
  { tool: "configs", args: "--entity-type topics --entity-name nope --describe" },
  { tool: "configs", args: "--entity-type brokers --entity-default --alter --add-config log.retention.ms=70000000" },
  { tool: "configs", args: "--entity-type brokers --entity-default --describe", differs: minIsr },
  { tool: "configs", args: "--entity-type brokers --entity-default --alter --delete-config log.retention.ms" },
  {
    tool: "configs",
    args: "--entity-type brokers --entity-default --alter --add-config max.connections=500,max.connections.per.ip=100,producer.id.expiration.ms=3600000"
  },
  { tool: "configs", args: "--entity-type brokers --entity-default --describe", differs: minIsr },
  { tool: "configs", args: "--entity-type brokers --entity-default --alter --add-config max.connections=0" },
  { tool: "configs", args: "--entity-type brokers --entity-default --alter --add-config ssl.protocol=TLSv1.3" },
  {
    tool: "configs",
    args: "--entity-type groups --entity-name g --alter --add-config consumer.session.timeout.ms=50000"
  },
  { tool: "configs", args: "--entity-type groups --entity-name g --describe" },
  {
    tool: "configs",
    args: "--entity-type groups --entity-name g --alter --add-config consumer.session.timeout.ms=1",
    differs: { why: "Meridian adds the allowed range", where: /\. The allowed range is 45000 to 60000\./g }
  },
  { tool: "configs", args: "--entity-type clients --entity-name app --alter --add-config producer_byte_rate=1048576" },
  { tool: "configs", args: "--entity-type clients --describe" },
  { tool: "configs", args: "--entity-type clients --entity-default --describe" },
  { tool: "configs", args: "--entity-type users --entity-name alice --alter --add-config no_such_rate=1" },
  {
    tool: "console-consumer",
    args: "--topic orders --group shipping --from-beginning --max-messages 60 --timeout-ms 30000"
  },
  { tool: "consumer-groups", args: "--list" },
  { tool: "consumer-groups", args: "--list --state" },
  { tool: "consumer-groups", args: "--list --type" },
  { tool: "consumer-groups", args: "--describe --group shipping" },
  { tool: "consumer-groups", args: "--describe --group shipping --state" },
  { tool: "consumer-groups", args: "--describe --group shipping --members" },
  { tool: "consumer-groups", args: "--describe --group shipping --verbose" },
  { tool: "consumer-groups", args: "--describe --all-groups" },
  { tool: "consumer-groups", args: "--describe --group nope" },
  { tool: "consumer-groups", args: "--group shipping --topic orders --reset-offsets --to-earliest --dry-run" },
  { tool: "consumer-groups", args: "--group shipping --topic orders:1 --reset-offsets --shift-by -2 --execute" },
  { tool: "consumer-groups", args: "--group shipping --topic orders --reset-offsets --to-latest --export --dry-run" },
  {
    tool: "consumer-groups",
    args: "--group shipping --all-topics --reset-offsets --to-datetime 2020-01-01T00:00:00.000 --execute"
  },
  { tool: "consumer-groups", args: "--group fresh --topic orders --reset-offsets --to-offset 5 --execute" },
  { tool: "consumer-groups", args: "--describe --group shipping --offsets" },
  { tool: "consumer-groups", args: "--delete-offsets --group shipping --topic orders:2" },
  { tool: "consumer-groups", args: "--delete-offsets --group shipping --topic nope" },
  { tool: "groups", args: "--list" },
  { tool: "consumer-groups", args: "--delete --group shipping" },
  { tool: "consumer-groups", args: "--delete --group shipping" },
  { tool: "delete-records", args: "--offset-json-file DIR/delete.json" },
  { tool: "delete-records", args: "--offset-json-file DIR/beyond.json" },
  { tool: "get-offsets", args: "--topic orders --time earliest" },
  {
    tool: "log-dirs",
    args: "--describe --topic-list orders",
    differs: {
      why: "agents of other regions are named too, and say nothing of what this region's agents tell",
      where: /(?<=BROKER)(,\d+)+|,?\{BROKER,"logDirs":\[\{"partitions":\[\],"error":null,"logDir":"DIR"\}\]\},?/g
    }
  },
  { tool: "leader-election", args: "--election-type preferred --topic orders --partition 0" },
  { tool: "leader-election", args: "--election-type preferred --topic nope --partition 0" },
  { tool: "reassign-partitions", args: "--list" },
  { tool: "cluster", args: "cluster-id" },
  {
    tool: "cluster",
    args: "list-endpoints",
    differs: {
      why: "agents have a rack, and ids and ports of their own, and some of other regions are named too",
      where: /^\d+ \S+ \d+ \S+ unfenced broker \n/gm
    }
  },
  {
    tool: "features",
    args: "describe",
    differs: {
      why: "features of Kafka's brokers and controllers are not Meridian's, except those for groups, transactions and metadata",
      where: /^Feature: (?!(group|metadata|share|transaction)\.version).*\n|Epoch: \d+/gm
    }
  },
  {
    tool: "metadata-quorum",
    args: "describe --status",
    differs: {
      why: "there is no quorum of controllers, and the tool says so",
      where: /^(\w+: .*|.*: Meridian has no controller quorum: .*)\n|exit code \d/gm
    }
  },
  { tool: "acls", args: "--list" },
  { tool: "acls", args: "--add --allow-principal User:alice --operation Read --topic orders" },
  { tool: "topics", args: "--delete --topic compacted" },
  { tool: "topics", args: "--delete --topic compacted" },
  { tool: "topics", args: "--delete --topic nope --if-exists" }
]

const files = {
  "delete.json": { partitions: [{ topic: "orders", partition: 0, offset: 3 }], version: 1 },
  "beyond.json": { partitions: [{ topic: "orders", partition: 0, offset: 1_000_000 }], version: 1 }
}

/** kafka-acls prints resources, and the entries of each, in the order of hash tables. */
const withSortedAcls = (text: string): string =>
  text
    .replaceAll(/(^[ \t]+\(principal=.*\n)+/gm, (entries) => entries.split(/^/m).toSorted().join(""))
    .replaceAll(/(^Current ACLs .*\n(.+\n)*\n)+/gm, (resources) =>
      resources
        .split(/^(?=Current)/m)
        .toSorted()
        .join("")
    )

/** Masks the names and ids that each cluster chooses itself, and removes the tools' log lines and stack traces. */
const alike = (text: string): string =>
  withSortedAcls(text)
    .replaceAll(/^(\d\d:\d\d:\d\d\.\d{3} |\tat |exit \d|ToolShell\$Ended).*\n/gm, "")
    .replaceAll(/(Leader|Replicas|Isr): \d+/g, "$1: NODE")
    .replaceAll(/"size":\d\d+/g, '"size":SOME')
    .replaceAll(/"logDir":"[^"]*"/g, '"logDir":"DIR"')
    .replaceAll(/"broker":\d+|from brokers \d+|to broker \d+/g, "BROKER")
    // Kafka lists a user's mechanisms in an order that changes with each start.
    .replaceAll(/(SCRAM-SHA-512=iterations=\d+), (SCRAM-SHA-256=iterations=\d+)/g, "$2, $1")
    .replaceAll(/TopicId: \S{22}/g, "TopicId: ID")
    .replaceAll(/Cluster ID: \S+/g, "Cluster ID: ID")
    .replaceAll(/[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/g, "UUID")
    .replaceAll(/127\.0\.0\.1:\d+ +\(\d+\)|127\.0\.0\.1:\d+/g, "HOST:PORT")
    .replaceAll(/[ \t]+/g, " ")
    .trim()

export const toolOutputs: SystemTest = {
  name: "Kafka's tools print what they print against Apache Kafka",
  needs: ["kafka", "meridian"],
  deadlineMs: 600_000,
  run: async ({ dir, say, startCluster, onEnd }) => {
    for (const [name, content] of Object.entries(files)) writeFileSync(join(dir, name), JSON.stringify(content))
    const settings = { "group.initial.rebalance.delay.ms": "0" }
    const kafka = await startKafka({ dir: join(dir, "kafka"), port: await freePorts(), properties: settings })
    onEnd(kafka.stop)
    const cluster = await startCluster({ settings })
    const shells = ["kafka", "meridian"].map((name) => new ToolShell(join(dir, `tools-${name}.log`)))
    for (const shell of shells) onEnd(() => shell.close())

    const wrong = await differingOutputs(commands, {
      dir,
      shells,
      kafka: kafka.bootstrap[0]!,
      regions: cluster.bootstrap
    })
    const different = commands.filter(({ differs }) => differs !== undefined).length
    say(`${commands.length} commands, ${different} of them print something else, for a reason`)
    const clusterIds = await Promise.all(
      cluster.bootstrap.map((address) =>
        shells[1]!.call("cluster", ["cluster-id", "--bootstrap-server", address], deadlineMs)
      )
    )
    assert.equal(new Set(clusterIds.map(({ stdout }) => stdout)).size, 1, "regions name different cluster ids")
    assert.equal(wrong.length, 0, `${wrong.length} of ${commands.length} commands\n\n${wrong.join("\n")}`)
  }
}

/** Runs the commands against both clusters, with Kafka's shell first in `shells`. Returns a report of each mismatch. */
export async function differingOutputs(
  compared: ReadonlyArray<Command>,
  place: {
    readonly dir: string
    readonly shells: ReadonlyArray<ToolShell>
    readonly kafka: string
    readonly regions: ReadonlyArray<string>
  }
): Promise<ReadonlyArray<string>> {
  const { dir, shells, kafka, regions } = place
  const wrong: string[] = []
  for (const [index, { tool, args, input, normalize, differs }] of compared.entries()) {
    const addresses = [kafka, regions[index % regions.length]!]
    const words = args.replaceAll("DIR", dir).split(" ")
    const said = async (side: number): Promise<string> => {
      const address = ["--bootstrap-server", addresses[side]!]
      // Most tools with subcommands expect the address before the subcommand.
      const all = tool === "cluster" ? [...words, ...address] : [...address, ...words]
      if (input !== undefined) return alike((await kafkaTool(tool, all, { deadlineMs, input })).stdout.toString())
      const { code, stdout, stderr } = await shells[side]!.call(tool, all, deadlineMs)
      return alike(`${normalize?.(stdout) ?? stdout}\n${stderr}\nexit code ${code}`)
    }
    const shown = `${tool} ${args}`
    const rest = (text: string): string => (differs === undefined ? text : text.replaceAll(differs.where, ""))
    const [first, ours] = await Promise.all([said(0), said(1)])
    let theirs = first
    assert.doesNotMatch(theirs, /^usage:/m, `not a command of the tool: ${shown}`)
    // Kafka's brokers apply a change shortly after confirming it, so only Kafka's commands are retried.
    const endMs = performance.now() + learnedMs
    while (rest(theirs) !== rest(ours) && /--describe|--list/.test(args) && performance.now() < endMs)
      theirs = await said(0)
    if (rest(theirs) !== rest(ours)) wrong.push(`${shown}\n--- Apache Kafka\n${theirs}\n--- Meridian\n${ours}\n`)
    if (theirs === ours && differs !== undefined)
      wrong.push(`${shown}\nprints the same now, and need not: ${differs.why}\n`)
  }
  return wrong
}
