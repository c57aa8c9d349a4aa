/**
 * Goal: forwarded batches keep their order and are written once, whatever fails and whenever the topic changes its owner.
 * Method: each test decides when the source responds and when the log changes (forward-world.ts).
 */
import { Effect } from "effect"
import { assert, describe, it } from "@effect/vitest"
import { errorCodes } from "#core/protocol/error-codes.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { forwardLimits } from "#replication/mirror/forward/limits.ts"
import { mirrorLimits } from "#replication/mirror/limits.ts"
import { forwardedIdOf } from "#replication/mirror/source/source-producer-ids.ts"
import { makeForwardWorld, NO_PRODUCER, PRODUCER } from "./forward-world.ts"
import { unreleasedBytes } from "../../../../support/unreleased-bytes.ts"

const NOT_SENT = "NOT_ENOUGH_REPLICAS"
const UNCONFIRMED = "NOT_ENOUGH_REPLICAS_AFTER_APPEND"
const { forwardCheckMs, forwardWaitMs } = forwardLimits
const LEASE_MS = mirrorLimits.mirrorForwardLeaseMs

/** The source has acknowledged the producer's batch 0 at offset 0, and the mirror has copied it. */
const withKnownProducer = Effect.gen(function* () {
  const world = yield* makeForwardWorld()
  world.produce(0)
  yield* world.pass()
  const first = world.requests.pop()!
  first.respond({ baseOffset: 0 })
  world.mirror.copy(first)
  yield* world.pass()
  assert.deepStrictEqual(world.outcomes.splice(0), ["accepted 0"])
  return world
})

