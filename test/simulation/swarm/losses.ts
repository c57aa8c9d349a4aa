/**
 * Decides which records a disaster may take, by the rules of docs/topics.md and docs/reference/recovery.md. An operator's consent
 * excuses only what was really lost, so the model searches the surviving buckets itself.
 */
import { NO_REGION } from "#core/log/features/risks/segment-risks.ts"
import { type LogEffect } from "#core/log/format/effect.ts"
import { placementOf, regionOfLocalSet } from "#core/model/topic-placement.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { parseSegmentKey, segmentKey } from "#core/segment/segment-key.ts"
import { type AbandonResponse } from "#replication/buckets/region-requests.ts"
import { INLINE } from "../checkers/timeline.ts"
import type { Fault } from "../faults/fault.ts"
import type { SimBucket } from "../outside/bucket.ts"
import type { Stored } from "./model.ts"
import { contentsAtSource, nameOf, namesIn, type SentRecord } from "./records.ts"
import type { Swarm } from "./swarm.ts"

type Abandonment = Extract<LogEffect, { kind: "region-abandoned" }>["abandonment"]

/** The faults that can keep an agent from a bucket. */
const CUTS_OFF: ReadonlySet<Fault["kind"]> = new Set(["region-dark", "cut", "isolate", "bucket-away", "bucket-fault"])

