/** The configs of inline writes [pure] (docs/internals/decisions/0034). */
import { MiB } from "#core/model/byte-units.ts"
import { memoized } from "#core/model/collections/memoized.ts"
import { INLINE_CONFIG, isInlineValue, pinnedRegionOf, PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { between, type ConfigDefinition, type DynamicConfig } from "./config-definition.ts"

type Configs = ReadonlyMap<string, string>

export const AUTO_INLINE_CONFIG = "meridian.inline.auto.enable"
export const INLINE_CEILING_CONFIG = "meridian.inline.max.bytes.per.second"
export const INLINE_ALLOWANCE_CONFIG = "meridian.inline.auto.bytes.per.second"

/** The cluster's rates of inline writes, in bytes per second. */
export interface InlineRates {
  /** The most that the database has to take. */
  readonly ceiling: number
  /** The hourly average of automatic inline writes, which limits their cost. It is infinite unless it is set. */
  readonly allowance: number
}

export const DEFAULT_INLINE_RATES: InlineRates = { ceiling: 8 * MiB, allowance: Infinity }

const RATE_MAX = 32 * MiB

export const INLINE_DEFINITION: ConfigDefinition = {
  name: INLINE_CONFIG,
  type: "boolean",
  defaultValue: "false",
  doc:
    "Whether small batches are committed inside the commit log, without the flush interval and the PUT. The metadata " +
    "database then stores these records, so it must be as durable as the buckets. If the config is not set, " +
    `${AUTO_INLINE_CONFIG} decides.`
}

export const INLINE_CLUSTER_CONFIGS: ReadonlyArray<DynamicConfig> = [
  {
    name: AUTO_INLINE_CONFIG,
    type: "boolean",
    scope: "cluster",
    doc:
      `Whether producers that wait for their responses write inline to topics that do not set ${INLINE_CONFIG}. If ` +
      "it is not set, it is true in a cluster that was created at format level 6 or later, and false in an older one."
  },
  {
    name: INLINE_CEILING_CONFIG,
    type: "long",
    defaultValue: String(DEFAULT_INLINE_RATES.ceiling),
    check: between(0, RATE_MAX),
    scope: "cluster",
    doc: "The most bytes per second that all agents together write inline. They write less while the database is slow."
  },
  {
    name: INLINE_ALLOWANCE_CONFIG,
    type: "long",
    check: between(0, RATE_MAX),
    scope: "cluster",
    doc:
      "The hourly average of inline bytes per second up to which large producers write inline automatically. It " +
      "limits the cost of transfer between regions, and slows those producers once it is reached. By default there is no limit."
  }
]

export const inlineRatesOf = memoized((cluster: Configs): InlineRates => ({
  ceiling: Number(cluster.get(INLINE_CEILING_CONFIG) ?? DEFAULT_INLINE_RATES.ceiling),
  allowance: Number(cluster.get(INLINE_ALLOWANCE_CONFIG) ?? DEFAULT_INLINE_RATES.allowance)
}))

/** Returns an error message if the configs would put the records of a local topic into the database. */
export const inlineConflictProblem = (configs: Configs): string | undefined => {
  const region = pinnedRegionOf(configs)
  if (region === undefined || !isInlineValue(configs.get(INLINE_CONFIG))) return undefined
  return (
    `${INLINE_CONFIG}=true stores records in the metadata database, but ${PLACEMENT_CONFIG}=local:${region} keeps them ` +
    `in that region's buckets: set ${INLINE_CONFIG}=false, or choose another placement`
  )
}
