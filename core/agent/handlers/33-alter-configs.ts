/**
 * AlterConfigs (key 33), v0-2. It has been deprecated since Kafka 2.3, but older clients still use it.
 *
 * Replaces all configs of a resource, so configs that the request omits return to their defaults. The `meridian.*`
 * configs stay, because a tool that does not know them must not end a pin or an opt-out from inline writes.
 * alter-configs.ts defines what can be changed.
 */
import { Effect } from "effect"
import { AlterConfigs } from "#core/protocol/api/33-alter-configs.ts"
import { isClusterSpecific } from "#core/model/topic-placement.ts"
import { alterResources, type Alteration } from "../topics/alter-configs.ts"
import { defineHandler, PER_RESOURCE } from "../handler.ts"

const keptOf = (configs: ReadonlyMap<string, string>) => [...configs].filter(([name]) => isClusterSpecific(name))

export const alterConfigs = defineHandler(AlterConfigs, PER_RESOURCE, (services) =>
  Effect.fnUntraced(function* ({ resources, validateOnly }, actor, access) {
    const alterations = resources.map(({ resourceType, resourceName, configs }): Alteration => ({
      resourceType,
      resourceName,
      values: configs.map(({ name, value }) => ({ name, value, mayBeNull: false })),
      change: (current) =>
        new Map([...keptOf(current), ...configs.map(({ name, value }) => [name, value ?? ""] as const)])
    }))
    return yield* alterResources(services, access, alterations, { validateOnly, actor })
  })
)
