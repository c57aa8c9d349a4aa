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
import { errorCodes, type Outcome, refusal } from "#core/protocol/error-codes.ts"

type Operation = RequestOf<typeof IncrementalAlterConfigs>["resources"][number]["configs"][number]
type ConfigMap = ReadonlyMap<string, string>

const SET = 0
const DELETE = 1
const APPEND = 2
const SUBTRACT = 3

const apply = (operations: ReadonlyArray<Operation>, current: ConfigMap, kind: ResourceKind): ConfigMap | Outcome => {
  const changed = new Map(current)
  for (const { name, configOperation, value } of operations) {
    if (configOperation === SET) changed.set(name, value!)
    else if (configOperation === DELETE) changed.delete(name)
    else {
      const isAppended = configOperation === APPEND
      const refused = listProblem(name, isAppended ? "append" : "subtract", kind)
      if (refused !== undefined) return refused
      const items = itemsOf(changed.get(name) ?? kind.configOf(name)?.defaultValue ?? "")
      const given = value!.split(",")
      changed.set(name, (isAppended ? appended(items, given) : subtracted(items, given)).join(","))
    }
  }
  return changed
}

const listProblem = (name: string, operation: "append" | "subtract", { type, configOf }: ResourceKind) => {
  const config = configOf(name)
  if (config?.type === "list") return undefined
  if (type !== "broker") {
    return refusal(
      errorCodes.INVALID_CONFIG,
      `Can't ${operation.toUpperCase()} to key ${name} because its type is not LIST.`
    )
  }
  return refusal(
    errorCodes.INVALID_CONFIG,
    config === undefined
      ? `Unknown config name: ${name}`
      : `Config value ${operation} is not allowed for config key: ${name}`
  )
}

const itemsOf = (list: string): ReadonlyArray<string> => list.split(",").filter((item) => item !== "")

const appended = (items: ReadonlyArray<string>, given: ReadonlyArray<string>): ReadonlyArray<string> => [
  ...new Set([...items, ...given])
]

const subtracted = (items: ReadonlyArray<string>, given: ReadonlyArray<string>): ReadonlyArray<string> =>
  items.filter((item) => !given.includes(item))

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
      change: (current, kind) => {
        const unknown = configs.find(({ configOperation }) => configOperation < SET || configOperation > SUBTRACT)
        return unknown === undefined
          ? apply(configs, current, kind)
          : refusal(errorCodes.INVALID_REQUEST, `Unknown operations type ${unknown.configOperation}`)
      }
    }))
    return yield* alterResources(services, access, alterations, { validateOnly, actor })
  })
)
