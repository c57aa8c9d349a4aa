/** The times up to which recent incomplete rebuilds have searched the buckets [pure]. */
import { type ConfigResource } from "#core/log/format/resource.ts"
import { type LogState } from "#core/log/state/log-state.ts"

/** This reserved broker stores each time under the number of its loss of rows. */
export const SALVAGED: ConfigResource = { type: "broker", name: "salvaged" }

/** The key of the first producer id that no client had before the last incomplete rebuild. */
export const NEXT_PRODUCER_ID = "nextProducerId"

/** Returns undefined if no rebuild has been incomplete. */
export const lastSalvageOf = (
  state: LogState
): { readonly ms: number; readonly nextProducerId: number } | undefined => {
  if (state.configsOf(SALVAGED).size === 0) return undefined
  const { [NEXT_PRODUCER_ID]: id = Infinity, ...times } = Object.fromEntries(state.configsOf(SALVAGED))
  return { ms: Math.max(...Object.values(times).map(Number)), nextProducerId: Number(id) }
}
