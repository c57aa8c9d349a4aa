/**
 * Remembers that the log may have lost the start offsets of share groups [pure].
 *
 * A group that started in the lost entries looks like a new group afterwards, and `latest` would skip its unfinished
 * jobs. Its configs may be lost too, so only the log start offset is safe. A recovery therefore stores a deadline in a
 * reserved broker, and groups without a start offset ignore `share.auto.offset.reset` until then.
 */
import { type ConfigResource } from "#core/log/format/resource.ts"
import { buildConfigure } from "#core/log/state/resource-configs.ts"
import { type Configure } from "../configs/format.ts"
import { shareLogLimits } from "./limits.ts"

interface State {
  configsOf(resource: ConfigResource): ReadonlyMap<string, string>
}

const RESOURCE: ConfigResource = { type: "broker", name: "lost-share-starts" }
const UNTIL = "untilMs"

/** The deadline has a margin, so that a resumed recovery needs no new note. The result is then undefined. */
export const buildLostStartsNote = (state: State, databaseMs: number): Configure | undefined => {
  const neededMs = Math.ceil(databaseMs) + shareLogLimits.lostStartsMs
  if (mayHaveLostStarts(state, neededMs)) return undefined
  const untilMs = neededMs + shareLogLimits.lostStartsMarginMs
  return buildConfigure(RESOURCE, state.configsOf(RESOURCE), new Map([[UNTIL, String(untilMs)]]))
}

export const mayHaveLostStarts = (state: State, databaseMs: number): boolean =>
  databaseMs < Number(state.configsOf(RESOURCE).get(UNTIL) ?? -Infinity)
