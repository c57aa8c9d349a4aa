/**
 * The part of the log state that tracks rewrites in progress [pure]. A "plan" describes one rewrite. The plan is
 * "sealed" when a quorum of buckets has its new segments (the "outputs"), and "swapped" when readers switch to them.
 * See `RewriteStep` in format.ts.
 *
 * Invariants:
 * - All unswapped plans for a partition have the same generation, and are swapped in the order in which they were
 *   planned. A plan's inputs are therefore the same for every region, no matter when the region reads them.
 * - A plan can be sealed only while a segment of the same age could still be committed. Until the plan is sealed, its
 *   outputs are too young to be deleted as orphans. Afterwards the log state or a segment list refers to them, as it
 *   does to committed segments.
 * - A plan can be opened and sealed only while its bucket set is that of its topics' placement.
 * - A sealed plan cannot be dropped. Any agent that writes the plan's index pages, however late, therefore writes the
 *   pages that the log specifies.
 */
import { passOf } from "#core/log/features/rewrites/compaction-pass.ts"
import { logLimits } from "#core/log/limits.ts"
import { type Uuid } from "#core/model/uuid.ts"
import {
  piecesOf,
  planField,
  type RewritePlan,
  type RewriteStep,
  sharePartition,
  spansOf,
  topicIdsOf,
  writtenField,
  type WrittenOutput
} from "./format.ts"
import { SEGMENT_HEADER_BYTES } from "#core/segment/segment-format.ts"
import { type PartitionLog } from "#core/log/state/partition-log.ts"
import { isNextSpan, type RewritePiece } from "#core/log/state/generations.ts"
import { isMisplaced, type TopicMoves } from "../placement/topic-moves.ts"
import { hasFeature } from "#core/log/format/format-level.ts"
import { PARTITION_FIELDS, partitionKeyOf } from "#core/log/format/partition.ts"
import { type RunRef, type SegmentRef } from "#core/log/format/run-ref.ts"
import { type PartitionState, type TopicState } from "#core/log/state/topic-state.ts"
import { list, number, record, text, uuid, type ValueOf } from "#core/log/format/field.ts"
import { blockOffsetsField } from "#core/log/format/batch-bytes.ts"

const buckets = list("buckets", 1, text("bucket"))

/** A rewrite whose new segments have not yet replaced the old ones. The object is replaced, never modified. */
const openField = record({
  planId: uuid("plan id"),
  plan: planField,
  /** The buckets that have stored all outputs. */
  buckets,
  /** The descriptions of the new segments. The list is empty until the first bucket has stored these segments. */
  written: writtenField,
  /** The seq of the entry that sealed the plan, or 0 if it is not sealed. */
  sealedSeq: number("seq of a seal")
})
export type OpenRewrite = ValueOf<typeof openField>

/** Pages of these generations that end at or below `offset` are permanently superseded. */
const hiddenField = record({
  ...PARTITION_FIELDS,
  generations: list("hidden generations", 1, number("generation")),
  offset: number("end of hidden pages")
})
export type HiddenPages = ValueOf<typeof hiddenField>

const unlistedField = record<Omit<SegmentRef, "inlineBytes">>({
  segmentId: uuid("output's id"),
  seq: number("output's seq"),
  createdAtMs: number("output's creation time"),
  bucketSet: text("bucket set"),
  ackedBuckets: buckets,
  segmentBytes: number("segment bytes"),
  blockOffsets: blockOffsetsField,
  appendTimeMs: number("append time")
})

export const rewritesField = record({
  /** The plans that are not swapped yet, in the order in which they were planned. */
  open: list("open rewrites", 16, openField),
  /** The swapped plans whose old pages have not been deleted yet. */
  swapped: list(
    "swapped rewrites",
    17,
    record({ planId: uuid("plan id"), hidden: list("hidden pages", 19, hiddenField) })
  ),
  /**
   * The new segments of rewrites that were sealed after the last flushed entry. These segments are not in a segment
   * list yet.
   */
  unlisted: list("unlisted outputs", 16, unlistedField)
})
export type RewritesImage = ValueOf<typeof rewritesField>

