/** The times up to which recent incomplete rebuilds have searched the buckets [pure]. */
import { type ConfigResource } from "#core/log/format/resource.ts"
import { type LogState } from "#core/log/state/log-state.ts"

/** This reserved broker stores each time under the number of its loss of rows. */
export const SALVAGED: ConfigResource = { type: "broker", name: "salvaged" }

/** Returns -Infinity if no rebuild has been incomplete. */
export const lastSalvageMsOf = (state: LogState): number => Math.max(...state.configsOf(SALVAGED).values().map(Number))
