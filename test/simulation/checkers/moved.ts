/**
 * Checks tiering. A live segment may be deleted from a zonal bucket only if every target bucket has an identical copy.
 * After all faults have healed, all segments must leave the zones within a bounded time.
 *
 * If an older version has flushed the log's first window, nothing may be deleted (listed.ts).
 *
 * The log's time advances only with commits, so a producer runs while the checker waits for the zones to empty.
 */
import { limits } from "#core/model/limits.ts"
import { type MissingCopy } from "#core/ports/metadata-store.ts"
import { CODEC_NONE } from "#core/records/codec-id.ts"
import { parseSegmentKey, segmentKey, segmentKeyPrefix } from "#core/segment/segment-key.ts"
import { REGIONS } from "../cluster/regions.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { streamOf } from "../engine/prng.ts"
import { type ObservedDeletion } from "../outside/bucket.ts"
import { type Simulation } from "../simulation.ts"
import { produce } from "../workload/producer.ts"

/**
 * Agents back off from a failed bucket for a minute, and forget the failure after another. A hung PUT times out after a
 * minute.
 */
const CATCH_UP_MS_MAX = 240_000
const LOOK_MS = 500
/** A producer index above those of the plan. */
const KEEPER_INDEX = 200

/** Checks a deletion at the moment when it takes effect. */
export const checkDeleted = ({ cluster, truth }: Simulation, { name, keys: all }: ObservedDeletion): void => {
  const moves = cluster.tieredSet?.moves
  // scrubbed.ts checks the deletions of scrubs. Old restore guards are deleted too, and are ignored here.
  const keys = moves === undefined ? [] : all.filter((key) => cluster.movesOf(key) !== undefined)
  if (moves === undefined || keys.length === 0) return
  if (cluster.database.isFirstWindowUnlisted) {
    throw new CheckFailed("moved", "segments are deleted though the lists are not whole", { from: name, keys })
  }
  const living = new Set(truth.livingSegments().map(({ effect }) => segmentKey(effect)))
  for (const key of keys) {
    const body = cluster.bucketNamed(name).stored(key)
    if (body === undefined || !living.has(key)) continue
    const lacking = moves.to.filter((bucket) => cluster.bucketNamed(bucket).stored(key)?.equals(body) !== true)
    if (!moves.to.includes(name) && lacking.length === 0) continue
    throw new CheckFailed("moved", "a segment is deleted that is not where it moves to", { key, from: name, lacking })
  }
}

/** Whether a segment of a tiered set is in all target buckets, or is no longer live. */
export const hasMoved = ({ cluster, truth }: Simulation, key: string): boolean => {
  const moves = cluster.movesOf(key)
  if (moves === undefined) return false
  if (!truth.livingSegments().some(({ effect }) => segmentKey(effect) === key)) return true
  return moves.to.every((target) => cluster.bucketNamed(target).stored(key) !== undefined)
}

/**
 * Until the workload ends, repeatedly and silently loses the regional copy of a tiered segment that is still in the
 * zones. It skips segments that are about to leave the zones, because no agent can prevent a loss between its last
 * check of one copy and the deletion of another.
 */
export const loseMoved = (simulation: Simulation, isOver: () => boolean): void => {
  const { world, cluster, truth, healing } = simulation
  const { moves, buckets = [] } = cluster.tieredSet ?? {}
  if (moves === undefined || isOver()) return
  const random = streamOf(world.seed, `lost ${Math.round(world.nowMs)}`)
  world.after(random.between(500, 4_000), undefined, () => {
    const youngMs = cluster.database.latestMs - moves.holdMs + LEAVING_MS
    const keys = truth
      .livingSegments()
      .filter(({ effect }) => effect.createdAtMs > youngMs)
      .map(({ effect }) => segmentKey(effect))
      .filter((key) => [...moves.to, ...buckets].every((name) => cluster.bucketNamed(name).stored(key) !== undefined))
    if (keys.length > 0) {
      const [bucket, key] = [random.pick(moves.to), random.pick(keys)]
      cluster.bucketNamed(bucket).lose(key)
      healing.lost({ segmentId: parseSegmentKey(key)!.segmentId, bucket })
    }
    loseMoved(simulation, isOver)
  })
}

