/**
 * Checks that scrubs repair all damage and delete only orphans. Each deletion is checked against the log when it takes
 * effect. At the end, no orphan or damage may remain in the time range that the log has closed.
 *
 * This file also plants the defects silently. An orphan is an object that no agent wrote or will commit. A damaged copy
 * is truncated or has one corrupt byte. At most one copy of a segment is damaged, because repair needs a valid copy. A
 * listing does not reveal a corrupt byte, so it is repaired only after a reader finds it. A row records the damage
 * until then.
 */
import { type LogState } from "#core/log/state/log-state.ts"
import { residentSegments } from "#core/log/tail/resident-segments.ts"
import { periodOf } from "#core/log/format/segment-list.ts"
import { limits } from "#core/model/limits.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { type MissingCopy } from "#core/ports/metadata-store.ts"
import { parseSegmentKey, segmentKey } from "#core/segment/segment-key.ts"
import { restoreGuardKey } from "#replication/copies/scrub/restore-guard.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type Prng, streamOf } from "../engine/prng.ts"
import { type ObservedDelete, type ObservedPut } from "../outside/bucket.ts"
import { type CopyName } from "../outside/database.ts"
import { type Plan } from "../plan.ts"
import { type Simulation } from "../simulation.ts"

/** Long enough for several polls, full scans and grace periods. */
const SCRUB_MS_MAX = 120_000
const LOOK_MS = 500

export type ScrubbedParts = Pick<Simulation, "world" | "cluster" | "truth" | "scrubbing">

export class Scrubbing {
  readonly #simulation: Simulation
  readonly #plantMs: number
  readonly #isScrubbed: boolean
  /**
   * Whether full scans are scheduled often enough to delete all orphans during the run. While a bucket's restore guards
   * cannot be read, a scan deletes no orphans but continues. The orphans that it skips remain until the next full scan.
   */
  readonly takesAllOrphans: boolean
  readonly #random: Prng
  /** The body of the first PUT of each key. */
  readonly #bodies = new Map<string, Buffer>()
  /** For each key with planted damage, the bucket with the damaged copy. */
  readonly #damaged = new Map<string, string>()
  readonly #everDamaged = new Set<string>()
  readonly #everTruncated = new Set<string>()
  /** The keys of the copies with one corrupt byte. */
  readonly #wrongByte = new Set<string>()
  /** For each copy that ever had a row, whether all of its rows marked it as damaged. */
  readonly #recorded = new Map<string, boolean>()
  /** The time at which the restore guard of a later log was planted. The database does not know that log. */
  #laterMs = Infinity
  orphansDeleted = 0
  damageMended = 0
  /** How many of those repairs fixed a corrupt byte, which only a reader can detect. */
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
    // Two agents may replace the same damaged copy, so the second one may overwrite valid bytes.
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
    // moved.ts checks the deletions from zonal buckets.
    if (cluster.movesOf(key) !== undefined) return
    // Even a damaged copy must be kept, because its valid part may become the last copy of some records.
    const facts = { key, bucket, by: process.name }
    throw new CheckFailed("referred-kept", "a copy is deleted that the log refers to", facts)
  }

  /** Whether the copy must exist when its row is deleted. That is required only for a live segment. */
  isAwaited({ segmentId }: CopyName): boolean {
    return this.#simulation.truth.livingSegments().some(({ effect }) => effect.segmentId === segmentId)
  }

  recorded(copies: ReadonlyArray<MissingCopy>): void {
    for (const { objectKey, bucket, isDamaged = false } of copies) {
      const name = `${objectKey} ${bucket}`
      this.#recorded.set(name, (this.#recorded.get(name) ?? true) && isDamaged)
    }
  }

  /**
   * Checks that the row of a damaged copy is deleted only after the copy is repaired or no longer needed. A row that
   * only marked the copy as missing does not cover a corrupt byte.
   */
  forgotten(copies: ReadonlyArray<CopyName>): void {
    for (const { segmentId, bucket, isDamaged } of copies) {
      // Without this flag, the statement does not delete the row of a damaged copy.
      if (!isDamaged) continue
      for (const key of this.#wrongByte) {
        if (!key.endsWith(segmentId) || this.#damaged.get(key) !== bucket) continue
        if (this.#recorded.get(`${key} ${bucket}`) !== true || !this.isAwaited({ segmentId, bucket })) continue
        throw new CheckFailed("healed", "the row of a damaged copy goes, and the copy is as it was", { key, bucket })
      }
    }
  }

  /** Returns the body of the key's first PUT, even if the object has been deleted. */
  bodyOf(key: string): Buffer | undefined {
    return this.#bodies.get(key)
  }

  isDamaged(key: string): boolean {
    return this.#damaged.has(key)
  }

  /** Whether an error reports planted damage. A writer that retries a PUT can find its copy already truncated. */
  isReportOfDamage(event: string, facts: unknown): boolean {
    const { key, bucket } = facts as Readonly<Record<string, string>>
    return event === "segment.key_conflict" && this.#everTruncated.has(`${key} ${bucket}`)
  }

  damagedBefore(untilMs: number): ReadonlyArray<string> {
    return [...this.#damaged.keys()].filter(
      (key) => parseSegmentKey(key)!.createdAtMs < untilMs && !this.#wrongByte.has(key)
    )
  }

  get isLaterLogKnown(): boolean {
    return this.#laterMs < Infinity
  }

  /**
   * In some seeds, makes a bucket look as if a later log had used it, as when the cluster runs on a copy of a database.
   */
  plantRestoreGuard(): void {
    const { world, cluster } = this.#simulation
    const random = streamOf(world.seed, "witness")
    if (this.#plantMs === 0 || !random.chance(0.3)) return
    world.after(random.between(1_000, 20_000), undefined, () => {
      this.#laterMs = Math.ceil(cluster.database.latestMs)
      const bucket = random.pick(cluster.buckets)
      bucket.isStrange = true
      world.trace.add("planted", () => `witness of a later log in ${bucket.name}`)
      // The guard gets a time that every agent's log has reached. With a later time, it could prove to a starting agent
      // that the database is a restored backup, and that agent would correctly stop the cluster (older-database.ts).
      const reachedMs = Math.min(...cluster.agents.map(({ running }) => running?.log.state.timeMs ?? 0))
      bucket.plant(restoreGuardKey("f".repeat(32), Math.max(reachedMs, 1)), Buffer.from("{}"))
    })
  }

  /** Plants orphans and damage until the workload ends, if the scenario enables that. */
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

  /**
   * Returns the time before which the log accepts no more segments, so that scrubs must fix everything. Returns 0
   * without scrubs.
   */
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
    // Corrupt a byte only if the copy never had a row, because a row that marks it as missing may be deleted at any
    // time.
    const isCut = this.#random.chance(0.5) || this.#recorded.has(`${key} ${bucket.truth.bucket}`)
    world.trace.add("planted", () => `${isCut ? "cut" : "wrong byte"} ${key.slice(-12)} in ${bucket.name}`)
    if (isCut) {
      this.#everTruncated.add(`${key} ${bucket.truth.bucket}`)
      return bucket.plant(key, body.subarray(0, this.#random.whole(1, body.length - 1)))
    }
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

/** Waits until scrubs have fixed all orphans and damage from before `untilMs`. */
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

/** Whether the segment lists cover the log from its start. Otherwise, scrubs delete no orphans. */
const isListed = ({ database }: Simulation["cluster"]): boolean => {
  const query = { shard: 0, bucketSet: "", fromMs: 0, beforeMs: limits.segmentListPeriodMs, limit: 1 }
  return database.readTruth(database.truth.segmentLists(query)).length > 0
}
