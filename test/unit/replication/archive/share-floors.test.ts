/**
 * Goal: after a rebuild, a share group without a start offset gets no job from before the end of the archive, and skips
 * none after it. Method: the real command (archive-world.ts), and the offsets that an agent would submit.
 */
import { assert, it } from "vitest"
import { encodeCheckpoint, restoreLogState } from "#core/log/checkpoint/checkpoint.ts"
import { shareLogLimits } from "#core/log/features/shares/limits.ts"
import { decodeEntry, encodeEntry } from "#core/log/format/entry.ts"
import { createLogState } from "#core/log/state/log-state.ts"
import { bodyOf } from "../../log/checkpoint/checkpoint-builders.ts"
import { readGolden, readGoldenBytes } from "../../log/goldens.ts"
import { applyEffects, settle, stateWithTopic } from "../../log/log-builders.ts"
import { produced } from "../recovery/recovery-world.ts"
import { ArchiveWorld } from "./archive-world.ts"

it("a `latest` group starts at the end of the archive, also after a second rebuild, until the floors expire", () => {
  const w = new ArchiveWorld()
  const { process } = w.start()
  w.write("old", "old")
  process.kill()
  w.write("restored")
  w.crash()
  assert.match(w.rebuild(), /restored: 1 record/)
  assert.equal(w.findShareStart(), 2)
  w.start()
  w.write("new")
  w.crash()
  w.rebuild()
  const expiryMs = shareLogLimits.lostStartsMs + 2 * shareLogLimits.lostStartsMarginMs
  assert.deepEqual(
    [w.findShareStart(), w.findShareStart(expiryMs)],
    [2, w.stateOf().topicByName("orders").partitions[0].highWatermark]
  )
})

it("a `latest` group skips no job of a topic whose creation was lost", () => {
  const w = new ArchiveWorld()
  const topicId = "7".repeat(32)
  w.start().process.kill()
  w.submit({ kind: "create-topic", topicId, name: "jobs", partitions: 1, configs: [] })
  w.run(w.log.write([produced("job", { topicId })]))
  w.crash()
  assert.match(w.rebuild(), /created: topic recovered-/)
  assert.equal(w.findShareStart(0, `recovered-${topicId}`), 0)
})

it("the format of floors never changes", () => {
  const effects = [{ kind: "share-floors-set", nowMs: 1_000, untilMs: 2_000, isAtEnd: true }] as const
  assert.equal(encodeEntry(effects).toString("hex"), readGolden("entry-v1-share-floors"))
  const [state, restored] = [stateWithTopic(), createLogState(0)]
  settle(state, [{ kind: "raise-format", level: 7 }])
  applyEffects(state, decodeEntry(readGoldenBytes("entry-v1-share-floors")))
  assert.include(bodyOf(state).toString("hex"), readGolden("checkpoint-sections-share-floors"))
  restoreLogState(restored, encodeCheckpoint(state))
  assert.isNotEmpty(state.shareFloors)
  assert.deepEqual(restored.shareFloors, state.shareFloors)
})
