/**
 * Chooses the order in which a recovery commits segments [pure].
 *
 * Segments are normally committed in the order of their creation. The lost log may have used another order, because two
 * segments can have the same millisecond, or come from agents whose clocks differ. The log rejects a batch that arrives
 * before its producer's previous batch. A segment is therefore committed after the segments that contain its producers'
 * previous batches, or their batches of older epochs. In the same way, the batches that a mirror copied must be
 * committed in the order of their offsets, and the batches of a transaction before those of its producer's next one.
 *
 * Only the order of creation shows the order of batches without sequences. A segment that is needed early therefore
 * does not overtake older segments with such batches in its partitions, unless those have to wait for it.
 *
 * Two segments can depend on each other, because a segment also contains the batches that the lost log rejected. In
 * that case the older segment is committed first.
 *
 * The retry of a rejected batch can be lost, for example if it was written inline and is in no pack. The rejected
 * attempt is then restored instead (sequence-check.ts), so its segment also waits for the newer segments with the
 * sequences that it would skip. The lost log did not use that order, so this rule yields to all the others.
 *
 * A batch that a rollback has refused waits for the mirror's copy of its retry (copied-retries.ts).
 *
 * A segment is due for its commit when the caller has added all segments that the lost log could have committed before
 * that segment. To limit memory, the oldest segments are also due while too many batches are waiting.
 */
import { type LogState, type PartitionState } from "#core/log/state/log-state.ts"
import { type Issuer } from "#core/log/state/producer-id-ranges.ts"
import { isSequenceAfter, sequenceAfter, unlessAwaiting } from "#core/log/state/producer-states.ts"
import { limits } from "#core/model/limits.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { SOURCE_OWNER } from "#core/security/rules/producer-owner.ts"
import { CopiedRetries, type CopiedRetry } from "./copied-retries.ts"
import { weightOf, continuesCopy, type FoundSegment, nextOffsetOf } from "./found-segment.ts"
import { recoveryLimits } from "./limits.ts"
import { type CommitBatches } from "#core/log/features/segments/format.ts"
import { type TopicPartition } from "#core/log/format/partition.ts"
import { type ProducerIdentity } from "#core/log/format/run.ts"
import { type BatchSummary, type RunSummary } from "#core/segment/run-summary.ts"

type Ordered = CommitBatches & Partial<Pick<FoundSegment, "author" | "forwarded">>

/** Identifies a batch of an idempotent producer. */
export type WantedBatch = TopicPartition & Pick<BatchSummary, "producerId" | "producerEpoch" | "baseSequence">

/** Returns the batches that must be committed before the segment, in addition to those that its sequences imply. */
type WantedBefore = (segment: CommitBatches) => ReadonlyArray<WantedBatch>

export class CommitOrder<S extends Ordered = Ordered> {
  readonly #state: Pick<LogState, "topicById">
  readonly #wantedBefore: WantedBefore
  /** The segments that wait for their commit, in the order of their creation. */
  readonly #waiting = new Set<S>()
  /**
   * The waiting segments, indexed by producer id. Searches are rare, so an index by partition or sequence number would
   * not pay off.
   */
  readonly #byProducer = new Map<number, Set<S>>()
  readonly #retries: CopiedRetries
  #waitingBatches = 0
  /** Whether the last segment from `next` was due only because too many batches were waiting. */
  wasTakenEarly = false
  /** Whether the last segment from `next` is a mirror's copy that must leave a gap for lost records. */
  isAfterLoss = false

  constructor(state: Pick<LogState, "topicById"> & Issuer, wantedBefore: WantedBefore = () => []) {
    this.#wantedBefore = wantedBefore
    this.#state = state
    this.#retries = new CopiedRetries(state)
  }

  /** Whether the caller must commit the due segments before it adds another one. */
  get isFull(): boolean {
    return this.#waitingBatches >= recoveryLimits.recoveryBatchesWaiting + recoveryLimits.recoveryGroupBatches
  }

