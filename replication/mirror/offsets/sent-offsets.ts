/**
 * Notes the offsets that the mirror writes to its source, so that any agent can recognize a delayed one
 * (core/log/features/offset-writes). Below format level 6, only the controller remembers its own writes.
 *
 * Invariant: a write is listed before it is sent, and until a read of the source shows that it has overwritten nothing.
 */
import { Effect } from "effect"
import { chunksOf } from "effect/Array"
import {
  type GroupPartition,
  type ListedWrite,
  OFFSET_WRITES_FORMAT,
  type OffsetWrite,
  type OffsetWrites,
  type WriteStep
} from "#core/log/features/offset-writes/offset-writes.ts"
import { writeBytesMax } from "#core/log/features/offset-writes/feature.ts"
import { hasFeature } from "#core/log/format/format-level.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure } from "../mirror-error.ts"
import { type MirrorServices } from "../mirror-services.ts"

export interface OffsetWriter extends Pick<MirrorServices, "log"> {
  /** The controller's list for the format levels at which the log has none. */
  readonly ownWrites?: OffsetWrites
}

/** The log's position and the database's time before the source was read. */
export interface SourceRead {
  readonly readAtSeq: number
  readonly readAtMs: number
}

/** Includes the controller's writes from before the cluster reached level 6. */
export const listedWritesOf = ({ log: { state }, ownWrites }: OffsetWriter): Pick<OffsetWrites, "at" | "has"> => ({
  at: (place) => [...(ownWrites?.at(place) ?? []), ...state.offsetWrites.at(place)],
  has: (place, sourceOffset) =>
    ownWrites?.has(place, sourceOffset) === true || state.offsetWrites.has(place, sourceOffset)
})

export const writeOf = (
  { groupId, topicId, partition }: GroupPartition,
  sourceOffset: number,
  writeId: Uuid
): OffsetWrite => ({ groupId, topicId, partition, writeId, sourceOffset })

export const noteWrites = Effect.fnUntraced(function* (
  { log, ownWrites }: OffsetWriter,
  step: WriteStep,
  writes: ReadonlyArray<OffsetWrite>
): Effect.fn.Return<void, Failure> {
  const isInLog = hasFeature(log.state, OFFSET_WRITES_FORMAT)
  // A read that has already begun has the log's current position, and must not count as later than a response.
  const seq = log.state.seq + (step === "stored" ? 1 : 0)
  if (!isInLog || step === "ended") ownWrites?.apply({ step, writes, atMs: log.databaseMs() }, seq)
  if (!isInLog) return
  const bytesMax = writes.reduce((most, write) => Math.max(most, writeBytesMax(write)), 1)
  const count = Math.min(
    mirrorLimits.mirrorOffsetsMarkedAtOnce,
    Math.floor(mirrorLimits.mirrorCommandBytesMax / bytesMax)
  )
  yield* Effect.forEach(
    chunksOf(writes, count),
    (some) => log.submit({ kind: "note-offset-writes", step, writes: some }),
    {
      concurrency: mirrorLimits.mirrorCommandsAtOnce,
      discard: true
    }
  )
})

/** Returns whether the source cannot store the write after this read. */
export const isSettled = ({ storedSeq, listedAtMs }: ListedWrite, { readAtSeq, readAtMs }: SourceRead): boolean =>
  storedSeq === undefined ? listedAtMs + mirrorLimits.mirrorUnconfirmedCommitMs <= readAtMs : storedSeq <= readAtSeq
