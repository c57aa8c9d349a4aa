// The log state tracks segments at risk until they are confirmed or abandoned, and accepts only exact abandonments.
// The tests decide and apply commands directly. The last ones run a sequencer on the test clock.
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { encodeCheckpoint, restoreLogState } from "#core/log/checkpoint/checkpoint.ts"
import { decodeCommand, decodeResult, encodeCommand, encodeResult } from "#core/log/format/command-bytes.ts"
import { decodeEntry, encodeEntry } from "#core/log/format/entry.ts"
import { logLimits } from "#core/log/limits.ts"
import { checkedEntry, createLogState } from "#core/log/state/log-state.ts"
import { risksByRegion } from "#core/log/features/risks/segment-risks.ts"
import { withLimits } from "../../../../support/limits.ts"
import { digest } from "../../../../support/log-digest.ts"
import { batchOf, commitOf, idOf, NOW_MS, runOf, settle, stateWithTopic, TOPIC } from "../../log-builders.ts"
import { agentOf, inTime, makeWorld, setClock } from "../../log-harness.ts"
import { readGoldenBytes } from "../../goldens.ts"

const idsOf = (...numbers) => numbers.map((number) => idOf("segment", number))
const atRisk = (number, region = "west", runs = [runOf([batchOf()])]) =>
  commitOf(number, runs, { atRiskIn: region, ackedBuckets: [region] })
const local = (number, createdAtMs = NOW_MS - 100) =>
  commitOf(number, [runOf([batchOf()])], { bucketSet: "local=west", createdAtMs })
const confirm = (...numbers) => ({ kind: "confirm-copies", segmentIds: idsOf(...numbers) })

const abandon = (state, change = {}) => ({
  kind: "abandon-region",
  seenSeq: state.seq,
  seenCount: state.abandoned.all.length,
  abandonment: {
    region: "west",
    abandonedAtMs: NOW_MS,
    segmentIds: [],
    localThroughMs: -1,
    isJoined: false,
    topics: [
      { topicId: TOPIC, name: "orders", ranges: [{ partition: 0, baseOffset: 0, nextOffset: 3, offsetCount: 2 }] }
    ],
    ...change
  }
})

const stateAfter = (...commands) => {
  const state = stateWithTopic()
  settle(state, commands)
  return state
}

describe("a segment at risk", () => {
  it("stays at risk through an index flush and a checkpoint, until it is confirmed", () => {
    const state = stateAfter(atRisk(1), atRisk(2, "east"), atRisk(3), commitOf(4, [runOf([batchOf()])]))
    settle(state, [{ kind: "indexed", throughSeq: state.seq }])
    const restored = createLogState(0)
    restoreLogState(restored, encodeCheckpoint(state))
    assert.deepEqual(risksByRegion(restored, NOW_MS), [
      { region: "east", segments: 1, bytes: 1_100, oldestAgeMs: 100 },
      { region: "west", segments: 2, bytes: 2_200, oldestAgeMs: 100 }
    ])
    settle(restored, [confirm(1, 4, 9), confirm(1, 2)])
    assert.deepEqual([...restored.atRisk.keys()], idsOf(3))
  })

  it("is not at risk again when its commit is retried after the confirmation", () => {
    const state = stateAfter(atRisk(1), confirm(1))
    settle(state, [atRisk(1)])
    assert.strictEqual(state.atRisk.size, 0)
  })

  it("is not tracked if none of its batches was accepted", () => {
    const state = stateAfter(atRisk(1, "west", [runOf([batchOf()], { partition: 7 })]))
    assert.strictEqual(state.atRisk.size, 0)
  })

  it("cannot be confirmed twice by an entry, or be recorded below format level 5", () => {
    const confirmed = { kind: "copies-confirmed", segmentIds: idsOf(1) }
    assert.throws(() => checkedEntry(stateAfter(atRisk(1)), [confirmed, confirmed], 0), "is not at risk")
    assert.throws(() => checkedEntry(stateWithTopic(4), [confirmed], 0), "needs format level 5")
  })
})

