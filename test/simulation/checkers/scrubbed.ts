/**
 * Scrubs mend what there is to mend, and take away nothing else: each deletion is looked at when it takes effect, against what
 * the log says by then; in the end there are no orphans and no damage of a time that has settled.
 *
 * Orphans and damage are planted here, behind everyone's back: objects that no agent ever wrote, of segments that nobody will
 * commit, and copies that are cut off at some byte, or wrong in one. Never two of one segment: what is sound nowhere nobody can
 * mend. A wrong byte shows in no list: it is mended where a reader meets it, and a row says so until then.
 */
import { type LogState } from "#core/log/state/log-state.ts"
import { residentSegments } from "#core/log/state/resident-segments.ts"
import { periodOf } from "#core/log/format/segment-list.ts"
import { limits } from "#core/model/limits.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { type MissingCopy } from "#core/ports/metadata-store.ts"
import { parseSegmentKey, segmentKey } from "#core/segment/segment-key.ts"
import { restoreGuardKey } from "#replication/scrub/restore-guard.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type Prng, streamOf } from "../engine/prng.ts"
import { type ObservedDelete, type ObservedPut } from "../outside/bucket.ts"
import { type CopyName } from "../outside/database.ts"
import { type Plan } from "../plan.ts"
import { type Simulation } from "../simulation.ts"

/** Some looks, full walks and spans of grace. */
const SCRUB_MS_MAX = 120_000
const LOOK_MS = 500

export type ScrubbedParts = Pick<Simulation, "world" | "cluster" | "truth" | "scrubbing">

export class Scrubbing {
  readonly #simulation: Simulation
  readonly #plantMs: number
  readonly #isScrubbed: boolean
  /**
   * Whether full walks come by time, and soon. While a bucket cannot say what it knows of the log no orphan is deleted, and who
   * walks goes on: what is left behind waits for the next full walk.
   */
  readonly takesAllOrphans: boolean
  readonly #random: Prng
  /** By key: what was put first. */
  readonly #bodies = new Map<string, Buffer>()
  /** Damage that was planted: bucket by key. */
  readonly #damaged = new Map<string, string>()
  readonly #everDamaged = new Set<string>()
  /** Keys of copies in which one byte is wrong. */
  readonly #wrongByte = new Set<string>()
  /** Copies that ever had a row; whether all of them said that the copy is damaged. */
  readonly #recorded = new Map<string, boolean>()
  /** When a witness of a later log was planted, of which the database knows nothing. */
  #laterMs = Infinity
  orphansDeleted = 0
  damageMended = 0
  /** Of these, those that only a reader could meet. */
  wrongBytesMended = 0

  constructor(simulation: Simulation, plan: Plan) {
    this.#simulation = simulation
    this.#plantMs = plan.plantMs
    this.#isScrubbed = plan.isScrubbed
    this.takesAllOrphans = plan.scrub.intervalMs < SCRUB_MS_MAX
    this.#random = streamOf(simulation.world.seed, "planted")
  }

