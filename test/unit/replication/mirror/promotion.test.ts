/**
 * Goal: open transactions block no `read_committed` consumer after a promotion, and verification finds differences.
 * Method: markers are decided and applied as on an agent. A mirror topic with known faults is compared with its source.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { withEndMarker } from "#core/fetch/end-marker.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { buildBatch, buildEmptyBatch } from "#core/records/build-batch.ts"
import { lastPromotionOf } from "#core/log/features/ownership/topic-ownership.ts"
import { MIRROR_CONFIG, MIRROR_SEALED_CONFIG, SEALED_DRAINED } from "#core/model/mirror-config.ts"
import { abortOpenTransactions } from "#replication/mirror/promotion/promotion.ts"
import { atOnce } from "#core/model/at-once.ts"
import { compareBatches } from "#replication/mirror/verify/compare-batches.ts"
import { buildPromotionRecord } from "#replication/mirror/ownership/promotion-records.ts"
import { batchOf, commitOf, runOf, settle, stateWithTopic, TOPIC } from "../../log/log-builders.ts"
import { configDigest } from "#core/log/features/conditional/feature.ts"

const OWN = ["cleanup.policy", "delete"]

const withOpenTransactions = () => {
  const state = stateWithTopic()
  const change = { before: [OWN], after: [OWN, [MIRROR_CONFIG, "old"]] }
  settle(state, [{ kind: "configure", resource: { type: "topic", name: TOPIC }, ...change }])
  const transactions = [7, 8].map((producerId) => ({ kind: "begun", producerId, offset: producerId }))
  settle(state, [commitOf(1, [runOf([batchOf({ offsetCount: 20 })], { copied: { expectedOffset: 0, transactions } })])])
  return state
}

describe("the record of a promotion", () => {
  it.each([
    [SEALED_DRAINED, undefined],
    ["true", true]
  ])("rules out acknowledged late writes only if the seal was set under a hold (seal: %s)", (seal, isUndrained) => {
    const state = withOpenTransactions()
    const before = [OWN, [MIRROR_CONFIG, "old"]]
    const changes = [{ topicId: TOPIC, before, after: [...before, [MIRROR_SEALED_CONFIG, seal]] }]
    settle(state, [{ kind: "configure-topics", changes }])
    settle(state, [buildPromotionRecord(state, state.topicById(TOPIC), { isFedBack: true })])
    assert.strictEqual(lastPromotionOf(state, TOPIC).isUndrained, isUndrained)
  })
})

describe("the open transactions of a mirror topic", () => {
  it.effect("are aborted with standard abort markers", () =>
    Effect.gen(function* () {
      const state = withOpenTransactions()
      const partition = state.topicById(TOPIC).partitions[0]
      const written = []
      const append = ([batch], resolved) => {
        written.push(batch.batch)
        const { offsetCount, ...summary } = batch.summary
        const run = runOf([batchOf({ offsetCount, ...summary })], { copied: batch.copied })
        const [answer] = settle(state, [commitOf(2, [run])])
        resolved([answer.runs[0][0]])
      }
      assert.isUndefined(yield* abortOpenTransactions({ append }, partition, 5))
      assert.isUndefined(partition.transactions.firstOpenOffset)
      assert.deepStrictEqual(partition.transactions.aborted, [
        { producerId: 7, firstOffset: 7, lastOffset: 20 },
        { producerId: 8, firstOffset: 8, lastOffset: 21 }
      ])
      const markers = []
      batchHeader.walkBatches(written[0], (at) => {
        assert.strictEqual(batchHeader.crc(written[0], at), batchHeader.computeCrc(written[0], at))
        markers.push([batchHeader.producerId(written[0], at), batchHeader.isControl(written[0], at)])
      })
      assert.deepStrictEqual(markers, [
        [7, true],
        [8, true]
      ])
      assert.isUndefined(yield* abortOpenTransactions({ append }, partition, 5))
      assert.lengthOf(written, 1, "there is none left")
    })
  )
})

describe("the seal of a promotion", () => {
  const before = [OWN, [MIRROR_CONFIG, "old"]]
  const seal = { topicId: TOPIC, before, after: [...before, [MIRROR_SEALED_CONFIG, "true"]] }

  it("rejects a mirrored batch that was in flight, even in the same entry", () => {
    const copied = { expectedOffset: 20, transactions: [{ kind: "begun", producerId: 9, offset: 20 }] }
    const late = commitOf(2, [runOf([batchOf({ offsetCount: 1 })], { copied })])
    const [, { runs }] = settle(withOpenTransactions(), [{ kind: "configure-topics", changes: [seal] }, late])
    assert.strictEqual(runs[0][0].result, "notNext")
  })

  it("rejects a conditional command whose sender saw the unsealed topic, even in the same entry", () => {
    const conditions = [{ resource: { type: "topic", name: TOPIC }, digest: configDigest(before) }]
    const deletion = {
      kind: "conditional",
      conditions,
      command: { kind: "delete-topic", topicId: TOPIC, mayBeDone: true }
    }
    const sealing = { kind: "configure-topics", changes: [seal] }
    assert.deepStrictEqual(settle(withOpenTransactions(), [sealing, deletion])[1], { inner: undefined })
    assert.deepStrictEqual(settle(withOpenTransactions(), [deletion, deletion]), [
      { inner: { result: "deleted" } },
      { inner: undefined }
    ])
  })

  it("is set on all topics or on none", () => {
    const state = withOpenTransactions()
    const changes = [seal, { ...seal, topicId: "f".repeat(32) }]
    assert.deepStrictEqual(settle(state, [{ kind: "configure-topics", changes }]), [{ result: "unknown" }])
    assert.deepStrictEqual([...state.topicById(TOPIC).configs], before)
  })
})

describe("a comparison of a source topic and its mirror topic", () => {
  const batch = (baseOffset, value) => buildBatch({ baseOffset, records: [{ key: null, value: Buffer.from(value) }] })
  const source = [batch(0, "a"), batch(1, "b"), batch(5, "c")]
  const compare = (there, here, end = 10) =>
    atOnce(compareBatches({ source: Buffer.concat(there), copy: Buffer.concat(here) }, { offset: 0, endOffset: end }))

  it("ignores differences in leader epochs and empty batches", () => {
    const here = source.map((bytes) => Buffer.from(bytes))
    for (const bytes of here) bytes.writeInt32BE(3, batchHeader.AT_LEADER_EPOCH)
    here.splice(2, 0, buildEmptyBatch({ baseOffset: 4 }))
    const bytes = Buffer.concat(source).length
    assert.deepStrictEqual(compare(source, here), {
      records: 3,
      markers: 0,
      bytes,
      goneAtSource: 0,
      differsAt: undefined
    })
  })

  it("ignores the end marker that a Meridian source adds to some responses", () => {
    const gap = [source[0], buildEmptyBatch({ baseOffset: 4 })]
    const marked = withEndMarker(gap)
    assert.include(compare(marked, gap), { records: 1, goneAtSource: 0, differsAt: undefined })
    assert.include(compare(gap, marked), { records: 1, goneAtSource: 0, differsAt: undefined })
  })

  it("finds no difference if the source has compacted part of a batch", () => {
    const whole = buildBatch({ records: ["a", "b"].map((value) => ({ key: null, value: Buffer.from(value) })) })
    assert.include(compare([batch(1, "b")], [whole]), { records: 1, goneAtSource: 1, differsAt: undefined })
    assert.strictEqual(compare([batch(1, "a")], [whole]).differsAt, 1)
  })

  it("finds the first different or missing batch, and counts records deleted at the source separately", () => {
    assert.strictEqual(compare(source, [source[0], batch(1, "x"), source[2]]).differsAt, 1)
    assert.strictEqual(compare(source, [source[0], source[1]]).differsAt, 5)
    assert.strictEqual(compare(source, [source[0], source[1]], 5).differsAt, undefined, "it is not compared yet")
    const { goneAtSource, differsAt } = compare([source[0], source[2]], source)
    assert.deepStrictEqual([goneAtSource, differsAt], [1, undefined])
  })
})
