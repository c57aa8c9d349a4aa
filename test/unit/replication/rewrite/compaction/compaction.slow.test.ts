/**
 * Goal: whole passes leave what a model of Kafka's rules leaves, and on the way no reader sees a deleted key come back.
 * Method: the real planner and cleaners over a partition in arrays. Random histories with transactions, small maps and plans,
 * dropped plans, and agents that are replaced. One region keeps its key maps, the other never does.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Result } from "effect"
import { findAborted } from "#core/fetch/aborted-transactions.ts"
import { type RewritePlan } from "#core/log/features/rewrites/format.ts"
import { type LogState, type RunRef } from "#core/log/state/log-state.ts"
import { isNextSpan, NO_REWRITTEN_RANGES, withSpan } from "#core/log/state/generations.ts"
import { TransactionLog } from "#core/log/state/transaction-log.ts"
import { MIRROR_CONFIG } from "#core/model/mirror-config.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { buildMarker } from "#core/records/transaction-marker.ts"
import { CODEC_GZIP, CODEC_NONE } from "#core/records/codec-id.ts"
import { type Compaction, makeCompaction } from "#replication/rewrite/compaction/compaction.ts"
import { nextStepOf } from "#replication/rewrite/move/move-kind.ts"
import { allocateTarget } from "#replication/rewrite/input-reader.ts"
import { type OutputDraft, type RewriteTools } from "#replication/rewrite/rewrite-kind.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { withLimits } from "../../../../support/limits.ts"
import { scaled, testSeed } from "../../../../support/random-runs.ts"
import { type Prng, streamOf } from "../../../../simulation/engine/prng.ts"
import { encodePromotion } from "#core/log/features/ownership/topic-ownership.ts"
import { promotionRecordOf } from "../../../log/features/feeds/feed-builders.ts"
import { printRecords } from "../../../records/golden-batches.ts"

type Pair = readonly [key: string, value: string | null]
type Run = RunRef & { readonly bytes: Buffer }

const HOUR_MS = 3_600_000
const PRODUCER_ID = 7
const hex = (text: string): string => Buffer.from(text).toString("hex")

class Partition {
  readonly partition = 0
  readonly topic
  readonly transactions = new TransactionLog()
  rewrittenRanges = NO_REWRITTEN_RANGES
  logStartOffset = 0
  logStartPosition = 0
  residentOffset = 0
  runs: Array<Run> = []
  nowMs = 1_000 * HOUR_MS
  isSteady = true
  isMoving = false
  pageReads = 0
  promotion: ReadonlyMap<string, string> = new Map()

  constructor(configs: Readonly<Record<string, string>>) {
    const all = { "cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0", ...configs }
    this.topic = { topicId: "t", name: "t", configs: new Map(Object.entries(all)), partitions: [this] }
  }

  get highWatermark(): number {
    return this.residentOffset
  }

  readonly snapshots = { isIncluded: false, includes: (): boolean => this.snapshots.isIncluded }

  get tools(): RewriteTools {
    const defaults = new Map()
    const level = () => this.formatLevel
    const state = {
      get formatLevel() {
        return level()
      },
      topics: () => [this.topic],
      topicById: () => this.topic,
      configsOf: ({ name }: { name: string }) => (name.startsWith("promoted/") ? this.promotion : defaults),
      feeds: { find: () => undefined },
      rewrites: { open: [] },
      snapshots: this.snapshots
    }
    return {
      state: state as unknown as LogState,
      nowMs: () => this.nowMs,
      steadyMs: () => (this.isSteady ? this.nowMs : undefined),
      plannedOf: () => undefined,
      isBusy: () => false,
      isMoving: () => this.isMoving,
      findAborted: (search, batches) => findAborted(undefined, search, batches),
      loadStoredRuns: (wanted) =>
        Effect.succeed(
          wanted.map(({ fromOffset, toOffset }) =>
            this.within(fromOffset, toOffset).map((run) => ({ run, endPosition: 0 }))
          )
        ),
      loadRuns: (_partition, from, to) => Effect.sync(() => (this.pageReads++, this.within(from, to).slice(0, 3))),
      read: (runs) => Effect.succeed(runs.map((run) => (run as Run).bytes))
    }
  }

  within(from: number, to: number): Array<Run> {
    return this.runs.filter((run) => run.nextOffset > from && run.baseOffset < to)
  }

  write(pairs: ReadonlyArray<Pair>, more: { readonly codec?: number; readonly isTransactional?: boolean } = {}): void {
    const records = pairs.map(([key, value]) => ({
      key: Buffer.from(key),
      value: value === null ? null : Buffer.from(value)
    }))
    const batch = { records, baseOffset: this.residentOffset, timestampMs: this.nowMs, producerId: PRODUCER_ID }
    this.append(buildBatch({ ...batch, ...more }), pairs.length)
  }

  append(bytes: Buffer, offsets: number): void {
    this.runs.push(this.runOf(bytes, { baseOffset: this.residentOffset, nextOffset: (this.residentOffset += offsets) }))
  }

  runOf(bytes: Buffer, range: { readonly baseOffset: number; readonly nextOffset: number }): Run {
    let maxTimestampMs = -1
    batchHeader.walkBatches(
      bytes,
      (at) => void (maxTimestampMs = Math.max(maxTimestampMs, batchHeader.maxTimestamp(bytes, at)))
    )
    const segment = { bucketSet: "set", appendTimeMs: this.nowMs }
    return { ...range, bytes, byteLength: bytes.length, maxTimestampMs, segment } as Run
  }

  /** Offset, key and value as hex, without markers. */
  records(): Array<readonly [offset: number, ...Pair]> {
    const found: Array<readonly [number, ...Pair]> = []
    for (const { bytes } of this.runs) {
      batchHeader.walkBatches(bytes, (at) => {
        if (batchHeader.isControl(bytes, at)) return
        for (const [offset, , key, value] of printRecords(bytes, at)) found.push([offset, key!, value])
      })
    }
    return found.filter(([offset]) => offset >= this.logStartOffset)
  }

  offsets(): Array<number> {
    return this.records().map(([offset]) => offset)
  }
}

