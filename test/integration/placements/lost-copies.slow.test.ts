// Retries and commits succeed if their records still exist, and only then.
// The tests run three agents in one process on a stepped clock, and lose the bucket of us-west-2.
import { assert, it } from "@effect/vitest"
import { Cause, Effect } from "effect"
import { reviewRetry } from "#core/produce/retries/retry-review.ts"
import { changeConfigs } from "#core/log/change-configs.ts"
import { LAST_MERGE_GENERATION } from "#core/log/state/generations.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { EndTxn } from "#core/protocol/api/26-end-txn.ts"
import { errorName } from "#core/protocol/error-codes.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { abandonText } from "../../../bin/commands/region/abandon.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { withLimits } from "../../support/limits.ts"
import { eventually, startAsyncCluster, WEST } from "./async-cluster.ts"
import { connected } from "../connected-clients.ts"
import { flushAll } from "../rewritten-cluster.ts"

const WAITS = "NOT_ENOUGH_REPLICAS_AFTER_APPEND"
const DUPLICATE = "DUPLICATE_SEQUENCE_NUMBER"

/** The requests of the returned producer yield the name of their error code. */
const startProducer = Effect.fnUntraced(function* ({ east, baseMs }, transactionalId = null) {
  const send = (client, ...request) => Effect.promise(() => client.request(...request))
  const init = { transactionalId, transactionTimeoutMs: 600_000 }
  const { producerId, producerEpoch } = yield* send(east, InitProducerId, 4, init)
  const producer = { transactionalId, producerId, producerEpoch, isTransactional: transactionalId !== null }
  const write = (client, name, baseSequence) => {
    const records = buildBatch({
      ...producer,
      baseSequence,
      timestampMs: baseMs,
      records: [{ key: null, value: null }]
    })
    const topicData = [{ name, partitionData: [{ index: 0, records }] }]
    const sent = send(client, Produce, 12, { transactionalId, acks: -1, timeoutMs: 1_000, topicData })
    return Effect.map(sent, ({ responses }) => errorName(responses[0].partitionResponses[0].errorCode))
  }
  const end = (committed) =>
    Effect.map(send(east, EndTxn, 5, { ...producer, committed }), ({ errorCode }) => errorName(errorCode))
  return { write, end }
})

it.effect.each([
  { placement: "async", isPaged: false },
  { placement: "async", isPaged: true },
  { placement: `local:${WEST}`, isPaged: true }
])("a commit waits while the only copy of its records is unreachable (%o)", ({ placement, isPaged }) =>
  Effect.gen(function* () {
    const cluster = yield* startAsyncCluster()
    const { east, west, create, isolated, lose, abandon } = cluster
    yield* Effect.all([create("debits", "quorum"), create("credits", placement)])
    const producers = yield* Effect.forEach(["a", "b", "c", "d"], (id) => startProducer(cluster, id))
    const [unaffected, patient, impatient, unlucky] = producers
    for (const { write } of producers) assert.equal(yield* write(east, "debits", 0), "NONE")
    for (const { write } of producers.slice(1)) assert.equal(yield* isolated(write(west, "credits", 0)), "NONE")
    if (isPaged) yield* flushAll(cluster)

    const bringBack = lose(WEST)
    assert.equal(yield* patient.end(true), "CONCURRENT_TRANSACTIONS")
    assert.deepEqual([yield* unaffected.end(true), yield* impatient.end(false)], ["NONE", "NONE"])
    bringBack()
    assert.equal(yield* patient.end(true), "NONE")
    lose(WEST)
    yield* abandon()
    assert.equal(yield* unlucky.end(true), "PRODUCER_FENCED")
  })
)

