/** Checks that the producer ids of forwarded writes and of the reverse feed are stable, reversible and disjoint. */
import { assert, describe, it } from "vitest"
import * as batchHeader from "#core/records/batch-header.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { type ProducerFields, setProducer } from "#core/records/stamp-batch.ts"
import {
  clientProducerIdOf,
  feedIdOf,
  feedNumberOf,
  forwardedFieldsOf,
  forwardedIdOf,
  IDS_PER_TERM,
  isForwardedBatch
} from "#replication/mirror/source/source-producer-ids.ts"

const SCOPE = { clusterId: "one", term: 0 }
const SCOPES = ["one", "two", "three"].flatMap((clusterId) => [0, 1, 700].map((term) => ({ clusterId, term })))
const IDS = [0, 1, 999_999, IDS_PER_TERM - 1]

const batchOf = (fields: ProducerFields): Buffer => {
  const batch = buildBatch({ records: [{ key: null, value: Buffer.from("value") }], timestampMs: 1 })
  setProducer(batch, 0, fields)
  return batch
}

describe("producer ids at the source", () => {
  it("never change, because the source stores them", () => {
    assert.deepStrictEqual([forwardedIdOf(SCOPE, 7), feedIdOf(SCOPE)], [5_546_581_389_060_620, 7_798_381_202_745_861])
  })

  it("differ between clusters, terms, forwarded writes and the feed, and are safe integers above 2^52", () => {
    const all = SCOPES.flatMap((scope) => IDS.flatMap((id) => [forwardedIdOf(scope, id), feedIdOf(scope, id)]))
    assert.strictEqual(new Set(all).size, all.length)
    assert.isTrue(all.every((id) => id >= 2 ** 52 && id < Number.MAX_SAFE_INTEGER))
  })

  it("are translated back only in their own cluster and term", () => {
    for (const scope of SCOPES) {
      for (const id of IDS) {
        const expected = SCOPES.map((other) => (other === scope ? id : undefined))
        assert.deepStrictEqual(
          SCOPES.map((other) => clientProducerIdOf(other, forwardedIdOf(scope, id))),
          expected
        )
        assert.deepStrictEqual(
          SCOPES.map((other) => feedNumberOf(other, feedIdOf(scope, id))),
          expected
        )
        assert.isUndefined(clientProducerIdOf(scope, feedIdOf(scope, id)))
        assert.isUndefined(clientProducerIdOf(scope, id))
      }
    }
  })

  it.each([
    { producerId: 7, producerEpoch: 2, baseSequence: 30 },
    { producerId: -1, producerEpoch: -1, baseSequence: -1 }
  ])("identify a forwarded batch of producer $producerId, whose CRC stays valid", (fields) => {
    const issuer = { clusterId: "one", nextProducerId: 1_000, configsOf: () => new Map() }
    const forwarded = batchOf(forwardedFieldsOf({ ...SCOPE, term: 3 }, fields))
    assert.strictEqual(batchHeader.crc(forwarded, 0), batchHeader.computeCrc(forwarded, 0))
    assert.isTrue(isForwardedBatch(issuer, forwarded, 0))
    assert.isFalse(isForwardedBatch({ ...issuer, clusterId: "two" }, forwarded, 0))
    assert.isFalse(isForwardedBatch(issuer, batchOf(fields), 0))
  })
})
