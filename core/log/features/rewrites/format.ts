/**
 * A rewrite copies stored records into new segments, which then replace the old ones [pure]. Merging, compaction and
 * moves are rewrites (docs/internals/decisions/0031). A "plan" describes one rewrite: the records that it copies, and
 * its new segments, which are called "outputs". All steps of a rewrite use the same command kind and the same effect
 * kind.
 */
import { blockOffsetsField } from "#core/log/format/batch-bytes.ts"
import {
  type Field,
  list,
  number,
  oneOf,
  record,
  signed,
  text,
  uint32,
  uuid,
  type ValueOf
} from "#core/log/format/field.ts"
import { type RunRef } from "#core/log/format/run-ref.ts"
import { type Uuid, versionOf, withVersion } from "#core/model/uuid.ts"
import { partitionKeyOf } from "#core/log/format/partition.ts"
import { parametersField, pieceField, type RewritePiece } from "#core/log/state/generations.ts"
import { memoized } from "#core/model/collections/memoized.ts"
import { RUN_BYTES_MIN, RunReader, RunWriter } from "#core/log/format/run-codec.ts"
import { type Tagged, type Verdict } from "#core/log/format/kinds.ts"

const outputField = record({
  segmentId: uuid("output's id"),
  /** The pieces, in the order of the segment's runs. */
  pieces: list("pieces", 22, pieceField)
})
export type PlannedOutput = ValueOf<typeof outputField>

/**
 * Runs that stay in their segments and only get new index pages. The rewrite plan lists the runs, so that the new pages
 * can be derived from the log alone.
 */
export interface JoinedPiece extends RewritePiece {
  readonly runs: ReadonlyArray<RunRef>
}

/** A kind is stored as its index. `move` requires format level 5. */
export const REWRITE_KINDS = ["merge", "compact", "move"] as const

const outputsPlanField = record({
  kind: oneOf("kind of rewrite", REWRITE_KINDS),
  /** The creation time of all of the plan's outputs. */
  createdAtMs: number("plan's time"),
  /** The bucket set of the outputs. The inputs may be in other sets. */
  bucketSet: text("bucket set"),
  /** Parameters whose meaning depends on `kind`. They are stored in the rewritten ranges that the plan extends. */
  parameters: parametersField,
  /** The segments that the plan writes. The pieces of one partition are contiguous and have the same generation. */
  outputs: list("outputs", 17, outputField)
})

export interface RewritePlan extends ValueOf<typeof outputsPlanField> {
  /** Set only for a "join", which is a merge without outputs. A join does not involve any bucket. */
  readonly joined?: ReadonlyArray<JoinedPiece>
}

const joinedField = list<JoinedPiece>("joined pieces", 23, {
  write: (writer, piece, topicIds) => {
    pieceField.write(writer, piece, topicIds)
    writer.varint(piece.runs.length)
    const runWriter = new RunWriter(writer)
    for (const run of piece.runs) runWriter.run(run)
  },
  read: (reader, topicIds) => {
    const piece = pieceField.read(reader, topicIds)
    const runReader = new RunReader(reader)
    const runs: Array<RunRef> = []
    for (let left = reader.count("joined runs", RUN_BYTES_MIN); left > 0; left -= 1) {
      runs.push(runReader.run(runs.at(-1)?.nextOffset ?? piece.baseOffset))
    }
    return { ...piece, runs }
  }
})

export const planField: Field<RewritePlan> = {
  write: (writer, plan, topicIds) => {
    outputsPlanField.write(writer, plan, topicIds)
    if (plan.outputs.length === 0) joinedField.write(writer, plan.joined ?? [], topicIds)
  },
  read: (reader, topicIds) => {
    const plan = outputsPlanField.read(reader, topicIds)
    return plan.outputs.length > 0 ? plan : { ...plan, joined: joinedField.read(reader, topicIds) }
  }
}

const writtenRunField = record({
  byteLength: number("run's byte length"),
  crc: uint32("run's crc"),
  maxTimestampMs: signed("run's max timestamp")
})

export const writtenOutputField = record({
  segmentBytes: number("segment bytes"),
  /** The latest append time among the segments whose records were copied into this output. */
  appendTimeMs: number("append time"),
  blockOffsets: blockOffsetsField,
  /** One run for each piece. */
  runs: list("written runs", 6, writtenRunField)
})
export type WrittenOutput = ValueOf<typeof writtenOutputField>

export const writtenField = list("written outputs", 4, writtenOutputField)

