/**
 * Decides which records a disaster may take, by the rules of docs/topics.md and docs/reference/recovery.md. An operator's consent
 * excuses only what was really lost, so the model searches the surviving buckets itself.
 */
import { type LogEffect } from "#core/log/format/effect.ts"
import { placementOf, regionOfLocalSet } from "#core/model/topic-placement.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { parseSegmentKey, segmentKey } from "#core/segment/segment-key.ts"
import { type AbandonResponse } from "#replication/buckets/region-requests.ts"
import { INLINE } from "../checkers/timeline.ts"
import type { Fault } from "../faults/fault.ts"
import type { SimBucket } from "../outside/bucket.ts"
import type { Stored } from "./model.ts"
import { nameOf, namesIn, type SentRecord } from "./records.ts"
import type { Swarm } from "./swarm.ts"

type Abandonment = Extract<LogEffect, { kind: "region-abandoned" }>["abandonment"]

/** The faults that can keep an agent from a bucket. */
const CUTS_OFF: ReadonlySet<Fault["kind"]> = new Set(["region-dark", "cut", "isolate", "bucket-away", "bucket-fault"])

export class Losses {
  /** The records that the status has declared safe from the loss of the region. */
  declaredSafe: ReadonlySet<SentRecord> = new Set()
  /** The topics with abandoned records that a surviving bucket has only in a segment that no move has read. */
  readonly withUnusableCopies = new Set<Uuid>()
  readonly #swarm: Swarm
  /** The names of the records that the log has committed, by segment key. Other copies are failed writes. */
  readonly #committed = new Map<string, ReadonlyArray<string>>()
  /** The keys of the garbage that was deleted from each bucket. A PUT that completes later leaves an orphan (decision 18). */
  readonly #deletedGarbage = new Map<SimBucket, Set<string>>()
  #regionLostAtMs = Infinity

  constructor(swarm: Swarm) {
    this.#swarm = swarm
  }