export interface RewritesState {
  /** The rewrites in progress. The object is replaced, never modified. */
  rewrites: RewritesImage
}

export const NO_REWRITES: RewritesImage = { open: [], swapped: [], unlisted: [] }

/** The part of the log state that rewrites depend on. */
export interface RewrittenState<Partition extends PartitionState = PartitionState> {
  readonly seq: number
  readonly formatLevel: number
  readonly segments: { readonly forgottenMs: number }
  readonly snapshots: { readonly includes: (topicId: Uuid) => boolean }
  readonly storedTopicById: (
    topicId: Uuid
  ) => (Pick<TopicState, "configs"> & { readonly partitions: ReadonlyArray<Partition> }) | undefined
}

/** Returns the new segments of sealed rewrites that are not yet in an index page, or not yet in a segment list. */
export const segmentsOfRewrites = ({ open, unlisted }: RewritesImage): ReadonlyArray<SegmentRef> => [
  ...unlisted,
  ...open.flatMap(outputsOf)
]

/** Removes the outputs that are now in segment lists, because the entries up to this seq have been flushed. */
export const withoutListed = (rewrites: RewritesImage, throughSeq: number): RewritesImage =>
  rewrites.unlisted.length === 0
    ? rewrites
    : { ...rewrites, unlisted: rewrites.unlisted.filter(({ seq }) => seq > throughSeq) }

/** Returns the plan's output segments. There are none until the plan is sealed. */
export const outputsOf = ({ plan, buckets, written, sealedSeq }: OpenRewrite): ReadonlyArray<SegmentRef> =>
  sealedSeq === 0
    ? []
    : written.map(({ segmentBytes, blockOffsets, appendTimeMs }, index) => ({
        segmentId: plan.outputs[index]!.segmentId,
        seq: sealedSeq,
        createdAtMs: plan.createdAtMs,
        bucketSet: plan.bucketSet,
        ackedBuckets: buckets,
        segmentBytes,
        blockOffsets,
        appendTimeMs
      }))

/** Returns the new runs of a sealed plan, by partition (see `partitionKeyOf`). */
export const runsOfRewrite = (rewrite: OpenRewrite): ReadonlyMap<string, ReadonlyArray<RunRef>> => {
  const { joined } = rewrite.plan
  if (joined !== undefined) return new Map(joined.map((piece) => [partitionKeyOf(piece), piece.runs]))
  const runs = new Map<string, Array<RunRef>>()
  for (const [output, segment] of outputsOf(rewrite).entries()) {
    let byteOffset = SEGMENT_HEADER_BYTES
    for (const [index, piece] of rewrite.plan.outputs[output]!.pieces.entries()) {
      const { baseOffset, nextOffset } = piece
      const written = rewrite.written[output]!.runs[index]!
      const ofPartition = runs.getOrInsert(partitionKeyOf(piece), [])
      const place = { segment, byteOffset, baseOffset, nextOffset }
      ofPartition.push({ ...written, ...place, timestampType: "create", excluded: [], isCopied: true })
      byteOffset += written.byteLength
    }
  }
  return runs
}

/**
 * `due` means that the step can be applied, and `repeated` that it already has been. `differs` means that the step's
 * bucket and an earlier bucket stored different bytes. See `RewriteResult` for the other values.
 */
export type StepStanding = "due" | "repeated" | "differs" | "later" | "refused"

/**
 * Determines whether a step can be applied. `rewrites` may include steps that the log state has not applied yet, except
 * `swapped` steps.
 */
export const standingOf = (state: RewrittenState, rewrites: RewritesImage, step: RewriteStep): StepStanding => {
  const rewrite = rewrites.open.find(({ planId }) => planId === step.planId)
  const isSwapped = rewrites.swapped.some(({ planId }) => planId === step.planId)
  if (isSwapped) return step.name === "ended" ? "due" : step.name === "swapped" ? "repeated" : "refused"
  if (step.name === "planned") return rewrite === undefined ? standingOfPlan(state, rewrites, step.plan) : "repeated"
  if (rewrite === undefined) return "refused"
  const isSealed = rewrite.sealedSeq > 0
  switch (step.name) {
    case "written":
      if (isSealed || !isOfPlan(rewrite.plan, step.outputs)) return "refused"
      if (rewrite.buckets.length > 0 && !areSame(rewrite.written, step.outputs)) return "differs"
      return rewrite.buckets.includes(step.bucket) ? "repeated" : "due"
    case "sealed":
      return isSealed ? "repeated" : standingOfSeal(state, rewrites, rewrite)
    case "swapped":
      return isSealed ? "due" : "refused"
    case "ended":
      return "refused"
    case "dropped":
      return isSealed ? "refused" : "due"
  }
}

