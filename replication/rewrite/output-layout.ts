/**
 * Assigns the pieces of a rewrite plan to its output segments [pure]. A piece is an offset range of one partition that
 * becomes one run.
 *
 * A segment can only be deleted as a whole. Pieces therefore share a segment only if they are likely to expire at the
 * same time: pieces of one topic, or of small topics with the same retention. Small pieces, which will be merged again,
 * do not share a segment with large ones.
 */
import { effectiveTopicConfig } from "#core/config/topic-config.ts"
import { comparePartitions } from "#core/log/features/rewrites/format.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { groupsWithin } from "#core/model/collections/sized-groups.ts"
import { rewriteLimits } from "./limits.ts"
import { partitionKeyOf } from "#core/log/format/partition.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { type RewritePiece } from "#core/log/state/generations.ts"

/**
 * Returns the pieces of each output, sorted by topic id and partition like the runs of a segment. The pieces of one
 * partition keep their order across outputs.
 */
export const layOut = (
  state: Pick<LogState, "configsOf">,
  pieces: ReadonlyArray<RewritePiece>
): ReadonlyArray<ReadonlyArray<RewritePiece>> => {
  const sorted = pieces.toSorted((left, right) => comparePartitions(left, right) || left.baseOffset - right.baseOffset)
  const topicBytes = bytesBy(sorted, ({ topicId }) => topicId)
  const partitionBytes = bytesBy(sorted, partitionKeyOf)
  const topicClasses = new Map(
    Array.from(topicBytes, ([topicId, bytes]) => [topicId, topicClassOf(state, topicId, bytes)])
  )
  const classOf = (piece: RewritePiece): string => {
    const isSmall = partitionBytes.get(partitionKeyOf(piece))! < rewriteLimits.mergeSmallRunBytes
    return `${isSmall} ${topicClasses.get(piece.topicId)}`
  }
  return [...Map.groupBy(sorted, classOf).values()].flatMap(cutIntoOutputs)
}

const topicClassOf = (state: Pick<LogState, "configsOf">, topicId: string, bytes: number): string => {
  const configs = state.configsOf({ type: "topic", name: topicId })
  const { isCompacted, isDeletedFrom, retentionMs, retentionBytes } = effectiveTopicConfig(
    configs,
    state.configsOf(ALL_BROKERS)
  )
  const isAlone = retentionBytes >= 0 || bytes >= rewriteLimits.rewriteOwnOutputBytes
  return isAlone ? topicId : `${isCompacted} ${isDeletedFrom} ${retentionMs}`
}

const bytesBy = (
  pieces: ReadonlyArray<RewritePiece>,
  keyOf: (piece: RewritePiece) => string
): ReadonlyMap<string, number> => {
  const bytes = new Map<string, number>()
  for (const piece of pieces) bytes.set(keyOf(piece), (bytes.get(keyOf(piece)) ?? 0) + piece.inputBytes)
  return bytes
}

/**
 * A segment has at most one run of each partition. The first pieces of all partitions therefore fill the first outputs,
 * their second pieces the next outputs, and so on.
 */
const cutIntoOutputs = (pieces: ReadonlyArray<RewritePiece>): ReadonlyArray<ReadonlyArray<RewritePiece>> => {
  const rounds: Array<Array<RewritePiece>> = []
  for (const ofPartition of Map.groupBy(pieces, partitionKeyOf).values()) {
    for (const [round, piece] of ofPartition.entries()) (rounds[round] ??= []).push(piece)
  }
  return rounds.flatMap((round) =>
    groupsWithin(round, ({ inputBytes }) => inputBytes, rewriteLimits.rewriteOutputBytes)
  )
}
