/** Seeded random log histories that use a wide range of effects. */
import { type Command } from "#core/log/format/command.ts"
import { type LogEffect } from "#core/log/format/effect.ts"
import { applyRow, createLogState, type MutableLogState } from "#core/log/state/log-state.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { limits } from "#core/model/limits.ts"
import { sortedConfigs } from "#core/log/state/resource-configs.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { nextSequenceOf } from "#core/log/state/producer-states.ts"
import { type LogRow } from "#core/ports/metadata-store.ts"
import {
  batchOf,
  commitOf,
  createTopicOf,
  genesisAt,
  idempotent,
  idOf,
  NOW_MS,
  randomOf,
  rowAfter,
  runOf
} from "./log-builders.ts"
import { SEQUENCE_MAX } from "#core/log/format/run.ts"

export interface History {
  /** The rows, starting at seq 1. */
  readonly rows: ReadonlyArray<LogRow>
  /** The log state after all rows. */
  readonly state: MutableLogState
}

/**
 * `stepMs` is the time between two entries. The longer it is, the more state expires. `isSteady` adds a producer that
 * keeps writing, so that its older batches are forgotten.
 */
export const historyOf = (
  seed: number,
  options: {
    readonly entries?: number
    readonly stepMs?: number
    readonly isIndexed?: boolean
    readonly isSteady?: boolean
    /** How far the database's clock is behind the log's time. */
    readonly behindMs?: number
  } = {}
): History => {
  const { entries = 300, stepMs = 5_000, isIndexed = true, isSteady = false, behindMs = 0 } = options
  const random = randomOf(seed)
  const whole = (max: number): number => Math.floor(random() * max)
  const state = createLogState(0)
  const rows: Array<LogRow> = []
  const add = (effects: ReadonlyArray<LogEffect>, change: Partial<LogRow> = {}): void => {
    const isKept = state.seq === 0 || effects[0]?.kind === "epoch-begun"
    const row = rowAfter(state, effects, { isKept, ...change })
    rows.push(row)
    applyRow(state, row)
  }
  add(genesisAt())
  for (let n = 1; n <= entries; n += 1) {
    const nowMs = NOW_MS + n * stepMs + whole(1_000)
    const draw = random()
    if (draw < 0.01) {
      const holder = { name: `agent-${whole(3)}`, session: idOf("nonce", 1_000_000 + n), region: `region-${whole(3)}` }
      add([{ kind: "epoch-begun", holder }], { epoch: state.epoch + 1 })
    } else if (draw < 0.02 && state.epoch > 0) add([], { epoch: state.epoch - 1 })
    else if (draw < 0.05 && isIndexed) {
      add([{ kind: "indexed", throughSeq: Math.max(1, state.indexedAtSeq) }])
    } else {
      const times = { nowMs, databaseMs: nowMs - behindMs }
      const { effects } = decide(state, commandsOf({ state, isSteady }, n, nowMs, random), times)
      // Deleted topics are purged at once, as they are when too many are kept.
      add(effects.filter(({ kind }) => kind !== "topic-kept"))
    }
  }
  return { rows, state }
}

const STEADY_PRODUCER = 100

/** Returns the steady producer's next batch. Its sequence number wraps around soon after the start. */
const steadyBatch = (
  state: MutableLogState,
  at: { readonly topicId: Uuid; readonly partition: number },
  count: number
) => {
  const batches = state.topicById(at.topicId)?.partitions[at.partition]?.producers?.get(STEADY_PRODUCER)?.batches ?? []
  const next = batches.length === 0 ? SEQUENCE_MAX - 3 : nextSequenceOf(batches[batches.length - 3]!)
  return idempotent(STEADY_PRODUCER, 0, next, count)
}