const partitionOf = <Partition extends PartitionState>(
  state: RewrittenState<Partition>,
  { topicId, partition }: RewritePiece
): Partition | undefined => state.storedTopicById(topicId)?.partitions[partition]

/** Returns whether the plan's bucket set is that of the current placement of all its topics. */
export const followsPlacement = (state: Pick<RewrittenState, "storedTopicById">, plan: RewritePlan): boolean =>
  topicIdsOf(plan).every((topicId) => {
    const topic = state.storedTopicById(topicId)
    return topic === undefined || !isMisplaced(plan.bucketSet, topic.configs)
  })

/** Compaction removes records, so it must not touch the topics of a snapshot. Other rewrites keep all records. */
const compactsSnapshot = ({ snapshots }: RewrittenState, plan: RewritePlan): boolean =>
  plan.kind === "compact" && piecesOf(plan).some(({ topicId }) => snapshots.includes(topicId))

const standingOfPlan = (state: RewrittenState, { open, swapped }: RewritesImage, plan: RewritePlan): StepStanding => {
  if (compactsSnapshot(state, plan)) return "refused"
  if (plan.createdAtMs <= state.segments.forgottenMs || !followsPlacement(state, plan)) return "refused"
  if (open.length >= logLimits.rewritesOpenMax || swapped.length >= logLimits.rewritesSwappedMax) return "later"
  const earlier = open.flatMap((rewrite) => (sharePartition(rewrite.plan, plan) ? spansOf(rewrite.plan) : []))
  for (const [key, span] of spansOf(plan)) {
    const partition = partitionOf(state, span)
    if (partition === undefined || span.nextOffset > partition.residentOffset) return "refused"
    const before = earlier.findLast((spans) => spans.has(key))?.get(key)
    const isNext =
      before === undefined
        ? isNextSpan(partition, span)
        : before.generation === span.generation && before.nextOffset === span.baseOffset
    if (!isNext) return "refused"
  }
  return "due"
}

const standingOfSeal = (state: RewrittenState, { open }: RewritesImage, rewrite: OpenRewrite): StepStanding => {
  if (compactsSnapshot(state, rewrite.plan)) return "refused"
  if (rewrite.plan.createdAtMs <= state.segments.forgottenMs) return "refused"
  if (!followsPlacement(state, rewrite.plan)) return "refused"
  if (open.slice(0, open.indexOf(rewrite)).some(({ plan }) => sharePartition(plan, rewrite.plan))) return "later"
  for (const span of spansOf(rewrite.plan).values()) {
    const partition = partitionOf(state, span)
    // The span no longer continues its generation. This happens if the preceding plan was dropped.
    if (partition !== undefined && !isNextSpan(partition, span)) return "refused"
  }
  return rewrite.buckets.length === 0 && rewrite.plan.joined === undefined ? "later" : "due"
}

const isOfPlan = ({ outputs }: RewritePlan, written: ReadonlyArray<WrittenOutput>): boolean =>
  written.length === outputs.length && written.every(({ runs }, index) => runs.length === outputs[index]!.pieces.length)

const numbersOf = ({ segmentBytes, appendTimeMs, blockOffsets, runs }: WrittenOutput): string =>
  [segmentBytes, appendTimeMs, blockOffsets, runs.map((run) => [run.byteLength, run.crc, run.maxTimestampMs])].join(" ")

const areSame = (left: ReadonlyArray<WrittenOutput>, right: ReadonlyArray<WrittenOutput>): boolean =>
  left.every((output, index) => numbersOf(output) === numbersOf(right[index]!))

