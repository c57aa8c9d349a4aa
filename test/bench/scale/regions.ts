/** The three regions of the simulated cluster, with the distances that the other benchmarks emulate. */
import { roundTripMs as wanRoundTripMs } from "#backends/emulation/wan.ts"
import { WAN } from "../wan.ts"

/** The first region is the home region, and the second is its nearest neighbour. */
export const REGIONS = ["home", "west", "eu"] as const
export type Region = (typeof REGIONS)[number]

const WITHIN_REGION_MS = 1

export const roundTripMs = (one: Region, other: Region): number =>
  one === other ? WITHIN_REGION_MS : wanRoundTripMs(WAN, one, other)

/** Returns the round trip that a write needs to reach a second region. */
export const quorumMs = (region: Region, live: ReadonlyArray<Region>): number =>
  Math.min(...live.filter((other) => other !== region).map((other) => roundTripMs(region, other)))
