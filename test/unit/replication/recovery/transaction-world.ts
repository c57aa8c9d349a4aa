/** Extends recovery-world.ts with segments, inline commits and transactions, which go through the real sequencer rules. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { abortSearchOf, findAborted } from "#core/fetch/aborted-transactions.ts"
import { decodeAbortPage } from "#core/log/checkpoint/abort-page.ts"
import { type Command } from "#core/log/format/command.ts"
import { sealInline } from "#core/log/features/inline/inline-command.ts"
import { inlineIdOf } from "#core/log/features/inline/inline-id.ts"
import { packIdOf } from "#core/log/features/inline/format.ts"
import { abortPageKeyOf } from "#core/log/state/generations.ts"
import { type MutableLogState, type PartitionState } from "#core/log/state/log-state.ts"
import { buildPack } from "#core/log/upkeep/pack-builder.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { markerOf } from "#core/records/transaction-marker.ts"
import { type SegmentBatch, SegmentBuilder } from "#core/segment/segment-builder.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { idOf, TOPIC } from "../../log/log-builders.ts"
import { SHORT_PRODUCER_IDS } from "../../log/features/transactions/transaction-driver.ts"
import { type BatchOptions, makeRecoveryWorld, produced } from "./recovery-world.ts"
import { type TransactionOutcome } from "#core/segment/run-summary.ts"

const transactionalId = "payments"
const [groupId, BOTH] = ["billing", [0, 1].map((partition) => ({ topicId: TOPIC, partition }))]

export const makeTransactionWorld = Effect.fnUntraced(function* () {
  const world = yield* makeRecoveryWorld()
  const { store, buckets, backup } = world
  let objects = 0
  const log = (): MutableLogState => backup.state
  const submit = (command: Command) => backup.settle([command])
  const request = () => {
    const { producerId, producerEpoch } = log().transactions.get(transactionalId)!
    return { transactionalId, producerId, producerEpoch, seenSeq: log().seq }
  }
  const nextAddress = (skewMs = 0) => {
    backup.nowMs += 100
    return { segmentId: idOf("segment", 16 * ++objects), createdAtMs: backup.nowMs + skewMs, bucketSet: "quorum" }
  }
  const putObject = (key: string, chunks: ReadonlyArray<Buffer>) =>
    Effect.forEach(buckets, (bucket) => bucket.store.put(key, chunks))

  const builderOf = (batches: ReadonlyArray<SegmentBatch>): SegmentBuilder => {
    const builder = new SegmentBuilder()
    const transaction = { kind: "records", seenSeq: log().seq, addsPartition: true } as const
    for (const each of batches) {
      const isOfTransaction = each.copied === undefined && batchHeader.isTransactional(each.batch, 0)
      builder.add(isOfTransaction ? { ...each, summary: { ...each.summary, transaction } } : each)
    }
    return builder
  }

  /** Writes a segment, commits it unless `isLost`, and returns its key. `skewMs` is the error of the agent's clock. */
  const write = Effect.fnUntraced(function* (
    batches: ReadonlyArray<SegmentBatch>,
    { isLost = false, skewMs = 0, bucketSet = "quorum", holders = ["b1", "b2", "b3"], idWith = (id: string) => id } = {}
  ) {
    const builder = builderOf(batches)
    const next = nextAddress(skewMs)
    const address = { ...next, segmentId: idWith(next.segmentId), bucketSet }
    const { chunks, ...sealed } = builder.seal(address)
    for (const name of holders) yield* world.storeOf(name).put(segmentKey(address), chunks)
    if (!isLost) yield* submit({ kind: "commit-segment", ...address, ...sealed, ackedBuckets: ["b1", "b2"] })
    return segmentKey(address)
  })

  /** Commits batches inline. */
  const writeInline = Effect.fnUntraced(function* (batches: ReadonlyArray<SegmentBatch>) {
    const builder = builderOf(batches)
    const { createdAtMs } = nextAddress()
    yield* submit(sealInline(builder, { segmentId: inlineIdOf(TOPIC, createdAtMs), createdAtMs }).command)
  })

  /** Writes a pack, commits it unless `isLost`, and returns its key. A deferred pack is only committed. */
  const pack = Effect.fnUntraced(function* ({ isLost = false, isDeferred = false } = {}) {
    const next = nextAddress()
    const address = { ...next, segmentId: packIdOf(next.segmentId) }
    const built = buildPack(log(), address)
    if (isDeferred) {
      yield* submit({
        kind: "pack-runs",
        pack: { ...built.pack, ackedBuckets: [] },
        deferredBytes: Buffer.concat(built.chunks)
      })
      return segmentKey(address)
    }
    yield* putObject(segmentKey(address), built.chunks)
    if (!isLost) yield* submit({ kind: "pack-runs", pack: { ...built.pack, ackedBuckets: ["b1", "b2"] } })
    return segmentKey(address)
  })

  return {
    ...world,
    write,
    writeInline,
    pack,
    submit,
    /** Starts the producer, and fences its predecessor. */
    init: Effect.gen(function* () {
      yield* submit(SHORT_PRODUCER_IDS)
      const seenSeq = log().seq
      yield* submit({
        kind: "init-producer",
        transactionalId,
        owner: 0,
        timeoutMs: 60_000,
        current: undefined,
        seenSeq
      })
    }),
    wait: (seconds: number): void => void (backup.nowMs += seconds * 1_000),
    /** Builds a batch of the producer's current epoch. */
    batch: (value: string, partition: number, baseSequence: number, options: BatchOptions = {}) => {
      const { producerId, producerEpoch } = request()
      return produced(value, { producerId, producerEpoch, partition, baseSequence, isTransactional: true, ...options })
    },
    stage: Effect.fnUntraced(function* (offset: number) {
      yield* submit({ kind: "extend-transaction", ...request(), partitions: [], groupIds: [groupId] })
      const offsets = [{ ...BOTH[0]!, offset, leaderEpoch: -1, metadata: "", expiresAtMs: -1 }]
      yield* submit({
        kind: "stage-offsets",
        ...request(),
        epoch: log().epoch,
        groupId,
        offsets,
        addsGroup: true
      })
    }),
    end: Effect.fnUntraced(function* (outcome: TransactionOutcome) {
      yield* submit({ kind: "end-transaction", ...request(), outcome, bumpsEpoch: true })
      assert.isEmpty(log().transactions.openValues())
    }),
    committedOffset: Effect.map(world.state, (state) => state.group(groupId)?.offsets.get(TOPIC, 0)?.offset),
    /** Returns what a `read_committed` consumer gets from each partition of a topic. */
    readCommitted: Effect.fnUntraced(function* (name = "orders") {
      const state = yield* world.state
      const read = Effect.fnUntraced(function* (partition: PartitionState) {
        const chunks = yield* world.readBatches(partition)
        const key = abortPageKeyOf(partition.topic.topicId, partition.partition)
        const loadAborts = (_: unknown, offset: number) =>
          Effect.map(Effect.orDie(store.findIndexPage({ ...key, query: { kind: "offset", offset } })), (row) =>
            decodeAbortPage(row!)
          )
        assert.isUndefined(partition.transactions?.firstOpenOffset, "no transaction is open")
        return committedValues(
          Buffer.concat(chunks),
          yield* findAborted({ loadAborts }, abortSearchOf(partition, 0), chunks)
        )
      })
      return yield* Effect.forEach(state.topicByName(name)!.partitions, read)
    })
  }
})

/** Also checks that every transaction ends with a marker that agrees with the list of aborted transactions. */
const committedValues = (
  batches: Buffer,
  aborted: ReadonlyArray<{ producerId: number; firstOffset: number; lastOffset: number }>
): string => {
  const values: Array<string> = []
  const open = new Map<number, boolean>()
  const cursor = new RecordCursor()
  batchHeader.walkBatches(batches, (at) => {
    const [id, offset] = [batchHeader.producerId(batches, at), batchHeader.baseOffset(batches, at)]
    const isAborted = aborted.some(
      (each) => each.producerId === id && each.firstOffset <= offset && offset <= each.lastOffset
    )
    if (batchHeader.isControl(batches, at)) {
      if (open.has(id)) assert.equal(markerOf(batches, at), open.get(id) ? "aborted" : "committed")
      return void open.delete(id)
    }
    if (batchHeader.isTransactional(batches, at)) open.set(id, isAborted)
    if (!isAborted) for (cursor.open(batches, at); cursor.next();) values.push(String(cursor.value()))
  })
  assert.isEmpty(open, "every transaction has a marker")
  return values.join(" ")
}
