/**
 * A log in a metadata store, with its segments in buckets, for the tests of scrub. Entries are decided and applied as
 * on an agent. The test decides when a window moves from memory to segment lists. This file has no assertions.
 */
import { Effect } from "effect"
import { type Command } from "#core/log/format/command.ts"
import { type LogEffect } from "#core/log/format/effect.ts"
import { type MutableLogState, type SegmentRef, applyRow, createLogState } from "#core/log/state/log-state.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { residentSegments } from "#core/log/tail/resident-segments.ts"
import { encodeSegmentList, listsBegin, periodOf } from "#core/log/format/segment-list.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { type ObjectStore, type ObjectStoreError } from "#core/ports/object-store.ts"
import { SegmentBuilder } from "#core/segment/segment-builder.ts"
import { type SegmentAddress, segmentKey } from "#core/segment/segment-key.ts"
import { createTopicOf, genesisAt, idOf, rowAfter, TOPIC } from "../../../log/log-builders.ts"

export interface LaidSegment {
  readonly address: SegmentAddress
  readonly key: string
  readonly bytes: Buffer
}

interface PutOptions {
  readonly missing?: ReadonlyArray<string>
  readonly createdAtMs?: number
  readonly bucketSet?: string
}

type Laying<A> = Effect.Effect<A, MetadataError | ObjectStoreError>

export class ScrubLog {
  readonly state: MutableLogState = createLogState(0)
  readonly store: MetadataStore["Service"]
  readonly buckets: ReadonlyArray<ObjectStore>
  /** The log's time. */
  nowMs: number
  readonly clusterId = idOf("cluster", 1)
  #segments = 0

  constructor(options: {
    readonly store: MetadataStore["Service"]
    readonly buckets: ReadonlyArray<ObjectStore>
    readonly nowMs: number
  }) {
    this.store = options.store
    this.buckets = options.buckets
    this.nowMs = options.nowMs
  }

  /** Starts the log, with one topic of two partitions. */
  begin(level?: number): Laying<void> {
    return Effect.andThen(this.append(genesisAt(level)), this.settle([createTopicOf("orders")]))
  }

  /** Writes a new segment to all buckets except the `missing` ones, without committing it. */
  put(options: PutOptions = {}): Laying<LaidSegment> {
    const { missing = [], createdAtMs = this.nowMs, bucketSet = QUORUM_SET } = options
    const address = { segmentId: idOf("segment", ++this.#segments), createdAtMs, bucketSet }
    const laid = { address, key: segmentKey(address), bytes: Buffer.concat(sealed(address).chunks) }
    const targets = this.buckets.filter(({ bucket }) => !missing.includes(bucket))
    return Effect.as(
      Effect.forEach(targets, (store) => store.put(laid.key, [laid.bytes]), { discard: true }),
      laid
    )
  }

  commit({ address }: LaidSegment): Laying<void> {
    const { runs, blockOffsets, segmentBytes } = sealed(address)
    return this.settle([{ kind: "commit-segment", ...address, ackedBuckets: ["b1"], segmentBytes, blockOffsets, runs }])
  }

  /** Writes a new segment and commits it. */
  lay(options: PutOptions = {}): Laying<LaidSegment> {
    return Effect.tap(this.put(options), (laid) => this.commit(laid))
  }

  /** Writes the segment lists of the next window, and appends its `indexed` entry. Two calls flush everything. */
  flushIndex(lists: "with-lists" | "without-lists" = "with-lists"): Laying<void> {
    const throughSeq = Math.max(1, this.state.indexedAtSeq)
    const byPeriod = new Map<number, Array<SegmentRef>>()
    for (const segment of listResidentSegments(this.state).segments.values()) {
      if (segment.seq > throughSeq) continue
      const periodMs = periodOf(segment.createdAtMs)
      byPeriod.set(periodMs, [...(byPeriod.get(periodMs) ?? []), segment])
    }
    const encoded = [...byPeriod].map(([periodMs, segments]) =>
      encodeSegmentList({ shard: 0, bucketSet: QUORUM_SET, periodMs, throughSeq }, segments)
    )
    const write = this.store.writeSegmentLists([listsBegin(0), ...encoded])
    const said = this.append([{ kind: "indexed", throughSeq }])
    return lists === "with-lists" ? Effect.andThen(write, said) : said
  }

  /** Abandons the segments of the region's local bucket set that were created up to `localThroughMs`. */
  abandonLocal(region: string, localThroughMs: number): Laying<void> {
    const abandonment = {
      region,
      abandonedAtMs: this.nowMs,
      segmentIds: [],
      localThroughMs,
      topics: [],
      isJoined: false
    }
    return this.append([{ kind: "region-abandoned", abandonment }])
  }

  deleteTopic(): Laying<void> {
    return this.settle([{ kind: "delete-topic", topicId: TOPIC, mayBeDone: false }])
  }

  settle(commands: ReadonlyArray<Command>): Laying<void> {
    return Effect.suspend(() => this.append(decide(this.state, commands, { nowMs: this.nowMs }).effects))
  }

  append(effects: ReadonlyArray<LogEffect>): Laying<void> {
    return Effect.suspend(() => {
      const row = rowAfter(this.state, effects, { isKept: this.state.seq === 0 })
      return Effect.map(this.store.append(row), () => void applyRow(this.state, row))
    })
  }
}

export const listResidentSegments = (state: MutableLogState) => {
  const walk = residentSegments(state)
  for (let step = walk.next(); ; step = walk.next()) if (step.done === true) return step.value
}

const sealed = (address: SegmentAddress) => {
  const builder = new SegmentBuilder()
  for (let partition = 0; partition < 2; partition++) {
    builder.add({
      topicId: TOPIC,
      partition,
      timestampType: "create",
      batch: buildBatch({
        records: [{ key: null, value: Buffer.alloc(430, address.segmentId.slice(-6)) }],
        timestampMs: 5
      }),
      summary: { offsetCount: 1, maxTimestampMs: 5, producerId: -1, producerEpoch: -1, baseSequence: -1 }
    })
  }
  return builder.seal(address)
}
