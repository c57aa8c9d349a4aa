/**
 * Compares mirror topics with their source, whenever a copied batch appears in the log and again at the end.
 *
 * Each batch must be byte for byte one that the source had at that offset, and must follow the previous batch. A gap is
 * allowed only if the source has compacted or deleted those offsets. Deleted offsets must be reported as lost, with
 * their exact range. Log start offsets and committed offsets follow those of the source, and are never ahead of them.
 */
import { type LogEffect } from "#core/log/format/effect.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { MIRROR_CONFIG } from "#core/model/mirror-config.ts"
import { type Uuid } from "#core/model/uuid.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { firstOffsetsOf } from "#replication/mirror/promotion/promoted-topics.ts"
import { type Promotion } from "#replication/mirror/promotion/promotion.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type SourceCluster } from "../outside/source/source-cluster.ts"
import { type SourceBatch, type SourceLog } from "../outside/source/source-log.ts"
import { type CopyChange, type PartitionTruth } from "./truth.ts"
import { type LogStartMoved } from "#core/log/features/topics/format.ts"
import { type CommittedRun } from "#core/log/format/run.ts"
import { type OffsetsCommitted } from "#core/log/features/groups/group-log.ts"

/** Whether the group belongs to the source cluster. */
export const isOfSource = (groupId: string): boolean => groupId.startsWith("old-")

export interface CopiedBatch {
  readonly bytes: Buffer
  readonly nextOffset: number
  /** Undefined if the batch is not from the source: a gap filler, an abort marker of a promotion, or a later write. */
  readonly source: SourceBatch | undefined
  /** The batch counts as aborted, because a gap or a promotion came before the marker of its transaction was copied. */
  isCut: boolean
}

export class CopiedPartition {
  readonly truth: PartitionTruth
  readonly source: SourceLog
  startOffset = 0
  nextOffset = 0
  isPromoted = false
  readonly batches: Array<CopiedBatch> = []

  constructor(truth: PartitionTruth, source: SourceLog) {
    this.truth = truth
    this.source = source
  }

  /**
   * The end of the last batch before the first transaction that is open at the source. Compaction may have left a gap
   * between the two.
   */
  get committedEnd(): number {
    const open = this.batches.findIndex(({ source, isCut }) => source?.transaction?.state === "open" && !isCut)
    return Math.max(open < 0 ? this.nextOffset : (this.batches[open - 1]?.nextOffset ?? 0), this.startOffset)
  }
}

export class Copied {
  readonly #source: SourceCluster
  readonly #partitions = new Map<PartitionTruth, CopiedPartition>()
  readonly #positions = new Map<
    string,
    { readonly offset: number; readonly metadata: string; readonly commit: number }
  >()
  /** The losses that agents have reported. A loss is reported again if its agent fails before the gap is committed. */
  readonly #reported = new Set<string>()
  /** The promoted topics, with the end offset of the mirrored records in each partition. */
  readonly #promoted = new Map<Uuid, ReadonlyArray<number>>()
  /** Offsets that the source had deleted before they were copied. */
  lostOffsets = 0

  constructor(source: SourceCluster) {
    this.#source = source
  }