/** A margin for the difference between the agents' clocks and the database's clock. */
const LEAVING_MS = 1_500

export const checkMoved = (simulation: Simulation): void => {
  const { world, cluster } = simulation
  // In these cases, tiering makes no progress.
  if (cluster.database.isFirstWindowUnlisted || cluster.lostRegion === REGIONS[0]) return
  let isOver = false
  const keeper = { ...simulation.actor("keeper", REGIONS[0]), isOver: () => isOver }
  const { name: topic, partitions } = simulation.plan.topics[0]!
  const fiber = simulation.start(
    keeper,
    produce(keeper, {
      index: KEEPER_INDEX,
      isIdempotent: false,
      countsUnknown: false,
      topic,
      partitions,
      codec: CODEC_NONE,
      payloadBytesMax: 100,
      pauseMs: 1_000,
      requestTimeoutMs: 30_000,
      acks: -1,
      version: 9
    })
  )
  const beganMs = world.nowMs
  // While the producer runs, there is always a segment in the zones, so only earlier segments are checked.
  const workedToMs = cluster.database.clock.currentTimeMillisUnsafe()
  const late = (): ReadonlyArray<string> => lateIn(simulation, workedToMs)
  for (let untilMs = beganMs; world.failure === undefined && late().length > 0; untilMs += LOOK_MS) {
    if (untilMs > beganMs + CATCH_UP_MS_MAX) {
      world.fail("moved", `the zones are not empty ${CATCH_UP_MS_MAX} ms after all work was done`, {
        late: late().slice(0, 3),
        progress: cluster.agents.map(({ name, running }) => [name, running?.moves.progress()])
      })
    }
    world.runUntil(untilMs + LOOK_MS)
  }
  isOver = true
  world.runUntil(world.nowMs + CATCH_UP_MS_MAX, () => fiber.pollUnsafe() !== undefined)
}

/**
 * Describes the overdue work for segments created before `workedToMs`: copies that are still in a zone, copies that a
 * target bucket lacks, and rows for missing copies.
 */
const lateIn = ({ cluster, truth }: Simulation, workedToMs: number): ReadonlyArray<string> => {
  const [bucketSet, { database }] = [cluster.tieredSet!, cluster]
  const { moves, buckets } = bucketSet
  const nowMs = database.clock.currentTimeMillisUnsafe()
  const leftMs = Math.min(
    workedToMs,
    nowMs - moves!.holdMs - limits.zoneGraceMs - limits.segmentListPeriodMs - SLACK_MS
  )
  const living = new Set(truth.livingSegments().map(({ effect }) => segmentKey(effect)))
  // An orphan is deleted only when every bucket shows that no later log refers to it. A lost bucket cannot show that.
  const mustLeave = (key: string): boolean =>
    cluster.lostRegion === undefined ||
    living.has(key) ||
    moves!.to.every((name) => cluster.bucketNamed(name).stored(key))
  const staying = buckets.flatMap((name) =>
    cluster
      .bucketNamed(name)
      .keys(segmentKeyPrefix(bucketSet.name))
      .filter((key) => parseSegmentKey(key)!.createdAtMs < leftMs && mustLeave(key))
      .map((key) => `${key} is in ${name}`)
  )
  const away = truth
    .livingSegments()
    .map(({ effect }) => effect)
    .filter((segment) => segment.bucketSet === bucketSet.name && segment.createdAtMs < leftMs)
    .flatMap((segment) =>
      moves!.to
        .filter((name) => cluster.bucketNamed(name).stored(segmentKey(segment)) === undefined)
        .map((name) => `${segmentKey(segment)} is not in ${name}`)
    )
  const rows: ReadonlyArray<MissingCopy> = database.readTruth(database.truth.missingCopies({ limit: 100 }))
  const old = rows.filter(
    ({ objectKey }) => cluster.movesOf(objectKey) && parseSegmentKey(objectKey)!.createdAtMs < leftMs
  )
  return [...staying, ...away, ...old.map(({ objectKey, bucket }) => `a row of ${objectKey} in ${bucket}`)]
}

/** Time for several polls and one sweep, including their requests to the buckets and the database. */
const SLACK_MS = 12_000
