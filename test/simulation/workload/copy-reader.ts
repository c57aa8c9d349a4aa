/**
 * Consumers of mirror topics, which must get what the source has. One reads all records. The other reads only committed
 * ones, and filters out aborted batches as Java's consumer does.
 */
import { Effect } from "effect"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { type ResponseOf } from "#core/protocol/schema.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type CopiedBatch, type CopiedPartition } from "../checkers/copied.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type SourceBatch } from "../outside/source/source-log.ts"
import { type Actor } from "./actor.ts"

export type Isolation = "all" | "committed"

const PARTITION_BYTES = [1, 5_000, 1_000_000]
const AGAIN_MS = 200
const NO_RECORDS = Buffer.alloc(0)
/** The errors of an agent that lags, or that temporarily cannot read a bucket. */
const TEMPORARY: ReadonlySet<number> = new Set([
  errorCodes.KAFKA_STORAGE_ERROR,
  errorCodes.NOT_LEADER_OR_FOLLOWER,
  errorCodes.OFFSET_OUT_OF_RANGE
])

/** Reads the partition up to the end offset that it has at the time of the call. */
export const readCopy = Effect.fnUntraced(function* (actor: Actor, copy: CopiedPartition, isolation: Isolation) {
  const end = isolation === "all" ? copy.nextOffset : copy.committedEnd
  for (let offset = copy.startOffset; offset < end;) {
    const next = yield* readFrom(actor, copy, { offset, isolation })
    if (next === offset) yield* Effect.sleep(AGAIN_MS)
    offset = Math.max(next, copy.startOffset)
  }
})

interface Position {
  readonly offset: number
  readonly isolation: Isolation
}

const readFrom = Effect.fnUntraced(function* (
  { client, random, world, name }: Actor,
  copy: CopiedPartition,
  at: Position
) {
  const { topic, partition } = copy.truth
  const partitionMaxBytes = random.pick(PARTITION_BYTES)
  const asked = yield* Effect.result(
    client.ask(Fetch, 12, {
      maxWaitMs: 500,
      minBytes: 1,
      isolationLevel: at.isolation === "all" ? 0 : 1,
      topics: [{ topic: topic.name, partitions: [{ partition, fetchOffset: at.offset, partitionMaxBytes }] }],
      forgottenTopicsData: []
    })
  )
  if (asked._tag === "Failure") return at.offset
  const { agent, answer } = asked.success
  const fetched = answer.responses[0]!.partitions[0]!
  const { errorCode } = fetched
  if (errorCode === errorCodes.NONE) {
    const next = checked(copy, fetched, { ...at, agent })
    world.trace.add(name, () => `${agent} gives ${at.isolation} of ${copy.truth.name} ${at.offset} to ${next}`)
    return next
  }
  if (errorCode === errorCodes.NOT_LEADER_OR_FOLLOWER) yield* client.close
  if (TEMPORARY.has(errorCode)) {
    world.trace.add(name, () => `${agent} gives ${errorName(errorCode)} of ${copy.truth.name} at ${at.offset}`)
    return at.offset
  }
  throw new CheckFailed("copied", `a reader of a copy is told ${errorName(errorCode)}`, {
    agent,
    partition: copy.truth.name
  })
})

type FetchedPartition = ResponseOf<typeof Fetch>["responses"][number]["partitions"][number]

/** Checks a fetch response, and returns the offset after its last batch. */
const checked = (
  copy: CopiedPartition,
  { records, abortedTransactions }: FetchedPartition,
  { offset, isolation, agent }: Position & { readonly agent: string }
): number => {
  const bytes = records ?? NO_RECORDS
  const aborted = (abortedTransactions ?? []).toSorted((left, right) => left.firstOffset - right.firstOffset)
  const passedOver = new Set<number>()
  const unsure = new Set<number>()
  let index = copy.batches.findIndex(({ nextOffset }) => nextOffset > offset)
  let next = offset
  batchHeader.walkBatches(bytes, (at, length) => {
    const expected = copy.batches[index++]
    const facts = { agent, isolation, partition: copy.truth.name, offset, at: batchHeader.baseOffset(bytes, at) }
    const found = bytes.subarray(at, at + length)
    const mayBeMarker = copy.isPromoted && at + length === bytes.length
    if (expected === undefined || !(isSame(found, expected.bytes) || (mayBeMarker && isEndMarker(found, expected)))) {
      throw new CheckFailed("copied", "a reader gets another batch than the copy has there", facts)
    }
    next = expected.nextOffset
    if (isolation === "all") return
    while (aborted.length > 0 && aborted[0]!.firstOffset < next) passedOver.add(aborted.shift()!.producerId)
    if (expected.source === undefined) passGap(expected, { passedOver, unsure })
    else if (!unsure.has(expected.source.transaction?.producerId ?? -1)) {
      checkCommitted(expected, expected.source, { passedOver, facts })
    }
  })
  return next
}

/** Once a topic is promoted, an end marker replaces the empty batch with which a response would end (core/fetch/end-marker.ts). */
const isEndMarker = (found: Buffer, { bytes, nextOffset }: CopiedBatch): boolean =>
  batchHeader.recordCount(bytes, 0) === 0 &&
  batchHeader.isControl(found, 0) &&
  batchHeader.producerId(found, 0) < 0 &&
  batchHeader.baseOffset(found, 0) === nextOffset - 1

interface PassedOver {
  readonly passedOver: Set<number>
  readonly unsure: Set<number>
}

/**
 * A gap aborts the transactions that were open before it. If it has too few offsets for all of their markers, a
 * consumer cannot judge the later batches of some producers.
 */
const passGap = ({ bytes }: CopiedBatch, { passedOver, unsure }: PassedOver): void => {
  if (batchHeader.isControl(bytes, 0)) passedOver.delete(batchHeader.producerId(bytes, 0))
  unsure.clear()
  for (const producerId of passedOver) unsure.add(producerId)
}

const checkCommitted = (
  { bytes, isCut }: CopiedBatch,
  { isControl, transaction }: SourceBatch,
  { passedOver, facts }: { readonly passedOver: Set<number>; readonly facts: Readonly<Record<string, unknown>> }
): void => {
  const producerId = batchHeader.producerId(bytes, 0)
  const state = transaction?.state
  if (isControl) {
    if (state === "aborted") passedOver.delete(producerId)
    return
  }
  // A consumer gets nothing from a batch that compaction has emptied, so the response need not list its transaction.
  if (batchHeader.recordCount(bytes, 0) === 0) return
  const isLeftOut = batchHeader.isTransactional(bytes, 0) && passedOver.has(producerId)
  const isDecided = state !== "open" || isCut
  if (isDecided && isLeftOut === (state === "aborted" || isCut)) return
  throw new CheckFailed("copied", "a reader of committed records gets others than at the source", {
    ...facts,
    state,
    isLeftOut
  })
}

/** Compares two batches, except for the leader epoch, which differs between the clusters. */
const isSame = (found: Buffer, copied: Buffer): boolean =>
  found.length === copied.length &&
  found.subarray(0, batchHeader.AT_LEADER_EPOCH).equals(copied.subarray(0, batchHeader.AT_LEADER_EPOCH)) &&
  found.subarray(batchHeader.AT_MAGIC).equals(copied.subarray(batchHeader.AT_MAGIC))
