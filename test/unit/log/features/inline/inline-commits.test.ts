/**
 * Goal: an inline commit is decided once and like a segment, stores only accepted batches, and stays within its limits.
 * Method: the sequencer's rules, the codecs and the pack builder run on a log state, without I/O.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { acceptedBatches, isRunValid, readInlineRun } from "#core/fetch/run-bytes.ts"
import { encodeCheckpoint } from "#core/log/checkpoint/checkpoint.ts"
import { decodeCommand, decodeResult, encodeCommand, encodeResult } from "#core/log/format/command-bytes.ts"
import { decodeEntry, encodeEntry } from "#core/log/format/entry.ts"
import { readInlineId } from "#core/log/features/inline/inline-id.ts"
import { decide, entriesNeeded } from "#core/log/sequencer/decide.ts"
import { SegmentBackPressure } from "#core/log/sequencer/command-queue.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { limits } from "#core/model/limits.ts"
import { inspectSegment } from "#core/segment/segment-inspect.ts"
import { recordsOf } from "../../../../integration/connected-clients.ts"
import { withLimits } from "../../../../support/limits.ts"
import { digest } from "../../../../support/log-digest.ts"
import { restored } from "../../checkpoint/checkpoint-builders.ts"
import {
  addMarkers,
  addRecords,
  inlineCommitOf,
  packNow,
  residentRunsOf,
  setInlineOf,
  stateWithProducer
} from "./inline-builders.ts"
import { applyEffects, batchOf, commitOf, NOW_MS, runOf, settle, TOPIC } from "../../log-builders.ts"
import { readGolden } from "../../goldens.ts"
import { assertCommand } from "#core/log/format/command.ts"

const inlineState = () => {
  const state = stateWithProducer()
  settle(state, [setInlineOf(state, "true")])
  return state
}

/** Appends one entry, and returns the batch results of each command. */
const commit = (state, commands, nowMs?) =>
  settle(state, commands, nowMs).map(({ runs }) => runs.flat().map(({ result }) => result))
const one = (number: number, options?) => inlineCommitOf(number, [{ value: `value ${number}` }], options)
const runsOf = (state) => residentRunsOf(state.topicById(TOPIC).partitions[0])
const rangesOf = (state) => runsOf(state).map(({ baseOffset, nextOffset }) => [baseOffset, nextOffset])

/** Reads the runs of partition 0 as a fetch does, from memory or from the pack. */
const read = (state, pack?: Buffer) =>
  runsOf(state).flatMap((run) => {
    if (pack === undefined) return recordsOf(readInlineRun(run.segment.inlineBytes, run))
    const bytes = Buffer.from(pack.subarray(run.byteOffset, run.byteOffset + run.byteLength))
    assert.isTrue(isRunValid(bytes, run))
    return recordsOf(acceptedBatches(bytes, run))
  })

const MIXED = inlineCommitOf(1, [
  { value: "first", sequence: 0 },
  { value: "repeated", sequence: 0 },
  { value: "skipping", sequence: 5 },
  { value: "second", sequence: 1 },
  { value: "nowhere", partition: 9 }
])

