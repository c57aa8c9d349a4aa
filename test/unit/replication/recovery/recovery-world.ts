/**
 * A restored database and buckets in memory. A test writes the segments of the lost log, and runs the real recovery on
 * them.
 */
import { Effect, Logger, Result } from "effect"
import * as Entropy from "#backends/entropy.ts"
import { make as makeMemoryBucket } from "#backends/object/memory.ts"
import { isOpen, readLosses } from "#core/log/tail/log-history.ts"
import { MIRROR_CONFIG } from "#core/model/mirror-config.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { Entropy as EntropyPort } from "#core/ports/entropy.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { buildBatch, type NewBatch } from "#core/records/build-batch.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { type SegmentBatch, SegmentBuilder } from "#core/segment/segment-builder.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { type TopologyBucketSet } from "#regions/topology/topology.ts"
import { buildCopy } from "#replication/mirror/copy/copied-batches.ts"
import { mirrorConfigs, mirrorResource } from "#replication/mirror/mirrors-in-log.ts"
import { makeIndexWalker } from "#replication/recovery/index-walk.ts"
import { readRunBatches } from "#replication/recovery/later-outputs.ts"
import { type RecoverFlags, recoverOpened } from "../../../../bin/commands/metadata/recover.ts"
import { openLog } from "../../../../bin/commands/shared/offline-log.ts"
import { makeRestorableDatabase } from "../../../fakes/restorable-database.ts"
import { idOf, TOPIC } from "../../log/log-builders.ts"
import { ScrubLog } from "../copies/scrub/scrub-world.ts"

const BACKUP_AGE_MS = 10_000_000
const THREE_REGIONS = { buckets: ["b1", "b2", "b3"], writes: 2, failureDomain: "region" } as const

export type BatchOptions = Partial<NewBatch> & { readonly topicId?: string; readonly partition?: number }

interface RecoverOptions extends Partial<RecoverFlags> {
  readonly unavailable?: ReadonlyArray<string>
  /** The buckets that are missing from the topology file. */
  readonly removed?: ReadonlyArray<string>
  /** The bucket sets that the topology file declares in addition to `quorum`. */
  readonly otherSets?: ReadonlyArray<TopologyBucketSet>
  readonly freeDelayMs?: number
  /** The recovery stops when it has appended this many entries. */
  readonly appendsMax?: number
  /** The recovery does not see the progress notes with this prefix. */
  readonly hiddenNotes?: string
}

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

/**
 * The backup has the topic `orders` with two partitions. `names` lists all buckets, and "b2-a" is a zone of b2. Unless a
 * test raises its format level, the recovery must migrate it.
 */