  /** Is called for each deletion that takes effect, even if the bucket does not have the objects yet. */
  deleting(bucket: SimBucket, keys: ReadonlyArray<string>): void {
    const deleted = this.#deletedGarbage.get(bucket) ?? new Set()
    const living = new Set(this.#swarm.model.timeline.references.living().map(({ effect }) => segmentKey(effect)))
    for (const key of keys) if (!living.has(key)) deleted.add(key)
    this.#deletedGarbage.set(bucket, deleted)
  }

  regionLost(): void {
    const { model, world } = this.#swarm
    this.#regionLostAtMs = world.nowMs
    this.#markDurable()
    model.excuseReplaced()
  }

  /** Makes the model forget the rows after `seq`. Returns the records that only those rows had. */
  rowsLost(seq: number, isComplete: boolean, usesArchive: boolean): ReadonlyArray<Stored> {
    const { model } = this.#swarm
    model.excuseReplaced()
    const lost = model.stored().filter(({ written }) => written.seq > seq)
    for (const { transaction } of model.records.values()) {
      if (transaction === undefined || (transaction.endSeq ?? Infinity) <= seq) continue
      // The feed waits for the archive, so only a rebuild that ignores it may abort what the source has.
      if (!usesArchive && transaction.endSeq !== undefined && transaction.outcome !== "aborted") {
        for (const record of transaction.records)
          record.isFedBeforeAbort ||= model.namesAtSource(record).has(nameOf(record))
      }
      transaction.endSeq = undefined
      if (!isComplete) transaction.outcome = "aborted"
    }
    model.rewind(seq)
    // The new log may refer to deleted segments again, and knows nothing of the lost rows' moves.
    this.#deletedGarbage.clear()
    this.#committed.clear()
    if (isComplete) return []
    this.declaredSafe = new Set()
    this.#markDurable()
    return lost
  }

  /** Is called after the salvage. checkers/accounted.ts has checked where the records are that it has not restored. */
  salvaged(lost: ReadonlyArray<Stored>): void {
    const { model } = this.#swarm
    const restored = new Set(model.stored().map(({ record }) => record))
    for (const { record, written } of lost) {
      // Segments are salvaged in the order of their creation, which may differ from the order of their commits.
      record.isUnordered ||= record.producer === "plain"
      const isCopiedAgain = written.isCopy && model.namesAtSource(record).has(nameOf(record))
      if (!restored.has(record) && !isCopiedAgain) record.excuses.add("lost with the database")
    }
  }

  /** Returns the records of a topic that Meridian has acknowledged and must keep, and that the source lacks. */
  lastCopiesIn(topicId: string): ReadonlyArray<Stored> {
    const { model } = this.#swarm
    model.excuseReplaced()
    return model
      .stored({ topicId })
      .filter(({ record, isCommitted }) => isCommitted && record.acknowledgedBy === "meridian")
      .filter(({ record }) => record.excuses.size === 0 && !model.namesAtSource(record).has(nameOf(record)))
  }

  /** Is called after `confirm-owner --owner source` without `--without-source`. It must keep and list each last copy. */
  checkDiscard(topicId: string, refusal: string): void {
    const { model } = this.#swarm
    const ranges = Array.from(refusal.matchAll(/\/(\d+) offsets (\d+) to (\d+)/g), (match) => match.map(Number))
    // The command got no response, or could not reach the source.
    if (ranges.length === 0 && model.state.topicById(topicId) !== undefined) return
    for (const { record, offset } of this.lastCopiesIn(topicId)) {
      if (
        ranges.some(
          ([, partition, first, last]) => partition === record.partition && first! <= offset && offset <= last!
        )
      )
        this.#swarm.count("last copies that confirm-owner lists")
      else
        model.violateFor(record, "given-up", "confirm-owner does not list a record that the source lacks", { offset })
    }
  }

  /** Is called with the list of offsets that `meridian region abandon` gives up. */
  checkAbandonment({ region, topics }: Abandonment): void {
    const { model, coverage, cluster, plan } = this.#swarm
    const isHasty = region !== cluster.lostRegion
    // The command cannot distinguish a region whose bucket a fault makes unreachable from a lost one.
    const mayBeUnreachable = plan.faults.some(({ schedule }) => schedule.some(({ fault }) => CUTS_OFF.has(fault.kind)))
    if (isHasty) this.#swarm.count("abandonments of a region that is not lost")
    const unreachable = isHasty && mayBeUnreachable ? region : undefined
    const surviving = this.#findCommitted((key) => this.#hasRegularCopy(key, unreachable))
    const listed = topics.flatMap(({ topicId, ranges }) =>
      ranges.flatMap(({ partition, baseOffset, nextOffset }) =>
        model.stored({ topicId, partition }).filter(({ offset }) => baseOffset <= offset && offset < nextOffset)
      )
    )
    for (const { record, topicId, offset, isCommitted } of listed) {
      const isLive = isCommitted && record.acknowledgedBy !== undefined && record.excuses.size === 0
      record.excuses.add("abandoned")
      if (record.transaction?.outcome === "aborted") record.transaction.hasLostPart = true
      // A plain producer's retry is a second record, and so is the copy that a restarted mirror makes.
      if (
        model.stored().filter((each) => each.record === record).length >
        listed.filter((each) => each.record === record).length
      )
        continue
      if (this.checkRetry(record) || !isLive) continue
      // The manual states that the command does not restore these from old copies.
      const mayBeCompacted =
        record.transaction !== undefined && coverage.featuresOf(record.topic).includes("compaction")
      const hasCopy = surviving.has(nameOf(record)) && !mayBeCompacted
      const isUnusable = hasCopy && this.#wasReplacedBeforeMove(record, unreachable)
      if (isUnusable) this.withUnusableCopies.add(topicId)
      if (record.mustSurvive) model.violateFor(record, "given-up", "a record of a quorum topic is given up", { offset })
      else if (hasCopy && !isUnusable)
        model.violateFor(record, "given-up", "a record is given up, although a surviving bucket has an old copy", {
          offset
        })
      else if (this.declaredSafe.has(record))
        model.violateFor(record, "claimed", "the status predicted that all records would survive the region", {
          offset
        })
    }
  }

  /** The command must name each topic whose copies it could not use. */
  checkUnusableCopies({ losses, unusableOldCopies = [] }: AbandonResponse): void {
    for (const { topicId, name } of losses.flatMap(({ topics }) => topics)) {
      if (this.withUnusableCopies.has(topicId as Uuid) && !unusableOldCopies.includes(name))
        this.#swarm.model.violate("given-up", "the command does not mention a copy that it cannot use", name)
    }
  }

  /** Returns whether a move into a local set has read none of the surviving segments that have the record. */
  #wasReplacedBeforeMove(record: SentRecord, lostRegion: string | undefined): boolean {
    const keys = [...this.#committed].flatMap(([key, names]) => (names.includes(nameOf(record)) ? key : []))
    const sets = keys.map((key) => parseSegmentKey(key)!.bucketSet)
    const isReplaced = (index: number, next = sets[index + 1]): boolean =>
      next !== undefined && (next === sets[index] || regionOfLocalSet(next) === undefined)
    return keys.every((key, index) => isReplaced(index) || !this.#hasRegularCopy(key, lostRegion))
  }

  /** A producer that retries after the loss still has its record. Returns true if the record is lost nevertheless. */
  checkRetry(record: SentRecord): boolean {
    const { model } = this.#swarm
    if (!record.excuses.has("abandoned") || (record.attemptAtMs ?? 0) <= this.#regionLostAtMs) return false
    if (record.hadExpired === true) return false
    const isStoredAgain = model
      .stored()
      .some(
        (each) =>
          each.record === record &&
          (each.written.segmentKey.startsWith(INLINE) || this.#survives(each.written.segmentKey))
      )
    if (isStoredAgain || model.namesAtSource(record).has(nameOf(record))) return false
    model.violateFor(record, "acknowledged-lost", "a write is acknowledged after the loss of its only copy")
    return true
  }

  #markDurable(): void {
    const { model } = this.#swarm
    const { state } = model
    for (const record of model.records.values()) record.mustSurvive = false
    for (const { topicId, name, configs } of state.topics()) {
      if (placementOf(configs).kind !== "quorum" || (state.moves.get(topicId)?.misplaced.size ?? 0) > 0) continue
      if (model.everAsync.has(name) && [...state.atRisk.values()].length > 0) continue
      for (const { record } of model.stored({ topicId })) record.mustSurvive = true
    }
  }

  #survives(key: string): boolean {
    const { buckets, lostRegion } = this.#swarm.cluster
    return buckets.some((bucket) => bucket.region !== lostRegion && bucket.stored(key) !== undefined)
  }

  /** Returns whether a surviving bucket has a copy that did not arrive after the segment's deletion as garbage. */
  #hasRegularCopy(key: string, lostRegion = this.#swarm.cluster.lostRegion): boolean {
    return this.#swarm.cluster.buckets.some(
      (bucket) =>
        bucket.region !== lostRegion &&
        bucket.stored(key) !== undefined &&
        this.#deletedGarbage.get(bucket)?.has(key) !== true
    )
  }

  /** Returns the names of the records in the committed segments that are available. */
  #findCommitted(isAvailable: (key: string) => boolean): ReadonlySet<string> {
    const { model } = this.#swarm
    const accepted = Map.groupBy(model.stored(), ({ written }) => written.segmentKey)
    for (const { effect } of model.timeline.references.segments.values()) {
      const key = segmentKey(effect)
      if (!model.bodies.has(key)) continue
      // Packs and the outputs of rewrites have no runs here, and contain no refused batches.
      const names =
        effect.runs.length === 0
          ? namesIn(model.bodies.get(key)!)
          : accepted.get(key)?.map(({ record }) => nameOf(record))
      if (names !== undefined) this.#committed.set(key, names)
    }
    return new Set([...this.#committed].flatMap(([key, names]) => (isAvailable(key) ? names : [])))
  }
}