const commandsOf = (
  { state, isSteady }: { readonly state: MutableLogState; readonly isSteady: boolean },
  n: number,
  nowMs: number,
  random: () => number
): ReadonlyArray<Command> => {
  const whole = (max: number): number => Math.floor(random() * max)
  const topicId = idOf("topic", 1 + whole(6))
  const runs = Array.from({ length: 1 + whole(4) }, (_, index) => {
    const some = Array.from({ length: 1 + whole(3) }, () =>
      random() < 0.4
        ? batchOf({ offsetCount: 1 + whole(50), maxTimestampMs: nowMs - whole(100_000) })
        : idempotent(whole(20), whole(2), whole(4), 1 + whole(2))
    )
    const place = { byteOffset: index * 1_000, byteLength: 1 + whole(1_000), crc: whole(2 ** 32) }
    const timestampType = random() < 0.2 ? ("append" as const) : ("create" as const)
    const at = { topicId: idOf("topic", 1 + whole(6)), partition: whole(4) }
    const batches = isSteady && random() < 0.3 ? [...some, steadyBatch(state, at, 1 + whole(3))] : some
    return runOf(batches, { ...at, timestampType, ...place })
  })
  const commit = commitOf(random() < 0.1 ? whole(n) : n, runs, {
    createdAtMs: random() < 0.03 ? nowMs - limits.orphanHorizonMs - whole(5_000) : nowMs - whole(3_000),
    bucketSet: random() < 0.9 ? "quorum" : "express",
    ackedBuckets: random() < 0.8 ? ["east", "west"] : ["west", "größer"],
    segmentBytes: 1 + whole(9_000_000),
    blockOffsets: [0, 2_000 + whole(1_000), 4_000]
  })
  return [
    commit,
    ...(random() < 0.1 ? [createTopicOf(`topic-${whole(5)}`, 1 + whole(6), 1 + whole(4))] : []),
    ...(random() < 0.01 ? [{ kind: "delete-topic", topicId, mayBeDone: false } as const] : []),
    ...(random() < 0.03
      ? [{ kind: "create-partitions", topicId, partitions: 1 + whole(5), mayBeDone: false } as const]
      : []),
    ...(random() < 0.05 ? [{ kind: "allocate-producer-ids" } as const] : []),
    ...(n % 7 === 0 ? [deletionOf(state, n)] : []),
    ...groupCommandsOf(state, n)
  ]
}

/** Returns a random command for one of a few small groups, or for the configs of one of a few resources. */
const groupCommandsOf = (state: MutableLogState, n: number): ReadonlyArray<Command> => {
  const random = randomOf(n + 7)
  const whole = (max: number): number => Math.floor(random() * max)
  const { epoch, timeMs } = state
  const groupId = `group-${whole(5)}`
  const offsets = Array.from({ length: 1 + whole(4) }, () => ({
    topicId: idOf("topic", 1 + whole(6)),
    partition: whole(4),
    offset: whole(1_000) - 1,
    leaderEpoch: whole(3) - 1,
    metadata: random() < 0.2 ? "größer" : "",
    expiresAtMs: random() < 0.1 ? timeMs + whole(1_000) : -1
  }))
  const records = ["a", "b", "größer"].map(
    (key) => [key, random() < 0.5 ? undefined : Buffer.alloc(whole(20), n)] as const
  )
  const draw = random()
  if (draw < 0.6) return [{ kind: "commit-offsets", epoch, groupId, offsets }]
  if (draw < 0.75) return [{ kind: "change-group", epoch, groupId, records, ends: false }]
  if (draw < 0.8) return [{ kind: "change-group", epoch, groupId, records: [], ends: true }]
  if (draw < 0.9) return [{ kind: "remove-offsets", epoch, groupId, offsets, committedByMs: timeMs - whole(20_000) }]
  const type = (["topic", "broker", "group", "quota"] as const)[whole(4)]!
  const resource = { type, name: type === "topic" ? idOf("topic", 1 + whole(6)) : `${whole(3)}` }
  const before = sortedConfigs(state.configsOf(resource))
  return [{ kind: "configure", resource, before, after: random() < 0.3 ? [] : [["k", `${n}`]] }]
}

/** Moves the log start of random partitions: into resident runs, into index pages, to the end, or not at all. */
const deletionOf = (state: MutableLogState, n: number): Command => {
  const random = randomOf(n)
  const starts = state.topics().flatMap((topic) =>
    topic.partitions
      .filter(() => random() < 0.3)
      .map((partition) => {
        const { highWatermark, residentOffset, writtenBytes } = partition
        const offset = Math.floor(random() * (highWatermark + 1))
        const position =
          offset >= residentOffset ? partition.bytePositionOf(offset) : Math.floor(random() * writtenBytes)
        return { topicId: topic.topicId, partition: partition.partition, offset, position }
      })
  )
  const none = { topicId: idOf("topic", 99), partition: 0, offset: 1, position: 0 }
  return { kind: "delete-records", starts: starts.length === 0 ? [none] : starts }
}

/** Returns the log state after the first `count` rows. */
export const stateOf = (rows: ReadonlyArray<LogRow>, count: number = rows.length): MutableLogState => {
  const state = createLogState(0)
  for (const row of rows.slice(0, count)) applyRow(state, row)
  return state
}
