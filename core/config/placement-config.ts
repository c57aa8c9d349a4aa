/** The configs that choose a topic's placement (core/model/topic-placement.ts) [pure]. */
import {
  INLINE_CONFIG,
  isInlineValue,
  pinnedRegionOf,
  parsePlacement,
  PLACEMENT_CONFIG,
  placementOf,
  placementText
} from "#core/model/topic-placement.ts"
import { type Check, type ConfigDefinition, type DynamicConfig, invalid } from "./config-definition.ts"

type Configs = ReadonlyMap<string, string>

export const DEFAULT_PLACEMENT_CONFIG = "meridian.default.placement"

const isPlacement: Check = (parsed, name) =>
  parsePlacement(parsed) === undefined
    ? invalid(name, parsed, "Value must be quorum, async or local:REGION")
    : undefined

export const PLACEMENT_DEFINITION: ConfigDefinition & Pick<DynamicConfig, "feature"> = {
  name: PLACEMENT_CONFIG,
  type: "string",
  defaultValue: "quorum",
  check: isPlacement,
  feature: "placements",
  doc:
    "Where the records are stored, and when they are acknowledged. quorum: when a quorum of regions has them. async: " +
    "when the writer's region has them, while the other copies follow. local:REGION: only in that region."
}

export const DEFAULT_PLACEMENT_DEFINITION: DynamicConfig = {
  ...PLACEMENT_DEFINITION,
  name: DEFAULT_PLACEMENT_CONFIG,
  scope: "cluster",
  doc: `The value of ${PLACEMENT_CONFIG} for new topics. Existing topics keep their placement.`
}

/** Returns a topic's configs with the cluster's default placement, unless they already choose one. */
export const withDefaultPlacement = (configs: Configs, cluster: Configs): Configs => {
  const placement = parsePlacement(cluster.get(DEFAULT_PLACEMENT_CONFIG) ?? "quorum")
  return configs.has(PLACEMENT_CONFIG) || placement === undefined || placement.kind === "quorum"
    ? configs
    : new Map([...configs, [PLACEMENT_CONFIG, placementText(placement)]])
}

const DURABILITY = { local: 0, async: 1, quorum: 2 } as const

export const lowersDurability = (before: Configs, after: Configs): boolean =>
  DURABILITY[placementOf(after).kind] < DURABILITY[placementOf(before).kind]

export const INLINE_DEFINITION: ConfigDefinition & Pick<DynamicConfig, "feature"> = {
  name: INLINE_CONFIG,
  type: "boolean",
  defaultValue: "false",
  feature: "transactions",
  doc:
    "Whether small batches are committed inside the commit log, without the flush interval and the PUT. The metadata " +
    "database then stores these records, so it must be as durable as the buckets."
}

/** Returns an error message if the configs would put the records of a local topic into the database. */
export const inlineConflictProblem = (configs: Configs): string | undefined => {
  const region = pinnedRegionOf(configs)
  if (region === undefined || !isInlineValue(configs.get(INLINE_CONFIG))) return undefined
  return (
    `${INLINE_CONFIG}=true stores records in the metadata database, but ${PLACEMENT_CONFIG}=local:${region} keeps them ` +
    `in that region's buckets: set ${INLINE_CONFIG}=false, or choose another placement`
  )
}
