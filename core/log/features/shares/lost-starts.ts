/**
 * Remembers that the log may have lost the start offsets of share groups [pure].
 *
 * A group that started in the lost entries looks like a new group afterwards, and `latest` would skip its unfinished
 * jobs. Its configs may be lost too, so only the log start offset is safe. A recovery that cannot use floors
 * (../share-floors) therefore stores a deadline in a reserved broker, and groups without a start offset ignore
 * `share.auto.offset.reset` until then.
 *
 * A promotion stores such a deadline for each of its topics, under the topic's id. The mirror may never have synced a
 * group, because the source has hidden it or was lost.
 */
import { type ConfigResource } from "#core/log/format/resource.ts"
import { buildConfigure } from "#core/log/state/resource-configs.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type Configure } from "../configs/format.ts"
import { shareLogLimits } from "./limits.ts"

interface State {
  configsOf(resource: ConfigResource): ReadonlyMap<string, string>
}

export const LOST_STARTS_RESOURCE: ConfigResource = { type: "broker", name: "lost-share-starts" }
const UNTIL = "untilMs"

/** The deadline has a margin, so that a resumed recovery needs no new note. The result is then undefined. */
export const buildLostStartsNote = (state: State, databaseMs: number): Configure | undefined => {
  const neededMs = Math.ceil(databaseMs) + shareLogLimits.lostStartsMs
  if (mayHaveLostStarts(state, neededMs)) return undefined
  const untilMs = neededMs + shareLogLimits.lostStartsMarginMs
  return buildConfigure(
    LOST_STARTS_RESOURCE,
    state.configsOf(LOST_STARTS_RESOURCE),
    new Map([[UNTIL, String(untilMs)]])
  )
}

/** Returns the note with a deadline for these topics, and without expired ones. Too many deadlines become one for all topics. */
export const withPromotedTopics = (
  note: ReadonlyMap<string, string>,
  topicIds: ReadonlyArray<Uuid>,
  databaseMs: number
): ReadonlyMap<string, string> => {
  const until = String(Math.ceil(databaseMs) + shareLogLimits.lostStartsMs)
  const changed = new Map([...note].filter(([, untilMs]) => databaseMs < Number(untilMs)))
  for (const topicId of topicIds) changed.set(topicId, until)
  return changed.size <= shareLogLimits.lostStartsTopicsMax ? changed : new Map([[UNTIL, until]])
}

/** Checks the deadline for all topics, and that of this topic. */
export const mayHaveLostStarts = (state: State, databaseMs: number, topicId?: Uuid): boolean =>
  [UNTIL, topicId ?? UNTIL].some(
    (key) => databaseMs < Number(state.configsOf(LOST_STARTS_RESOURCE).get(key) ?? -Infinity)
  )
