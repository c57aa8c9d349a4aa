/**
 * Encodes the steps of a rewrite [pure]. These bytes are stored in entries and checkpoints. Every step starts with its
 * number and the plan id. Only `planned` and `written` have further fields.
 */
import { RUN_BYTES_MIN, RunReader, RunWriter } from "#core/log/format/run-codec.ts"
import { type RunRef } from "#core/log/format/run-ref.ts"
import { blockOffsetsField } from "#core/log/format/batch-bytes.ts"
import { type Field, list, number, oneOf, record, signed, text, uuid } from "#core/log/format/field.ts"
import {
  type JoinedPiece,
  REWRITE_KINDS,
  type RewritePlan,
  type RewriteStep,
  type WrittenOutput,
  type WrittenRun
} from "./format.ts"
import { parametersField, type RewritePiece } from "#core/log/state/generations.ts"
import { PARTITION_FIELDS } from "#core/log/format/partition.ts"

const pieceField = record<RewritePiece>({
  ...PARTITION_FIELDS,
  generation: number("generation"),
  baseOffset: number("piece's base offset"),
  nextOffset: number("piece's next offset"),
  inputBytes: number("input bytes"),
  position: number("piece's byte position")
})

const outputsPlanField = record<Omit<RewritePlan, "joined">>({
  kind: oneOf("kind of rewrite", REWRITE_KINDS),
  createdAtMs: number("plan's time"),
  bucketSet: text("bucket set"),
  parameters: parametersField,
  outputs: list("outputs", 17, record({ segmentId: uuid("output's id"), pieces: list("pieces", 22, pieceField) }))
})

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

export const writtenField: Field<ReadonlyArray<WrittenOutput>> = list(
  "written outputs",
  4,
  record({
    segmentBytes: number("segment bytes"),
    appendTimeMs: number("append time"),
    blockOffsets: blockOffsetsField,
    runs: list(
      "written runs",
      6,
      record<WrittenRun>({
        byteLength: number("run's byte length"),
        crc: { write: (writer, crc) => writer.u32(crc), read: (reader) => reader.u32("run's crc") },
        maxTimestampMs: signed("run's max timestamp")
      })
    )
  })
)

const stepName = oneOf("step", ["planned", "written", "sealed", "swapped", "ended", "dropped"] as const)

export const stepField: Field<RewriteStep> = {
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