export type RewriteStep = { readonly planId: Uuid } & (
  | { readonly name: "planned"; readonly plan: RewritePlan }
  /** The given bucket has stored all of the plan's new segments. */
  | { readonly name: "written"; readonly bucket: string; readonly outputs: ReadonlyArray<WrittenOutput> }
  /**
   * A quorum of buckets has stored the plan's new segments. The plan can no longer be abandoned, and the log determines
   * the contents of its index pages.
   */
  | { readonly name: "sealed" }
  /** The plan's index pages have been written, and readers now use the plan's new segments. */
  | { readonly name: "swapped" }
  /** The index pages that the plan superseded have been deleted. */
  | { readonly name: "ended" }
  /** The plan was abandoned before it was sealed. Its new segments become orphans. */
  | { readonly name: "dropped" }
)

const stepName = oneOf("step", ["planned", "written", "sealed", "swapped", "ended", "dropped"] as const)

/**
 * Encodes the steps of a rewrite. These bytes are stored in entries and checkpoints. Every step starts with its number
 * and the plan id. Only `planned` and `written` have further fields.
 */
const stepField: Field<RewriteStep> = {
  write: (writer, step, topicIds) => {
    stepName.write(writer, step.name, topicIds)
    writer.uuid(step.planId)
    if (step.name === "planned") planField.write(writer, step.plan, topicIds)
    if (step.name !== "written") return
    writer.string(step.bucket)
    writtenField.write(writer, step.outputs, topicIds)
  },
  read: (reader, topicIds) => {
    const name = stepName.read(reader, topicIds)
    const planId = reader.uuid("plan id")
    if (name === "planned") return { name, planId, plan: planField.read(reader, topicIds) }
    if (name !== "written") return { name, planId }
    return { name, planId, bucket: reader.string("bucket"), outputs: writtenField.read(reader, topicIds) }
  }
}

/** Records one step of a rewrite. It is safe to repeat. Requires format level 4. */
export const rewriteField = record({ step: stepField })
export type Rewrite = Tagged<"rewrite", typeof rewriteField>

/** Records one step of a rewrite. */
export type RewriteStepped = Tagged<"rewrite-stepped", typeof rewriteField>

export const REWRITE_RESULTS = ["done", "later", "refused", "differs"] as const

/**
 * `later` means that the step may become possible after other steps. `refused` means that the step will never be
 * possible, or that the plan has finished. `differs` means that two buckets stored different bytes for the same
 * output, so the plan is dropped.
 */
export type RewriteResult = Verdict<(typeof REWRITE_RESULTS)[number]>

export const piecesOf = ({ outputs, joined }: RewritePlan): ReadonlyArray<RewritePiece> =>
  joined ?? outputs.flatMap(({ pieces }) => pieces)

/** What is derived from a plan's pieces. A plan is immutable, and is consulted at every step of every other plan. */
interface PlanSpans {
  readonly spans: ReadonlyMap<string, RewritePiece>
  readonly topicIds: ReadonlyArray<Uuid>
  /** The lowest and the highest partition. */
  readonly first: RewritePiece
  readonly last: RewritePiece
}

const derivedOf = memoized((plan: RewritePlan): PlanSpans => {
  const pieces = piecesOf(plan)
  const spans = new Map<string, RewritePiece>()
  let [first, last] = [pieces[0]!, pieces[0]!]
  for (const piece of pieces) {
    const key = partitionKeyOf(piece)
    const before = spans.get(key)
    spans.set(
      key,
      before ? { ...piece, baseOffset: before.baseOffset, inputBytes: before.inputBytes + piece.inputBytes } : piece
    )
    if (comparePartitions(piece, first) < 0) first = piece
    if (comparePartitions(piece, last) > 0) last = piece
  }
  return { spans, topicIds: [...new Set(pieces.map(({ topicId }) => topicId))], first, last }
})

/** Orders partitions as a segment orders its runs. */
export const comparePartitions = (left: RewritePiece, right: RewritePiece): number =>
  left.topicId === right.topicId ? left.partition - right.partition : left.topicId < right.topicId ? -1 : 1

/** Combines the pieces of each partition into a single piece. */
export const spansOf = (plan: RewritePlan): ReadonlyMap<string, RewritePiece> => derivedOf(plan).spans

export const topicIdsOf = (plan: RewritePlan): ReadonlyArray<Uuid> => derivedOf(plan).topicIds

/** Returns whether two plans have a partition in common. */
export const sharePartition = (one: RewritePlan, other: RewritePlan): boolean => {
  const [left, right] = [derivedOf(one), derivedOf(other)]
  if (comparePartitions(left.last, right.first) < 0 || comparePartitions(right.last, left.first) < 0) return false
  return left.spans.keys().some((key) => right.spans.has(key))
}

/**
 * Returns the segment id for an output of a rewrite. Outputs have version 8 UUIDs and other segments have version 4
 * UUIDs, so the object key alone shows whether a rewrite wrote a segment.
 */
export const outputIdOf = (random: Uuid): Uuid => withVersion(random, "8")

export const isOutputId = (segmentId: Uuid): boolean => versionOf(segmentId) === "8"
