/** Writes the records of kept objects to a file, as one line of JSON each. Memory holds one object at a time. */
import { open } from "node:fs/promises"
import { Effect, Result, type Scope } from "effect"
import { type Uuid, uuidToBase64 } from "#core/model/uuid.ts"
import { SEQUENCES } from "#core/records/batch-header.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { type BatchReport, inspectSegment } from "#core/segment/segment-inspect.ts"
import { type KeptObject } from "#replication/recovery/kept-objects.ts"
import { type CommandFailed, failed, invalid } from "../../../process/command-failed.ts"
import { explainFileError } from "../../../process/files.ts"
import { readCopy } from "./reading.ts"
import { type Tally } from "./report.ts"

interface ExportFile {
  readonly append: (text: string) => Effect.Effect<void, CommandFailed>
  readonly sync: Effect.Effect<void, CommandFailed>
}

/** Fails if the file exists. Only its owner can read it, because no ACL applies to it. */
export const createExport = Effect.fnUntraced(function* (
  path: string
): Effect.fn.Return<ExportFile, CommandFailed, Scope.Scope> {
  const create = Effect.tryPromise({
    try: () => open(path, "wx", 0o600),
    catch: (error) => invalid(`--export: cannot create ${path}: ${explainFileError(error)}`)
  })
  const file = yield* Effect.acquireRelease(create, (opened) => Effect.promise(() => opened.close()))
  const write = (call: () => Promise<void>): Effect.Effect<void, CommandFailed> =>
    Effect.tryPromise({ try: call, catch: (error) => failed(`${path} is incomplete: ${explainFileError(error)}`) })
  return { append: (text) => write(() => file.appendFile(text)), sync: write(() => file.sync()) }
})

/** If no copy is valid, it exports the intact batches of the copy that has the most. */
export const exportObject = Effect.fnUntraced(function* (
  tally: Tally,
  object: KeptObject,
  file: ExportFile
): Effect.fn.Return<void, CommandFailed> {
  let best: Contents | undefined
  let problem: string | undefined
  for (const copy of object.copies) {
    const read = yield* Effect.result(Effect.map(readCopy(object.key, copy), contentsOf))
    problem = Result.isSuccess(read) ? read.success.problem : read.failure.message
    if (Result.isFailure(read)) continue
    if (problem === undefined || read.success.batches.length > (best?.batches.length ?? 0)) best = read.success
    if (problem === undefined) break
  }
  for (const batch of best?.batches ?? []) {
    if (batch.isControl || !tally.isSelected(batch.topicId)) continue
    const lines = Result.try(() => linesOf(tally, object, best!.bytes, batch))
    if (Result.isFailure(lines)) problem = `a batch is invalid: ${(lines.failure as Error).message}`
    else {
      yield* file.append(lines.success.join(""))
      tally.add(object, [{ ...batch, offsetCount: lines.success.length }])
    }
  }
  if (problem !== undefined) tally.addUnreadable(object, problem)
})

/** The topic and the partition are unknown if the footer is damaged. */
type PlacedBatch = BatchReport & { readonly topicId?: Uuid; readonly partition?: number }

interface Contents {
  readonly bytes: Buffer
  /** The batches whose checksums match. */
  readonly batches: ReadonlyArray<PlacedBatch>
  readonly problem: string | undefined
}

const contentsOf = (bytes: Buffer): Contents => {
  const { runs, batchesWithoutIndex, problems } = inspectSegment(bytes, { records: false })
  const placed = runs.flatMap(({ topicId, partition, batches }) =>
    batches.map((batch) => ({ ...batch, topicId, partition }))
  )
  const batches = [...placed, ...batchesWithoutIndex].filter(({ isCrcOk }) => isCrcOk)
  return { bytes, batches, problem: problems[0] && `it is damaged: ${problems[0]}` }
}

const linesOf = (tally: Tally, { reason }: KeptObject, bytes: Buffer, batch: PlacedBatch): ReadonlyArray<string> => {
  const { topicId, partition, producerId, producerEpoch, baseSequence, isTransactional } = batch
  const lines: Array<string> = []
  const cursor = new RecordCursor()
  cursor.open(bytes, batch.byteOffset)
  while (cursor.next()) {
    const record = {
      topic: tally.nameOf(topicId),
      topicId: topicId === undefined ? null : uuidToBase64(topicId),
      partition: partition ?? null,
      timestamp: cursor.timestamp,
      key: base64Of(cursor.key()),
      value: base64Of(cursor.value()),
      headers: cursor.headers().map(({ key, value }) => ({ key, value: base64Of(value) })),
      reason,
      producerId,
      producerEpoch,
      sequence: baseSequence < 0 ? -1 : (baseSequence + cursor.offsetDelta) % SEQUENCES,
      isTransactional
    }
    lines.push(`${JSON.stringify(record)}\n`)
  }
  return lines
}

const base64Of = (bytes: Buffer | null): string | null => bytes?.toString("base64") ?? null
