/**
 * Reads kept objects from whichever bucket has a valid copy, to count their records or to export them as one line of JSON
 * each. Memory holds one object at a time.
 */
import { Effect, Result, type Scope } from "effect"
import { open } from "node:fs/promises"
import { type Uuid, uuidToBase64 } from "#core/model/uuid.ts"
import { type ByteRange, type ObjectStoreError } from "#core/ports/object-store.ts"
import { SEQUENCES } from "#core/records/batch-header.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { decodeFooter, SEGMENT_TRAILER_BYTES, type SegmentIndex } from "#core/segment/segment-format.ts"
import { type BatchReport, inspectSegment } from "#core/segment/segment-inspect.ts"
import { readTimeoutMsOf } from "#replication/copies/copy-engine.ts"
import { withRetries } from "#replication/copies/present.ts"
import { within } from "#replication/quorum/timeouts.ts"
import { type KeptObject } from "#replication/recovery/kept-objects.ts"
import { type CommandFailed, failed, invalid } from "../../../process/command-failed.ts"
import { explainFileError } from "../../../process/files.ts"
import { type Tally } from "./report.ts"

type Copy = KeptObject["copies"][number]

const readCopy = (key: string, { bucket, bytes }: Copy, range?: ByteRange): Effect.Effect<Buffer, ObjectStoreError> => {
  const get = within(bucket, key, "get", readTimeoutMsOf(bytes), bucket.store.get(key, range))
  return Effect.map(withRetries(get), (read) => read.bytes)
}

export const countFooter = Effect.fnUntraced(function* (tally: Tally, object: KeptObject): Effect.fn.Return<void> {
  const problems: Array<string> = []
  for (const copy of object.copies) {
    const index = yield* Effect.result(readIndex(object.key, copy))
    if (Result.isSuccess(index)) return tally.add(object, index.success.runs)
    problems.push(index.failure.message)
  }
  tally.addUnreadable(object, problems[0]!)
})

/** Reads only the trailer and the footer, so that no pinned record leaves its region. */
const readIndex = Effect.fnUntraced(function* (key: string, copy: Copy): Effect.fn.Return<SegmentIndex, Error> {
  const decodeLast = (last: number) =>
    Effect.flatMap(readCopy(key, copy, { last }), (tail) =>
      Effect.try({
        try: () => decodeFooter(tail, copy.bytes),
        catch: (error) => new Error(`it is damaged: ${(error as Error).message}`)
      })
    )
  const trailer = yield* decodeLast(SEGMENT_TRAILER_BYTES)
  const footer = trailer.kind === "index" ? trailer : yield* decodeLast(copy.bytes - trailer.offset)
  return footer.kind === "index" ? footer.index : yield* Effect.fail(new Error("its footer is incomplete"))
})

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
  let best: ReturnType<typeof contentsOf> | undefined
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

/** Returns the batches whose checksums match. */
const contentsOf = (bytes: Buffer) => {
  const { runs, batchesWithoutIndex, problems } = inspectSegment(bytes, { records: false })
  const placed = runs.flatMap(({ topicId, partition, batches }) =>
    batches.map((batch) => ({ ...batch, topicId, partition }))
  )
  const batches: ReadonlyArray<PlacedBatch> = [...placed, ...batchesWithoutIndex].filter(({ isCrcOk }) => isCrcOk)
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
