/**
 * Agents that take turns as the sequencer of one shard. They share a store, and each has its own log state. A shadow
 * log state applies the same entries without ever flushing, and provides the expected runs.
 */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { type Command } from "#core/log/format/command.ts"
import { digest } from "../../../support/log-digest.ts"
import { type LogEffect } from "#core/log/format/effect.ts"
import {
  applyRow,
  createLogState,
  type MutableLogState,
  type PartitionState,
  type RunRef
} from "#core/log/state/log-state.ts"
import { decodeIndexPage } from "#core/log/checkpoint/index-page.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { restoreLogState } from "#core/log/checkpoint/checkpoint.ts"
import { loadNewestCheckpoint } from "#core/log/tail/load-checkpoint.ts"
import { residentSegments } from "#core/log/tail/resident-segments.ts"
import { decodeSegmentList } from "#core/log/format/segment-list.ts"
import { makeIndexFlusher, type IndexFlusher, type IndexFlusherOptions } from "#core/log/upkeep/index-flusher.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type LogRow } from "#core/ports/metadata-store.ts"
import { idOf, rowAfter } from "../log-builders.ts"
import { type Store } from "../log-harness.ts"
import { historyOf } from "../log-history.ts"

export interface TestSequencer {
  readonly state: MutableLogState
  readonly store: Store
  readonly indexFlusher: IndexFlusher
}

/** Small enough that a short log has many windows, checkpoints and trims. */
export const SMALL: IndexFlusherOptions = {
  homeRegion: "east",
  keepEntries: 8,
  keepMs: 0,
  intervalMs: 10,
  checkpointEntries: 12,
  keepRows: 5,
  pageRuns: 3
}

/** Returns an agent that has caught up with the log, through the newest checkpoint if the log was trimmed. */
export const sequencerOf = Effect.fnUntraced(function* (store: Store, options: Partial<IndexFlusherOptions> = {}) {
  const logState = createLogState(0)
  yield* catchUp(store, logState)
  return sequencerWith(store, logState, options)
})

export const sequencerWith = (
  store: Store,
  logState: MutableLogState,
  options: Partial<IndexFlusherOptions> = {}
): TestSequencer => {
  const indexFlusher = makeIndexFlusher({
    store,
    state: () => logState,
    shard: 0,
    submit: (command) =>
      Effect.map(
        appendDecided(store, logState, [command]),
        ([answer]) => answer as { readonly result: "indexed" }
      ).pipe(Effect.orDie),
    options: { ...SMALL, ...options }
  })
  return { state: logState, store, indexFlusher }
}

/**
 * Applies the log to its end, and restores a checkpoint if the next row was trimmed. The rows that start the log or an
 * epoch are never trimmed, so a gap can follow some of them.
 */
export const catchUp = Effect.fnUntraced(function* (store: Store, logState: MutableLogState) {
  for (;;) {
    const rows = yield* store.read({ shard: 0, after: logState.seq, limit: portLimits.logRowsPerRead })
    if (rows.length === 0) return logState
    const { seq } = logState
    for (const row of rows) if (row.seq === logState.seq + 1) applyRow(logState, row)
    if (logState.seq > seq) continue
    const checkpoint = yield* loadNewestCheckpoint({ store, shard: 0, after: logState.seq })
    if (checkpoint === undefined)
      return yield* Effect.die(new Error(`seq ${logState.seq + 1} is gone, and no checkpoint`))
    restoreLogState(logState, checkpoint.chunks)
  }
})

/** Returns the seq of the oldest row that may be trimmed. */
export const oldestTrimmable = (store: Store) =>
  Effect.map(
    store.read({ shard: 0, after: 0, limit: portLimits.logRowsPerRead }),
    (rows) => rows.find((row) => !row.isKept)!.seq
  )

let nonces = 5_000_000

/** Decides the commands as one entry, then appends and applies that entry. */
export const appendDecided = Effect.fnUntraced(function* (
  store: Store,
  logState: MutableLogState,
  commands: ReadonlyArray<Command>,
  nowMs: number = logState.timeMs
) {
  const { effects, results } = decide(logState, commands, { nowMs })
  yield* appendEffects(store, logState, effects)
  return results
})

export const appendEffects = Effect.fnUntraced(function* (
  store: Store,
  logState: MutableLogState,
  effects: ReadonlyArray<LogEffect>
) {
  const begins = effects[0]?.kind === "epoch-begun" ? 1 : 0
  const isKept = logState.seq === 0 || begins === 1
  const row = rowAfter(logState, effects, { nonce: idOf("nonce", ++nonces), epoch: logState.epoch + begins, isKept })
  const outcome = yield* store.append(row)
  if (outcome !== "appended") return yield* Effect.die(new Error(`seq ${row.seq} is taken`))
  applyRow(logState, row)
})

/** Finds the run that contains the offset, in memory or in an index page, as a reader would. */
export const findRun = Effect.fnUntraced(function* (store: Store, state: PartitionState, offset: number) {
  if (offset >= state.residentOffset) return state.run(state.runIndexOf(offset))
  const { topicId } = state.topic
  const query = { kind: "offset", offset } as const
  const row = yield* store.findIndexPage({ topicId, partition: state.partition, query })
  if (row === undefined) return undefined
  const page = decodeIndexPage(row)
  return offset < page.nextOffset ? page.runs.run(page.runs.runIndexOf(offset)) : undefined
})

/** The bucket sets that the random histories use. */
const BUCKET_SETS = ["quorum", "express"]