describe("forwarding", () => {
  it.effect("sends a producer's first batch alone, and pipelines the following ones", () =>
    Effect.gen(function* () {
      const { produce, pass, sent, requests, outcomes, mirror, lane } = yield* makeForwardWorld()
      for (const sequence of [40, 41, 42]) produce(sequence)
      yield* pass()
      assert.deepStrictEqual(sent(), [40])
      assert.strictEqual(batchHeader.producerId(requests[0]!.batches[0]!, 0), forwardedIdOf(mirror.scope, PRODUCER))
      requests[0]!.respond({ baseOffset: 100 })
      yield* pass()
      assert.deepStrictEqual(sent(), [40, 41, 42])
      requests[1]!.respond({ baseOffset: 101 })
      requests[2]!.respond({ errorCode: errorCodes.DUPLICATE_SEQUENCE_NUMBER })
      yield* pass()
      assert.deepStrictEqual(outcomes, ["accepted 100", "accepted 101", "duplicateWithoutOffset -1"])
      assert.strictEqual(lane.bytes, 0)
    })
  )

  it.effect("puts the batches of several partitions into one request", () =>
    Effect.gen(function* () {
      const { produce, pass, requests } = yield* withKnownProducer
      produce(1)
      produce(9, { partition: 1 })
      yield* pass()
      assert.deepStrictEqual(
        requests.map(({ sequences }) => sequences),
        [[1, 9]]
      )
    })
  )

  it.effect("lets no batch overtake a first batch that has failed, until that batch is retried", () =>
    Effect.gen(function* () {
      const { produce, pass, sent, requests, outcomes } = yield* makeForwardWorld()
      produce(0)
      produce(1)
      yield* pass()
      requests[0]!.respond({ errorCode: errorCodes.NOT_LEADER_OR_FOLLOWER })
      yield* pass()
      produce(2)
      yield* pass()
      produce(0)
      yield* pass()
      assert.deepStrictEqual(outcomes, [UNCONFIRMED, NOT_SENT, NOT_SENT, "waiting"])
      assert.deepStrictEqual(sent(), [0, 0])
    })
  )

  it.effect("returns a retriable error for a batch that is out of order only because an earlier one has failed", () =>
    Effect.gen(function* () {
      const { produce, pass, requests, outcomes } = yield* withKnownProducer
      produce(1)
      produce(2)
      yield* pass()
      requests[0]!.respond({ errorCode: errorCodes.NOT_ENOUGH_REPLICAS })
      requests[1]!.respond({ errorCode: errorCodes.OUT_OF_ORDER_SEQUENCE_NUMBER })
      yield* pass()
      assert.deepStrictEqual(outcomes, [UNCONFIRMED, NOT_SENT])
    })
  )

  it.effect("never resends, refuses batches at once while the broker is down, and recovers", () =>
    Effect.gen(function* () {
      const { produce, pass, requests, outcomes, source, lane } = yield* makeForwardWorld()
      produce(-1, NO_PRODUCER)
      yield* pass()
      source.isDown = true
      requests[0]!.disconnect()
      yield* pass(forwardCheckMs)
      source.isDown = false
      produce(-1, NO_PRODUCER)
      assert.deepStrictEqual(outcomes, [UNCONFIRMED, NOT_SENT])
      assert.strictEqual(lane.bytes, 0, "each batch is resolved once")
      yield* pass(forwardCheckMs)
      produce(-1, NO_PRODUCER)
      yield* pass()
      assert.lengthOf(requests, 2)
      assert.strictEqual(outcomes[2], "waiting")
    })
  )

  it.effect("returns a retriable error for a partition without a leader", () =>
    Effect.gen(function* () {
      const { produce, pass, outcomes, messages, source } = yield* makeForwardWorld()
      source.leaders = [-1, 1]
      produce(0)
      yield* pass()
      assert.deepStrictEqual([outcomes, messages], [[NOT_SENT], ["orders/0 has no leader at the source of mirror old"]])
    })
  )

  it.effect("reports the permission that the mirror's user lacks, and passes on errors about the batch", () =>
    Effect.gen(function* () {
      const { produce, pass, requests, outcomes, messages } = yield* makeForwardWorld()
      const { TOPIC_AUTHORIZATION_FAILED, CLUSTER_AUTHORIZATION_FAILED, MESSAGE_TOO_LARGE } = errorCodes
      for (const errorCode of [TOPIC_AUTHORIZATION_FAILED, CLUSTER_AUTHORIZATION_FAILED, MESSAGE_TOO_LARGE]) {
        produce(0)
        yield* pass()
        requests.pop()!.respond({ errorCode })
        yield* pass()
      }
      assert.deepStrictEqual(outcomes, ["POLICY_VIOLATION", "POLICY_VIOLATION", "MESSAGE_TOO_LARGE"])
      assert.include(messages[0], "its user needs Write on topic orders at the source")
      assert.include(messages[1], "its user needs IdempotentWrite on the cluster at the source")
    })
  )

  it.effect("refuses batches beyond its memory limit, and producer ids that this cluster cannot have issued", () =>
    Effect.gen(function* () {
      const { produce, outcomes } = yield* makeForwardWorld({ bytesMax: 1 })
      produce(0, { producerId: 2 ** 52 })
      produce(0)
      produce(0, { partition: 1 })
      assert.deepStrictEqual(outcomes, ["INVALID_RECORD", "waiting", NOT_SENT])
    })
  )
})

