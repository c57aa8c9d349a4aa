/**
 * Goal: the log never uses a timeline's number twice, and stores the timeline and its key in a fixed format.
 * Method: commands against a log state, and golden bytes.
 */
import { assert, it } from "vitest"
import { encodeCheckpoint, restoreLogState } from "#core/log/checkpoint/checkpoint.ts"
import { decodeEntry, encodeEntry } from "#core/log/format/entry.ts"
import { createLogState, type MutableLogState } from "#core/log/state/log-state.ts"
import { bodyOf } from "../../checkpoint/checkpoint-builders.ts"
import { readGolden, readGoldenBytes } from "../../goldens.ts"
import { applyEffects, settle, stateWithTopic } from "../../log-builders.ts"

const KEY = Uint8Array.from({ length: 32 }, (_, index) => index)

const set = (state: MutableLogState, timeline: number, key: Uint8Array): string =>
  settle(state, [{ kind: "set-archive", timeline, key, isExposed: false }])[0]!.result

it("starts only higher timelines", () => {
  const state = stateWithTopic()
  assert.deepEqual([set(state, 2, KEY), set(state, 2, KEY), set(state, 1, KEY)], ["set", "refused", "refused"])
  applyEffects(state, [{ kind: "archive-set", timeline: 2, key: undefined, isExposed: false }])
  assert.deepEqual([set(state, 2, KEY), set(state, 3, KEY)], ["refused", "set"])
})

it("never changes in entries and checkpoints", () => {
  const effects = [KEY, undefined].map((key) => ({ kind: "archive-set", timeline: 300, key, isExposed: !key }) as const)
  assert.equal(encodeEntry(effects).toString("hex"), readGolden("entry-v1-archive"))
  assert.deepEqual(encodeEntry(decodeEntry(readGoldenBytes("entry-v1-archive"))), encodeEntry(effects))
  const [state, restored] = [stateWithTopic(), createLogState(0)]
  set(state, 300, KEY)
  assert.include(bodyOf(state).toString("hex"), readGolden("checkpoint-sections-archive"))
  restoreLogState(restored, encodeCheckpoint(state))
  assert.deepEqual(restored.archive, { timeline: 300, key: KEY, isExposed: false })
})
