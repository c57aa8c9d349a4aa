/**
 * AlterClientQuotas (key 49), v0-1 (KIP-546).
 *
 * Sets and removes quotas, atomically for each entity. If an entity is listed twice, the second entry is rejected. Each
 * agent enforces a quota as soon as it has applied the log entry (request-quotas.ts).
 */
import { Effect } from "effect"
import { changeItems } from "#core/log/commit-log.ts"
import { nameOfQuotaEntity, QUOTA_OWNER, quotaEntityProblem, quotaProblem } from "#core/config/client-quota.ts"
import { AlterClientQuotas } from "#core/protocol/api/49-alter-client-quotas.ts"
import { type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { type AgentServices, defineHandler, onCluster } from "../handler.ts"
import { DONE, type Outcome, invalidRequest } from "#core/protocol/error-codes.ts"
import { type Actor, auditChange } from "#core/security/authorization/change-audit.ts"
import { changeConfigs } from "#core/log/change-configs.ts"
import { repeatedOf } from "#core/server/topic-lookup.ts"
import { CLUSTER_DENIED } from "#core/security/requests/access-checks.ts"

type RequestedEntry = RequestOf<typeof AlterClientQuotas>["entries"][number]
type EntryResult = ResponseInput<typeof AlterClientQuotas>["entries"][number]

const entityOf = ({ entity }: RequestedEntry) => new Map(entity.map((each) => [each.entityType, each.entityName]))

const problemOf = (entry: RequestedEntry): string | undefined => {
  const [repeated] = repeatedOf(entry.ops.map(({ key }) => key))
  if (repeated !== undefined) return `Duplicate quota key ${repeated}`
  const entity = entityOf(entry)
  const problems = entry.ops
    .values()
    .map(({ key, value, remove }) => (remove ? undefined : quotaProblem(entity, key, value)))
  return (quotaEntityProblem(entity) ?? problems.find(Boolean))?.text
}

const alter = (services: AgentServices, entry: RequestedEntry, actor: Actor): Effect.Effect<Outcome> => {
  const [named, { ops }] = [entityOf(entry), entry]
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
    const alterations = entries.map((entry): Effect.Effect<EntryResult> => {
      const { entity } = entry
      const key = nameOfQuotaEntity(entityOf(entry))
      const problem = seen.has(key) ? "Ignoring duplicate entity" : problemOf(entry)
      seen.add(key)
      if (problem !== undefined) return Effect.succeed({ ...invalidRequest(problem), entity })
      if (validateOnly) return Effect.succeed({ ...DONE, entity })
      return Effect.map(alter(services, entry, context), (outcome) => ({ ...outcome, entity }))
    })
    return { entries: yield* changeItems(alterations) }
  })
)
