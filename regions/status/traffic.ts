/** Adds up the rates that agents report [pure]. */
import { type Traffic } from "#replication/status/cluster-status.ts"
import { roundRate } from "./words.ts"

export const sumOfTraffic = (all: ReadonlyArray<Traffic>): Traffic => {
  const sum = (field: keyof Traffic): number => roundRate(all.reduce((total, each) => total + each[field], 0))
  return {
    recordsWrittenPerSecond: sum("recordsWrittenPerSecond"),
    bytesWrittenPerSecond: sum("bytesWrittenPerSecond"),
    recordsReadPerSecond: sum("recordsReadPerSecond"),
    bytesReadPerSecond: sum("bytesReadPerSecond")
  }
}