  /** Segments must be added in the order of their creation. */
  add(segment: S): void {
    this.#waiting.add(segment)
    this.#retries.add(segment)
    this.#waitingBatches += weightOf(segment)
    for (const id of producersOf(segment))
      this.#byProducer.set(id, (this.#byProducer.get(id) ?? new Set<S>()).add(segment))
  }

  /**
   * Returns the segment to commit next, which the caller must `remove` before it commits it. All segments that were
   * created before `addedBeforeMs` must have been added. Returns undefined if no segment is due.
   */
  next(addedBeforeMs: number): S | undefined {
    this.isAfterLoss = false
    let [next] = this.due(addedBeforeMs)
    if (next === undefined) return undefined
    this.wasTakenEarly = !isOldEnough(next, addedBeforeMs)
    if (next.author === "mirror" && !this.#continuesAll(next))
      next = this.#copyBefore(next) ?? this.#copyInGap(next) ?? next
    const tried = new Set<S>()
    for (let before: S | undefined = next; before !== undefined; before = this.#before(next, tried)) {
      next = before
      tried.add(next)
    }
    return this.#towardsRetries(next) ?? next
  }

  /** Yields the segments that are due, in the order of their creation. */
  *due(addedBeforeMs: number): Iterable<S> {
    let excessBatches = this.#waitingBatches - recoveryLimits.recoveryBatchesWaiting
    for (const segment of this.#waiting) {
      if (excessBatches <= 0 && !isOldEnough(segment, addedBeforeMs)) return
      yield segment
      excessBatches -= weightOf(segment)
    }
  }

  remove(segment: S): void {
    this.#waiting.delete(segment)
    this.#retries.remove(segment)
    this.#waitingBatches -= weightOf(segment)
    for (const id of producersOf(segment)) {
      const segments = this.#byProducer.get(id)!
      segments.delete(segment)
      if (segments.size === 0) this.#byProducer.delete(id)
    }
  }

  /**
   * Returns whether a waiting segment has mirrored batches that include the offset at the partition's high watermark.
   */
  isCopiedLater(partition: PartitionState): boolean {
    return this.#waiting.values().some((segment) => continuesCopy(segment, partition))
  }

  /** Returns whether a waiting segment of a mirror has the retry of one of this segment's batches. */
  hasCopiedRetry(segment: S): boolean {
    return this.#retries.of(segment).next().done !== true
  }

  /** Returns the runs that would not take the offset of each of their copied retries, if the segment were committed now. */
  runsRepeatedByCopies(segment: S): ReadonlySet<RunSummary> {
    const isBeyondRun = ({ run, offset }: CopiedRetry): boolean => offset >= this.#endOf(run) + nextOffsetOf(run)
    return new Set(
      this.#retries
        .of(segment)
        .filter(isBeyondRun)
        .map(({ run }) => run)
    )
  }

  /** Returns whether a waiting segment proves that a mirror wrote to the topic. */
  isAnyCopyOf(topicId: Uuid): boolean {
    return this.#waiting
      .values()
      .some(({ author, runs }) => author === "mirror" && runs.some((run) => run.topicId === topicId))
  }

  #endOf({ topicId, partition }: RunSummary): number {
    return this.#state.topicById(topicId)?.partitions[partition]?.highWatermark ?? 0
  }

  #continuesAll({ runs }: Pick<S, "runs">): boolean {
    return runs.every((run) => (run.copied?.expectedOffset ?? 0) <= this.#endOf(run))
  }

