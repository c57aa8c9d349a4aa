/**
 * Checks the repair of missing copies. Soon after all faults have healed, every live segment must be identical in all
 * buckets of its set, and no row for a missing copy may remain.
 *
 * The product allows two exceptions, which only a scrub finds and which this checker counts:
 * - The author died or stopped before it recorded the missing copy. The only evidence is then the log entry, which does
 *   not list the bucket as acknowledged. An author that is still alive must have recorded the copy.
 * - The copy was written to a bucket that has since been replaced.
 */
import { repairLimits } from "#replication/copies/limits.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type MissingCopy } from "#core/ports/metadata-store.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type Process } from "../engine/process.ts"
import { type CopyName } from "../outside/database.ts"
import { checkScrubbed, type ScrubbedParts } from "./scrubbed.ts"
import { type Simulation } from "../simulation.ts"
import { type SegmentCommitted } from "#core/log/features/segments/format.ts"

/** Allows for repair's backoff from a failed bucket or row: about a minute, and another until it is reset. */
const HEAL_MS_MAX = 240_000

interface Copy {
  readonly segment: SegmentCommitted
  readonly bucket: string
}

export class Healing {
  /** The process that first started a PUT of each key. A relayed PUT starts later, but may take effect first. */
  readonly #authors = new Map<string, Process>()
  /** The copies that were ever recorded as missing. */
  readonly #recorded = new Set<string>()
  /** The copies that a fault has removed, and that no agent has recorded as missing since. */
  readonly #lostUnnoticed = new Set<string>()
  /** Whether a bucket with this name has ever stored the key, even if that bucket has been replaced since. */
  readonly #everStored: (bucket: string, key: string) => boolean
  readonly #stored: (bucket: string, segmentId: Uuid) => boolean
  readonly #keys = new Map<Uuid, string>()
  /** The number of missing copies that only a scrub finds. */
  forScrub = 0

  readonly #isAwaited: (copy: CopyName) => boolean

  constructor(
    everStored: (bucket: string, key: string) => Buffer | undefined,
    isAwaited: (copy: CopyName) => boolean,
    /** Whether the segment has been tiered or is no longer live. A zonal bucket may then lack it. */
    hasMoved: (key: string) => boolean
  ) {
    this.#isAwaited = isAwaited
    this.#everStored = (bucket, key) => everStored(bucket, key) !== undefined
    this.#stored = (bucket, segmentId) => {
      const key = this.#keys.get(segmentId)
      return key !== undefined && (this.#everStored(bucket, key) || hasMoved(key))
    }
  }