export class Losses {
  /** The records that the status has declared safe from the loss of the region. */
  declaredSafe: ReadonlySet<SentRecord> = new Set()
  /** The topics with abandoned records that a surviving bucket has only in a segment that no move has read. */
  readonly withUnusableCopies = new Set<Uuid>()
  /** The names by which a recovery lists the topics that its log already has. */
  namesInBackup: ReadonlyMap<string, string> = new Map()
  readonly #swarm: Swarm
  /** The names of the records that any history of the log has committed, by segment key. Other copies are failed writes. */
  readonly #committed = new Map<string, ReadonlyArray<string>>()
  /** The records after the backup whose only copy is in a bucket that is down during the first recovery. */
  #delayed: ReadonlyArray<Stored> = []
  /** The records after the backup whose original segments are lost with a region. A move may have copied them. */
  #withoutOriginal: ReadonlyArray<Stored> = []
  /** The keys of the segments that were committed before the backup. */
  #knownSegments: ReadonlySet<string> = new Set()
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
    // The operator may have pinned a topic since an earlier loss of the database.
    for (const record of model.records.values()) record.mustSurvive = false
    this.#markDurable()
    model.excuseReplaced()
  }

  /**
   * Is called before the rows after the backup or the archive disappear. The bucket of the region `away` is down during
   * the recovery.
   */
  databaseLost(backupSeq: number, away: string | undefined, isArchived: boolean): void {
    const { model } = this.#swarm
    const { timeline } = model
    // The restored log may refer to deleted segments again.
    this.#deletedGarbage.clear()
    this.#markDurable()
    model.excuseReplaced()
    const available = this.#findCommitted((key) => this.#survives(key, away))
    const isOnlyInLostRow = (seq: number): boolean => seq > backupSeq && !this.#survives(timeline.packKeyOf(seq))
    const seqOf = new Map(timeline.references.segments.values().map(({ effect, seq }) => [segmentKey(effect), seq]))
    this.#knownSegments = new Set(seqOf.keys().filter((key) => seqOf.get(key)! <= backupSeq))
    const withoutOriginal: Array<Stored> = (this.#withoutOriginal = [])
    for (const stored of model.stored()) {
      const { record, written } = stored
      const [{ transaction }, key] = [record, written.segmentKey]
      const isUnpacked = key.startsWith(INLINE) && isOnlyInLostRow(Number(key.slice(INLINE.length)))
      // A second recovery restores the records of a bucket that returns, but it cannot commit their transactions.
      const isFinal =
        transaction === undefined
          ? away === undefined && (seqOf.get(key) ?? 0) > backupSeq
          : transaction.endSeq! > backupSeq
      const isInLostBucket = isFinal && !record.mustSurvive && !available.has(nameOf(record)) && !key.startsWith(INLINE)
      if (isUnpacked || isInLostBucket) record.excuses.add("lost with the database")
      if (isFinal && (seqOf.get(key) ?? 0) > backupSeq && !this.#survives(key, away)) withoutOriginal.push(stored)
      if (transaction?.outcome !== "committed") continue
      // A transaction after the end of the archive must not come back, because its group offsets cannot.
      if (isArchived && transaction.endSeq! > backupSeq) transaction.outcome = "aborted"
      else if (isUnpacked || isOnlyInLostRow(transaction.endSeq!)) transaction.outcome = "unknown"
    }
    this.#delayed = model
      .stored()
      .filter(
        ({ written: { segmentKey: key } }) =>
          away !== undefined && (seqOf.get(key) ?? 0) > backupSeq && !this.#survives(key, away)
      )
    // The second recovery appends them to their partitions.
    for (const { record } of [...this.#delayed, ...this.#findDelayedInline(backupSeq, away)]) record.isUnordered = true
  }

  /** Returns the inline records after the backup that only the bucket of the region `away` has, in an unfinished pack. */
  #findDelayedInline(backupSeq: number, away: string | undefined): ReadonlyArray<Stored> {
    if (away === undefined) return []
    const { model } = this.#swarm
    const { present = [], absent = [] } = Object.groupBy(model.bodies, ([key]) =>
      this.#survives(key, away) ? "present" : "absent"
    )
    const [available, withheld] = [present, absent].map((some) => new Set(some.flatMap(([, body]) => namesIn(body))))
    return model.stored().filter(({ record, written: { segmentKey: key } }) => {
      const isLater = key.startsWith(INLINE) && Number(key.slice(INLINE.length)) > backupSeq
      return isLater && withheld!.has(nameOf(record)) && !available!.has(nameOf(record))
    })
  }

  /** Is called with the output of a recovery. A second recovery cannot fill the gaps that it lists in mirror topics. */
  gapsAccepted(printed: string, away: string | undefined): void {
    const { model, source } = this.#swarm
    const gaps = [...printed.matchAll(/^(\S+)\/(\d+) offsets (\d+) to (\d+) are missing/gm)]
    if (gaps.length === 0) return
    // A segment is committed only once, so a batch that the log has refused in it is no copy.
    const available = new Set(
      [...model.bodies]
        .filter(([key]) => this.#survives(key, away))
        .flatMap(([key, body]) => (this.#knownSegments.has(key) ? (this.#committed.get(key) ?? []) : namesIn(body)))
    )
    for (const [, topic, partition, first, last] of gaps) {
      const topicId = model.state.topicByName(topic!)?.topicId
      const delayed = this.#delayed.filter(
        (each) => each.topicId === topicId && each.record.partition === Number(partition)
      )
      // The lost log may have waited for the copy of a record of the source that no available bucket has.
      const uncopied = [...contentsAtSource(source.topics.get(topic!)?.partitions[Number(partition)])]
        .map(([offset, name]) => ({ offset, record: available.has(name) ? undefined : model.records.get(name) }))
        .filter(({ record }) => record?.mustSurvive !== true)
      for (const { record, offset } of [...delayed, ...uncopied])
        if (Number(first) <= offset && offset <= Number(last)) record?.excuses.add("lost with the database")
    }
  }

  /**
   * Is called with the output of a recovery. It cannot know that a topic from after the backup was pinned, so it aborts and
   * lists a transaction whose records in that topic are in no available bucket.
   */
  abortsAccepted(printed: string): void {
    if (!/is aborted: its records in recovered-.* are missing or ambiguous$/m.test(printed)) return
    for (const { record, topicId } of this.#withoutOriginal) {
      const { transaction, mustSurvive } = record
      if (transaction?.outcome === "committed" && !mustSurvive && !this.namesInBackup.has(topicId))
        transaction.outcome = "unknown"
    }
  }

  /** Is called with the output of a recovery, which lists the moved records by their offsets in the lost log. */
  movedLossesAccepted(printed: string): void {
    const lines = printed.matchAll(/^(\S+)\/(\d+) offsets (\d+) to (\d+) may not come back: .* moved out of a region/gm)
    for (const [, name, partition, first, last] of lines) {
      for (const { record, topicId, offset } of this.#withoutOriginal) {
        const isListed = (this.namesInBackup.get(topicId) ?? topicId) === name && record.partition === Number(partition)
        if (!isListed || offset < Number(first) || offset > Number(last)) continue
        record.excuses.add("lost with the database")
        this.#swarm.count("moved records that a recovery lists as lost")
      }
    }
  }

  /** Is called with the output of a recovery, which keeps both a carried record and what may be its retry. */
  repetitionsAccepted(printed: string): void {
    const { model } = this.#swarm
    const lines = printed.matchAll(/^(\S+)\/(\d+) offsets (\d+) to (\d+) may repeat the carried-over/gm)
    for (const [, name, partition, first, last] of lines) {
      const { topicId } = model.state.topicByName(name!)!
      for (const { record, offset } of model.stored({ topicId, partition: Number(partition) }))
        record.isListedAsRepeated ||= Number(first) <= offset && offset <= Number(last)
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
    // `gapsAccepted` judges the gaps of a recovery.
    if (region === NO_REGION) return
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
      if (isUnusable && !this.#hasOnlyOrphans(record, unreachable)) this.withUnusableCopies.add(topicId)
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

  /** Returns whether only a replaced log has committed the surviving copies. No command knows about those segments. */
  #hasOnlyOrphans(record: SentRecord, lostRegion: string | undefined): boolean {
    const keys = this.#swarm.model.timeline.references.segments.values().map(({ effect }) => segmentKey(effect))
    return !keys.some(
      (key) => this.#committed.get(key)?.includes(nameOf(record)) && this.#hasRegularCopy(key, lostRegion)
    )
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
    for (const { topicId, name, configs } of state.topics()) {
      if (placementOf(configs).kind !== "quorum" || (state.moves.get(topicId)?.misplaced.size ?? 0) > 0) continue
      if (model.everAsync.has(name) && [...state.atRisk.values()].length > 0) continue
      for (const { record } of model.stored({ topicId })) record.mustSurvive = true
    }
  }

  #survives(key: string | undefined, lostRegion = this.#swarm.cluster.lostRegion): boolean {
    const { buckets } = this.#swarm.cluster
    return (
      key !== undefined && buckets.some((bucket) => bucket.region !== lostRegion && bucket.stored(key) !== undefined)
    )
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