  /**
   * Finds a waiting segment of a mirror that can be committed first without losing mirrored batches. That segment may
   * look like a producer's segment (found-segment.ts).
   */
  #copyBefore(segment: S): S | undefined {
    const isFirstCopy = (run: RunSummary): boolean =>
      this.#endOf(run) === 0 &&
      segment.runs.some((own) => own.topicId === run.topicId && own.partition === run.partition)
    return this.#waiting
      .values()
      .find((other) =>
        other.author === "mirror"
          ? this.#continuesAll(other)
          : other.author === "either" && other.runs.some(isFirstCopy)
      )
  }

  /** Finds a waiting segment that narrows the gap before this one, and whose own gaps no waiting segment narrows. */
  #copyInGap(segment: S): S | undefined {
    return this.#copiesInGap(segment).find((other) => this.#copiesInGap(other).next().done)
  }

  /** Yields the waiting segments with mirrored offsets between the end of a partition and this segment's run. */
  #copiesInGap({ runs }: S): IteratorObject<S> {
    const afterGaps = runs.filter((run) => (run.copied?.expectedOffset ?? 0) > this.#endOf(run))
    return this.#waiting.values().filter((other) =>
      afterGaps.some((run) => {
        const earlier = findRun(other.runs, run)
        if (earlier?.copied === undefined) return false
        return earlier.copied.expectedOffset < run.copied!.expectedOffset && nextOffsetOf(earlier) > this.#endOf(run)
      })
    )
  }

  /**
   * Finds a segment to commit first, so that the copies of this segment's retries precede it. The copies must not overtake
   * batches without a copied retry, because the lost log may have accepted those. If other records have taken the offset
   * of a retry, its copy cannot replace the first attempt, so the segment does not wait.
   */
  #towardsRetries(segment: S): S | undefined {
    const retries = [...this.#retries.of(segment)]
    if (retries.length === 0 || retries.some(({ run, offset }) => offset < this.#endOf(run))) return undefined
    const untilMs = retries.reduce((last, { copiedAtMs }) => Math.max(last, copiedAtMs), 0)
    const earlier = [...this.#waiting].filter(({ createdAtMs }) => createdAtMs <= untilMs)
    const places = new Set(retries.map(({ run }) => run))
    const isReplaced = ({ runs }: S): boolean =>
      places.values().every((place) => this.#retries.hasAll(findRun(runs, place)))
    const others = earlier.filter((other) => other.author !== "mirror" && !isReplaced(other))
    const mayGoFirst = (other: S): boolean =>
      other.author !== "mirror" &&
      !this.hasCopiedRetry(other) &&
      [...this.#predecessors(other), ...this.#overtaken(other)].length === 0
    if (others.length > 0) return others.find(mayGoFirst)
    const copies = earlier.filter(({ author }) => author === "mirror")
    // A copy may also wait for records of other partitions, or for the marker of a transaction that has such records.
    const fitting = copies.find((copy) => this.#continuesAll(copy)) ?? earlier.find(mayGoFirst)
    if (fitting !== undefined) return fitting
    const afterLoss = copies.find((copy) => this.#followsLoss(copy, [...places]))
    this.isAfterLoss = afterLoss !== undefined
    return afterLoss
  }

  /**
   * Returns whether the copy lacks only offsets that no waiting copy has, in these partitions. Those records are lost. A
   * first attempt must not take their offsets, because its copy would then fit, and repeat it.
   */
  #followsLoss(copy: S, places: ReadonlyArray<RunSummary>): boolean {
    const inPlaces = new Set(places.map((place) => findRun(copy.runs, place)))
    const elsewhere = copy.runs.filter((run) => !inPlaces.has(run))
    return this.#continuesAll({ runs: elsewhere }) && this.#copiesInGap(copy).next().done === true
  }

  /** Finds a segment that must be committed before this one. */
  #before(segment: S, tried: ReadonlySet<S>): S | undefined {
    for (const other of this.#predecessors(segment)) {
      if (tried.has(other)) continue
      if (other.createdAtMs < segment.createdAtMs || !this.#needs(other, segment)) return other
    }
    const mayGoFirst = (other: S): boolean => this.#continuesAll(other) && !this.#followsAny(other, tried)
    const overtaken = tried.size === 1 ? undefined : this.#overtaken(segment).find(mayGoFirst)
    return overtaken ?? new Set(this.#skipped(segment)).values().find(mayGoFirst)
  }

  /**
   * Yields the waiting segments with sequences that a batch of this segment would skip if it were restored now. A
   * transaction is not restored without all its batches, so transactional batches need no such rule.
   */
  *#skipped({ runs }: S): Iterable<S> {
    for (const run of runs) {
      const partition = this.#state.topicById(run.topicId)?.partitions[run.partition]
      /** The next sequence of each producer and epoch, after the batches of this run that the log would accept. */
      const advanced = new Map<string, number>()
      for (const batch of run.batches) {
        const { producerId, producerEpoch, baseSequence } = batch
        if (producerId < 0 || batch.transaction !== undefined) continue
        const key = `${producerId}/${producerEpoch}`
        const expected = advanced.get(key) ?? partition?.expectedSequence(producerId, producerEpoch)
        if (expected === undefined || expected === baseSequence) advanced.set(key, sequenceAfter(batch))
        if (expected !== undefined && !isSequenceAfter(baseSequence, expected)) continue
        if (this.#isLeftToRetry(run, batch, partition)) continue
        const isSkipped = (other: BatchSummary): boolean =>
          isSequenceAfter(baseSequence, other.baseSequence) &&
          (expected === undefined || isSequenceAfter(sequenceAfter(other), expected))
        yield* this.#holding(run, batch, isSkipped)
      }
    }
  }

  /** Returns whether the log would reject this early batch, and another waiting segment has a batch to take its place. */
  #isLeftToRetry(run: RunSummary, batch: BatchSummary, partition: PartitionState | undefined): boolean {
    if (maySkipSequences(partition, batch.producerId)) return false
    return this.#holding(run, batch, (other) => other.baseSequence === batch.baseSequence).length > 1
  }

  /** Yields the older waiting segments whose order relative to this one matters, although no sequence shows it. */
  *#overtaken(segment: S): Generator<S> {
    for (const other of this.#waiting) {
      if (other === segment) return
      const precedes = (run: RunSummary): boolean => {
        const earlier = findRun(other.runs, run)
        return earlier !== undefined && (earlier.copied !== undefined || (hasPlainBatch(earlier) && hasPlainBatch(run)))
      }
      if (segment.runs.some(precedes)) yield other
    }
  }

  /** Returns whether the segment is one of `others`, or should be committed after one of them. */
  #followsAny(segment: S, others: ReadonlySet<S>): boolean {
    const reached = new Set([segment])
    for (const each of reached) {
      if (others.has(each)) return true
      for (const earlier of [...this.#predecessors(each), ...this.#overtaken(each)]) reached.add(earlier)
    }
    return false
  }

  /** Returns whether `other` is a direct or indirect predecessor of the segment. */
  #needs(segment: S, other: S): boolean {
    const reached = new Set([segment])
    for (const each of reached) {
      for (const predecessor of this.#predecessors(each)) {
        if (predecessor === other) return true
        reached.add(predecessor)
      }
    }
    return false
  }

  /**
   * Yields the waiting segments whose batches precede those of this segment. A batch has no predecessor if the log
   * already expects its sequence number or a later one. A batch that was sent more than once has no predecessor either:
   * the lost log rejected it too, or it is a duplicate. That does not apply if this log would accept it early.
   */
  *#predecessors(segment: S): Iterable<S> {
    for (const wanted of this.#wantedBefore(segment)) {
      const holding = this.#holding(wanted, wanted, ({ baseSequence }) => baseSequence === wanted.baseSequence)
      yield* holding.filter((other) => other !== segment)
    }
    for (const run of segment.runs) {
      const partition = this.#state.topicById(run.topicId)?.partitions[run.partition]
      for (const batch of run.batches) {
        const { producerId, producerEpoch, baseSequence } = batch
        // A transaction's first batch in an epoch needs only the earlier transactions, and this search would be slow.
        if (producerId < 0 || (batch.transaction !== undefined && baseSequence === 0)) continue
        const expected = partition?.expectedSequence(producerId, producerEpoch)
        if (expected !== undefined && !isSequenceAfter(baseSequence, expected)) continue
        yield* notNewerThan(segment, this.#ofOlderEpoch(run, batch))
        const ending = this.#holding(run, batch, (other) => sequenceAfter(other) === baseSequence)
        if (ending.length === 0) yield* notNewerThan(segment, this.#beforeHole(run, batch))
        if (ending.length === 0 || ending.includes(segment)) continue
        if (!this.#isLeftToRetry(run, batch, partition)) yield ending[0]!
      }
    }
  }

  /**
   * Returns the waiting segments that have an older epoch of the batch's producer. The log would reject their batches if
   * this batch were committed first.
   */
  #ofOlderEpoch(run: RunSummary, { producerId, producerEpoch }: BatchSummary): ReadonlyArray<S> {
    return producerEpoch === 0 ? [] : this.#ofProducer(run, producerId, (other) => other.producerEpoch < producerEpoch)
  }

  /**
   * Returns the waiting segments that have earlier sequences of the batch's producer. The batch just before it may be in
   * no segment, for example if it was written inline and never packed.
   */
  #beforeHole(run: RunSummary, batch: BatchSummary): ReadonlyArray<S> {
    return this.#holding(run, batch, (other) => isSequenceAfter(batch.baseSequence, other.baseSequence))
  }

  /** Returns the waiting segments that have a matching batch of the same partition, producer and epoch. */
  #holding(
    run: TopicPartition,
    { producerId, producerEpoch }: ProducerIdentity,
    matches: (batch: BatchSummary) => boolean
  ): ReadonlyArray<S> {
    return this.#ofProducer(run, producerId, (batch) => batch.producerEpoch === producerEpoch && matches(batch))
  }

  #ofProducer(run: TopicPartition, producerId: number, matches: (batch: BatchSummary) => boolean): ReadonlyArray<S> {
    const isMatch = (batch: BatchSummary): boolean => batch.producerId === producerId && matches(batch)
    const segments = [...(this.#byProducer.get(producerId) ?? [])]
    return segments.filter(({ runs }) => findRun(runs, run)?.batches.some(isMatch) === true)
  }
}

/** A producer's batches may follow a gap if the log has none of them, or if the last one went to a mirror's source. */
export const maySkipSequences = (partition: PartitionState | undefined, producerId: number): boolean => {
  const producer = unlessAwaiting(partition?.producers?.get(producerId))
  return producer === undefined || producer.owner === SOURCE_OWNER
}

/** Returns the other segments that were not created after this one. */
const notNewerThan = <S extends Ordered>(segment: S, others: ReadonlyArray<S>): ReadonlyArray<S> =>
  others.filter((other) => other !== segment && other.createdAtMs <= segment.createdAtMs)

const isOldEnough = ({ createdAtMs }: CommitBatches, addedBeforeMs: number): boolean =>
  createdAtMs + limits.commandResolveMs < addedBeforeMs

const hasPlainBatch = ({ batches }: RunSummary): boolean => batches.some(({ producerId }) => producerId < 0)

const producersOf = ({ runs }: CommitBatches): ReadonlySet<number> => {
  const ids = new Set<number>()
  for (const { batches } of runs) for (const { producerId } of batches) if (producerId >= 0) ids.add(producerId)
  return ids
}

/** Uses a binary search, because the runs of a segment are sorted by topic id and partition. */
const findRun = (runs: ReadonlyArray<RunSummary>, { topicId, partition }: TopicPartition): RunSummary | undefined => {
  for (let low = 0, high = runs.length; low < high;) {
    const middle = (low + high) >>> 1
    const run = runs[middle]!
    if (run.topicId === topicId && run.partition === partition) return run
    if (run.topicId === topicId ? run.partition < partition : run.topicId < topicId) low = middle + 1
    else high = middle
  }
  return undefined
}