const agentOf = (log: Partition, keysMax = 1_000, digit = "1"): Compaction =>
  makeCompaction(log.tools, { keysMax, entropy: { uuid: () => digit.repeat(32) } })

const ONLY_LEADER = { bucketSet: "quorum", plansMax: 1, isOwn: () => true, compactorsOf: () => [] }

const propose = (agent: Compaction) =>
  Effect.map(agent.propose(ONLY_LEADER), ([draft]) => draft as OutputDraft | undefined)

const outputsOf = Effect.fnUntraced(function* (agent: Compaction, log: Partition, draft: OutputDraft) {
  const pieces = draft.slices.flat()
  const plan = { parameters: draft.parameters, outputs: pieces.map((piece) => ({ pieces: [piece] })) }
  const clean = yield* agent.cleaner(plan as unknown as RewritePlan)
  const outputs: Array<Buffer> = []
  for (const piece of pieces) {
    const chunks = log.within(piece.baseOffset, piece.nextOffset).map(({ bytes }) => bytes)
    const kept = yield* clean(piece, chunks, yield* allocateTarget(piece.inputBytes))
    outputs.push(Buffer.concat(kept.map(({ batches }) => batches)))
  }
  return outputs
}, Effect.scoped)

const swap = (log: Partition, { slices, parameters }: OutputDraft, outputs: ReadonlyArray<Buffer>): void => {
  for (const [index, { baseOffset, nextOffset, generation }] of slices.flat().entries()) {
    const inputs = log.within(baseOffset, nextOffset)
    const output = log.runOf(outputs[index]!, { baseOffset, nextOffset })
    log.runs.splice(log.runs.indexOf(inputs[0]!), inputs.length, output)
    const position = log.within(0, nextOffset).reduce((sum, run) => sum + run.byteLength, 0)
    const place = { topicId: "t", partition: 0, generation, baseOffset, nextOffset, position }
    const span = { ...place, parameters, inputBytes: 0, outputBytes: 0 }
    assert.isTrue(isNextSpan(log, span))
    log.rewrittenRanges = withSpan(log, span)
  }
}