describe("an agent whose log state may be out of date", () => {
  it.effect("sends nothing without a lease", () =>
    Effect.gen(function* () {
      const { produce, pass, sent, outcomes, messages, database } = yield* withKnownProducer
      database.isDown = true
      yield* pass(LEASE_MS)
      produce(1)
      yield* pass(forwardWaitMs + forwardCheckMs)
      assert.deepStrictEqual([sent(), outcomes], [[], [NOT_SENT]])
      assert.include(messages[0], "cannot confirm with the database")
    })
  )

  it.effect("acknowledges a response that arrives after the lease only when a barrier has found no hold", () =>
    Effect.gen(function* () {
      const { produce, pass, requests, outcomes, database } = yield* withKnownProducer
      produce(1)
      yield* pass()
      database.isDown = true
      yield* pass(LEASE_MS)
      requests[0]!.respond({ baseOffset: 1 })
      yield* pass(LEASE_MS)
      assert.deepStrictEqual(outcomes, ["waiting"])
      database.isDown = false
      yield* pass(LEASE_MS)
      assert.deepStrictEqual(outcomes, ["accepted 1"])
    })
  )

  it.effect("acknowledges no write that missed a promotion while both of its clocks stood still", () =>
    Effect.gen(function* () {
      const { produce, pass, requests, outcomes, database, mirror } = yield* withKnownProducer
      produce(1)
      yield* pass()
      // The lease is still valid, but the agent has not learned of the promotion.
      database.isDown = true
      requests[0]!.respond({ baseOffset: 7 })
      yield* pass()
      assert.deepStrictEqual(outcomes, ["waiting"])
      mirror.promote()
      yield* pass(forwardCheckMs)
      assert.deepStrictEqual([outcomes, mirror.partition.highWatermark], [["accepted 1"], 2])
    })
  )

  it.effect("keeps sending while earlier batches wait for their barrier", () =>
    Effect.gen(function* () {
      const { produce, pass, sent, requests, outcomes, database } = yield* withKnownProducer
      produce(1)
      yield* pass()
      database.isDown = true
      requests[0]!.respond({ baseOffset: 1 })
      yield* pass()
      produce(2)
      yield* pass()
      assert.deepStrictEqual(
        [sent(), outcomes],
        [
          [1, 2],
          ["waiting", "waiting"]
        ]
      )
    })
  )

  it.effect("loses its lease if only the wall clock has advanced, even if that clock is then set back", () =>
    Effect.gen(function* () {
      const { produce, pass, sent, requests, outcomes, database, wallClock } = yield* withKnownProducer
      produce(1)
      yield* pass()
      database.isDown = true
      wallClock.offsetMs = LEASE_MS
      requests[0]!.respond({ baseOffset: 1 })
      yield* pass()
      wallClock.offsetMs = 0
      produce(9, { partition: 1 })
      yield* pass(forwardCheckMs)
      assert.deepStrictEqual([sent(), outcomes], [[1], ["waiting", "waiting"]])
      database.isDown = false
      yield* pass(LEASE_MS)
      assert.deepStrictEqual([sent(), outcomes[0]], [[1, 9], "accepted 1"])
    })
  )

  it.effect("writes a late batch locally if its log state has the promotion, even if both clocks have stopped", () =>
    Effect.gen(function* () {
      const { produce, pass, requests, outcomes, mirror } = yield* withKnownProducer
      produce(1)
      yield* pass()
      mirror.promote()
      requests[0]!.respond({ baseOffset: 7 })
      yield* pass()
      assert.deepStrictEqual([outcomes, mirror.partition.highWatermark], [["accepted 1"], 2])
    })
  )
})

