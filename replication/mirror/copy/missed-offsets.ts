/**
 * Defines how the log stores the offset ranges that the mirror has not copied [pure].
 *
 * A range is recorded before the mirror skips it, so no range is forgotten. If an agent fails between recording and
 * skipping, the next agent records the range again. Offsets that are already recorded are not counted twice. If there
 * are too many ranges, the oldest ones are replaced by a count of their offsets.
 */
import { type Uuid } from "#core/model/uuid.ts"
import { mirrorLimits } from "../limits.ts"

export interface MissedRange {
  readonly topicId: Uuid
  readonly partition: number
  readonly fromOffset: number
  readonly nextOffset: number
  /**
   * The source has deleted `lost` and `expired` records. The latter were older than the retention time of the mirror
   * topic. `stale` records were omitted on purpose (forward/stale-writes.ts), and are not counted in the sums.
   */
  readonly kind: MissedKind
}

export type MissedKind = "lost" | "expired" | "stale"
export type MissedSums = Readonly<Record<"lost" | "expired", number>>

export interface Missed {
  /** The ranges, in the order in which they were found. */
  readonly ranges: ReadonlyArray<MissedRange>
  /** The number of offsets in ranges that are no longer stored individually. */
  readonly others: MissedSums
}

type Configs = ReadonlyMap<string, string>
type Written = readonly [topicId: Uuid, partition: number, fromOffset: number, nextOffset: number]

const KINDS: ReadonlyArray<MissedKind> = ["lost", "expired", "stale"]
const NONE: MissedSums = { lost: 0, expired: 0 }
const OTHERS = "others"

export const missedIn = (configs: Configs): Missed => ({
  ranges: KINDS.flatMap((kind) =>
    (JSON.parse(configs.get(kind) ?? "[]") as ReadonlyArray<Written>).map(
      ([topicId, partition, fromOffset, nextOffset]) => ({ topicId, partition, fromOffset, nextOffset, kind })
    )
  ),
  others: { ...NONE, ...(JSON.parse(configs.get(OTHERS) ?? "{}") as Partial<MissedSums>) }
})

export const missedConfigs = ({ ranges, others }: Missed): Configs => {
  const configs = new Map<string, string>()
  for (const [kind, some] of Map.groupBy(ranges, (range) => range.kind)) {
    const written = some.map((each): Written => [each.topicId, each.partition, each.fromOffset, each.nextOffset])
    configs.set(kind, JSON.stringify(written))
  }
  return others.lost + others.expired > 0 ? configs.set(OTHERS, JSON.stringify(others)) : configs
}

/** Adds the ranges in `found`. Ranges of topics for which `isThere` is false are dropped. */
export const withMissed = (
  { ranges, others }: Missed,
  found: ReadonlyArray<MissedRange>,
  isThere: (topicId: Uuid) => boolean
): Missed => {
  let all = ranges.filter(({ topicId }) => isThere(topicId))
  for (const range of found) all = joined(all, range)
  const excess = Math.max(0, all.length - mirrorLimits.mirrorMissedRangesKept)
  // Expired ranges are dropped first, because exact offsets matter most for lost records.
  const forgotten = new Set([...all.filter(isExpired), ...all.filter((range) => !isExpired(range))].slice(0, excess))
  return { ranges: all.filter((range) => !forgotten.has(range)), others: sumsOf({ ranges: [...forgotten], others }) }
}

export const sumsOf = ({ ranges, others }: Missed): MissedSums => {
  const sums = { ...others }
  for (const { kind, fromOffset, nextOffset } of ranges) if (kind !== "stale") sums[kind] += nextOffset - fromOffset
  return sums
}

const isExpired = ({ kind }: MissedRange): boolean => kind === "expired"

/**
 * Adds the part of `range` that is not in `ranges` yet. A mirror only moves forward, so every offset before the end of
 * a known range is already accounted for.
 */
const joined = (ranges: ReadonlyArray<MissedRange>, range: MissedRange): Array<MissedRange> => {
  const same = ranges.filter((each) => each.topicId === range.topicId && each.partition === range.partition)
  const [last] = same.toSorted((left, right) => right.nextOffset - left.nextOffset)
  const fromOffset = Math.max(range.fromOffset, last?.nextOffset ?? 0)
  if (fromOffset >= range.nextOffset) return [...ranges]
  if (last?.nextOffset !== fromOffset || last.kind !== range.kind) return [...ranges, { ...range, fromOffset }]
  return [...ranges.filter((each) => each !== last), { ...last, nextOffset: range.nextOffset }]
}