/**
 * Returns the rewrites after entry `seq` has applied a step whose standing is `due`. For a `swapped` step, this
 * function only removes the open plan, and `applyStep` makes the other changes.
 */
const withStep = (rewrites: RewritesImage, step: RewriteStep, seq: number): RewritesImage => {
  const { open, swapped, unlisted } = rewrites
  const { planId } = step
  const rewrite = open.find((each) => each.planId === planId)
  const changed = (later: OpenRewrite): RewritesImage => ({
    ...rewrites,
    open: open.with(open.indexOf(rewrite!), later)
  })
  switch (step.name) {
    case "planned":
      return { ...rewrites, open: [...open, { planId, plan: step.plan, buckets: [], written: [], sealedSeq: 0 }] }
    case "written":
      return changed({ ...rewrite!, buckets: [...rewrite!.buckets, step.bucket], written: step.outputs })
    case "sealed": {
      const sealed = { ...rewrite!, sealedSeq: seq }
      return { ...changed(sealed), unlisted: [...unlisted, ...outputsOf(sealed)] }
    }
    default:
      return {
        open: open.filter((each) => each !== rewrite),
        swapped: swapped.filter((each) => each.planId !== planId),
        unlisted
      }
  }
}

/** Applies a step whose standing is `due`. A swap also modifies the partitions. */
export const applyStep = (
  state: RewrittenState<PartitionLog> & { readonly moves: TopicMoves },
  rewrites: RewritesImage,
  step: RewriteStep
): RewritesImage => {
  const later = withStep(rewrites, step, state.seq)
  if (step.name !== "swapped") return later
  const rewrite = rewrites.open.find(({ planId }) => planId === step.planId)!
  const runs = runsOfRewrite(rewrite)
  const hidden: Array<HiddenPages> = []
  for (const [key, span] of spansOf(rewrite.plan)) {
    const partition = partitionOf(state, span)
    if (partition === undefined) continue
    const lower = partition.rewrittenRanges.map(({ generation }) => generation).filter((each) => each < span.generation)
    const { topicId, nextOffset: offset } = span
    hidden.push({ topicId, partition: span.partition, generations: [...lower, 0], offset })
    partition.swap(span, runs.get(key)!, rewrite.plan.parameters)
    if (rewrite.plan.kind !== "compact" || !hasFeature(state, "transactions")) continue
    partition.noteCleaned(Math.min(span.nextOffset, passOf(rewrite.plan.parameters).endOffset))
  }
  state.moves.noteSwapped(rewrite.plan)
  return { ...later, swapped: [...later.swapped, { planId: step.planId, hidden }] }
}

/** Tracks the rewrite steps within one entry (state/base-overlay.ts). */
export class RewritesOverlay {
  private readonly state: RewrittenState
  private rewrites: RewritesImage
  /** The plans that this entry swaps. */
  readonly swapped: Array<OpenRewrite> = []

  constructor(state: RewrittenState, rewrites: RewritesImage) {
    this.state = state
    this.rewrites = rewrites
  }

  get open(): ReadonlyArray<OpenRewrite> {
    return this.rewrites.open
  }

  /** Applies the step if its standing is `due`. */
  take(step: RewriteStep): StepStanding {
    const standing = this.dependsOnSwap(step) ? "later" : standingOf(this.state, this.rewrites, step)
    if (standing !== "due") return standing
    if (step.name === "swapped") this.swapped.push(this.openOf(step)!)
    this.rewrites = withStep(this.rewrites, step, this.state.seq + 1)
    return standing
  }

  /**
   * A swap changes its partitions' rewritten ranges, which the overlay does not track. A step that depends on those
   * ranges must therefore wait for the next entry.
   */
  private dependsOnSwap(step: RewriteStep): boolean {
    const plan = step.name === "planned" ? step.plan : step.name === "sealed" ? this.openOf(step)?.plan : undefined
    return this.swapped.some(
      (swapped) => swapped.planId === step.planId || (plan !== undefined && sharePartition(swapped.plan, plan))
    )
  }

  private openOf({ planId }: RewriteStep): OpenRewrite | undefined {
    return this.rewrites.open.find((rewrite) => rewrite.planId === planId)
  }
}