/** Carries out plans until nothing is due. Answers with how many there were. */
const compact = Effect.fnUntraced(function* (agent: Compaction, log: Partition) {
  for (let plans = 0; ; plans++) {
    const draft = yield* propose(agent)
    if (draft === undefined) return plans
    swap(log, draft, yield* outputsOf(agent, log, draft))
  }
})

/** Rewrites the runs as a move does, one in each plan. */
const move = (log: Partition, runs = log.runs): void => {
  for (const { baseOffset, nextOffset, bytes } of runs) {
    const misplaced = [{ baseOffset, nextOffset, basePosition: 0, nextPosition: 0, bucketSets: ["old"] }]
    const { generation, parameters } = nextStepOf(log as never, misplaced, undefined)!
    swap(log, { parameters, slices: [[{ baseOffset, nextOffset, generation } as never]] }, [bytes])
  }
}

describe("compaction of a partition that is moved", () => {
  it.effect("waits for the move, and afterwards does not clean the same records again", () =>
    Effect.gen(function* () {
      const log = new Partition({})
      const agent = agentOf(log)
      for (const key of "aba") log.write([[key, "1"]])
      log.nowMs += 1
      log.isMoving = true
      assert.strictEqual(yield* compact(agent, log), 0)
      log.isMoving = false
      assert.strictEqual(yield* compact(agent, log), 1)
      move(log)
      assert.strictEqual(yield* compact(agent, log), 0)
      log.write([["b", "2"]])
      log.nowMs += 1
      yield* compact(agent, log)
      assert.deepStrictEqual(log.offsets(), [2, 3])
    })
  )

  it.effect("does not take dirty records for clean ones after an erasure has rewritten only them", () =>
    Effect.gen(function* () {
      const log = new Partition({ "min.cleanable.dirty.ratio": "0.5" })
      const agent = agentOf(log)
      log.write([["a", "1"]])
      log.nowMs += 1
      assert.strictEqual(yield* compact(agent, log), 1)
      for (const value of "2345") log.write([["a", value]])
      // The third rewrite reaches the generation of the compacted records.
      for (let rewrites = 0; rewrites < 3; rewrites++) move(log, log.within(1, Infinity))
      log.nowMs += HOUR_MS
      yield* compact(agent, log)
      assert.deepStrictEqual(log.offsets(), [4])
    })
  )

  it.effect("repeats a pass that the move has interrupted", () =>
    Effect.gen(function* () {
      yield* withLimits({ planRuns: 1 })
      const log = new Partition({})
      const agent = agentOf(log)
      for (const key of "abab") log.write([[key, "1"]])
      log.nowMs += 1
      const first = (yield* propose(agent))!
      swap(log, first, yield* outputsOf(agent, log, first))
      move(log)
      assert.deepStrictEqual(log.offsets(), [1, 2, 3])
      log.nowMs += HOUR_MS
      yield* compact(agent, log)
      assert.deepStrictEqual(log.offsets(), [2, 3])
    })
  )

  it.effect("is planned only by the planner of its topic's bucket set, because planning reads the keys", () =>
    Effect.gen(function* () {
      const log = new Partition({ "meridian.placement": "local:west" })
      log.write([["a", "1"]])
      log.nowMs += 1
      assert.deepStrictEqual([yield* agentOf(log).propose(ONLY_LEADER), log.pageReads], [[], 0])
      assert.lengthOf(yield* agentOf(log).propose({ ...ONLY_LEADER, bucketSet: "local=west" }), 1)
    })
  )
})

