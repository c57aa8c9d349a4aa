/**
 * Writes a log to a real database as a single sequencer would, on a clock that the caller advances. Segments are
 * committed, but their bytes are never written.
 */
import assert from "node:assert/strict"
import { randomUUID } from "node:crypto"
import { DatabaseSync } from "node:sqlite"
import { Clock, Effect, Semaphore } from "effect"
import { type Command } from "#core/log/format/command.ts"
import { type LogEffect } from "#core/log/format/effect.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { applyRow, createLogState } from "#core/log/state/log-state.ts"
import { type IndexFlusher, type IndexFlusherOptions, makeIndexFlusher } from "#core/log/upkeep/index-flusher.ts"
import { limits } from "#core/model/limits.ts"
import { type MetadataStore } from "#core/ports/metadata-store.ts"
import { blockOffsetsOf } from "#core/segment/segment-builder.ts"
import { SEGMENT_HEADER_BYTES } from "#core/segment/segment-format.ts"
import { batchOf, createTopicOf, idOf, rowAfter, runOf } from "../../unit/log/log-builders.ts"
import { recordBytes } from "../benchmark.ts"
import { FORMAT_LEVEL_MIN } from "#core/log/format/format-level.ts"
import { type CommitSegment } from "#core/log/features/segments/format.ts"

export const BYTES_PER_SECOND = 100e6
export const SEGMENT_MS = (1_000 * limits.segmentBytes) / BYTES_PER_SECOND
export const MINUTE_MS = 60_000
export const DAY_MS = 24 * 60 * MINUTE_MS
export const BUCKETS = ["east", "west", "north"] as const
export const CLUSTER_ID = idOf("cluster", 1)
export const TOPIC_NAME = "orders"

export const newId = (): string => randomUUID().replaceAll("-", "")

export class WrittenHistory {
  readonly store: MetadataStore["Service"]
  readonly state = createLogState(0)
  readonly partitions: number
  nowMs: number
  entryBytes = 0
  /** Like the sequencer, the history appends one entry at a time. */
  readonly #appending = Semaphore.makeUnsafe(1)

  constructor(store: MetadataStore["Service"], { partitions, nowMs }: Pick<WrittenHistory, "partitions" | "nowMs">) {
    this.store = store
    this.partitions = partitions
    this.nowMs = nowMs
  }

  /** Starts the log, with one topic that has unlimited retention. */
  readonly begin = Effect.fnUntraced(function* (this: WrittenHistory) {
    yield* this.#append([{ kind: "genesis", clusterId: CLUSTER_ID }])
    yield* this.submitAll([{ kind: "raise-format", level: FORMAT_LEVEL_MIN }])
    yield* this.submitAll([{ ...createTopicOf(TOPIC_NAME, 1, this.partitions), configs: [["retention.ms", "-1"]] }])
  })

  /** Decides the commands and appends them as one entry. */
  readonly submitAll = (commands: ReadonlyArray<Command>) =>
    Effect.suspend(() => {
      const { effects, results } = decide(this.state, commands, { nowMs: Math.floor(this.nowMs) })
      return Effect.as(effects.length === 0 ? Effect.void : this.#append(effects), results)
    }).pipe(this.#appending.withPermits(1))

  readonly submit = (command: Command) => Effect.map(this.submitAll([command]), ([answer]) => answer as never)

  flusher(options: Partial<IndexFlusherOptions> = {}): IndexFlusher {
    const { store, state, submit } = this
    return makeIndexFlusher({
      store,
      submit,
      shard: 0,
      state: () => state,
      options: { homeRegion: "east", ...options }
    })
  }

  /**
   * Builds the commit of a full segment, created now, with runs of similar size for `count` partitions from `first`.
   */
  segment(first = 0, count = this.partitions): CommitSegment {
    const createdAtMs = Math.floor(this.nowMs)
    let byteOffset = SEGMENT_HEADER_BYTES
    const runs = Array.from({ length: count }, (_, index) => {
      const byteLength = Math.round((limits.segmentBytes / count) * (0.9 + 0.2 * Math.random()))
      const batch = batchOf({ offsetCount: Math.ceil(byteLength / recordBytes), maxTimestampMs: createdAtMs })
      const run = runOf([batch], { partition: first + index, byteOffset, byteLength })
      byteOffset += byteLength
      return run
    })
    const sizes = { segmentBytes: byteOffset + 64 * (count + 1), blockOffsets: blockOffsetsOf(runs) }
    const place = { segmentId: newId(), createdAtMs, bucketSet: "quorum", ackedBuckets: BUCKETS.slice(0, 2) }
    return { kind: "commit-segment", ...place, ...sizes, runs }
  }

  /** Runs the effect with this history's time as its monotonic clock. Timeouts still use real time. */
  readonly onItsClock = <A, E, R>(effect: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
    Clock.clockWith((real) => {
      const monotonicTimeNanosUnsafe = () => BigInt(Math.floor(this.nowMs)) * 1_000_000n
      const clock = Object.assign(Object.create(real) as Clock.Clock, { monotonicTimeNanosUnsafe })
      return Effect.provideService(effect, Clock.Clock, clock)
    })

  #append(effects: ReadonlyArray<LogEffect>) {
    const row = rowAfter(this.state, effects, { isKept: this.state.seq === 0 })
    return Effect.map(Effect.orDie(this.store.append(row)), (outcome) => {
      assert.equal(outcome, "appended")
      applyRow(this.state, row)
      this.entryBytes += row.entry.length
    })
  }
}

const VALUE_COLUMNS = { index_pages: "page", segment_lists: "list", commit_log: "entry", checkpoints: "body" } as const

export type TableSizes = Readonly<Record<keyof typeof VALUE_COLUMNS, { readonly rows: number; readonly bytes: number }>>

/** Returns the table sizes of a SQLite file. The bytes count only values, not keys or indexes. */
export function tableSizesOf(file: string): TableSizes {
  using database = new DatabaseSync(file, { readOnly: true })
  const sizes = Object.entries(VALUE_COLUMNS).map(([table, column]) => [
    table,
    database.prepare(`SELECT count(*) AS rows, total(length(${column})) AS bytes FROM ${table}`).get()
  ])
  return Object.fromEntries(sizes) as TableSizes
}