  putting(key: string, writer: Process): void {
    if (this.#authors.has(key)) return
    this.#authors.set(key, writer)
    this.#keys.set(key.slice(-32), key)
  }

  authorOf(key: string): Process | undefined {
    return this.#authors.get(key)
  }

  recorded(copies: ReadonlyArray<CopyName>): void {
    for (const copy of copies) {
      this.#recorded.add(nameOf(copy))
      this.#lostUnnoticed.delete(nameOf(copy))
    }
  }

  lost(copy: CopyName): void {
    this.#lostUnnoticed.add(nameOf(copy))
  }

  /**
   * Checks that a copy exists when its row is deleted, unless the log no longer refers to the segment. It skips a copy
   * whose loss no agent has recorded, because the loss may have followed the repair. moved.ts checks that this copy is
   * restored before the zonal copies are deleted.
   */
  forgotten(copies: ReadonlyArray<CopyName>): void {
    for (const { segmentId, bucket } of copies) {
      if (this.#lostUnnoticed.has(nameOf({ segmentId, bucket }))) continue
      if (this.#stored(bucket, segmentId) || !this.#isAwaited({ segmentId, bucket })) continue
      throw new CheckFailed("healed", "a missing copy is forgotten that is still missing", { segmentId, bucket })
    }
  }

  /**
   * Whether only a scrub finds the missing copy, because its author died without recording it or the bucket was
   * replaced.
   */
  isForScrub({ segment, bucket }: Copy): boolean {
    if (this.#everStored(bucket, segmentKey(segment))) return true
    if (segment.ackedBuckets.includes(bucket) || this.#recorded.has(nameOf({ ...segment, bucket }))) return false
    return this.#authors.get(segmentKey(segment))?.state === "dead"
  }
}

export const checkHealed = ({ world, cluster, truth, healing, scrubbing, evacuated }: Simulation): void => {
  const scrubbedToMs = scrubbing.closedThroughMs()
  const living = truth.livingSegments()
  const exists = ({ bucket }: { readonly bucket: string }): boolean =>
    cluster.bucketNamed(bucket).region !== cluster.lostRegion
  // moved.ts checks the segments that leave their zones.
  const pending = living
    .filter(({ effect }) => cluster.movesOf(segmentKey(effect)) === undefined)
    .flatMap(({ effect }) =>
      cluster.bucketSetNamed(effect.bucketSet).buckets.map((bucket) => ({ segment: effect, bucket }))
    )
    .filter(exists)
  const livingIds = new Set(living.map(({ effect }) => effect.segmentId))
  const rows = (): ReadonlyArray<MissingCopy> =>
    cluster.database
      .readTruth(cluster.database.truth.missingCopies({ limit: repairLimits.repairRowsPerPage }))
      .filter((row) => exists(row) && cluster.movesOf(row.objectKey) === undefined)
  const isHealed = (): boolean => {
    for (let copy = pending.at(-1); copy !== undefined; copy = pending.at(-1)) {
      if (cluster.bucketNamed(copy.bucket).stored(segmentKey(copy.segment)) === undefined) {
        const isForScrub = healing.isForScrub(copy) || evacuated.isForScrub(copy)
        if (!isForScrub || copy.segment.createdAtMs < scrubbedToMs) return false
        healing.forScrub++
      }
      pending.pop()
    }
    // The row of a damaged copy of a dead segment may remain, because repair can resolve it only after the log has
    // advanced.
    return rows().every(({ segmentId, isDamaged }) => isDamaged === true && !livingIds.has(segmentId))
  }
  const healedAtMs = world.nowMs
  for (let untilMs = healedAtMs; world.failure === undefined && !isHealed(); untilMs += LOOK_MS) {
    if (untilMs > healedAtMs + HEAL_MS_MAX) {
      const last = pending.at(-1)
      return world.fail("healed", `copies are missing ${HEAL_MS_MAX} ms after all work was done`, {
        copies: pending.length,
        missing: last === undefined ? undefined : { key: segmentKey(last.segment), bucket: last.bucket },
        row: rows()[0]
      })
    }
    world.runUntil(untilMs + LOOK_MS)
  }
  if (world.failure === undefined) checkScrubbed({ world, cluster, truth, scrubbing }, scrubbedToMs)
  if (world.failure === undefined) compareCopies({ world, cluster, truth, scrubbing })
}

const LOOK_MS = 500

/** Checks that the existing copies of each segment are identical, even if some copies are missing. */
export const compareCopies = ({ world, cluster, truth, scrubbing }: ScrubbedParts): void => {
  for (const segment of truth.segments) {
    const key = segmentKey(segment)
    const copies = cluster.buckets.flatMap((bucket) => bucket.stored(key) ?? [])
    if (copies.every((copy) => copy.length === segment.segmentBytes && copy.equals(copies[0]!))) continue
    // Planted damage may remain if it is too recent for a scrub, is in a deleted topic, or is a corrupt byte that no
    // reader has fetched.
    if (scrubbing.isDamaged(key)) continue
    return world.fail("healed", "a segment is not the same in all buckets", { key })
  }
}

const nameOf = ({ segmentId, bucket }: CopyName): string => `${segmentId} ${bucket}`
