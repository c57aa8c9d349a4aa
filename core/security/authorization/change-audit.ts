/**
 * The audit log of changes. Every administrative change is logged through this file, with the principal that requested
 * it.
 *
 *     yield* auditChange("audit.delete_topic", context, { topic: name })
 *
 * An event is logged after authorization and before the change. If it were logged afterwards, it could be missing,
 * because a change can take effect even if its client disconnects or the agent never learns its outcome. Every event
 * has the field `audit`, for log filters. Callers must leave secrets out. The logger limits the size of each field.
 */
import { Effect } from "effect"
import { chunksOf } from "effect/Array"
import { type Acl } from "#core/security/rules/acl.ts"
import { type EventName, logEvent } from "#core/telemetry/log-events.ts"
import { authorizationLimits } from "./limits.ts"

export interface Actor {
  /** `User:NAME` for a client. The prefixes `Mirror:`, `Topology:` and `Database:` mark changes that no client requested. */
  readonly principal: string
  /** The address that the change comes from, if there is one. */
  readonly peer?: string
}

type AuditEvent = Extract<EventName, `audit.${string}`>

export type AuditFields = Readonly<Record<string, unknown>>

export const auditChange = (event: AuditEvent, { principal, peer }: Actor, fields: AuditFields): Effect.Effect<void> =>
  logEvent(event, { audit: true, principal, ...(peer === undefined ? {} : { peer }), ...fields })

/**
 * Logs a change of many items as several events of limited size. Each event has the total number of items in `count`.
 * If there are no items, nothing is logged.
 */
export const auditItems = <Item>(
  event: AuditEvent,
  actor: Actor,
  items: ReadonlyArray<Item>,
  fieldsOf: (some: ReadonlyArray<Item>) => AuditFields
): Effect.Effect<void> =>
  Effect.forEach(
    chunksOf(items.slice(0, authorizationLimits.auditedItemsMax), authorizationLimits.auditedItemsPerEvent),
    (some) => auditChange(event, actor, { count: items.length, ...fieldsOf(some) }),
    { discard: true }
  )

export const auditAcls = (
  event: "audit.create_acls" | "audit.delete_acls",
  actor: Actor,
  acls: ReadonlyArray<Acl>
): Effect.Effect<void> => auditItems(event, actor, acls, (some) => ({ acls: some }))
