/**
 * Segments of a set that moves: none leaves a zone that may be read and is not, as it was, in every bucket that it moves to;
 * and when all is well, all of them do leave within a bounded time.
 *
 * Where the log's first window is one of an older program, nothing leaves: see listed.ts.
 *
 * Time goes on for the log where something is committed, so somebody produces while the zones are waited for.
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

/** Buckets that failed are left alone for a minute, and forgiven after another; a put that hangs ends after one. */
const CATCH_UP_MS_MAX = 240_000
const LOOK_MS = 500
/** Beyond those of the plan. */
const KEEPER_INDEX = 200

/** At the moment when the keys go. */
export const checkDeleted = ({ cluster, truth }: Simulation, { name, keys: all }: ObservedDeletion): void => {
  const moves = cluster.tieredSet?.moves
  // What scrubs may delete is checked elsewhere: see scrubbed.ts. Old witnesses of the log go as well.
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

/** Whether the segment is in all buckets that its set moves to; or nobody can read anything in it. */
export const hasMoved = ({ cluster, truth }: Simulation, key: string): boolean => {
  const moves = cluster.movesOf(key)
  if (moves === undefined) return false
  if (!truth.livingSegments().some(({ effect }) => segmentKey(effect) === key)) return true
  return moves.to.every((target) => cluster.bucketNamed(target).stored(key) !== undefined)
}

/**
 * Regional copies of segments that have moved and not left yet get lost, behind everyone's back, again and again until the work is
 * over. Not of those that may leave just now: between the last look at a copy and the deletion of another no one can help.
 */
export const loseMoved = (simulation: Simulation, isOver: () => boolean): void => {
  const { world, cluster, truth } = simulation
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
    if (keys.length > 0) cluster.bucketNamed(random.pick(moves.to)).lose(random.pick(keys))
    loseMoved(simulation, isOver)
  })
}

/** Clocks of agents differ a little from the database's. */
const LEAVING_MS = 1_500

export const checkMoved = (simulation: Simulation): void => {
  const { world, cluster } = simulation
  // Nothing moves there.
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
  // While somebody produces there is always a segment that is about to leave.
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

/** Of what was created by then: what should have left, or should be where it moves to, and rows of copies that are missing. */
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

/** Looks, and a sweep, with everything that they ask of others. */
const SLACK_MS = 12_000