export const makeRecoveryWorld = Effect.fnUntraced(function* (
  set: Omit<TopologyBucketSet, "name"> = THREE_REGIONS,
  names: ReadonlyArray<string> = [...set.buckets, ...(set.moves?.to ?? [])],
  level = 5
) {
  const { store, snapshot } = yield* makeRestorableDatabase
  const dropDatabase = snapshot()
  const buckets = names.map((name): Bucket => ({
    name,
    region: name.split("-")[0]!,
    zone: name,
    store: makeMemoryBucket({ bucket: name })
  }))
  const backupMs = (yield* store.now) - BACKUP_AGE_MS
  const backup = new ScrubLog({ store, buckets: buckets.map((bucket) => bucket.store), nowMs: backupMs })
  yield* backup.begin(level)
  const storeOf = (name: string) => buckets.find((bucket) => bucket.name === name)!.store
  let segments = 100

  /** Puts a segment that was created `second` seconds after the backup. */
  const put = Effect.fnUntraced(function* (
    second: number,
    batches: ReadonlyArray<SegmentBatch>,
    {
      holders = set.buckets,
      bucketSet = QUORUM_SET,
      segmentId = idOf("segment", 16 * ++segments),
      isInBackup = false
    } = {}
  ) {
    const builder = new SegmentBuilder()
    for (const batch of batches) builder.add(batch)
    const address = { segmentId, createdAtMs: backupMs + second * 1_000, bucketSet }
    const key = segmentKey(address)
    const { chunks, ...sealed } = builder.seal(address)
    for (const name of holders) yield* storeOf(name).put(key, chunks)
    if (isInBackup) yield* backup.settle([{ kind: "commit-segment", ...address, ...sealed, ackedBuckets: holders }])
    return key
  })

  const open = Effect.provide(openLog(store), Logger.layer([]))
  const state = Effect.map(open, ({ tail }) => tail.state)

  /** Runs the recovery, and returns its whole output, including the reason for a failure. */
  const recover = Effect.fnUntraced(function* ({
    unavailable = [],
    removed = [],
    otherSets = [],
    freeDelayMs = 1e9,
    appendsMax = Infinity,
    hiddenNotes,
    ...flags
  }: RecoverOptions) {
    const sets = [{ name: QUORUM_SET, ...set }, ...otherSets]
    const declared = buckets.filter(({ name }) => !removed.includes(name))
    let appends = 0
    const append: typeof store.append = (row) => (++appends > appendsMax ? Effect.succeed("taken") : store.append(row))
    const progress = (name: string) =>
      hiddenNotes !== undefined && name.startsWith(hiddenNotes) ? Effect.succeed(0) : store.progress(name)
    const log = yield* open
    const parts = {
      store: { ...store, append, progress },
      log,
      declared: { buckets: declared, bucketSets: new Map(sets.map((each) => [each.name, each])) },
      buckets: declared.filter(({ name }) => !unavailable.includes(name)),
      entropy: yield* Effect.provide(EntropyPort, Entropy.layer),
      region: "b1",
      freeDelayMs
    }
    let printed = ""
    const print = (text: string) => Effect.sync(() => void (printed += text))
    const ended = yield* Effect.result(recoverOpened(parts, { config: undefined, accept: false, ...flags }, print))
    return Result.isFailure(ended) ? `${printed}FAILED: ${ended.failure.message}` : printed
  })

  /** Reads a partition through the index, as "OFFSET VALUE". */
  const read = Effect.fnUntraced(function* (topic = "orders", number = 0) {
    const logState = yield* state
    const stored = logState.topicByName(topic) ?? logState.storedTopics().find(({ name }) => name === topic)
    const partition = stored!.partitions[number]!
    const records: Array<string> = []
    const cursor = new RecordCursor()
    for (let offset = 0; offset < partition.highWatermark;) {
      for (const { run, nextOffset } of yield* makeIndexWalker(store, logState)(partition, offset)) {
        const bytes = (yield* readRunBatches(buckets, run!))!
        batchHeader.walkBatches(bytes, (at) => {
          if (batchHeader.isControl(bytes, at)) return
          for (cursor.open(bytes, at); cursor.next();) records.push(`${cursor.offset} ${String(cursor.value())}`)
        })
        offset = nextOffset
      }
    }
    return records
  })

  const areAgentsBlocked = Effect.map(readLosses(store, 0), isOpen)
  return {
    store,
    snapshot,
    dropDatabase,
    buckets,
    backup,
    backupMs,
    storeOf,
    put,
    state,
    recover,
    read,
    areAgentsBlocked
  }
})

/** In the backup, `orders` is a topic of the mirror `old`. */
export const mirroredWorld = Effect.tap(makeRecoveryWorld(), ({ backup }) => {
  const document = { name: "old", source: { bootstrap: "old:9092" }, topics: { include: ["*"] } }
  return backup.append([
    { kind: "configured", resource: mirrorResource("old"), configs: [...mirrorConfigs(document, undefined)] },
    { kind: "configured", resource: { type: "topic", name: TOPIC }, configs: [[MIRROR_CONFIG, "old"]] }
  ])
})