describe("compaction of a partition", () => {
  it.effect("waits for the dirty ratio, until a record is older than the largest lag", () =>
    Effect.gen(function* () {
      const log = new Partition({ "min.cleanable.dirty.ratio": "0.5", "max.compaction.lag.ms": String(HOUR_MS) })
      const agent = agentOf(log)
      log.write(Array.from("abcdefghijklmnop", (key) => [key, "1"]))
      log.nowMs += 1
      assert.strictEqual(yield* compact(agent, log), 1)
      log.write([["a", "2"]])
      log.nowMs += HOUR_MS
      assert.strictEqual(yield* compact(agent, log), 0)
      const { pageReads } = log
      yield* compact(agent, log)
      assert.strictEqual(log.pageReads, pageReads, "an idle partition costs no read")
      log.nowMs += 1
      assert.strictEqual(yield* compact(agent, log), 1)
      assert.strictEqual(log.offsets()[0], 1)
    })
  )

  it.effect("goes on until all is clean, where one map is too small and the ratio is no longer reached", () =>
    Effect.gen(function* () {
      const log = new Partition({ "min.cleanable.dirty.ratio": "0.9" })
      for (const key of "abcdefabcdef") log.write([[key, "1"]])
      log.nowMs += 1
      assert.strictEqual(yield* compact(agentOf(log, 2), log), 6)
      assert.deepStrictEqual(log.offsets(), [6, 7, 8, 9, 10, 11])
    })
  )

  it.effect("counts no lag and no horizon as over before the time is steady", () =>
    Effect.gen(function* () {
      const log = new Partition({ "min.compaction.lag.ms": "1000", "delete.retention.ms": "5000" })
      const offsetsAfter = (ms: number, isSteady: boolean) => {
        Object.assign(log, { nowMs: log.nowMs + ms, isSteady })
        return Effect.map(compact(agentOf(log), log), () => log.offsets())
      }
      log.write([
        ["a", "1"],
        ["a", null],
        ["b", "1"]
      ])
      assert.deepStrictEqual(yield* offsetsAfter(1_000, true), [0, 1, 2])
      assert.deepStrictEqual(yield* offsetsAfter(1, false), [0, 1, 2])
      assert.deepStrictEqual(yield* offsetsAfter(0, true), [1, 2])
      assert.deepStrictEqual(yield* offsetsAfter(4_999, true), [1, 2])
      assert.deepStrictEqual(yield* offsetsAfter(1, false), [1, 2])
      assert.deepStrictEqual(yield* offsetsAfter(0, true), [2])
    })
  )

  for (const [isSteady, ...batches] of [
    [true, "aabb"],
    [true, "aab", "b"],
    [false, "aabb"]
  ] as const) {
    const variant = `${batches.join(" ")}, and the time is ${isSteady ? "steady" : "no longer steady"}`
    it.effect(`keeps an expired tombstone at the last offset until a record follows (${variant})`, () =>
      Effect.gen(function* () {
        const log = new Partition({ "delete.retention.ms": "1000" })
        const agent = agentOf(log)
        const afterAnHour = Effect.suspend(() => {
          log.nowMs += HOUR_MS
          return Effect.map(compact(agent, log), (plans) => [plans, log.offsets()])
        })
        for (const keys of batches) log.write(Array.from(keys, (key) => [key, null]))
        assert.deepStrictEqual(yield* afterAnHour, [1, [1, 3]], "the last record replaces older ones of its key")
        assert.deepStrictEqual(yield* afterAnHour, [1, [3]])
        assert.deepStrictEqual(yield* afterAnHour, [0, [3]], "an idle partition is not rewritten again")
        log.write([["c", "1"]])
        log.isSteady = isSteady
        assert.deepStrictEqual(yield* afterAnHour, [1, [4]])
      })
    )
  }

  it.effect("leaves mirrored topics alone, and those that are not compacted", () =>
    Effect.gen(function* () {
      for (const configs of [{ [MIRROR_CONFIG]: "old" }, { "cleanup.policy": "delete" }]) {
        const log = new Partition(configs)
        log.write([
          ["a", "1"],
          ["a", "2"]
        ])
        log.nowMs += HOUR_MS
        assert.strictEqual(yield* compact(agentOf(log), log), 0)
      }
    })
  )

  it.effect("keeps records of different ages in different runs, so that retention can delete the old ones", () =>
    Effect.gen(function* () {
      const log = new Partition({ "cleanup.policy": "compact,delete", "retention.ms": String(4 * HOUR_MS) })
      for (const key of "abcd") {
        log.write([[key, "1"]])
        log.nowMs += HOUR_MS
      }
      yield* compact(agentOf(log), log)
      assert.deepStrictEqual(
        log.runs.map(({ nextOffset }) => nextOffset),
        [2, 4]
      )
    })
  )

  it.effect("makes no other bytes in a region that has seen the log start move over an aborted transaction", () =>
    Effect.gen(function* () {
      const log = new Partition({})
      log.write([["a", "1"]], { isTransactional: true })
      log.append(
        buildMarker({
          outcome: "aborted",
          producerEpoch: 0,
          baseOffset: 1,
          producerId: PRODUCER_ID,
          timestampMs: log.nowMs
        }),
        1
      )
      log.transactions.apply({ kind: "begun", producerId: PRODUCER_ID, offset: 0 })
      log.transactions.apply({ kind: "aborted", producerId: PRODUCER_ID, offset: 1 })
      log.write([["b", "1"]])
      log.runs = [log.runOf(Buffer.concat(log.runs.map(({ bytes }) => bytes)), { baseOffset: 0, nextOffset: 3 })]
      log.nowMs += 1
      const draft = (yield* propose(agentOf(log)))!
      log.logStartOffset = 2
      log.transactions.dropBefore(2)
      assert.strictEqual((yield* Effect.flip(outputsOf(agentOf(log), log, draft))).message, "the log start has moved")
      assert.strictEqual(yield* compact(agentOf(log), log), 1)
      assert.deepStrictEqual(log.offsets(), [2])
    })
  )

  it.effect("stops at a batch that cannot be read, tries ever more seldom, and says so", () =>
    Effect.gen(function* () {
      const log = new Partition({})
      log.write([["a", "1"]], { codec: CODEC_GZIP })
      log.runs[0]!.bytes.fill(7, 64)
      const agent = agentOf(log)
      for (let seconds = 0; seconds < 100; seconds++) {
        log.nowMs += 1_000
        assert.isUndefined(yield* propose(agent))
      }
      assert.deepStrictEqual([agent.failingCount(), log.pageReads], [1, 1 + 6])
    })
  )

  it.effect("pauses while the topic is in a snapshot, without reading it or reporting a failure", () =>
    Effect.gen(function* () {
      const log = new Partition({})
      log.write([["a", "1"]])
      log.write([["a", "2"]])
      log.snapshots.isIncluded = true
      const agent = agentOf(log)
      for (let seconds = 0; seconds < 100; seconds++) {
        log.nowMs += 1_000
        assert.isUndefined(yield* propose(agent))
      }
      assert.deepStrictEqual([agent.failingCount(), log.pageReads], [0, 0])
      log.snapshots.isIncluded = false
      assert.isDefined(yield* propose(agent))
    })
  )

  it.effect("leaves the records alone that are not fed back yet, also in the middle of a batch", () =>
    Effect.gen(function* () {
      const log = new Partition({})
      for (const values of ["12", "345", "6"]) log.write(Array.from(values, (value): Pair => ["a", value]))
      log.nowMs += 1_000
      log.promotion = encodePromotion(promotionRecordOf({ offsets: [3] }))
      yield* compact(agentOf(log), log)
      assert.includeMembers(log.offsets(), [3, 4, 5])
      assert.notInclude(log.offsets(), 0)
      log.promotion = new Map()
      yield* compact(agentOf(log), log)
      assert.deepStrictEqual(log.offsets(), [5])
    })
  )

  it.effect("leaves what the model leaves, and the same state for readers after every plan", () =>
    Effect.gen(function* () {
      yield* withLimits({ pieceBytes: 300, planBytes: 700, pagesPerTurn: 2, mappedBytesPerTurn: 500, keysSmallMax: 4 })
      const first = testSeed()
      for (let seed = first; seed < first + scaled(8); seed++)
        yield* history(streamOf(seed, "compaction"), `seed ${seed}`)
    })
  )
})

