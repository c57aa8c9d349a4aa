/**
 * Goal: the log lists each offset that may overwrite a newer one at a mirror's source, in a fixed format.
 * Method: commands against a log state. Each write has its own id, and its offset is ten times that id.
 */
import { assert, it, onTestFinished } from "vitest"
import { captureSections, restoreSections } from "#core/log/checkpoint/checkpoint-sections.ts"
import { OffsetWrites } from "#core/log/features/offset-writes/offset-writes.ts"
import { decodeCommand, encodeCommand } from "#core/log/format/command-bytes.ts"
import { decodeEntry, encodeEntry } from "#core/log/format/entry.ts"
import { changeLimits } from "../../../../support/limits.ts"
import { bodyOf } from "../../checkpoint/checkpoint-builders.ts"
import { readGolden } from "../../goldens.ts"
import { idOf, NOW_MS, settle, TOPIC } from "../../log-builders.ts"
import { GROUP, stateWithTransactions } from "../transactions/transaction-driver.ts"

const PLACE = { groupId: GROUP, topicId: TOPIC, partition: 0 }
const writeOf = (id: number) => ({ ...PLACE, writeId: idOf("nonce", id), sourceOffset: 10 * id })

/** `steps` is a list such as "sending 1, stored 1". */
const stateAfter = (steps: string) => {
  const state = stateWithTransactions()
  for (const [step, id] of steps.split(", ").map((each) => each.split(" ")))
    settle(state, [{ kind: "note-offset-writes", step, writes: [writeOf(Number(id))] }])
  return state
}

const offsetsAfter = (steps: string) =>
  stateAfter(steps)
    .offsetWrites.at(PLACE)
    .map(({ sourceOffset }) => sourceOffset)

it.each([
  ["a repeated command lists a write once", "sending 1, sending 1", [10]],
  ["a write ends", "sending 1, sending 2, ended 1", [20]],
  ["a stored write replaces an earlier one", "sending 1, stored 1, sending 2, stored 2", [20]],
  ["a write without a response is not replaced", "sending 1, sending 2, stored 2", [10, 20]],
  ["concurrent writes may be stored in either order", "sending 1, sending 2, stored 1, stored 2", [10, 20]],
  [
    "a write that is stored after its end is listed again",
    "sending 1, ended 1, sending 2, stored 2, stored 1",
    [20, 10]
  ]
])("%s", (_, steps, expected) => assert.deepEqual(offsetsAfter(steps), expected))

it("a full list drops its oldest write", () => {
  onTestFinished(changeLimits({ offsetWritesPerPlaceMax: 2 }))
  assert.deepEqual(offsetsAfter("sending 1, sending 2, sending 3"), [20, 30])
})

it("a write that no mirror has checked is dropped after a week", () => {
  const writes = new OffsetWrites()
  const weekMs = 7 * 86_400_000
  for (const [partition, atMs] of [0, 1, weekMs].entries())
    writes.apply({ step: "sending", writes: [{ ...writeOf(1), partition }], atMs }, 1)
  assert.deepEqual(
    writes.capture().map(({ partition }) => partition),
    [1, 2]
  )
})

it("the format of commands, entries and checkpoints never changes", () => {
  const command = { kind: "note-offset-writes", step: "stored", writes: [writeOf(1)] } as const
  assert.deepEqual(decodeCommand(encodeCommand(command)), command)
  const effects = [{ ...command, kind: "offset-writes-noted", atMs: NOW_MS }] as const
  assert.equal(encodeEntry(effects).toString("hex"), readGolden("entry-v1-offset-writes"))
  assert.deepEqual(decodeEntry(encodeEntry(effects)), effects)
  const [state, restored] = [stateAfter("sending 1, sending 2, stored 2"), stateAfter("sending 3")]
  assert.include(bodyOf(state).toString("hex"), readGolden("checkpoint-sections-offset-writes"))
  restoreSections(restored, captureSections(state))
  assert.deepEqual(restored.offsetWrites.capture(), state.offsetWrites.capture())
})
