/** A log in a restorable database, three buckets in memory, and builders of batches. ../archive/archive-world.ts uses them. */
import { Effect, Logger } from "effect"
import { make as makeMemoryBucket } from "#backends/object/memory.ts"
import { decodeIndexPage } from "#core/log/checkpoint/index-page.ts"
import { pageKeyOf } from "#core/log/state/generations.ts"
import { type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { readCurrentPage } from "#core/log/tail/current-pages.ts"
import { isOpen, readLosses } from "#core/log/tail/log-history.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { buildBatch, type NewBatch } from "#core/records/build-batch.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"
import { readRunBatches } from "#replication/copies/any-copy.ts"
import { buildCopy } from "#replication/mirror/copy/copied-batches.ts"
import { openLog } from "../../../../bin/commands/shared/offline-log.ts"
import { makeRestorableDatabase } from "../../../fakes/restorable-database.ts"
import { TOPIC } from "../../log/log-builders.ts"
import { ScrubLog } from "../copies/scrub/scrub-world.ts"

const LOG_AGE_MS = 10_000_000

export type BatchOptions = Partial<NewBatch> & { readonly topicId?: string; readonly partition?: number }

const batchOf = (value: string, options: BatchOptions): Buffer =>
  buildBatch({ records: [{ key: null, value: Buffer.from(value) }], timestampMs: 5, ...options })

/** A producer's batch. It has one record with this value, unless `options` has records. */
export const produced = (value: string, options: BatchOptions = {}): SegmentBatch => {
  const { topicId = TOPIC, partition = 0, producerId = -1, producerEpoch = -1, baseSequence = -1 } = options
  const { records, timestampMs = 5 } = options
  const summary = {
    offsetCount: records?.length ?? 1,
    maxTimestampMs: timestampMs,
    producerId,
    producerEpoch,
    baseSequence
  }
  return { topicId, partition, timestampType: "create", batch: batchOf(value, options), summary }
}

/** A batch of an idempotent producer: producer 1 in epoch 0, unless `options` overrides that. */
export const sequenced = (value: string, baseSequence: number, options: BatchOptions = {}): SegmentBatch =>
  produced(value, { producerId: 1, producerEpoch: 0, baseSequence, ...options })

/** A mirror's copy of the offsets from `first` to `last`. The record at offset N has the value "source N". */
export const copied = (first: number, last: number, options: BatchOptions = {}): SegmentBatch => {
  const batches = Array.from({ length: last + 1 - first }, (_, index) =>
    batchOf(`source ${first + index}`, { ...options, baseOffset: first + index, leaderEpoch: 0 })
  )
  const place = { topicId: options.topicId ?? TOPIC, partition: 0, expectedOffset: first }
  return buildCopy(place, Buffer.concat(batches)).batch
}

/** Returns the records of these batches, as "OFFSET VALUE". */
export const recordsIn = (batches: Buffer): Array<string> => {
  const [records, cursor] = [new Array<string>(), new RecordCursor()]
  batchHeader.walkBatches(batches, (at) => {
    if (batchHeader.isControl(batches, at)) return
    for (cursor.open(batches, at); cursor.next();) records.push(`${cursor.offset} ${String(cursor.value())}`)
  })
  return records
}

/** The log has the topic `orders` with two partitions. */
export const makeRecoveryWorld = Effect.fnUntraced(function* () {
  const { store, snapshot } = yield* makeRestorableDatabase
  const dropDatabase = snapshot()
  const buckets = ["b1", "b2", "b3"].map((name): Bucket => ({
    name,
    region: name,
    zone: name,
    store: makeMemoryBucket({ bucket: name })
  }))
  const nowMs = (yield* store.now) - LOG_AGE_MS
  const backup = new ScrubLog({ store, buckets: buckets.map((bucket) => bucket.store), nowMs })
  yield* backup.begin(5)
  const storeOf = (name: string) => buckets.find((bucket) => bucket.name === name)!.store
  const state = Effect.map(Effect.provide(openLog(store), Logger.layer([])), ({ tail }) => tail.state)

  /** Returns the runs in the partition's index pages and in memory. */
  const readRuns = Effect.fnUntraced(function* (partition: PartitionState) {
    const at = (generation: number, offset: number) => {
      const key = pageKeyOf(partition.topic.topicId, partition.partition, generation)
      return Effect.map(store.findIndexPage({ ...key, query: { kind: "offset", offset } }), (row) =>
        decodeIndexPage(row!)
      )
    }
    const runs: Array<RunRef> = []
    for (let offset = 0; offset < partition.highWatermark; offset = runs.at(-1)!.nextOffset) {
      const holder =
        offset < partition.residentOffset ? (yield* readCurrentPage({ at }, partition, offset)).runs : partition
      runs.push(holder.run(holder.runIndexOf(offset)))
    }
    return runs
  })

  const readBatches = (partition: PartitionState) =>
    Effect.flatMap(readRuns(partition), (runs) => Effect.forEach(runs, (run) => readRunBatches(buckets, run)))

  /** Reads a partition through the index, as "OFFSET VALUE". */
  const read = Effect.fnUntraced(function* (topic = "orders", number = 0) {
    const logState = yield* state
    const stored = logState.topicByName(topic) ?? logState.storedTopics().find(({ name }) => name === topic)
    return recordsIn(Buffer.concat(yield* readBatches(stored!.partitions[number]!)))
  })

  const areAgentsBlocked = Effect.map(readLosses(store, 0), isOpen)
  return {
    store,
    snapshot,
    dropDatabase,
    buckets,
    backup,
    storeOf,
    state,
    readRuns,
    readBatches,
    read,
    areAgentsBlocked
  }
})