it.effect(
  "a committed transaction loses a part only after a dry run has listed it, and the operator has accepted",
  () =>
    Effect.gen(function* () {
      const cluster = yield* startAsyncCluster()
      const { east, west, create, read, isolated, lose, abandon } = cluster
      yield* Effect.all([create("debits", "quorum"), create("credits", "async")])
      const { write, end } = yield* startProducer(cluster, "transfers")
      yield* Effect.all([write(east, "debits", 0), isolated(write(west, "credits", 0))])
      assert.equal(yield* end(true), "NONE")
      lose(WEST)
      const text = abandonText(yield* abandon({ isDryRun: true }))
      assert.match(text, /^credits +0 +0 +0 +1$/m)
      assert.include(text, "stays committed without them")
      assert.equal(errorName(yield* read("credits")), "KAFKA_STORAGE_ERROR")
      yield* abandon()
      assert.deepEqual(yield* read("credits"), ["gap@0", "control@1"])
      assert.deepEqual(yield* read("debits"), [0, "control@1"])
    })
)

it.effect("a retry waits only if its paged original is at risk", () =>
  Effect.gen(function* () {
    const cluster = yield* startAsyncCluster()
    const { east, west, create, isolated, lose } = cluster
    yield* Effect.all([create("orders", "quorum"), create("clicks", "async")])
    const { write } = yield* startProducer(cluster)
    yield* Effect.all([write(east, "orders", 0), isolated(write(west, "clicks", 0)), write(east, "clicks", 1)])
    yield* eventually("one segment is at risk", () => cluster.log.state.atRisk.size === 1)
    yield* flushAll(cluster)
    lose(WEST)
    assert.equal(yield* write(east, "orders", 0), "NONE")
    assert.match(yield* write(east, "clicks", 0), /^NOT_ENOUGH_REPLICAS/)
    assert.match(yield* write(east, "clicks", 1), /^NOT_ENOUGH_REPLICAS/, "it would vouch for its predecessor")
  })
)

it.effect("a duplicate that is older than five batches fails only if its own original is lost", () =>
  Effect.gen(function* () {
    const cluster = yield* startAsyncCluster()
    const { log, east, west, create, produce, isolated, lose, abandon } = cluster
    yield* create("clicks", "async")
    const { write } = yield* startProducer(cluster)
    yield* produce(east, "clicks", 0)
    for (let sequence = 0; sequence < 9; sequence++) {
      yield* sequence === 1 ? isolated(write(west, "clicks", sequence)) : write(east, "clicks", sequence)
    }
    yield* eventually("one segment is at risk", () => log.state.atRisk.size === 1)
    lose(WEST)
    const retries = Effect.forEach([2, 1, 0], (sequence) => write(east, "clicks", sequence))
    assert.deepEqual(yield* retries, [DUPLICATE, WAITS, DUPLICATE])
    yield* abandon()
    for (const step of ["in memory", "in index pages"]) {
      if (step === "in index pages") yield* flushAll(cluster, 3)
      assert.deepEqual(yield* retries, [DUPLICATE, "OUT_OF_ORDER_SEQUENCE_NUMBER", DUPLICATE], step)
    }
    yield* withLimits({ searchRunsMax: 2 })
    assert.deepEqual(yield* retries, [DUPLICATE, WAITS, WAITS], "a search that reaches its limit decides nothing")
  })
)

it.effect.each(["async", `local:${WEST}`])(
  "a retry is not acknowledged after its bucket has lost the original (%s)",
  (placement) =>
    Effect.gen(function* () {
      const cluster = yield* startAsyncCluster()
      const { log, agents, west, stores, create, isolated, catchUp, abandon } = cluster
      yield* create("clicks", placement)
      const { write } = yield* startProducer(cluster)
      const retry = (sequence) =>
        Effect.flatMap(connected(agents[1].port), (client) => isolated(write(client, "clicks", sequence))).pipe(
          Effect.catchCause((cause) => Effect.succeed(Cause.squash(cause).message))
        )
      const retries = Effect.forEach([0, 5], retry)
      yield* isolated(Effect.forEach([0, 1, 2, 3, 4, 5], (sequence) => write(west, "clicks", sequence)))
      assert.deepEqual(yield* retries, [DUPLICATE, "NONE"])

      yield* catchUp
      const [partition] = log.state.topicByName("clicks").partitions
      yield* stores[1].store.deleteMany([0, 1, 2, 3, 4, 5].map((index) => segmentKey(partition.run(index).segment)))
      for (const result of yield* retries) assert.match(result, /closed/)
      // If a retry's segment has the same timestamp as an original, only an agent in that region may verify the loss.
      yield* abandon({ agentRegion: WEST })
      for (const result of yield* retries) assert.equal(result, "OUT_OF_ORDER_SEQUENCE_NUMBER")
    })
)

