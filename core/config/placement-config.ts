/** The configs that choose a topic's placement (core/model/topic-placement.ts) [pure]. */
import { parsePlacement, PLACEMENT_CONFIG, placementOf, placementText } from "#core/model/topic-placement.ts"
import { type Check, type ConfigDefinition, type DynamicConfig, invalid } from "./config-definition.ts"

type Configs = ReadonlyMap<string, string>

export const DEFAULT_PLACEMENT_CONFIG = "meridian.default.placement"

const isPlacement: Check = (parsed, name) =>
  parsePlacement(parsed) === undefined
    ? invalid(name, parsed, "Value must be quorum, async or local:REGION")
    : undefined

export const PLACEMENT_DEFINITION: ConfigDefinition = {
  name: PLACEMENT_CONFIG,
  type: "string",
  defaultValue: "quorum",
  check: isPlacement,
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