describe("an inline commit", () => {
  it("stores only the accepted batches, in the entry and in the pack", () => {
    const state = inlineState()
    const entry = encodeEntry(decide(state, [MIXED], { nowMs: NOW_MS }).effects)
    assert.deepEqual(commit(state, [MIXED]), [
      ["accepted", "duplicate", "outOfOrderSequence", "accepted", "unknownPartition"]
    ])
    const expected = ["first", "second"].map((value, offset) => ({ offset, timestampMs: NOW_MS - 5, value }))
    assert.deepEqual(read(state), expected)
    const { bytes } = packNow(state)
    assert.deepEqual(read(state, bytes), expected)
    for (const stored of [entry, bytes]) assert.notMatch(stored.toString("latin1"), /repeated|skipping|nowhere/)
    assert.deepEqual(readInlineId(bytes, runsOf(state)[0].byteOffset), {
      segmentId: MIXED.segmentId,
      createdAtMs: MIXED.createdAtMs
    })
  })

  it("leaves nothing to pack if all its batches are refused", () => {
    const state = inlineState()
    commit(state, [inlineCommitOf(1, [{ value: "nowhere", partition: 9 }])])
    assert.isEmpty(state.unpacked.entries)
  })

  it("gets its first result again in the same entry, after its pack, and after a checkpoint", () => {
    const state = inlineState()
    const { effects, results } = decide(state, [one(1), one(1)], { nowMs: NOW_MS })
    assert.deepEqual(results[1], results[0])
    const { seq } = applyEffects(state, effects)
    packNow(state)
    assert.deepEqual(settle(state, [one(1)]), [results[0]])
    const successor = restored(encodeCheckpoint(state))
    assert.deepEqual(entriesNeeded(successor, [one(1)]), [seq])
    const entries = new Map([[seq, encodeEntry(effects)]])
    assert.deepEqual(decide(successor, [one(1)], { nowMs: NOW_MS, entries }), { results: [results[0]], effects: [] })
  })

  it("is too late, and not declined, once the log may have forgotten that it was accepted", () => {
    const state = inlineState()
    commit(state, [one(1)])
    settle(state, [setInlineOf(state, "false")], NOW_MS + 2 * limits.orphanHorizonMs)
    assert.deepEqual(commit(state, [one(1)], state.timeMs), [["tooLate"]])
  })

  it("is served from a checkpoint before it is packed", () => {
    const state = inlineState()
    commit(state, [MIXED, one(2)])
    const successor = restored(encodeCheckpoint(state))
    assert.deepEqual(read(successor), read(state))
    for (const each of [state, successor]) packNow(each)
    assert.deepEqual(digest(successor), digest(state))
  })
})

describe("a declined inline commit", () => {
  it("is the one that follows a commit that was too late", () => {
    const late = one(1, { createdAtMs: NOW_MS - limits.orphanHorizonMs - 1 })
    assert.deepEqual(commit(inlineState(), [late, one(2, { previousId: late.segmentId })]), [["tooLate"], ["declined"]])
  })

  it.effect.each([{ inlineBytesPerEntry: 160 }, { inlineBatchesPerEntry: 2 }, { inlineCommitsMax: 2 }])(
    "is the one that exceeds %o",
    (small) =>
      Effect.map(withLimits(small), () => {
        assert.deepEqual(commit(inlineState(), [one(1), one(2), one(3)]), [["accepted"], ["accepted"], ["declined"]])
      })
  )

  it.effect("leaves room for markers, stays declined when there is room again, and is not overtaken", () =>
    Effect.map(withLimits({ unpackedRecordBytesMax: 80, unpackedBytesMax: 160 }), () => {
      const state = inlineState()
      assert.deepEqual(commit(state, [one(1), one(2), one(2)]), [["accepted"], ["declined"], ["declined"]])
      addMarkers(state)
      packNow(state)
      for (const each of [state, restored(encodeCheckpoint(state))]) {
        const followers = [one(3, { previousId: one(2).segmentId }), one(4, { previousId: one(1).segmentId })]
        assert.deepEqual(commit(each, [one(2), ...followers]), [["declined"], ["declined"], ["accepted"]])
      }
    })
  )

  it("is any commit to a topic without the config, unless the cluster writes inline automatically at that moment", () => {
    const state = stateWithProducer()
    const auto = (value: string) => [["meridian.inline.auto.enable", value]]
    const configure = (before, after) => ({ kind: "configure", resource: ALL_BROKERS, before, after })
    const commands = [
      { kind: "raise-format", level: 6 },
      one(1),
      configure([], auto("true")),
      one(2),
      configure(auto("true"), auto("false")),
      one(3)
    ]
    const results = settle(state, commands).flatMap(({ runs }) => runs?.[0][0].result ?? [])
    assert.deepEqual(results, ["declined", "accepted", "declined"])
  })

  it("is any commit to a topic that is no longer inline, whose bytes then never reach the database", () => {
    const state = inlineState()
    const { results, effects } = decide(state, [setInlineOf(state, "false"), one(1)], { nowMs: NOW_MS })
    assert.equal(results[1].runs[0][0].result, "declined")
    assert.notInclude(encodeEntry(effects).toString("latin1"), "value 1")
  })
})

