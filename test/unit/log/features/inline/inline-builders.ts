/** Builds log states with transaction markers and inline records, and packs them, for the tests of inline runs. */
import { assert } from "@effect/vitest"
import { type Command } from "#core/log/format/command.ts"
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import { sealInline } from "#core/log/features/inline/inline-command.ts"
import { inlineIdOf } from "#core/log/features/inline/inline-id.ts"
import { summarizeBatch } from "#core/segment/segment-summary.ts"
import { type CommitInline, type Pack, packIdOf } from "#core/log/features/inline/format.ts"
import { type RunRef } from "#core/log/format/run-ref.ts"
import { type LogState, type MutableLogState, type PartitionState } from "#core/log/state/log-state.ts"
import { buildPack } from "#core/log/upkeep/pack-builder.ts"
import { SegmentBuilder } from "#core/segment/segment-builder.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { batchOf, commitOf, idOf, NOW_MS, settle, stateWithTopic, TOPIC } from "../../log-builders.ts"
import { type TopicPartition } from "#core/log/format/partition.ts"
import { type TransactionOutcome } from "#core/segment/run-summary.ts"

export const MARKER_BYTES = 78
const transactionalId = "payments"
export const BOTH_PARTITIONS = [0, 1].map((partition) => ({ topicId: TOPIC, partition }))

export const initProducerOf = (state: LogState): Command => {
  return { kind: "init-producer", transactionalId, owner: 0, timeoutMs: 60_000, current: undefined, seenSeq: state.seq }
}

/** Returns the commands of a transaction without records, which writes one marker to each partition. */
export const transactionOf = (
  state: LogState,
  partitions: ReadonlyArray<TopicPartition> = BOTH_PARTITIONS,
  outcome: TransactionOutcome = "committed"
): ReadonlyArray<Command> => {
  const [{ producerId, producerEpoch }] = [...state.transactions.values()]
  const request = { transactionalId, producerId, producerEpoch, seenSeq: state.seq }
  return [
    { kind: "extend-transaction", ...request, partitions, groupIds: [] },
    { kind: "end-transaction", ...request, outcome, bumpsEpoch: true }
  ]
}

/** Returns a log state at the newest format level, with the topic "orders" and one transactional producer. */
export const stateWithProducer = (): MutableLogState => {
  const state = stateWithTopic()
  settle(state, [{ kind: "raise-format", level: FORMAT_LEVEL }])
  settle(state, [initProducerOf(state)])
  return state
}

/** Appends one entry with a marker for each partition, and returns the entry's seq. */
export const addMarkers = (
  state: MutableLogState,
  partitions?: ReadonlyArray<TopicPartition>,
  outcome?: TransactionOutcome
): number => {
  const results = settle(state, transactionOf(state, partitions, outcome))
  assert.deepEqual(
    results.map(({ result }) => result),
    ["done", "done"]
  )
  return state.seq
}

export interface WrittenPack {
  readonly pack: Pack
  readonly bytes: Buffer
}

/** Builds the next pack, without committing it. */
export const nextPack = (state: LogState, createdAtMs = NOW_MS): WrittenPack => {
  const segmentId = packIdOf(idOf("segment", 1_000_000 + state.seq))
  const { pack, chunks } = buildPack(state, { segmentId, createdAtMs, bucketSet: "quorum" })
  return { pack: { ...pack, ackedBuckets: ["east", "west"] }, bytes: Buffer.concat(chunks) }
}

export const commitPack = (state: MutableLogState, pack: Pack, nowMs = NOW_MS): string =>
  settle(state, [{ kind: "pack-runs", pack }], nowMs)[0]!.result

/** Builds and commits the next pack. */
export const packNow = (state: MutableLogState): WrittenPack => {
  const written = nextPack(state)
  assert.equal(commitPack(state, written.pack), "packed")
  return written
}

export const residentRunsOf = (partition: PartitionState): ReadonlyArray<RunRef> =>
  Array.from({ length: partition.runCount }, (_, index) => partition.run(index))

/** Commits a segment with one real batch for each partition of "orders", and returns the segment's id and bytes. */
export const addRecords = (state: MutableLogState): { readonly segmentId: string; readonly bytes: Buffer } => {
  const builder = new SegmentBuilder()
  const batch = buildBatch({ records: [{ key: null, value: Buffer.alloc(100) }], timestampMs: NOW_MS - 5 })
  for (const place of BOTH_PARTITIONS) builder.add({ ...place, timestampType: "create", batch, summary: batchOf() })
  const { segmentId, createdAtMs } = commitOf(state.seq, [])
  const { chunks, segmentBytes, blockOffsets, runs } = builder.seal({ segmentId, createdAtMs })
  settle(state, [commitOf(state.seq, runs, { segmentBytes, blockOffsets })])
  return { segmentId, bytes: Buffer.concat(chunks) }
}

export interface InlineBatch {
  readonly value: string
  readonly partition?: number
  readonly timestampType?: "create" | "append"
  /** The base sequence. A batch with a sequence belongs to the idempotent producer 7. */
  readonly sequence?: number
}

export const segmentBatchOf = (
  { value, partition = 0, timestampType = "create", sequence }: InlineBatch,
  nowMs = NOW_MS
) => {
  const producer = sequence === undefined ? {} : { producerId: 7, producerEpoch: 0, baseSequence: sequence }
  const batch = buildBatch({
    records: [{ key: null, value: Buffer.from(value) }],
    timestampMs: nowMs - 5,
    ...producer
  })
  return { topicId: TOPIC, partition, timestampType, batch, summary: summarizeBatch(batch, 0, timestampType) }
}

/** Returns the inline commit with this number. */
export const inlineCommitOf = (
  number: number,
  batches: ReadonlyArray<InlineBatch>,
  { previousId, createdAtMs = NOW_MS - 100 }: { previousId?: string; createdAtMs?: number } = {}
): CommitInline => {
  const builder = new SegmentBuilder()
  for (const batch of batches) builder.add(segmentBatchOf(batch))
  const segmentId = inlineIdOf(number.toString(16).padStart(12, "0"), createdAtMs)
  return sealInline(builder, { segmentId, createdAtMs }, previousId).command
}

/** Returns the command that sets `meridian.inline` on the topic "orders". */
export const setInlineOf = (state: LogState, value: string): Command => ({
  kind: "configure",
  resource: { type: "topic", name: TOPIC },
  before: [...state.topicById(TOPIC)!.configs],
  after: [["meridian.inline", value]]
})
