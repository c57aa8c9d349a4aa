/** The settings of merging and compaction [pure]. They are part of SETTINGS (settings.ts). */
import { compactionLimits } from "#core/compaction/limits.ts"
import { GiB, MiB } from "#core/model/byte-units.ts"
import { configLimits } from "./limits.ts"
import { integer, text } from "./setting.ts"

export const REWRITE_SETTINGS = {
  mergeDelayMs: integer({
    name: "merge.delay.ms",
    isShared: true,
    unit: "ms",
    defaultValue: 900_000,
    min: 0,
    max: 86_400_000,
    doc:
      "Records are merged when there are enough of them for long runs, or after this time. 0 disables merging. A topic " +
      "is not merged if its retention.ms is less than four times this delay."
  }),
  mergeTransferPercent: integer({
    name: "merge.transfer.percent",
    isShared: true,
    unit: "count",
    defaultValue: 10,
    min: 0,
    max: 100,
    doc:
      "While a bucket is in a region without agents, merging sends it about this percentage of the produced bytes, " +
      "plus 1 MiB/s, and skips the topics that do not fit. 100 removes the limit. Compaction is never limited."
  }),
  rewriteBytesPerSecond: integer({
    name: "rewrite.bytes.per.second",
    unit: "bytes",
    defaultValue: configLimits.rewriteBytesPerSecond,
    min: 1 * MiB,
    max: 4_096 * MiB,
    doc: "The maximum rate at which one agent reads data for merging, compaction and moves."
  }),
  rewriteMemoryBytes: integer({
    name: "rewrite.memory.bytes",
    unit: "bytes",
    defaultValue: configLimits.rewriteMemoryBytes,
    min: 16 * MiB,
    max: 1 * GiB,
    doc: "The memory for the input data that one agent holds while it merges and compacts. A move takes a quarter more."
  }),
  rewriteAgents: text({
    name: "rewrite.agents",
    isShared: true,
    defaultValue: "",
    problemOf: (written) =>
      written.includes("*") ? "contains a *: write name prefixes such as worker-, separated by commas" : undefined,
    doc:
      "A comma-separated list of name prefixes. Only agents whose names start with one of them merge and compact. " +
      "If a region has no such agent, its agents with the role background do."
  }),
  compactionKeysMax: integer({
    name: "compaction.keys.max",
    unit: "count",
    defaultValue: compactionLimits.keysMax,
    min: 1,
    max: 100_000_000,
    isShared: true,
    doc:
      "The maximum number of distinct keys in one compaction pass. Each key needs 20 bytes of memory. A partition " +
      "with more keys is rewritten in several passes."
  })
} as const