describe("a pack of inline records", () => {
  it("joins consecutive runs and markers of a partition, but not across a segment or the log start", () => {
    const state = inlineState()
    commit(state, [one(1), one(2), one(3)])
    addMarkers(state)
    commit(state, [one(4)])
    addRecords(state)
    commit(state, [one(5), one(6)])
    const partition = state.topicById(TOPIC)!.partitions[0]!
    const start = { topicId: TOPIC, partition: 0, offset: 2, position: partition.bytePositionOf(2) }
    settle(state, [{ kind: "delete-records", starts: [start] }])
    const { sizeBytes } = partition
    const { pack, bytes } = packNow(state)
    assert.deepEqual(rangesOf(state), [
      [0, 2],
      [2, 5],
      [5, 6],
      [6, 8]
    ])
    assert.deepEqual([partition.sizeBytes, partition.bytePositionOf(2)], [sizeBytes, start.position])
    assert.equal(state.residentRuns, restored(encodeCheckpoint(state)).residentRuns)
    for (const run of runsOf(state).filter(({ segment }) => segment.segmentId === pack.segmentId)) {
      assert.isTrue(isRunValid(bytes.subarray(run.byteOffset, run.byteOffset + run.byteLength), run))
    }
    assert.isEmpty(inspectSegment(bytes, { records: true }).problems)
  })

  it("keeps the append time of each batch, also if a partition has both timestamp types", () => {
    const state = inlineState()
    const appended = (number: number) => inlineCommitOf(number, [{ value: "appended", timestampType: "append" }])
    const [{ runs }] = settle(state, [appended(1), one(2)], NOW_MS + 10)
    commit(state, [appended(3)], NOW_MS + 20)
    assert.equal(runs[0][0].appendTimeMs, NOW_MS + 10)
    const before = read(state)
    assert.deepEqual(
      before.map(({ timestampMs }) => timestampMs - NOW_MS),
      [10, -5, 20]
    )
    const { bytes } = packNow(state)
    assert.deepEqual(read(state, bytes), before)
    assert.deepEqual(
      runsOf(state).map(({ maxTimestampMs }) => maxTimestampMs),
      [NOW_MS + 20]
    )
    assert.isEmpty(inspectSegment(bytes, { records: true }).problems)
  })
})

it.effect("inline commits pass the back-pressure on segments until they have used their reserve", () =>
  Effect.map(withLimits({ inlineRunsReserve: 1 }), () => {
    const state = inlineState()
    const backPressure = new SegmentBackPressure(state, () => 0)
    commit(state, [one(1)])
    assert.deepEqual(
      [backPressure.admits(commitOf(1, [runOf([batchOf()])])), backPressure.admits(one(2))],
      [false, true]
    )
    commit(state, [one(2)])
    assert.deepEqual([backPressure.admits(one(2)), backPressure.admits(one(3))], [true, false])
  })
)

describe("the bytes of an inline commit", () => {
  const declined = one(2, { previousId: one(3).segmentId })
  const { effects, results } = decide(inlineState(), [MIXED, declined], { nowMs: NOW_MS })

  it("are those of the golden file, and decode to the same values", () => {
    const written = [encodeEntry(effects), encodeCommand(MIXED), encodeCommand(declined)]
    const golden = readGolden("inline-commit-v1")
    assert.deepEqual(
      written.map((bytes) => bytes.toString("hex")),
      golden.split("\n")
    )
    assert.deepEqual(encodeEntry(decodeEntry(written[0])), written[0])
    for (const [index, command] of [MIXED, declined].entries()) {
      assert.deepEqual(decodeCommand(written[index + 1]), command)
      assert.deepEqual(decodeResult(command, encodeResult(command, results[index])), results[index])
    }
  })

  const [run] = one(1).runs
  it.each([
    ["an inline id", { createdAtMs: NOW_MS }],
    ["cover all bytes", { bytes: Buffer.concat([one(1).bytes, Buffer.alloc(1)]) }],
    ["match its bytes", { bytes: one(2).bytes }],
    ["match its bytes", { runs: [{ ...run, batches: [batchOf({ offsetCount: 2 })] }] }],
    ["match its bytes", { runs: [{ ...run, batches: [batchOf(), batchOf()] }] }],
    ["too large", { bytes: Buffer.alloc(300_000) }]
  ])("are refused before they reach an entry: %s", (message, change) => {
    assert.throws(() => assertCommand({ ...one(1), ...change }), message)
  })
})