  put({ key, body, outcome, replaced, name, writer }: ObservedPut): void {
    if (outcome !== "stored") return
    if (!this.#bodies.has(key)) this.#bodies.set(key, body)
    // Two may replace one damaged copy, the later with the bytes that it has by then.
    if (replaced?.equals(this.#bodies.get(key)!) === true && !this.#everDamaged.has(`${key} ${name}`)) {
      const facts = { key, bucket: name, by: writer.name }
      throw new CheckFailed("referred-kept", "a copy is replaced that never was damaged", facts)
    }
    if (this.#damaged.get(key) !== undefined && name === `bucket@${this.#damaged.get(key)}`) {
      this.#damaged.delete(key)
      this.damageMended++
      if (this.#wrongByte.delete(key)) this.wrongBytesMended++
    }
  }

  deleted({ bucket, key, process }: ObservedDelete): void {
    const { cluster, truth } = this.#simulation
    const segment = truth.livingSegments().find(({ effect }) => segmentKey(effect) === key)
    if (segment === undefined) {
      if (parseSegmentKey(key)!.createdAtMs >= this.#laterMs) {
        const facts = { key, bucket, by: process.name }
        throw new CheckFailed("referred-kept", "an object is deleted that a later log may refer to", facts)
      }
      this.orphansDeleted++
      return
    }
    // What leaves a zone is checked elsewhere: see moved.ts.
    if (cluster.movesOf(key) !== undefined) return
    // Sound or damaged: part of a damaged copy may be all that is left of some records one day.
    const facts = { key, bucket, by: process.name }
    throw new CheckFailed("referred-kept", "a copy is deleted that the log refers to", facts)
  }

  /** Whether the copy must be there when its row goes: not of a segment that nothing refers to. */
  isAwaited({ segmentId }: CopyName): boolean {
    return this.#simulation.truth.livingSegments().some(({ effect }) => effect.segmentId === segmentId)
  }

  recorded(copies: ReadonlyArray<MissingCopy>): void {
    for (const { objectKey, bucket, isDamaged = false } of copies) {
      const name = `${objectKey} ${bucket}`
      this.#recorded.set(name, (this.#recorded.get(name) ?? true) && isDamaged)
    }
  }

  /** A row that says "damaged" goes when the copy is not any more, or not wanted. One that only said "missing" knows of no wrong byte. */
  forgotten(copies: ReadonlyArray<CopyName>): void {
    for (const { segmentId, bucket, isDamaged } of copies) {
      // Else the row stays.
      if (!isDamaged) continue
      for (const key of this.#wrongByte) {
        if (!key.endsWith(segmentId) || this.#damaged.get(key) !== bucket) continue
        if (this.#recorded.get(`${key} ${bucket}`) !== true || !this.isAwaited({ segmentId, bucket })) continue
        throw new CheckFailed("healed", "the row of a damaged copy goes, and the copy is as it was", { key, bucket })
      }
    }
  }

  /** What was put first, also where it is deleted. */
  bodyOf(key: string): Buffer | undefined {
    return this.#bodies.get(key)
  }

  isDamaged(key: string): boolean {
    return this.#damaged.has(key)
  }

  damagedBefore(untilMs: number): ReadonlyArray<string> {
    return [...this.#damaged.keys()].filter(
      (key) => parseSegmentKey(key)!.createdAtMs < untilMs && !this.#wrongByte.has(key)
    )
  }

  get isLaterLogKnown(): boolean {
    return this.#laterMs < Infinity
  }

  /** In some runs: a bucket was used with a later log, as where a copy of the database runs here. */
  plantRestoreGuard(): void {
    const { world, cluster } = this.#simulation
    const random = streamOf(world.seed, "witness")
    if (this.#plantMs === 0 || !random.chance(0.3)) return
    world.after(random.between(1_000, 20_000), undefined, () => {
      this.#laterMs = Math.ceil(cluster.database.latestMs)
      const bucket = random.pick(cluster.buckets)
      bucket.isStrange = true
      world.trace.add("planted", () => `witness of a later log in ${bucket.name}`)
      // The guard gets a time that every agent's log has reached. With a later time, it could prove to a starting agent that the
      // database is a restored backup, and that agent would correctly stop the cluster (older-database.ts).
      const reachedMs = Math.min(...cluster.agents.map(({ running }) => running?.log.state.timeMs ?? 0))
      bucket.plant(restoreGuardKey("f".repeat(32), Math.max(reachedMs, 1)), Buffer.from("{}"))
    })
  }

  /** Again and again until the work is over; nothing where the scenario says nothing. */
  plant(isOver: () => boolean): void {
    const { world } = this.#simulation
    if (this.#plantMs === 0 || isOver()) return
    const pauseMs = this.#random.between(0.5, 1.5) * this.#plantMs
    world.after(pauseMs, undefined, () => {
      if (this.#random.chance(0.5)) this.#plantOrphan()
      else this.#plantDamage()
      this.plant(isOver)
    })
  }

  /** Up to when scrubs see to everything: nothing moves any more. 0 where there are none. */
  closedThroughMs(): number {
    const { cluster } = this.#simulation
    if (!this.#isScrubbed) return 0
    return Math.min(...cluster.agents.map(({ running }) => closedThroughMsOf(running!.log.state)))
  }

  #plantOrphan(): void {
    const { cluster, world } = this.#simulation
    const segmentId = Array.from({ length: 32 }, () => this.#random.below(16).toString(16)).join("")
    const createdAtMs = Math.floor(cluster.database.latestMs)
    const key = segmentKey({ segmentId, createdAtMs, bucketSet: QUORUM_SET })
    const buckets = this.#random.sample(cluster.buckets, this.#random.whole(1, 3))
    world.trace.add("planted", () => `orphan ${key.slice(-12)} in ${buckets.map(({ name }) => name).join(" ")}`)
    for (const bucket of buckets) bucket.plant(key, Buffer.from(`orphan ${segmentId}`))
  }

  #plantDamage(): void {
    const { cluster, truth, world } = this.#simulation
    const living = truth.livingSegments()
    if (living.length === 0) return
    const { effect } = this.#random.pick(living)
    const key = segmentKey(effect)
    const holding = cluster.buckets.filter(
      ({ truth: store }) => cluster.bucketNamed(store.bucket).stored(key) !== undefined
    )
    if (this.#damaged.has(key) || holding.length < cluster.buckets.length) return
    const bucket = this.#random.pick(holding)
    const body = bucket.stored(key)!
    this.#damaged.set(key, bucket.truth.bucket)
    this.#everDamaged.add(`${key} ${bucket.name}`)
    // Only where no row is, or was: one that says something else may go at any moment.
    const isCut = this.#random.chance(0.5) || this.#recorded.has(`${key} ${bucket.truth.bucket}`)
    world.trace.add("planted", () => `${isCut ? "cut" : "wrong byte"} ${key.slice(-12)} in ${bucket.name}`)
    if (isCut) return bucket.plant(key, body.subarray(0, this.#random.whole(1, body.length - 1)))
    this.#wrongByte.add(key)
    const wrong = Buffer.from(body)
    wrong[this.#random.below(effect.blockOffsets.at(-1)!)]! ^= 1 << this.#random.below(8)
    bucket.plant(key, wrong)
  }
}

const closedThroughMsOf = (state: LogState): number => {
  const walk = residentSegments(state)
  for (let step = walk.next(); ; step = walk.next()) {
    if (step.done === true) return periodOf(Math.max(0, step.value.closedThroughMs + 1))
  }
}

/** Everything of a time that has settled comes to be as it should be. */
export const checkScrubbed = (parts: ScrubbedParts, untilMs: number): void => {
  const { world } = parts
  if (untilMs === 0) return
  const startedAtMs = world.nowMs
  while (world.failure === undefined) {
    const left = leftOf(parts, untilMs)
    if (left.length === 0) return
    if (world.nowMs > startedAtMs + SCRUB_MS_MAX) {
      const [first] = left
      return world.fail("orphans-gone", `what a scrub should have mended is there after ${SCRUB_MS_MAX} ms`, {
        count: left.length,
        first,
        untilMs
      })
    }
    world.runUntil(world.nowMs + LOOK_MS)
  }
}

const leftOf = ({ cluster, truth, scrubbing }: ScrubbedParts, untilMs: number): ReadonlyArray<string> => {
  const living = new Set(truth.livingSegments().map(({ effect }) => segmentKey(effect)))
  const damaged = scrubbing.damagedBefore(untilMs).filter((key) => living.has(key))
  if (!isListed(cluster) || scrubbing.isLaterLogKnown || !scrubbing.takesAllOrphans) return damaged
  const orphans = cluster.buckets.flatMap((bucket) =>
    bucket.keys("segments/").filter((key) => {
      const { createdAtMs, segmentId } = parseSegmentKey(key)!
      return createdAtMs < untilMs && !truth.isCommitted(segmentId)
    })
  )
  return [...damaged, ...orphans]
}

/** A log that was not listed from its beginning keeps its orphans. */
const isListed = ({ database }: Simulation["cluster"]): boolean => {
  const query = { shard: 0, bucketSet: "", fromMs: 0, beforeMs: limits.segmentListPeriodMs, limit: 1 }
  return database.readTruth(database.truth.segmentLists(query)).length > 0
}