/** Returns all segment lists of a bucket set. With "", it returns the marker that shows that the lists are complete. */
export const listsOf = (store: Store, bucketSet: string) =>
  store.segmentLists({
    shard: 0,
    bucketSet,
    fromMs: 0,
    beforeMs: Number.MAX_SAFE_INTEGER,
    limit: portLimits.segmentListsPerRead
  })

/** Returns the ids of all segments in memory and in segment lists. Like the product, it reads the log state first. */
export const knownSegments = Effect.fnUntraced(function* (store: Store, logState: MutableLogState) {
  const known = new Set<string>()
  for (const slices = residentSegments(logState); ;) {
    const slice = slices.next()
    if (slice.done !== true) continue
    for (const segmentId of slice.value.segments.keys()) known.add(segmentId)
    break
  }
  for (const bucketSet of BUCKET_SETS) {
    const lists = yield* listsOf(store, bucketSet)
    assert.isBelow(lists.length, portLimits.segmentListsPerRead)
    for (const list of lists) for (const { segmentId } of decodeSegmentList(list)) known.add(segmentId)
  }
  if (logState.indexedAtSeq > 0) assert.equal((yield* listsOf(store, "")).length, 1, "lists are whole")
  return known
})

/** Returns all runs of a log state that was never flushed, by topic and partition. */
export const allRuns = (logState: MutableLogState): ReadonlyMap<string, ReadonlyArray<RunRef>> => {
  const runs = new Map<string, ReadonlyArray<RunRef>>()
  for (const topic of logState.topics()) {
    for (const partition of topic.partitions) {
      const key = `${topic.topicId}/${partition.partition}`
      runs.set(
        key,
        Array.from({ length: partition.runCount }, (_, index) => partition.run(index))
      )
    }
  }
  return runs
}

/** Returns the rows of a random history without index flushes, for any sequencer to append. */
export const effectsOf = (seed: number, entries = 200) => {
  const { rows } = historyOf(seed, { entries, stepMs: 20_000, isIndexed: false })
  return rows.filter((row, index) => index === 0 || row.epoch >= rows[index - 1]!.epoch)
}

/** A reference log state that keeps all runs in memory, because it never gets the `indexed` entries. */
export class Shadow {
  private readonly state = createLogState(0)
  private nonce = 9_000_000

  follow(entry: Uint8Array, epoch: number): void {
    const nonce = idOf("nonce", ++this.nonce)
    applyRow(this.state, {
      shard: 0,
      isKept: false,
      seq: this.state.seq + 1,
      epoch,
      nonce,
      prevNonce: this.state.nonce,
      entry
    })
  }

  /**
   * Asserts that each run is found by its first and last offset, and that its segment is in memory or in a list.
   * Returns the number of lookups that used an index page.
   */
  readonly assertFound = Effect.fnUntraced(function* (this: Shadow, store: Store, logState: MutableLogState) {
    let paged = 0
    const known = yield* knownSegments(store, logState)
    for (const [key, runs] of allRuns(this.state)) {
      const [topicId, partition] = key.split("/") as [string, string]
      const state = logState.topicById(topicId)!.partitions[Number(partition)]!
      assert.equal(state.highWatermark, runs.at(-1)?.nextOffset ?? 0, key)
      for (const run of runs) {
        const { segment, ...expected } = run
        assert.isTrue(known.has(segment.segmentId), `${segment.segmentId} is in memory or in a list`)
        for (const offset of new Set([run.baseOffset, run.nextOffset - 1])) {
          if (offset < state.residentOffset) paged += 1
          const found = yield* findRun(store, state, offset)
          const { segment: foundSegment, ...rest } = found!
          assert.deepEqual(rest, expected, `${key} at ${offset}`)
          // The seqs differ, because only the real log has `indexed` entries.
          assert.deepEqual({ ...foundSegment, seq: 0 }, { ...segment, seq: 0 })
        }
      }
    }
    return paged
  })
}

/** Appends the next entry of a history to the agent's log, and to the shadow. */
export const step = Effect.fnUntraced(function* (agent: TestSequencer, shadow: Shadow, row: LogRow) {
  const { state: logState, store } = agent
  const nonce = idOf("nonce", 20_000_000 + row.seq)
  const own = { ...row, seq: logState.seq + 1, nonce, prevNonce: logState.nonce }
  assert.equal(yield* store.append(own), "appended")
  applyRow(logState, own)
  shadow.follow(row.entry, row.epoch)
})

/** Flushes the index while a history grows. Asserts that a follower and a new agent reach the sequencer's state. */
export const flushIndexAlong = Effect.fnUntraced(function* (store: Store, seed: number) {
  const agent = yield* sequencerOf(store)
  const follower = createLogState(0)
  const shadow = new Shadow()
  let paged = 0
  for (const [index, row] of effectsOf(seed).entries()) {
    yield* step(agent, shadow, row)
    yield* agent.indexFlusher.runOnce
    if (index % 10 === 0) yield* catchUp(store, follower)
    if (index % 50 === 49) paged += yield* shadow.assertFound(store, agent.state)
  }
  assert.isAbove(paged, 100)
  assert.equal(digest(yield* catchUp(store, follower)), digest(agent.state), "a follower")
  const fresh = (yield* sequencerOf(store)).state
  assert.equal(digest(fresh), digest(agent.state), "an agent that starts from a checkpoint")
  assert.isAbove(yield* oldestTrimmable(store), 50, "the log was trimmed")
  const kept = (yield* store.read({ shard: 0, after: 0, limit: 500 })).filter((row) => row.isKept)
  assert.equal(kept.length, 1 + agent.state.epoch, "but for the rows that begin the log and epochs")
  assert.equal((yield* store.checkpoints(0)).length, 2)
})