describe("a promotion", () => {
  it.effect("holds batches, and then writes them to this cluster in order", () =>
    Effect.gen(function* () {
      const { produce, pass, sent, outcomes, mirror } = yield* withKnownProducer
      mirror.hold()
      for (const sequence of [0, 1, 2]) produce(sequence)
      yield* pass(3_000)
      mirror.promote()
      produce(3)
      yield* pass(forwardCheckMs)
      assert.deepStrictEqual([sent(), outcomes], [[], ["duplicate 0", "accepted 1", "accepted 2", "accepted 3"]])
    })
  )

  it.effect("keeps a partition's order if an earlier request also waits for another partition", () =>
    Effect.gen(function* () {
      const { produce, pass, outcomes, mirror } = yield* withKnownProducer
      const allocatedBytes = unreleasedBytes()
      mirror.hold()
      produce(1, { andPartition: 1 })
      produce(2)
      mirror.promote()
      yield* pass(forwardCheckMs)
      assert.deepStrictEqual(outcomes, ["accepted 1", "accepted 2"])
      assert.strictEqual(unreleasedBytes(), allocatedBytes)
    })
  )

  it.effect("that is abandoned lets the held batches go to the source", () =>
    Effect.gen(function* () {
      const { produce, pass, sent, mirror } = yield* withKnownProducer
      produce(1)
      mirror.hold()
      yield* pass(3_000)
      assert.deepStrictEqual(sent(), [], "the batch had not left the agent before the hold")
      mirror.lift()
      yield* pass(forwardCheckMs)
      assert.deepStrictEqual(sent(), [1])
    })
  )

  it.effect("that takes too long causes a retriable error", () =>
    Effect.gen(function* () {
      const { produce, pass, outcomes, mirror } = yield* withKnownProducer
      mirror.hold()
      produce(1)
      yield* pass(forwardWaitMs + forwardCheckMs)
      assert.deepStrictEqual(outcomes, [NOT_SENT])
    })
  )

  for (const producer of [{}, NO_PRODUCER]) {
    const kind = producer === NO_PRODUCER ? "without idempotence" : "with idempotence"
    it.effect(`acknowledges a slow batch that was copied, and writes a late one locally, ${kind}`, () =>
      Effect.gen(function* () {
        const { produce, pass, requests, outcomes, mirror } = yield* withKnownProducer
        for (const sequence of [1, 2]) produce(producer === NO_PRODUCER ? -1 : sequence, producer)
        yield* pass()
        mirror.hold()
        yield* pass(LEASE_MS)
        requests[0]!.respond({ baseOffset: 1 })
        requests[1]!.respond({ baseOffset: 2 })
        yield* pass(LEASE_MS)
        assert.deepStrictEqual(outcomes, ["waiting", "waiting"])
        mirror.copy(requests[0]!)
        mirror.promote()
        yield* pass(forwardCheckMs)
        assert.deepStrictEqual([outcomes, mirror.partition.highWatermark], [["accepted 1", "accepted 2"], 3])
      })
    )
  }

  it.effect("hides a lost response from an idempotent producer, but not from a non-idempotent one", () =>
    Effect.gen(function* () {
      const { produce, pass, requests, outcomes, mirror } = yield* withKnownProducer
      produce(1)
      yield* pass()
      produce(-1, NO_PRODUCER)
      yield* pass()
      mirror.hold()
      for (const request of requests) request.disconnect()
      yield* pass()
      mirror.copy(requests[0]!)
      mirror.promote()
      yield* pass(forwardCheckMs)
      assert.deepStrictEqual(outcomes, ["duplicate 1", UNCONFIRMED])
    })
  )
})

describe("a rollback", () => {
  /** The producer has written batch 1 in this cluster, after the promotion. */
  const promoted = Effect.gen(function* () {
    const world = yield* withKnownProducer
    world.mirror.promote()
    world.produce(1)
    yield* world.pass()
    assert.deepStrictEqual(world.outcomes.splice(0), ["accepted 1"])
    return world
  })

  it.effect("forwards a batch in flight at the hold, and later ones, with the new id and the offset shift", () =>
    Effect.gen(function* () {
      const { produce, pass, sent, requests, outcomes, mirror } = yield* promoted
      produce(2)
      mirror.hold()
      produce(3)
      yield* pass(1_000)
      mirror.rollBack(1)
      yield* pass(forwardCheckMs)
      assert.deepStrictEqual(sent(), [2], "the source does not know the producer in this term")
      const expectedId = forwardedIdOf({ ...mirror.scope, term: 1 }, PRODUCER)
      assert.strictEqual(batchHeader.producerId(requests[0]!.batches[0]!, 0), expectedId)
      requests[0]!.respond({ baseOffset: 1 })
      yield* pass()
      requests[1]!.respond({ baseOffset: 2 })
      yield* pass()
      assert.deepStrictEqual(outcomes, ["accepted 2", "accepted 3"])
    })
  )

  it.effect("does not forward the retry of a batch that this cluster has, or a batch that would overtake another", () =>
    Effect.gen(function* () {
      const { produce, pass, sent, outcomes, mirror } = yield* promoted
      mirror.rollBack(0)
      produce(1)
      produce(3)
      yield* pass()
      assert.deepStrictEqual([sent(), outcomes], [[], ["duplicate 1", NOT_SENT]])
    })
  )
})
