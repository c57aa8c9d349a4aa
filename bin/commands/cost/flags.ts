/** The flags and help of `meridian cost`. */
import { Flag } from "effect/cli"
import { command, config, defaulted, lazily, optional, text, toggle } from "../shared/common-flags.ts"

export const cost = command(
  "cost",
  "Estimates what the buckets cost per hour, month and GiB, at the current load or a planned one",
  {
    config,
    from: optional(
      text("from"),
      "Comma-separated HTTP addresses of all agents, whose load is measured (default, only with a playground's topology: ports 8080, 8180 and 8280 of 127.0.0.1)"
    ),
    seconds: defaulted(Flag.Int("seconds"), 10, "Duration of the measurement (default 10)"),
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
    flushIntervalMs: optional(
      Flag.Int("flush-interval-ms"),
      "For a planned load: flush.interval.ms (default: the topology's)"
    ),
    retentionHours: defaulted(Flag.Finite("retention-hours"), 168, "How long records are retained (default 168)"),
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
    json: toggle("json", "Print JSON")
  },
  (flags) => lazily(async () => (await import("./cost.ts")).run(flags))
)
