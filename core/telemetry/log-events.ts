/**
 * The only way to write to the agent's log.
 *
 *     yield* logEvent("bucket.suspended", { bucket, why })
 *
 * The tables in events/ give each name a level and a text. Users' alerts and our tests match on the name, so a released name never
 * changes. The text may be improved at any time. docs/reference/log-events.md is generated from the tables.
 */
import { Effect } from "effect"
import { AGENT_EVENTS } from "./events/agent.ts"
import { CLIENT_EVENTS } from "./events/client.ts"
import { type EventLevel } from "./events/event-spec.ts"
import { METADATA_EVENTS } from "./events/metadata.ts"
import { SECURITY_EVENTS } from "./events/security.ts"
import { STORAGE_EVENTS } from "./events/storage.ts"

export const LOG_EVENTS = {
  ...AGENT_EVENTS,
  ...CLIENT_EVENTS,
  ...SECURITY_EVENTS,
  ...METADATA_EVENTS,
  ...STORAGE_EVENTS
}

export type EventName = keyof typeof LOG_EVENTS

/** `level` overrides the table's level. Callers use it to demote a repeated or routine occurrence to "Debug". */
export const logEvent = (
  eventName: EventName,
  fields: object = {},
  level: EventLevel = LOG_EVENTS[eventName].level
): Effect.Effect<void> => Effect.logWithLevel(level)(LOG_EVENTS[eventName].text, { ...fields, eventName })