  get partitions(): ReadonlyArray<CopiedPartition> {
    return [...this.#partitions.values()]
  }

  get isPromoted(): boolean {
    return this.partitions.every(({ truth }) => this.#promoted.has(truth.topic.topicId))
  }

  /** Observes every log effect to detect promotions. */
  applied(effect: LogEffect): void {
    if (effect.kind !== "configured" || effect.resource.type !== "topic") return
    if (effect.configs.some(([name]) => name === MIRROR_CONFIG)) return
    const ofTopic = this.partitions.filter(({ truth }) => truth.topic.topicId === effect.resource.name)
    // Partitions without a record have no copy.
    const ends = ofTopic[0]?.truth.topic.partitions.map((truth) => this.#partitions.get(truth)?.nextOffset ?? 0)
    this.#promoted.set(effect.resource.name, ends ?? [])
    for (const copy of this.partitions) copy.isPromoted ||= this.#promoted.has(copy.truth.topic.topicId)
  }

  /** Checks that the offsets in the result of a promotion match the log. */
  told({ promoted }: Pick<Promotion, "promoted">): void {
    for (const each of promoted) {
      const [topic, endOffsets] = [each.topic, firstOffsetsOf(each)]
      const copy = this.partitions.find(({ truth }) => truth.topic.name === topic)
      const ends = this.#promoted.get(copy?.truth.topic.topicId ?? "")
      if (String(ends) === String(endOffsets)) continue
      throw new CheckFailed("copied", "a promotion tells other offsets than the log has", { topic, endOffsets, ends })
    }
  }

  /** Records an agent's log event if it reports a loss. Returns whether the event is expected. */
  reported(event: string, facts: unknown): boolean {
    if (event !== "mirror.records_missed") return false
    const { topic, partition, fromOffset, nextOffset } = facts as Record<string, string | number>
    this.#reported.add(lossText(`${topic}/${partition}`, Number(fromOffset), Number(nextOffset)))
    return true
  }

  /** Checks a change that has just appeared in the log. The bytes of a run come from the buckets. */
  changed(truth: PartitionTruth, change: CopyChange): void {
    if ("start" in change) this.#startMoved(truth, change.start)
    else this.#committed(truth, change.run, change.bytes)
  }

  #committed(truth: PartitionTruth, run: CommittedRun, bytes: Buffer): void {
    const copy = this.#of(truth)
    const { copied, baseOffset, excluded } = run
    const facts = { partition: truth.name, end: copy.nextOffset, baseOffset, expected: copied?.expectedOffset }
    if ((copied === undefined) !== this.#promoted.has(truth.topic.topicId) && baseOffset >= 0) {
      throw new CheckFailed("copied", "clients write to a mirrored topic, or the mirror to a promoted one", facts)
    }
    if (copied === undefined) return this.#addOwn(copy, run, bytes)
    const isNext = copied.expectedOffset === copy.nextOffset
    if (baseOffset < 0) {
      if (!isNext || excluded.every(({ result }) => result !== "notNext")) return
      throw new CheckFailed("copied", "a copy is refused that follows on the last one", facts)
    }
    if (!isNext || baseOffset !== copy.nextOffset) {
      throw new CheckFailed("copied", "a copy does not begin where its partition ends", facts)
    }
    const batches: Array<Buffer> = []
    batchHeader.walkBatches(bytes, (at, length) => void batches.push(Buffer.from(bytes.subarray(at, at + length))))
    if (batches.every((batch) => isAbort(copy, batch))) this.#addAborts(copy, batches)
    else if (batches.every(isOfNobody)) this.#addGap(copy, batches)
    else for (const batch of batches) this.#add(copy, batch)
    const offsets = run.batches.reduce((sum, { offsetCount }) => sum + offsetCount, 0)
    if (baseOffset + offsets !== copy.nextOffset) {
      throw new CheckFailed("copied", "an entry says that a copy ends elsewhere", { ...facts, offsets })
    }
  }

  #startMoved(truth: PartitionTruth, { logStartOffset }: LogStartMoved): void {
    const copy = this.#of(truth)
    const { startOffset, nextOffset, source } = copy
    const facts = { partition: truth.name, logStartOffset, startOffset, nextOffset, source: source.startOffset }
    if (logStartOffset <= startOffset || logStartOffset > Math.min(nextOffset, source.startOffset)) {
      throw new CheckFailed("copied", "a copy's log start goes back, or is ahead of its source's", facts)
    }
    copy.startOffset = logStartOffset
  }

  positionsCommitted(
    { groupId, offsets }: OffsetsCommitted,
    partitionOf: (id: string, n: number) => PartitionTruth
  ): void {
    const group = this.#source.groups.get(groupId)
    for (const { topicId, partition, offset, metadata } of offsets) {
      const copy = this.#of(partitionOf(topicId, partition))
      const key = `${groupId} ${copy.source.name}`
      const before = this.#positions.get(key)
      const facts = { groupId, partition: copy.source.name, offset, metadata, before, copyEnd: copy.nextOffset }
      // The earliest commit at the source that explains it, and is not older than the one that was copied before.
      const commit = (group?.committed.get(copy.source) ?? []).findIndex(
        (position, index) =>
          index >= (before?.commit ?? 0) &&
          ((position.offset === offset && position.metadata === metadata) ||
            (position.offset > offset && metadata === ""))
      )
      if (commit < 0) {
        throw new CheckFailed(
          "copied",
          "a group gets an outdated position, or one that it never had or passed at the source",
          facts
        )
      }
      if (offset > copy.nextOffset)
        throw new CheckFailed("copied", "a group's position is beyond what is copied", facts)
      this.#positions.set(key, { offset, metadata, commit })
    }
  }

  /** Describes everything that the source has and the mirror topics still lack. */
  missing(state: LogState): ReadonlyArray<string> {
    const missing: Array<string> = []
    for (const { name, configs, partitions } of this.#source.topics.values()) {
      const topic = state.topicByName(name)
      if (topic?.partitions.length !== partitions.length) missing.push(`partitions of ${name}`)
      const hasConfigs = FOLLOWED.every((config) => topic?.configs.get(config) === configs.get(config))
      if (!hasConfigs || topic?.configs.has(MIRROR_CONFIG) !== true) missing.push(`configs of ${name}`)
      for (const source of partitions) {
        const copy = this.partitions.find((each) => each.source === source)
        const [start, end] = [copy?.startOffset ?? 0, copy?.nextOffset ?? 0]
        if (end !== source.nextOffset) missing.push(`${source.name} from ${end} to ${source.nextOffset}`)
        if (start !== source.startOffset) missing.push(`log start of ${source.name}: ${start}, ${source.startOffset}`)
      }
    }
    for (const [groupId, { committed }] of this.#source.groups) {
      for (const [log, positions] of committed) {
        const [wanted, found] = [positions.at(-1)!, this.#positions.get(`${groupId} ${log.name}`)]
        if (found?.offset !== wanted.offset || found.metadata !== wanted.metadata) {
          missing.push(`${groupId} at ${log.name}: ${found?.offset}, ${wanted.offset}`)
        }
      }
    }
    return missing
  }

  #add(copy: CopiedPartition, bytes: Buffer): void {
    const { source, nextOffset } = copy
    const { baseOffset, next } = offsetsOf(bytes)
    const facts = { partition: source.name, end: nextOffset, baseOffset, next, sourceStart: source.startOffset }
    if (next <= nextOffset) throw new CheckFailed("copied", "a batch is copied twice", facts)
    const found = source.batches.find((batch) => batch.baseOffset === baseOffset)
    if (found?.forms.some((form) => form.equals(bytes)) !== true) {
      throw new CheckFailed("copied", "a copied batch is none that the source had there", facts)
    }
    const between = source.batches.filter((each) => each.nextOffset > nextOffset && each.baseOffset < baseOffset)
    if (between.some(({ isCompacted }) => !isCompacted)) {
      throw new CheckFailed("copied", "a copy lacks batches that the source did not compact", facts)
    }
    copy.batches.push({ bytes, nextOffset: next, source: found, isCut: false })
    copy.nextOffset = next
  }

  /** Adds the empty batches that fill a range which the source had deleted. */
  #addGap(copy: CopiedPartition, gap: ReadonlyArray<Buffer>): void {
    const { source, nextOffset, batches } = copy
    const { next } = offsetsOf(gap.at(-1)!)
    const facts = { partition: source.name, end: nextOffset, next, sourceStart: source.startOffset }
    if (next > source.startOffset) throw new CheckFailed("copied", "a copy passes over what the source has", facts)
    // A gap before the first batch is not a loss, because a mirror topic starts at its source's log start offset.
    if (batches.length > 0) {
      this.lostOffsets += next - nextOffset
      if (!this.#reported.has(lossText(source.name, nextOffset, next))) {
        const reported = [...this.#reported]
        throw new CheckFailed("copied", "a loss is not reported with its offsets", { ...facts, reported })
      }
    }
    const ended = new Set(batches.filter((each) => each.source?.isControl).map((each) => each.source?.transaction))
    for (const each of batches) {
      const transaction = each.source?.transaction
      if (transaction !== undefined && !ended.has(transaction)) each.isCut = true
    }
    for (const bytes of gap) {
      batches.push({ bytes, nextOffset: offsetsOf(bytes).next, source: undefined, isCut: false })
    }
    copy.nextOffset = next
  }

  /** Adds the batches that clients write after the promotion. Stored batches lack offsets, so this fills them in. */
  #addOwn(copy: CopiedPartition, { baseOffset }: CommittedRun, bytes: Buffer): void {
    const facts = { partition: copy.source.name, end: copy.nextOffset, baseOffset }
    if (baseOffset < 0) return
    if (baseOffset !== copy.nextOffset) throw new CheckFailed("copied", "a record does not follow on the copy", facts)
    batchHeader.walkBatches(bytes, (at, length) => {
      const batch = Buffer.from(bytes.subarray(at, at + length))
      batchHeader.writeInt64(batch, copy.nextOffset, batchHeader.AT_BASE_OFFSET)
      copy.nextOffset = offsetsOf(batch).next
      copy.batches.push({ bytes: batch, nextOffset: copy.nextOffset, source: undefined, isCut: false })
    })
  }

