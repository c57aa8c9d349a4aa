/**
 * The restrictions of a topic: its pin, and its opt-out from inline writes [pure]. Both limit where its records may be.
 *
 * Invariant: a restriction ends only through a request that names it. A topic therefore inherits the restrictions of a
 * deleted topic of the same name (core/log/features/ownership/reserved-names.ts), and those of its mirror's source
 * (replication/mirror/sync/source-restrictions.ts), unless its creation sets the same configs.
 */
import { INLINE_CONFIG, isInlineValue, PLACEMENT_CONFIG, placementOf, placementText } from "./topic-placement.ts"

type Configs = ReadonlyMap<string, string>

/** Returns only those configs that restrict the topic, with their values in the canonical spelling. */
export const restrictionsIn = (configs: Configs): Configs => {
  const [placement, restrictions] = [placementOf(configs), new Map<string, string>()]
  if (configs.has(INLINE_CONFIG) && !isInlineValue(configs.get(INLINE_CONFIG))) restrictions.set(INLINE_CONFIG, "false")
  if (placement.kind === "local") restrictions.set(PLACEMENT_CONFIG, placementText(placement))
  return restrictions
}

/** Returns the restrictions that a topic with these configs does not have. */
export const missingRestrictions = (restrictions: Configs, configs: Configs): Configs => {
  const own = restrictionsIn(configs)
  return new Map(restrictions.entries().filter(([name, value]) => own.get(name) !== value))
}

export const restrictionsText = (restrictions: Configs): string =>
  Array.from(restrictions, ([name, value]) => `${name}=${value}`).join(" and ")
