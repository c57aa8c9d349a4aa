/**
 * The part of the log state that tracks *moves* [pure]. A topic is moving while records of it are stored outside the
 * bucket set of its placement, and until the old copies of those records have been deleted
 * (docs/internals/decisions/0031).
 *
 * No command starts a move. It follows from a change of the placement, from the commit of a segment whose agent had not
 * seen that change yet, or from the swap of a plan that was sealed before the change. No record can therefore be
 * outside its topic's bucket set without a move that lists it.
 *
 * A topic that shares segments with dead bytes, such as deleted records or old copies, is rewritten in the same way. Its move has no sources.
 */
import { type RewritePlan, spansOf } from "../rewrites/format.ts"
import { bucketSetOfTopic, QUORUM_SET, regionOfLocalSet } from "#core/model/topic-placement.ts"
import { type Uuid } from "#core/model/uuid.ts"
import {
  bucketSetsField,
  bytesOfRanges,
  misplacedRangeField,
  type MisplacedRanges,
  type OffsetSpan,
  withNewTarget,
  withoutSpan,
  withSharedSpan,
  withStoredSpan
} from "./misplaced-ranges.ts"
import { type Configured } from "../configs/format.ts"
import { type SegmentRef } from "#core/log/format/run-ref.ts"
import { type CommittedRun } from "#core/log/format/run.ts"
import { type BaseState, type BaseView } from "#core/log/state/base-state.ts"
import { type PartitionState, type TopicState } from "#core/log/state/topic-state.ts"
import { type TopicPartition } from "#core/log/format/partition.ts"
import { type Field, list, number, pair, record, uuid, type ValueOf } from "#core/log/format/field.ts"

/** Identifies one state of a move. */
export const moveVersionField = record({
  topicId: uuid("moved topic"),
  /** See `TopicMove.changedSeq`. */
  changedSeq: number("seq of a move")
})
export type MoveVersion = ValueOf<typeof moveVersionField>

/** Offsets of a partition that are in the same segments as dead bytes, and their byte positions. */
export interface SharedRange extends TopicPartition, OffsetSpan {}

const rangesField = list("misplaced ranges", 5, misplacedRangeField)
const partitionsField = list("moving partitions", 2, pair(number("moving partition"), rangesField))
const misplacedField: Field<ReadonlyMap<number, MisplacedRanges>> = {
  write: (writer, misplaced, topicIds) => partitionsField.write(writer, [...misplaced], topicIds),
  read: (reader, topicIds) => new Map(partitionsField.read(reader, topicIds))
}

export const moveField = record({
  topicId: uuid("moving topic"),
  /** The log's time when the placement last changed, or when misplaced records appeared. */
  startedAtMs: number("start of a move"),
  /** The last entry that changed the move, and the log's time then. No later segment holds an old copy. */
  changedSeq: number("seq of a move"),
  changedAtMs: number("time of a move's last change"),
  /** The bucket sets that may hold misplaced records or old copies, sorted by name. */
  sources: bucketSetsField,
  /** The misplaced bytes that rewrites have copied to the target since `startedAtMs`. */
  copiedBytes: number("copied bytes"),
  /** The misplaced offsets by partition number. A partition without any is absent. */
  misplaced: misplacedField
})
export type TopicMove = ValueOf<typeof moveField>

interface MutableMove extends TopicMove {
  changedSeq: number
  changedAtMs: number
  sources: ReadonlyArray<string>
  copiedBytes: number
  readonly misplaced: Map<number, MisplacedRanges>
}

export interface PlacementView {
  /** The local bucket sets that any topic has ever used. They may hold garbage long after their last topic is gone. */
  readonly usedLocalSets: ReadonlySet<string>
  /** The topics that have records, or old copies of records, outside the bucket set of their placement. */
  readonly moves: Pick<TopicMoves, "get" | "values" | "misplacedOf" | "canEnd">
}

export interface PlacementState extends PlacementView {
  usedLocalSets: Set<string>
  readonly moves: TopicMoves
}

export const noteUseOf = ({ usedLocalSets }: PlacementState, bucketSet: string): void => {
  if (regionOfLocalSet(bucketSet) !== undefined) usedLocalSets.add(bucketSet)
}

/**
 * Returns whether records in this bucket set must be moved for a topic with these configs. Only a placement chooses
 * between bucket sets, so a set that a topology declares under another name counts as `quorum`.
 */
export const isMisplaced = (bucketSet: string, configs: TopicState["configs"]): boolean =>
  regionOfLocalSet(bucketSet) !== regionOfLocalSet(bucketSetOfTopic(configs))

export const changesBucketSet = (state: Pick<BaseView, "storedTopicById">, effect: Configured): boolean => {
  if (effect.resource.type !== "topic") return false
  const topic = state.storedTopicById(effect.resource.name)
  return topic !== undefined && bucketSetOfTopic(topic.configs) !== bucketSetOfTopic(new Map(effect.configs))
}

const NONE: MisplacedRanges = []

export class TopicMoves {
  readonly #state: BaseState
  readonly #moves = new Map<Uuid, MutableMove>()

