/**
 * The distances of the emulated wide-area network [pure]. `meridian playground --realistic` and the benchmarks use it.
 *
 * A region's position in the list determines where it is. The first three are as far apart as us-east-1, us-west-2 and
 * eu-west-1. Every further region is on a continent of its own.
 */

export interface Wan {
  /** The time for which a commit waits until the database's nearest standby has it. */
  readonly standbyMs: number
  /** The round trip times, keyed by "REGION REGION". A pair that is not listed has no delay. */
  readonly roundTripsMs: Readonly<Record<string, number>>
}

/** The round trips from the second and the third region to the regions before them. */
const ROUND_TRIPS_MS: ReadonlyArray<ReadonlyArray<number>> = [[], [65], [80, 140]]
const FARTHEST_MS = 140
/** With only one region, the standby is in another zone. */
const BETWEEN_ZONES_MS = 2

/** The database's primary is in `home`, and it has a standby in each other region. */
export const wanOf = (regions: ReadonlyArray<string>, home: string): Wan => {
  const pairs = regions.flatMap((region, index) =>
    regions.slice(0, index).map((earlier, earlierIndex) => ({
      ends: [earlier, region],
      ms: ROUND_TRIPS_MS[index]?.[earlierIndex] ?? FARTHEST_MS
    }))
  )
  const fromHomeMs = pairs.filter(({ ends }) => ends.includes(home)).map(({ ms }) => ms)
  return {
    standbyMs: fromHomeMs.length === 0 ? BETWEEN_ZONES_MS : Math.min(...fromHomeMs),
    roundTripsMs: Object.fromEntries(pairs.map(({ ends, ms }) => [ends.join(" "), ms]))
  }
}

export const roundTripMs = ({ roundTripsMs }: Wan, one: string, other: string): number =>
  roundTripsMs[`${one} ${other}`] ?? roundTripsMs[`${other} ${one}`] ?? 0