describe("an abandonment", () => {
  it("covers its segments and the older segments of the local set, also after a checkpoint", () => {
    const state = stateAfter(atRisk(1), atRisk(2), local(3))
    const command = abandon(state, { segmentIds: idsOf(1), localThroughMs: NOW_MS - 50 })
    assert.deepEqual(settle(state, [command, command]), [{ result: "abandoned" }, { result: "changed" }])
    const restored = createLogState(0)
    restoreLogState(restored, encodeCheckpoint(state))
    assert.strictEqual(digest(restored), digest(state))
    const segments = [atRisk(1), atRisk(2), local(3), local(4, NOW_MS - 49)]
    assert.deepEqual(
      segments.map((segment) => restored.abandoned.has(segment)),
      [true, false, true, false]
    )
    assert.deepEqual([...restored.atRisk.keys()], idsOf(2))
  })

  it("is refused if one of its segments has been confirmed", () => {
    const state = stateAfter(atRisk(1))
    const [, { result }] = settle(state, [confirm(1), abandon(state, { segmentIds: idsOf(1) })])
    assert.strictEqual(result, "changed")
  })

  it("is refused if a local segment was committed after its list, even one that has left memory", () => {
    for (const when of ["same entry", "earlier entry", "flushed"]) {
      const state = stateAfter(local(1))
      const command = abandon(state, { localThroughMs: NOW_MS })
      if (when !== "same entry") settle(state, [local(2)])
      if (when === "flushed") settle(state, [{ kind: "indexed", throughSeq: state.seq }])
      assert.strictEqual(
        settle(state, when === "same entry" ? [local(2), command] : [command]).at(-1).result,
        "changed",
        when
      )
    }
  })

  it("keeps a frozen agent from committing a segment that it covers", () => {
    const state = stateAfter(local(1))
    const [, late, fresh] = settle(state, [abandon(state, { localThroughMs: NOW_MS - 1 }), local(2), local(3, NOW_MS)])
    assert.deepEqual([late.runs[0][0].result, fresh.runs[0][0].result], ["tooLate", "accepted"])
  })

  const rewrite = (step) => ({ kind: "rewrite", step: { planId: idOf("nonce", 1), ...step } })

  const stateWithPlan = (commit) => {
    const state = stateAfter(commit)
    settle(state, [{ kind: "indexed", throughSeq: state.seq }])
    const { highWatermark: nextOffset, writtenBytes: position } = state.topics()[0].partitions[0]
    const piece = {
      topicId: TOPIC,
      partition: 0,
      generation: 1,
      baseOffset: 0,
      nextOffset,
      inputBytes: position,
      position
    }
    const outputs = [{ segmentId: "00000000000080008000000000000001", pieces: [piece] }]
    const plan = { kind: "merge", createdAtMs: NOW_MS, bucketSet: "quorum", parameters: [], outputs }
    settle(state, [rewrite({ name: "planned", plan })])
    assert.lengthOf(state.rewrites.open, 1)
    return state
  }

  it("is refused if a sealed plan would bring back offsets of its list", () => {
    const state = stateWithPlan(local(1))
    const runs = [{ byteLength: 100, crc: 7, maxTimestampMs: -1 }]
    const outputs = [{ segmentBytes: 236, appendTimeMs: NOW_MS, blockOffsets: [8, 108], runs }]
    settle(state, [rewrite({ name: "written", bucket: "east", outputs }), rewrite({ name: "sealed" })])
    const resultWith = (change) => settle(state, [abandon(state, { localThroughMs: NOW_MS, ...change })])[0].result
    assert.strictEqual(resultWith({}), "changed")
    const ranges = [{ partition: 0, baseOffset: 100, nextOffset: 101, offsetCount: 1 }]
    assert.strictEqual(resultWith({ topics: [{ topicId: TOPIC, name: "orders", ranges }] }), "abandoned")
  })

  it.each(["its entry", "an earlier entry"])(
    "is refused if %s has sealed and swapped a move of its offsets",
    (when) => {
      const state = stateWithPlan(local(1))
      const runs = [{ byteLength: 100, crc: 7, maxTimestampMs: -1 }]
      const outputs = [{ segmentBytes: 236, appendTimeMs: NOW_MS, blockOffsets: [8, 108], runs }]
      const command = abandon(state, { localThroughMs: NOW_MS })
      const steps = [{ name: "written", bucket: "east", outputs }, { name: "sealed" }, { name: "swapped" }].map(rewrite)
      if (when !== "its entry") settle(state, steps)
      assert.strictEqual(settle(state, when === "its entry" ? [...steps, command] : [command]).at(-1).result, "changed")
      assert.lengthOf(state.rewrites.swapped, 1)
    }
  )

  it("drops the unsealed rewrite plans, whose workers may have read the lost records", () => {
    const state = stateWithPlan(atRisk(1))
    settle(state, [abandon(state, { segmentIds: idsOf(1) })])
    assert.lengthOf(state.rewrites.open, 0)
  })

  it.effect("is refused if the log state has no room for it", () =>
    Effect.gen(function* () {
      yield* withLimits({ abandonedItemsMax: 3 })
      const state = stateAfter()
      assert.deepEqual(
        [1, 2].map(() => settle(state, [abandon(state)])[0].result),
        ["abandoned", "full"]
      )
    })
  )
})

