/**
 * Notes the offsets that the mirror writes to its source, so that any agent can recognize a delayed one
 * (core/log/features/offset-writes).
 *
 * Invariant: a write is listed before it is sent, and until a read of the source shows that it has overwritten nothing.
 */
import { Effect } from "effect"
import { chunksOf } from "effect/Array"
import {
  type GroupPartition,
  type ListedWrite,
  type OffsetWrite,
  type WriteStep
} from "#core/log/features/offset-writes/offset-writes.ts"
import { writeBytesMax } from "#core/log/features/offset-writes/feature.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure } from "../mirror-error.ts"
import { type MirrorServices } from "../mirror-services.ts"

/**
 * The last log entry that this agent had applied (core/model/copied-offset.ts), and the database's time, before it read the
 * source. The offsets that it has read include all commits up to that time.
 */
export interface SourceRead {
  readonly readAtSeq: number
  readonly readAtMs: number
}

export const writeOf = (
  { groupId, topicId, partition }: GroupPartition,
  sourceOffset: number,
  writeId: Uuid
): OffsetWrite => ({ groupId, topicId, partition, writeId, sourceOffset })

export const noteWrites = Effect.fnUntraced(function* (
  { log }: Pick<MirrorServices, "log">,
  step: WriteStep,
  writes: ReadonlyArray<OffsetWrite>
): Effect.fn.Return<void, Failure> {
  const { mirrorOffsetsMarkedAtOnce, mirrorCommandBytesMax, mirrorCommandsAtOnce } = mirrorLimits
  const bytesMax = writes.reduce((most, write) => Math.max(most, writeBytesMax(write)), 1)
  const count = Math.min(mirrorOffsetsMarkedAtOnce, Math.floor(mirrorCommandBytesMax / bytesMax))
  const submit = (some: ReadonlyArray<OffsetWrite>) => log.submit({ kind: "note-offset-writes", step, writes: some })
  yield* Effect.forEach(chunksOf(writes, count), submit, { concurrency: mirrorCommandsAtOnce, discard: true })
})

/** Returns whether the source cannot store the write after this read. */
export const isSettled = ({ storedSeq, listedAtMs }: ListedWrite, { readAtSeq, readAtMs }: SourceRead): boolean =>
  storedSeq === undefined ? listedAtMs + mirrorLimits.mirrorUnconfirmedCommitMs <= readAtMs : storedSeq <= readAtSeq
