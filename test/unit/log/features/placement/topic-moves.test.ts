/** Checks which entries start a move, that its records leave memory early, and that its stored bytes never change. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { make as makeMemoryMetadata } from "#backends/metadata/memory.ts"
import { type Command } from "#core/log/format/command.ts"
import { decodeCommand, decodeResult, encodeCommand, encodeResult } from "#core/log/format/command-bytes.ts"
import { decodeEntry, encodeEntry } from "#core/log/format/entry.ts"
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import { logLimits } from "#core/log/limits.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { sortedConfigs } from "#core/log/state/resource-configs.ts"
import { makeIndexFlusher } from "#core/log/upkeep/index-flusher.ts"
import { PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { bodyOf } from "../../checkpoint/checkpoint-builders.ts"
import { addMarkers, stateWithProducer } from "../inline/inline-builders.ts"
import { batchOf, commitOf, NOW_MS, runOf, settle, stateWithTopic, TOPIC } from "../../log-builders.ts"
import { readGolden } from "../../goldens.ts"

const place = (state: MutableLogState, placement: string): void => {
  const resource = { type: "topic", name: TOPIC } as const
  const before = sortedConfigs(state.configsOf(resource))
  settle(state, [{ kind: "configure", resource, before, after: [[PLACEMENT_CONFIG, placement]] }])
}

const stateWithRecords = (): MutableLogState => {
  const state = stateWithTopic()
  settle(state, [{ kind: "raise-format", level: FORMAT_LEVEL }, commitOf(1, [runOf([batchOf({ offsetCount: 5 })])])])
  return state
}

it("a change between quorum and async starts no move", () => {
  const state = stateWithRecords()
  place(state, "async")
  assert.isUndefined(state.moves.get(TOPIC))
})

it("the transaction markers of a pinned topic are not misplaced", () => {
  const state = stateWithProducer()
  place(state, "local:west")
  addMarkers(state)
  assert.isAbove(state.topicById(TOPIC)!.partitions[0]!.highWatermark, 0)
  assert.isUndefined(state.moves.get(TOPIC))
})

it("records that are deleted need no move, but their old copies are still awaited", () => {
  const state = stateWithRecords()
  place(state, "local:west")
  settle(state, [{ kind: "delete-records", starts: [{ topicId: TOPIC, partition: 0, offset: 5, position: 0 }] }])
  const { misplaced, sources } = state.moves.get(TOPIC)!
  assert.deepEqual([misplaced.size, sources], [0, ["quorum"]])
})

it.effect("misplaced runs move to index pages much earlier than other runs", () =>
  Effect.gen(function* () {
    const state = stateWithRecords()
    const submit = (command: Command) => Effect.sync(() => settle(state, [command])[0] as never)
    const store = yield* makeMemoryMetadata
    const flusher = makeIndexFlusher({ store, state: () => state, submit, shard: 0, options: { homeRegion: "east" } })
    const runsAfterTwoWindows = Effect.gen(function* () {
      for (let step = 0; step < 4; step++) {
        yield* flusher.runOnce
        yield* TestClock.adjust(logLimits.indexFlushKeepMs)
      }
      return state.residentRuns
    })
    assert.equal(yield* runsAfterTwoWindows, 1)
    place(state, "local:west")
    assert.equal(yield* runsAfterTwoWindows, 0)
  })
)

it("the bytes of moves in entries and checkpoints never change", () => {
  const piece = {
    topicId: TOPIC,
    partition: 1,
    generation: 3,
    baseOffset: 0,
    nextOffset: 5,
    inputBytes: 9,
    position: 9
  }
  const outputs = [{ segmentId: TOPIC, pieces: [piece] }]
  const plan = { kind: "move", createdAtMs: NOW_MS, bucketSet: "local=west", parameters: [], outputs } as const
  const effects = [
    { kind: "rewrite-stepped", step: { name: "planned", planId: TOPIC, plan } },
    { kind: "move-ended", topicId: TOPIC, changedSeq: 300 }
  ] as const
  const state = stateWithRecords()
  place(state, "local:west")
  assert.equal(encodeEntry(effects).toString("hex"), readGolden("entry-v1-moves"))
  assert.deepEqual(decodeEntry(encodeEntry(effects)), effects)
  assert.include(bodyOf(state).toString("hex"), readGolden("checkpoint-sections-moves"))
})

it("the command that ends a move, and its result, survive the way to the sequencer and back", () => {
  const command = { kind: "end-move", topicId: TOPIC, changedSeq: 300 } as const
  assert.deepEqual(decodeCommand(encodeCommand(command)), command)
  assert.deepEqual(decodeResult(command, encodeResult(command, { result: "outdated" })), { result: "outdated" })
})

it("shared ranges keep their encoding, and are added only where no other range is listed", () => {
  const range = { topicId: TOPIC, partition: 0, baseOffset: 0, nextOffset: 1, basePosition: 0, nextPosition: 9 }
  const command = { kind: "list-shared-ranges", ranges: [range] } as const
  assert.deepEqual(decodeCommand(encodeCommand(command)), command)
  assert.include(encodeEntry([{ ...command, kind: "shared-ranges-listed" }]).toString("hex"), `3401${TOPIC}0000010009`)
  const setsAfter = (placement: string, nextOffset = 1) => {
    const state = stateWithRecords()
    place(state, placement)
    settle(state, [{ ...command, ranges: [{ ...range, nextOffset }] }])
    return state.moves.misplacedOf(state.topicById(TOPIC)!.partitions[0]!).map(({ bucketSets }) => bucketSets)
  }
  assert.deepEqual(
    [setsAfter("async"), setsAfter("local:west"), setsAfter("async", 1_000)],
    [[["", "quorum"]], [["quorum"]], []]
  )
})
