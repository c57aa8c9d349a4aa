/**
 * IncrementalAlterConfigs (key 44), v0-1 (KIP-339).
 *
 * Sets and deletes configs of a resource, and adds and removes list items. Each resource changes atomically. A list
 * that is not set starts from its default. alter-configs.ts defines what can be changed.
 */
import { Effect } from "effect"
import { IncrementalAlterConfigs } from "#core/protocol/api/44-incremental-alter-configs.ts"
import { type RequestOf } from "#core/protocol/schema.ts"
import { alterResources, type Alteration, type ResourceKind } from "../topics/alter-configs.ts"
import { defineHandler, PER_RESOURCE } from "../handler.ts"
import { errorCodes, type Outcome, refusal, invalidRequest } from "#core/protocol/error-codes.ts"

type Operation = RequestOf<typeof IncrementalAlterConfigs>["resources"][number]["configs"][number]
type ConfigMap = ReadonlyMap<string, string>

const SET = 0
const DELETE = 1
const APPEND = 2
const SUBTRACT = 3

const apply = (operations: ReadonlyArray<Operation>, current: ConfigMap, kind: ResourceKind): ConfigMap | Outcome => {
  const unknown = operations.find(({ configOperation }) => configOperation < SET || configOperation > SUBTRACT)
  if (unknown !== undefined) return invalidRequest(`Unknown operations type ${unknown.configOperation}`)
  const changed = new Map(current)
  for (const { name, configOperation, value } of operations) {
    if (configOperation === SET) changed.set(name, value!)
    else if (configOperation === DELETE) changed.delete(name)
    else {
      const isAppended = configOperation === APPEND
      const problem = listProblem(name, isAppended ? "append" : "subtract", kind)
      if (problem !== undefined) return refusal(errorCodes.INVALID_CONFIG, problem)
      const items = (changed.get(name) ?? kind.configOf(name)?.defaultValue ?? "").split(",").filter(Boolean)
      const given = value!.split(",")
      const after = isAppended ? [...new Set([...items, ...given])] : items.filter((item) => !given.includes(item))
      changed.set(name, after.join(","))
    }
  }
  return changed
}

const listProblem = (name: string, operation: "append" | "subtract", { type, configOf }: ResourceKind) => {
  const config = configOf(name)
  if (config?.type === "list") return undefined
  if (type !== "broker") return `Can't ${operation.toUpperCase()} to key ${name} because its type is not LIST.`
  return config === undefined
    ? `Unknown config name: ${name}`
    : `Config value ${operation} is not allowed for config key: ${name}`
}

export const incrementalAlterConfigs = defineHandler(IncrementalAlterConfigs, PER_RESOURCE, (services) =>
  Effect.fnUntraced(function* ({ resources, validateOnly }, actor, access) {
    const alterations = resources.map(({ resourceType, resourceName, configs }): Alteration => ({
      resourceType,
      resourceName,
      values: configs.map(({ name, value, configOperation }) => ({
        name,
        value,
        mayBeNull: configOperation === DELETE
      })),
      change: (current, kind) => apply(configs, current, kind)
    }))
    return yield* alterResources(services, access, alterations, { validateOnly, actor })
  })
)