describe("the encoding", () => {
  const { abandonment } = abandon(stateAfter(), { segmentIds: idsOf(1), localThroughMs: NOW_MS })

  it("of the effects matches the golden bytes", () => {
    const address = { segmentId: idOf("segment", 1), createdAtMs: NOW_MS, bucketSet: "quorum" }
    const effects = [
      { kind: "segment-at-risk", segment: { ...address, segmentBytes: 1_100, ackedBuckets: ["west"], region: "west" } },
      { kind: "copies-confirmed", segmentIds: idsOf(2, 3) },
      { kind: "region-abandoned", abandonment }
    ]
    const golden = readGoldenBytes("entry-v1-risks")
    assert.deepEqual(decodeEntry(golden), effects)
    assert.deepEqual(encodeEntry(effects), golden)
  })

  it("of the commands and results is reversible", () => {
    const state = stateAfter()
    for (const command of [atRisk(1), confirm(1, 2), abandon(state)]) {
      assert.deepEqual(decodeCommand(encodeCommand(command)), command)
      const [result] = settle(state, [command])
      assert.deepEqual(decodeResult(command, encodeResult(command, result)), result)
    }
  })
})

describe("a confirmation", () => {
  const start = Effect.gen(function* () {
    yield* setClock
    const { log } = yield* agentOf(yield* makeWorld)
    yield* inTime(log.submit({ kind: "allocate-producer-ids" }))
    const { seq } = log.state
    const waiting = yield* Effect.forkChild(
      Effect.all(
        [1, 2].map((id) => log.submit(confirm(id))),
        { concurrency: 2 }
      )
    )
    yield* TestClock.adjust(logLimits.upkeepWaitMs - 10)
    assert.strictEqual(log.state.seq, seq)
    return { log, seq, waiting }
  })

  it.effect("shares the entry of the next command, and does not delay it", () =>
    Effect.gen(function* () {
      const { log, seq, waiting } = yield* start
      yield* log.submit({ kind: "allocate-producer-ids" })
      yield* Fiber.join(waiting)
      assert.strictEqual(log.state.seq, seq + 1)
    })
  )

  it.effect("gets an entry together with the other confirmations if no command arrives", () =>
    Effect.gen(function* () {
      const { log, seq, waiting } = yield* start
      yield* inTime(Fiber.join(waiting))
      assert.strictEqual(log.state.seq, seq + 1)
    })
  )
})