  /** Adds the markers with which a promotion aborts the transactions that are open at the source. */
  #addAborts(copy: CopiedPartition, markers: ReadonlyArray<Buffer>): void {
    for (const bytes of markers) {
      const producerId = batchHeader.producerId(bytes, 0)
      for (const each of copy.batches) if (isOpenOf(each, producerId)) each.isCut = true
      copy.nextOffset = offsetsOf(bytes).next
      copy.batches.push({ bytes, nextOffset: copy.nextOffset, source: undefined, isCut: false })
    }
  }

  #of(truth: PartitionTruth): CopiedPartition {
    let copy = this.#partitions.get(truth)
    if (copy === undefined) {
      const source = this.#source.topics.get(truth.topic.name)?.partitions[truth.partition]
      if (source === undefined) {
        throw new CheckFailed("copied", "a mirror writes to what its source does not have", { partition: truth.name })
      }
      copy = new CopiedPartition(truth, source)
      this.#partitions.set(truth, copy)
    }
    return copy
  }
}

const offsetsOf = (batch: Buffer): { readonly baseOffset: number; readonly next: number } => {
  const baseOffset = batchHeader.baseOffset(batch, 0)
  return { baseOffset, next: baseOffset + batchHeader.lastOffsetDelta(batch, 0) + 1 }
}

const isOpenOf = ({ source, isCut }: CopiedBatch, producerId: number): boolean =>
  !isCut && source?.transaction?.state === "open" && source.transaction.producerId === producerId

/** Whether the batch is a marker beyond the source's end offset, for a transaction that is open at the source. */
const isAbort = ({ source, batches }: CopiedPartition, batch: Buffer): boolean =>
  batchHeader.isControl(batch, 0) &&
  offsetsOf(batch).baseOffset >= source.nextOffset &&
  batches.some((each) => isOpenOf(each, batchHeader.producerId(batch, 0)))

/**
 * Whether the batch is a gap filler. All batches of the source have a timestamp, even those that compaction has
 * emptied.
 */
const isOfNobody = (batch: Buffer): boolean => batchHeader.maxTimestamp(batch, 0) === -1

/** The topic configs that the source changes and that Meridian supports. */
const FOLLOWED = ["cleanup.policy", "max.message.bytes", "retention.ms"]

const lossText = (partition: string, fromOffset: number, nextOffset: number): string =>
  `${partition} from ${fromOffset} to ${nextOffset}`
