/**
 * Checks whether a whole partition of a mirror topic equals its source, for `meridian mirror verify`.
 *
 * An agent compares one offset range for each request (verify.ts) and keeps no state. This module runs in the command.
 * It adds up the ranges, searches for deleted keys if compaction has removed records at the source, and derives the verdict.
 */
import { Effect } from "effect"
import { type ArgumentsOf, type Send } from "#core/server/cluster-commands.ts"
import { type MirrorCommand, type MirrorResponses } from "../mirror-requests.ts"
import { type OffsetRange } from "./compare-batches.ts"
import { type DeletedKeys, findDeletedKeys } from "./deleted-keys.ts"
import { MirrorError } from "../mirror-error.ts"
import { type VerifiedPartition } from "./verify.ts"

export interface CheckedPartition extends VerifiedPartition {
  /** The partition, as `topic/partition`. */
  readonly label: string
  readonly deletedKeys: DeletedKeys
  /** True if a tombstone may have been missed at offsets that are not copied yet. */
  readonly isUnverified: boolean
}

export const checkPartition = Effect.fnUntraced(function* <E>(
  send: Send<MirrorCommand, E>,
  mirror: string,
  topic: MirrorResponses["topics"][number],
  partition: number
): Effect.fn.Return<CheckedPartition, E | MirrorError> {
  const request = { name: mirror, topic: topic.name, topicId: topic.topicId, partition }
  const label = `${topic.name}/${partition}`
  const compared = yield* compareAllRanges(send, request, label)
  const { endOffset, differsAt, goneAtSource } = compared
  const deletedKeys =
    differsAt === undefined && goneAtSource > 0
      ? yield* findDeletedKeys((offset) => send("keys", { ...request, offset }), endOffset)
      : { count: 0, firstOffset: undefined }
  const hasDeletedKeys = deletedKeys.count > 0
  // The agent records the result, because `mirror status` and `mirror promote` check whether the topic is verified.
  const { isUnverified } =
    differsAt === undefined && (hasDeletedKeys || topic.isUnverified === true)
      ? yield* send("record-key-check", { ...request, endOffset, hasDeletedKeys })
      : { isUnverified: false }
  return { ...compared, label, deletedKeys, isUnverified: isUnverified && !hasDeletedKeys }
})

const compareAllRanges = Effect.fnUntraced(function* <E>(
  send: Send<MirrorCommand, E>,
  request: ArgumentsOf<MirrorCommand, "verify">,
  label: string
): Effect.fn.Return<VerifiedPartition, E | MirrorError> {
  let sum: VerifiedPartition | undefined
  while (sum === undefined || (sum.nextOffset < sum.endOffset && sum.differsAt === undefined)) {
    const range: OffsetRange | undefined = sum && { offset: sum.nextOffset, endOffset: sum.endOffset }
    const next: VerifiedPartition = yield* send("verify", { ...request, range })
    if (next.nextOffset === sum?.nextOffset) {
      return yield* new MirrorError({ message: `${label}: offset ${next.nextOffset} cannot be read: try again later` })
    }
    sum = {
      ...next,
      records: next.records + (sum?.records ?? 0),
      carried: (next.carried ?? 0) + (sum?.carried ?? 0),
      bytes: next.bytes + (sum?.bytes ?? 0),
      goneAtSource: next.goneAtSource + (sum?.goneAtSource ?? 0)
    }
  }
  return sum
})

const hasDifference = ({ differsAt, deletedKeys, staleRecords = 0, lateOffsets = 0 }: CheckedPartition): boolean =>
  differsAt !== undefined || deletedKeys.count + staleRecords + lateOffsets > 0

/** Returns the verdict for a topic. `isIncomplete` means that the mirror does not copy the whole topic. */
export const verdictOf = (
  partitions: ReadonlyArray<CheckedPartition>,
  { isIncomplete }: { readonly isIncomplete: boolean }
): "differs" | "incomplete" | "partly compared" | "equal" => {
  if (partitions.some(hasDifference)) return "differs"
  if (isIncomplete || partitions.some(({ isUnverified, unfed = 0 }) => isUnverified || unfed > 0)) return "incomplete"
  return partitions.some(({ deletedAtSource = 0 }) => deletedAtSource > 0) ? "partly compared" : "equal"
}