const history = Effect.fnUntraced(function* (random: Prng, name: string) {
  const log = new Partition({ "delete.retention.ms": String(random.pick([0, 3 * HOUR_MS])) })
  const keysMax = random.pick([2, 7, 100])
  /** What was committed. */
  const model: Array<readonly [offset: number, ...Pair]> = []
  let open: typeof model = []
  const write = (): void => {
    const isTransactional = random.chance(0.3)
    const pairs = Array.from({ length: random.whole(1, 5) }, (): Pair => {
      return [`k${random.below(20)}`, random.chance(0.25) ? null : String(random.below(1_000))]
    })
    const offset = log.residentOffset
    if (isTransactional) log.transactions.apply({ kind: "begun", producerId: PRODUCER_ID, offset })
    ;(isTransactional ? open : model).push(
      ...pairs.map(([key, value], at) => [offset + at, hex(key), value && hex(value)] as const)
    )
    log.write(pairs, { codec: random.pick([CODEC_NONE, CODEC_GZIP]), isTransactional })
  }
  const endTransaction = (): void => {
    const kind = random.pick(["committed", "aborted"] as const)
    const marker = { baseOffset: log.residentOffset, producerId: PRODUCER_ID, timestampMs: log.nowMs }
    log.transactions.apply({ kind, producerId: PRODUCER_ID, offset: marker.baseOffset })
    log.append(buildMarker({ ...marker, outcome: "aborted", producerEpoch: 0 }), 1)
    if (kind === "committed") model.push(...open)
    model.sort(([one], [other]) => one - other)
    open = []
  }
  const stateOf = (records: typeof model) =>
    [...new Map(records.map((record) => [record[1], record])).values()]
      .filter(([offset, , value]) => value !== null && offset >= log.logStartOffset)
      .sort(([one], [other]) => one - other)
  let agent = agentOf(log, keysMax)
  const step = Effect.fnUntraced(function* (dropChance: number) {
    const draft = yield* propose(agent)
    if (draft === undefined) return false
    const outputs = yield* outputsOf(agent, log, draft)
    assert.deepStrictEqual(
      yield* Effect.result(outputsOf(agentOf(log, 1, "a"), log, draft)),
      Result.succeed(outputs),
      name
    )
    if (!random.chance(dropChance)) swap(log, draft, outputs)
    const committed = new Set(model.map(([offset]) => offset))
    assert.deepStrictEqual(stateOf(log.records().filter(([offset]) => committed.has(offset))), stateOf(model), name)
    return true
  })
  for (let turn = 0; turn < 150; turn++) {
    log.nowMs += random.whole(1, HOUR_MS)
    if (random.chance(0.3)) write()
    if (random.chance(0.1)) endTransaction()
    if (random.chance(0.05)) agent = agentOf(log, keysMax)
    if (random.chance(0.01)) log.logStartOffset = random.whole(log.logStartOffset, log.residentOffset)
    if (random.chance(0.6)) yield* step(0.1)
  }
  endTransaction()
  for (let idle = 0; idle < 30; idle = (yield* step(0)) ? 0 : idle + 1) log.nowMs += HOUR_MS
  assert.deepStrictEqual(log.records(), stateOf(model), name)
})