it.effect("a duplicate is not acknowledged if its original was abandoned just after the sequencer's decision", () =>
  Effect.gen(function* () {
    const { log, west, create, produce, isolated, lose, abandon } = yield* startAsyncCluster()
    yield* create("clicks", "async")
    yield* isolated(produce(west, "clicks", 0))
    const before = log.state.abandoned
    lose(WEST)
    yield* abandon()
    const retry = { state: log.state.topicByName("clicks").partitions[0], summary: { offsetCount: 1 } }
    const review = reviewRetry({ log }, retry, { result: "duplicate", baseOffset: 0 }, before)
    assert.include((yield* Effect.flip(review)).message, "abandoned")
  })
)

it.effect("an intact original within a joined range of lost offsets is acknowledged", () =>
  Effect.gen(function* () {
    yield* withLimits({ lostRangesMax: 1 })
    const cluster = yield* startAsyncCluster()
    const { east, west, create, produce, isolated, lose, abandon } = cluster
    yield* create("clicks", "async")
    const { write } = yield* startProducer(cluster)
    const doomed = isolated(produce(west, "clicks", 0))
    yield* Effect.all([doomed, write(east, "clicks", 0), doomed])
    lose(WEST)
    assert.isFalse((yield* abandon()).losses[0].isExact)
    assert.equal(yield* write(east, "clicks", 0), "NONE")
  })
)

it.effect("the command warns of transactional old copies that it cannot use, although it restores other records", () =>
  Effect.gen(function* () {
    const cluster = yield* startAsyncCluster({ isRewriting: true })
    const { log, east, create, produce, lose, abandon } = cluster
    const resource = { type: "topic", name: yield* create("eu", "quorum") }
    const configure = (...added) => changeConfigs({ log }, resource, (configs) => new Map([...configs, ...added]))
    const { write, end } = yield* startProducer(cluster, "payments")
    yield* Effect.all([produce(east, "eu", 0), write(east, "eu", 0), end(true), produce(east, "eu", 1)])
    const [partition] = log.state.topicByName("eu").partitions
    yield* configure(["meridian.placement", `local:${WEST}`])
    yield* eventually("the marker is packed", () => partition.run(2).segment.inlineBytes === undefined)
    yield* flushAll(cluster)
    yield* eventually("the records have moved", () => log.state.moves.misplacedOf(partition).length === 0)
    yield* configure(["cleanup.policy", "compact"], ["max.compaction.lag.ms", "1"])
    yield* eventually("they are compacted", () => partition.rewrittenRanges[0].generation > LAST_MERGE_GENERATION)
    lose(WEST)
    const expected = { restored: [{ name: "eu", offsetCount: 2 }], unusableOldCopies: ["eu"] }
    assert.deepInclude(yield* abandon({ isDryRun: true }), expected)
  })
)

it.effect("the command warns that earlier copies may remain if the inputs of a move are deleted", () =>
  Effect.gen(function* () {
    const cluster = yield* startAsyncCluster({ isRewriting: true })
    const { log, east, stores, create, produce, lose, abandon } = cluster
    const resource = { type: "topic", name: yield* create("eu", "quorum") }
    const place = (placement) => changeConfigs({ log }, resource, () => new Map([["meridian.placement", placement]]))
    yield* produce(east, "eu", 0)
    const [partition] = log.state.topicByName("eu").partitions
    const key = segmentKey(partition.run(0).segment)
    yield* place(`local:${WEST}`)
    yield* flushAll(cluster)
    yield* eventually("the records have moved", () => log.state.moves.misplacedOf(partition).length === 0)
    yield* Effect.forEach(stores, ({ store }) => store.deleteMany([key]))
    lose(WEST)
    yield* place("quorum")
    assert.deepInclude(yield* abandon({ isDryRun: true }), { restored: [], unusableOldCopies: ["eu"] })
  })
)
