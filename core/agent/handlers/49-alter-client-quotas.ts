/**
 * AlterClientQuotas (key 49), v0-1 (KIP-546).
 *
 * Sets and removes quotas, atomically for each entity. If an entity is listed twice, the second entry is rejected. Each
 * agent enforces a quota as soon as it has applied the log entry (request-quotas.ts).
 */
import { Effect } from "effect"
import { changeItems } from "#core/log/commit-log.ts"
import {
  nameOfQuotaEntity,
  QUOTA_OWNER,
  quotaEntityProblem,
  type QuotaProblem,
  quotaProblem
} from "#core/config/client-quota.ts"
import { AlterClientQuotas } from "#core/protocol/api/49-alter-client-quotas.ts"
import { type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { type AgentServices, defineHandler, onCluster } from "../handler.ts"
import { DONE, errorCodes, type Outcome, refusal } from "#core/protocol/error-codes.ts"
import { type Actor, auditChange } from "#core/security/authorization/change-audit.ts"
import { changeConfigs } from "#core/log/change-configs.ts"
import { repeatedOf } from "#core/server/topic-lookup.ts"
import { CLUSTER_DENIED } from "#core/security/requests/access-checks.ts"

type RequestedEntry = RequestOf<typeof AlterClientQuotas>["entries"][number]
type EntryResult = ResponseInput<typeof AlterClientQuotas>["entries"][number]

const invalid = ({ text }: QuotaProblem): Outcome => refusal(errorCodes.INVALID_REQUEST, text)

const alter = (
  services: AgentServices,
  { entity, ops }: RequestedEntry,
  mode: "validate" | "change",
  actor: Actor
): Effect.Effect<Outcome> => {
  const named = new Map(entity.map(({ entityType, entityName }) => [entityType, entityName]))
  const [repeated] = repeatedOf(ops.map(({ key }) => key))
  if (repeated !== undefined)
    return Effect.succeed(refusal(errorCodes.INVALID_REQUEST, `Duplicate quota key ${repeated}`))
  const wrongEntity = quotaEntityProblem(named)
  if (wrongEntity !== undefined) return Effect.succeed(invalid(wrongEntity))
  for (const { key, value, remove } of ops) {
    const wrong = remove ? undefined : quotaProblem(named, key, value)
    if (wrong !== undefined) return Effect.succeed(invalid(wrong))
  }
  if (mode === "validate") return Effect.succeed(DONE)
  const audit = auditChange("audit.alter_quotas", actor, {
    entity: Object.fromEntries(named),
    set: Object.fromEntries(ops.filter(({ remove }) => !remove).map(({ key, value }) => [key, value])),
    removed: ops.filter(({ remove }) => remove).map(({ key }) => key)
  })
  const change = changeConfigs(services, { type: "quota", name: nameOfQuotaEntity(named) }, (current) => {
    const changed = new Map(current)
    // A mirror that has copied these quotas must not undo the change.
    changed.delete(QUOTA_OWNER)
    for (const { key, value, remove } of ops) {
      if (remove) changed.delete(key)
      else changed.set(key, String(value))
    }
    return changed
  })
  return Effect.andThen(audit, change)
}

const PERMISSION = onCluster<typeof AlterClientQuotas>("AlterConfigs", (_, { entries }) => ({
  entries: entries.map(({ entity }) => ({ ...CLUSTER_DENIED, entity }))
}))

export const alterClientQuotas = defineHandler(AlterClientQuotas, PERMISSION, (services) =>
  Effect.fnUntraced(function* ({ entries, validateOnly }, context) {
    const seen = new Set<string>()
    const alterations = entries.map((requested): Effect.Effect<EntryResult> => {
      const key = nameOfQuotaEntity(
        new Map(requested.entity.map(({ entityType, entityName }) => [entityType, entityName]))
      )
      const isRepeated = seen.has(key)
      seen.add(key)
      const outcome = isRepeated
        ? Effect.succeed(refusal(errorCodes.INVALID_REQUEST, "Ignoring duplicate entity"))
        : alter(services, requested, validateOnly ? "validate" : "change", context)
      return Effect.map(outcome, (done) => ({ ...done, entity: requested.entity }))
    })
    return { entries: yield* changeItems(alterations) }
  })
)
