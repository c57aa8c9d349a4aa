/**
 * Defines the backlogs of a simulated cluster, and when they are flat [pure].
 *
 * Every backlog is measured in seconds of load, which is its size divided by the rate at which producers add to it. A
 * stage that has stopped therefore falls behind by one second per second, whatever its own unit is.
 */

export const BACKLOGS = [
  /** The bytes that producers have sent or want to send, and that are not acknowledged yet. */
  "producers",
  /** The time that the busiest agent needs for the entries and fetches that are waiting for its thread. */
  "consumers",
  /** The bytes whose runs are still in every agent's memory. */
  "resident runs",
  /** The bytes that are in index pages and have not been merged. */
  "first merge",
  /** The bytes that have been merged once, and that the second merge has not reached. */
  "second merge",
  /** The bytes of the swapped plans whose old index pages are not deleted yet. */
  "hidden pages",
  /** The stored bytes beyond those that consumers can read. */
  "garbage"
] as const

export type Backlog = (typeof BACKLOGS)[number]
export type Sample = Readonly<Record<Backlog, number>>

export const sumOf = <Item>(items: Iterable<Item>, valueOf: (item: Item) => number): number => {
  let sum = 0
  for (const item of items) sum += valueOf(item)
  return sum
}

/**
 * A backlog is flat if it grows by at most this many seconds per second, so its stage does 95 % of the work or more.
 */
export const GROWTH_MAX = 0.05

/**
 * Returns how fast a series grows, in seconds per second, from its first half to its second half. Work arrives in
 * bursts, such as one index flush, which move the lowest value or the mean by chance. Real growth raises both.
 */
export const growthOf = (series: ReadonlyArray<number>, sampleSeconds: number): number => {
  const half = Math.floor(series.length / 2)
  const rise = (levelOf: (values: ReadonlyArray<number>) => number): number =>
    levelOf(series.slice(half)) - levelOf(series.slice(0, half))
  const rises = [rise((values) => Math.min(...values)), rise((values) => sumOf(values, Number) / values.length)]
  return Math.min(...rises) / (half * sampleSeconds)
}