  constructor(state: BaseState) {
    this.#state = state
    state.onPurged((topicId) => this.#moves.delete(topicId))
  }

  /** The result is valid until the next entry is applied. */
  get(topicId: Uuid): TopicMove | undefined {
    return this.#moves.get(topicId)
  }

  values(): Iterable<TopicMove> {
    return this.#moves.values()
  }

  misplacedOf({ topic, partition }: PartitionState): MisplacedRanges {
    return this.#moves.get(topic.topicId)?.misplaced.get(partition) ?? NONE
  }

  /** Must be called after the topic's configs have changed. */
  noteConfigured(topic: TopicState, oldTarget: string): void {
    const target = bucketSetOfTopic(topic.configs)
    if (target === oldTarget || topic.partitions.every(({ highWatermark }) => highWatermark === 0)) return
    const before = this.#moves.get(topic.topicId)
    const move = this.#start(topic)
    move.sources = [...(before?.sources ?? []), oldTarget].filter((bucketSet) => bucketSet !== target).sort()
    for (const partition of topic.partitions) {
      const ranges = before?.misplaced.get(partition.partition) ?? NONE
      this.#update(move, partition, withNewTarget(ranges, liveSpanOf(partition), { oldTarget, target }))
    }
  }

  /** Must be called after the run has been appended to the partition. */
  noteCommitted(partition: PartitionState, run: CommittedRun, segment: SegmentRef): void {
    const bucketSet = segment.inlineBytes === undefined ? segment.bucketSet : QUORUM_SET
    if (!isMisplaced(bucketSet, partition.topic.configs)) return
    if (run.batches.every(({ transaction }) => transaction?.kind === "marker")) return
    const live = liveSpanOf(partition)
    const span = { ...live, baseOffset: run.baseOffset, basePosition: live.nextPosition - run.byteLength }
    this.#store(partition, span, bucketSet)
  }

  noteSwapped(plan: RewritePlan): void {
    if (plan.joined !== undefined) return
    for (const { topicId, partition: index, ...piece } of spansOf(plan).values()) {
      const partition = this.#state.storedTopicById(topicId)?.partitions[index]
      if (partition === undefined) continue
      if (!isMisplaced(plan.bucketSet, partition.topic.configs) && this.misplacedOf(partition) === NONE) continue
      const { baseOffset, nextOffset, position, inputBytes } = piece
      const span = { baseOffset, nextOffset, basePosition: Math.max(0, position - inputBytes), nextPosition: position }
      this.#store(partition, span, plan.bucketSet)
    }
  }

  /** Must be called after the partition's log start offset has advanced. */
  noteDeleted(partition: PartitionState): void {
    const ranges = this.misplacedOf(partition)
    if (ranges !== NONE) this.#update(this.#moves.get(partition.topic.topicId)!, partition, ranges)
  }

  /** Returns whether all records are in place, and nothing has changed since this version. */
  canEnd({ topicId, changedSeq }: MoveVersion): boolean {
    const move = this.#moves.get(topicId)
    return move?.changedSeq === changedSeq && move.misplaced.size === 0
  }

  end(version: MoveVersion): void {
    // An earlier effect of the same entry may have changed the move, which then continues.
    if (this.canEnd(version)) this.#moves.delete(version.topicId)
  }

  /** Returns a copy that later entries do not affect. */
  capture(): ReadonlyArray<TopicMove> {
    return Array.from(this.#moves.values(), copyOf)
  }

  replaceWith(moves: ReadonlyArray<TopicMove>): void {
    this.#moves.clear()
    for (const move of moves) this.#moves.set(move.topicId, copyOf(move))
  }

  #start({ topicId }: TopicState): MutableMove {
    const { seq: changedSeq, timeMs } = this.#state
    const times = { startedAtMs: timeMs, changedSeq, changedAtMs: timeMs }
    const move = { topicId, ...times, sources: [], copiedBytes: 0, misplaced: new Map() }
    this.#moves.set(topicId, move)
    return move
  }

  #store(partition: PartitionState, span: OffsetSpan, bucketSet: string): void {
    const { topic } = partition
    const move = this.#moves.get(topic.topicId) ?? this.#start(topic)
    const before = this.misplacedOf(partition)
    const after = withStoredSpan(before, span, { bucketSet, target: bucketSetOfTopic(topic.configs) })
    if (!isMisplaced(bucketSet, topic.configs)) {
      move.copiedBytes += Math.max(0, bytesOfRanges(before) - bytesOfRanges(after))
    } else if (!move.sources.includes(bucketSet)) move.sources = [...move.sources, bucketSet].sort()
    this.#update(move, partition, after)
  }

  /** Ignores a range that the log does not have. */
  addShared({ topicId, partition: index, ...span }: SharedRange): void {
    const partition = this.#state.storedTopicById(topicId)?.partitions[index]
    if (partition === undefined || span.nextOffset > partition.highWatermark) return
    const { topic } = partition
    const ranges = withSharedSpan(this.misplacedOf(partition), span, bucketSetOfTopic(topic.configs))
    this.#update(this.#moves.get(topicId) ?? this.#start(topic), partition, ranges)
  }

  #update(move: MutableMove, partition: PartitionState, ranges: MisplacedRanges): void {
    const { logStartOffset: nextOffset, logStartPosition: nextPosition } = partition
    const live = withoutSpan(ranges, { baseOffset: 0, basePosition: 0, nextOffset, nextPosition })
    if (live.length > 0) move.misplaced.set(partition.partition, live)
    else move.misplaced.delete(partition.partition)
    move.changedSeq = this.#state.seq
    move.changedAtMs = this.#state.timeMs
  }
}

const copyOf = (move: TopicMove): MutableMove => ({ ...move, misplaced: new Map(move.misplaced) })

export const liveSpanOf = (partition: PartitionState): OffsetSpan => ({
  baseOffset: partition.logStartOffset,
  nextOffset: partition.highWatermark,
  basePosition: partition.logStartPosition,
  nextPosition: partition.writtenBytes
})
