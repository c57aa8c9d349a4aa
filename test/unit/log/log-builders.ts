/** Small commands, rows and seeded randomness for the tests of the log. */
import { type Command, type CommandResult } from "#core/log/format/command.ts"
import { type LogEffect } from "#core/log/format/effect.ts"
import { FORMAT_LEVEL_MIN } from "#core/log/format/format-level.ts"
import { encodeEntry } from "#core/log/format/entry.ts"
import { applyRow, createLogState, type MutableLogState, type AppliedEntry } from "#core/log/state/log-state.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { type LogRow } from "#core/ports/metadata-store.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type CommitSegment } from "#core/log/features/segments/format.ts"
import { type BatchSummary, type RunSummary } from "#core/segment/run-summary.ts"
import { type CreateTopic } from "#core/log/features/topics/format.ts"

export const NOW_MS = 1_790_000_000_000

/** Returns the n-th id of a kind. Its prefix makes the kind recognizable in test failures. */
export const idOf = (kind: "segment" | "topic" | "nonce" | "cluster", n: number): Uuid =>
  `${{ segment: "5e", topic: "70", nonce: "40", cluster: "c1" }[kind]}${n.toString(16).padStart(30, "0")}`

export const TOPIC = idOf("topic", 1)

export const batchOf = (options: Partial<BatchSummary> = {}): BatchSummary => ({
  offsetCount: 1,
  maxTimestampMs: NOW_MS - 5,
  producerId: -1,
  producerEpoch: -1,
  baseSequence: -1,
  ...options
})

export const idempotent = (
  producerId: number,
  producerEpoch: number,
  baseSequence: number,
  offsetCount = 1
): BatchSummary => batchOf({ producerId, producerEpoch, baseSequence, offsetCount })

export const runOf = (batches: ReadonlyArray<BatchSummary>, options: Partial<RunSummary> = {}): RunSummary => ({
  topicId: TOPIC,
  partition: 0,
  byteOffset: 0,
  byteLength: 1_000,
  crc: 0xdeadbeef,
  timestampType: "create",
  batches,
  ...options
})

export const commitOf = (
  segment: number,
  runs: ReadonlyArray<RunSummary>,
  options: Partial<CommitSegment> = {}
): CommitSegment => ({
  kind: "commit-segment",
  segmentId: idOf("segment", segment),
  createdAtMs: NOW_MS - 100,
  bucketSet: "quorum",
  ackedBuckets: ["east", "west"],
  segmentBytes: 1_100,
  blockOffsets: [0, 1_000],
  runs,
  ...options
})

export const createTopicOf = (name: string, topic = 1, partitions = 2): CreateTopic => ({
  kind: "create-topic",
  topicId: idOf("topic", topic),
  name,
  partitions,
  configs: [["cleanup.policy", "delete"]]
})

/** Builds the next row of the log state. */
export const rowAfter = (
  logState: MutableLogState,
  effects: ReadonlyArray<LogEffect>,
  change: Partial<LogRow> = {}
): LogRow => ({
  shard: logState.shard,
  seq: logState.seq + 1,
  epoch: logState.epoch,
  nonce: idOf("nonce", logState.seq + 1),
  prevNonce: logState.nonce,
  isKept: false,
  entry: encodeEntry(effects),
  ...change
})

export const applyEffects = (
  logState: MutableLogState,
  effects: ReadonlyArray<LogEffect>,
  change: Partial<LogRow> = {}
): AppliedEntry => applyRow(logState, rowAfter(logState, effects, change))

/** Decides the commands as one entry, and applies it. */
export const settle = (
  logState: MutableLogState,
  commands: ReadonlyArray<Command>,
  nowMs = NOW_MS
): ReadonlyArray<CommandResult> => {
  const { effects, results } = decide(logState, commands, { nowMs })
  applyEffects(logState, effects)
  return results
}

/** The first entry of a log. Agents run from format level 7, so a lower level suits only tests of the replay of old rows. */
export const genesisAt = (level: number = FORMAT_LEVEL_MIN): ReadonlyArray<LogEffect> => [
  { kind: "genesis", clusterId: idOf("cluster", 1) },
  ...(level > 1 ? [{ kind: "format-raised", level } as const] : [])
]

/** A log state with one topic "orders" of two partitions. */
export const stateWithTopic = (level?: number): MutableLogState => {
  const logState = createLogState(0)
  applyEffects(logState, genesisAt(level))
  settle(logState, [createTopicOf("orders")])
  return logState
}

/** Returns a seeded generator of numbers in [0, 1). */
export const randomOf = (seed: number): (() => number) => {
  let state = seed >>> 0
  return () => {
    state = (state + 0x6d2b79f5) >>> 0
    let mixed = state
    mixed = Math.imul(mixed ^ (mixed >>> 15), mixed | 1)
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61)
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 4_294_967_296
  }
}
