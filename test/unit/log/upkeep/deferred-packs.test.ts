/**
 * Goal: the runs of a deferred pack can leave memory and be read, and the log state holds the pack until it is
 * written.
 * Method: commands are decided and applied directly.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { withDeferredPacks } from "#core/fetch/deferred-packs.ts"
import { isRunValid } from "#core/fetch/run-bytes.ts"
import { encodeCheckpoint, restoreLogState } from "#core/log/checkpoint/checkpoint.ts"
import { decodeEntry, encodeEntry } from "#core/log/format/entry.ts"
import { createLogState } from "#core/log/state/log-state.ts"
import { residentSegments } from "#core/log/tail/resident-segments.ts"
import { atOnce } from "#core/model/at-once.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { limits } from "#core/model/limits.ts"
import { withLimits } from "../../../support/limits.ts"
import { digest } from "../../../support/log-digest.ts"
import {
  addMarkers,
  inlineCommitOf,
  nextPack,
  setInlineOf,
  stateWithProducer,
  transactionOf
} from "../features/inline/inline-builders.ts"
import { idOf, NOW_MS, settle, TOPIC } from "../log-builders.ts"
import { unreleasedBytes } from "../../../support/unreleased-bytes.ts"

/** Returns a log state whose only runs are in index pages, and refer to a deferred pack. */
const stateWithDeferredPack = () => {
  const state = stateWithProducer()
  settle(state, [setInlineOf(state, "true"), inlineCommitOf(1, [{ value: "inline" }])])
  addMarkers(state)
  const { pack, bytes } = nextPack(state)
  settle(state, [{ kind: "pack-runs", pack: { ...pack, ackedBuckets: [] }, deferredBytes: bytes }])
  const run = state.topicById(TOPIC)!.partitions[0]!.run(0)
  assert.deepEqual(settle(state, [{ kind: "indexed", throughSeq: state.seq }]), [{ result: "indexed" }])
  const confirm = () => settle(state, [{ kind: "confirm-pack", segmentId: pack.segmentId, ackedBuckets: ["east"] }])
  return { state, run, bytes, confirm }
}

describe("a deferred pack", () => {
  it.effect("is read from the log state, also after a checkpoint, until it is confirmed", () =>
    Effect.gen(function* () {
      const { state, run, confirm } = stateWithDeferredPack()
      const restored = createLogState(0)
      restoreLogState(restored, encodeCheckpoint(state))
      assert.equal(digest(restored), digest(state))
      const allocatedBytes = unreleasedBytes()
      const buckets = {
        write: () => Effect.die("nothing is written"),
        read: () => Effect.succeed(Buffer.from("bucket"))
      }
      const read = ({ unpacked }: typeof state, isValid = (bytes: Buffer) => isRunValid(bytes, run)) =>
        withDeferredPacks(buckets, unpacked).read(
          run.segment,
          { offset: run.byteOffset, length: run.byteLength },
          isValid
        )
      const bytes = yield* read(restored)
      assert.include(bytes.toString(), "inline")
      bufferPool.release(bytes)
      assert.equal((yield* Effect.flip(read(restored, () => false)))._tag, "SegmentUnreadable")
      assert.equal(unreleasedBytes(), allocatedBytes)
      confirm()
      assert.equal((yield* read(state)).toString(), "bucket")
    })
  )

  it("keeps its period open, so that scrub and garbage collection wait until it is confirmed", () => {
    const { state, confirm } = stateWithDeferredPack()
    settle(state, [{ kind: "note-time" }], NOW_MS + 2 * limits.orphanHorizonMs)
    assert.equal(atOnce(residentSegments(state)).closedThroughMs, NOW_MS - 1)
    confirm()
    assert.isAbove(atOnce(residentSegments(state)).closedThroughMs, NOW_MS)
  })

  it.effect("counts towards the limits on markers and inline records", () =>
    Effect.gen(function* () {
      const { state, bytes, confirm } = stateWithDeferredPack()
      yield* withLimits({ unpackedBytesMax: bytes.length, unpackedRecordBytesMax: bytes.length })
      const commit = (number: number) => settle(state, [inlineCommitOf(number, [{ value: "v" }])])[0].runs[0][0].result
      const end = () => settle(state, transactionOf(state)).at(-1).result
      assert.equal(commit(2), "declined")
      assert.notEqual(end(), "done")
      confirm()
      assert.deepEqual([commit(3), end()], ["accepted", "done"])
    })
  )
})

it("the effects of a deferred pack keep their encoding", () => {
  const segmentId = idOf("segment", 1)
  const effects = [
    { kind: "pack-deferred", segmentId, createdAtMs: 300, bucketSet: "quorum", bytes: Buffer.from("pack") },
    { kind: "pack-written", segmentId, ackedBuckets: ["east"] }
  ] as const
  const entry = encodeEntry(effects)
  assert.include(entry.toString("hex"), `37${segmentId}ac020671756f72756d047061636b38${segmentId}010465617374`)
  assert.deepEqual(encodeEntry(decodeEntry(entry)), entry)
})
