/** The flags and help of `meridian cost`. */
import { Flag } from "effect/cli"
import { programLimits } from "../../limits.ts"
import { command, listedIn } from "../shared/command.ts"
import { config, defaulted, duration, optional, text, toggle } from "../shared/common-flags.ts"

const HOUR_MS = 3_600_000

export const cost = command("cost", {
  summary: "Estimates the monthly bill at the current load or a planned one, and compares it with Kafka",
  changes: "nothing",
  examples: [
    "meridian cost --config topology.yaml --produce-mib-per-second 50 --retention 24h",
    "meridian cost --config topology.yaml --produce-mib-per-second 5 --agents 6 --database postgres --compare-kafka",
    "meridian cost --config topology.yaml --from agent-1:8080 --for 5m"
  ],
  flags: {
    config,
    from: optional(
      text("from"),
      "Comma-separated HTTP addresses of all agents, whose load is measured (default, only with a playground's topology: ports 8080, 8180 and 8280 of 127.0.0.1)"
    ),
    forMs: defaulted(
      duration("for", 1_000, programLimits.costMeasuredSecondsMax * 1_000),
      10_000,
      "Duration of the measurement (default 10s)"
    ),
    produceMibPerSecond: optional(
      Flag.Finite("produce-mib-per-second"),
      "Plan a load instead of measuring it: total MiB/s that all producers write"
    ),
    agents: optional(Flag.Int("agents"), "For a planned load: total number of agents (default: one in each region)"),
    partitions: optional(
      Flag.Int("partitions"),
      "For a planned load: number of busy partitions, which determines the requests of merging (default: few enough for one merge)"
    ),
    placement: optional(text("placement"), "For a planned load: quorum, async or local:REGION (default quorum)"),
    inline: toggle("inline", "For a planned load: the topics have meridian.inline=true"),
    consumersFanout: optional(
      Flag.Finite("consumers-fanout"),
      "For a planned load: how many times each byte is read in total (default: once in each region)"
    ),
    intervalMs: optional(
      duration("flush-interval", 1, 60_000),
      "For a planned load: flush.interval.ms (default: the topology's)"
    ),
    retentionMs: defaulted(
      duration("retention", 0, 36_500 * 24 * HOUR_MS),
      168 * HOUR_MS,
      "How long records are retained (default 7d)"
    ),
    prices: optional(text("prices"), 'JSON file that overrides the list prices, such as { "s3": { "put": 0.0047 } }'),
    priceAs: optional(
      Flag.Literals("price-as", ["s3", "s3-express", "gcs", "azure"]),
      "Price directories and memory as if they were buckets of this kind"
    ),
    betweenRegions: defaulted(
      Flag.Literals("between-regions", ["direct", "interface-endpoints", "nat"]),
      "direct",
      "How agents reach other regions' buckets (default direct, which adds no cost)"
    ),
    database: optional(
      Flag.Literals("database", ["cockroachdb", "postgres", "none"]),
      "Database in the bill: CockroachDB Cloud, PostgreSQL on three machines, or none (default cockroachdb)"
    ),
    databaseMachine: optional(
      Flag.Literals("database-machine", ["t3.small", "t3.medium", "m7g.large"]),
      "Instance type of PostgreSQL's machines (default: t3.medium, or m7g.large above 10 MiB/s)"
    ),
    databaseDiskGib: optional(Flag.Finite("database-disk-gib"), "GiB of each PostgreSQL machine's disk (default 75)"),
    capacity: optional(Flag.Literals("capacity", ["fargate", "ec2"]), "Where the agents run (default fargate)"),
    agentVcpus: optional(
      Flag.Finite("agent-vcpus"),
      "vCPUs of each agent on Fargate (default: 2, or 1 with --agent-memory-gib)"
    ),
    agentMemoryGib: optional(
      Flag.Finite("agent-memory-gib"),
      "GiB of memory of each agent on Fargate (default: 2 for each vCPU, and at least 2)"
    ),
    natGateways: toggle(
      "nat-gateways",
      "Each zone has a NAT gateway instead of interface endpoints for AWS's services"
    ),
    crossZoneShare: optional(
      Flag.Finite("cross-zone-share"),
      "Share of the produced bytes that cross a zone to reach an agent or a Kafka broker, from 0 to 1 (default: the share of zones without an agent, and for Kafka 2/3 with three zones)"
    ),
    clientRack: toggle("client-rack", "Consumers set client.rack, and so read from an agent in their own zone"),
    compareKafka: toggle(
      "compare-kafka",
      "For a planned load: also price it on a Kafka cluster in each region, with MirrorMaker 2"
    )
  },
  run: async ({ forMs, intervalMs, retentionMs, ...flags }) =>
    (await import("./cost.ts")).run({
      ...flags,
      seconds: forMs / 1_000,
      flushIntervalMs: intervalMs,
      retentionHours: retentionMs / HOUR_MS
    })
}).pipe(listedIn("prepare", 5))
