/** Goal: no leader epoch stalls a consumer or moves its position. Method: the handlers over a log state in memory. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { promotionResourceOf } from "#core/log/features/ownership/topic-ownership.ts"
import { clientOfSoftware, UNKNOWN_CLIENT } from "#core/model/client-libraries.ts"
import { listOffsets } from "#core/agent/handlers/02-list-offsets.ts"
import { metadata } from "#core/agent/handlers/03-metadata.ts"
import { offsetFetch } from "#core/agent/handlers/09-offset-fetch.ts"
import { offsetForLeaderEpoch } from "#core/agent/handlers/23-offset-for-leader-epoch.ts"
import { MetadataCache } from "#core/agent/metadata-cache.ts"
import { unavailable } from "#core/log/commit-log.ts"
import { HIGH_EPOCH } from "#core/model/leader-epoch.ts"
import { NO_REPLICAS } from "#core/ports/cluster-view.ts"
import { NO_SPREADING } from "../../fakes/fixed-routes.ts"
import { stateWithTopic } from "../log/log-builders.ts"

const RISING = HIGH_EPOCH + 500
const JAVA = clientOfSoftware("apache-kafka-java", "4.3.1")
const LIBRDKAFKA = clientOfSoftware("librdkafka", "2.16.0")
const state = stateWithTopic()
const { name } = state.topics()[0]!
const log = { state, barrier: Effect.void }

const firstOf = ({ topics }) => topics[0].partitions[0]

const validate = (
  currentLeaderEpoch: number,
  leaderEpoch: number,
  barrier = log.barrier,
  client = JAVA,
  apiVersion = 2
) => {
  const topics = [{ topic: name, partitions: [{ partition: 0, currentLeaderEpoch, leaderEpoch }] }]
  return Effect.map(offsetForLeaderEpoch.make({ log: { state, barrier } })({ topics }, { client, apiVersion }), firstOf)
}

it.effect.each([0, HIGH_EPOCH, RISING])("ListOffsets accepts the epoch %i, and returns 0", (currentLeaderEpoch) =>
  Effect.gen(function* () {
    const topics = [{ name, partitions: [{ partitionIndex: 0, currentLeaderEpoch, timestamp: -1 }] }]
    const response = yield* listOffsets.make({ log })({ topics }, { apiVersion: 7, client: JAVA })
    assert.include(firstOf(response), { errorCode: 0, leaderEpoch: 0 })
  })
)

/** Returns the epoch that OffsetFetch reports for a commit in an empty partition. */
const fetchedEpoch = (client, committed, ofTopic = stateWithTopic()) => {
  const offsets = { get: () => ({ offset: 0, metadata: "", ...committed }) }
  const state = Object.assign(ofTopic, { group: () => ({ offsets }) })
  const groups = [{ groupId: "g", memberId: null, memberEpoch: -1, topics: [{ name, partitionIndexes: [0] }] }]
  const response = offsetFetch.make({ log: { ...log, state } })({ groups }, { apiVersion: 8, client })
  return Effect.map(response, ({ groups }) => firstOf(groups[0]).committedLeaderEpoch)
}

it.effect(
  "OffsetFetch returns the committed epoch, except to a consumer that another cluster's epoch would stall",
  () =>
    Effect.gen(function* () {
      for (const client of [JAVA, clientOfSoftware("sarama", "1.46.0")])
        assert.equal(yield* fetchedEpoch(client, { leaderEpoch: 7 }), 7)
      const oldJava = clientOfSoftware("apache-kafka-java", "2.4.1")
      for (const client of [oldJava, LIBRDKAFKA, clientOfSoftware("kgo", "1.22.6"), UNKNOWN_CLIENT]) {
        assert.equal(yield* fetchedEpoch(client, { leaderEpoch: 0 }), 0)
        assert.equal(yield* fetchedEpoch(client, { leaderEpoch: 7 }), -1)
        assert.equal(yield* fetchedEpoch(client, { leaderEpoch: 7, offset: 1 }), 7, "beyond the end of the log")
      }
    })
)

it.effect.each([true, false])("offsets of a promoted topic have no epoch while it is fed back (%s)", (isFedBack) =>
  Effect.gen(function* () {
    const promoted = stateWithTopic()
    const resource = promotionResourceOf(promoted.topics()[0]!.topicId).name
    const facts = new Map([["facts", JSON.stringify({ isFedBack })]])
    promoted.configsOf = ({ name }) => (name === resource ? facts : new Map())
    const topics = [{ name, partitions: [{ partitionIndex: 0, currentLeaderEpoch: -1, timestamp: -1 }] }]
    for (const client of [JAVA, LIBRDKAFKA]) {
      const listed = yield* listOffsets.make({ log: { ...log, state: promoted } })(
        { topics },
        { apiVersion: 7, client }
      )
      assert.equal(firstOf(listed).leaderEpoch, isFedBack ? -1 : 0)
      assert.equal(yield* fetchedEpoch(client, { leaderEpoch: 0 }, promoted), isFedBack ? -1 : 0)
    }
  })
)

it.effect("a position with another cluster's epoch is valid up to the end of the log", () =>
  Effect.gen(function* () {
    assert.include(yield* validate(HIGH_EPOCH, 7), { errorCode: 0, leaderEpoch: 0, endOffset: 0 })
  })
)

it.effect("librdkafka 2.6 validates its position after each Metadata response without a barrier", () =>
  Effect.gen(function* () {
    const client = clientOfSoftware("librdkafka", "2.6.1")
    for (const epoch of [-1, RISING])
      assert.include(yield* validate(epoch, 0, Effect.die("barrier"), client), { endOffset: Number.MAX_SAFE_INTEGER })
    assert.include(yield* validate(-1, 0), { endOffset: 0 })
  })
)

it.effect("an unknown library skips the barrier only if it uses librdkafka's version of the request", () =>
  Effect.gen(function* () {
    const client = clientOfSoftware("ClickHouse", "v24.8", 3)
    assert.include(yield* validate(-1, 0, Effect.die("barrier"), client, 2), { endOffset: Number.MAX_SAFE_INTEGER })
    for (const apiVersion of [3, 4])
      assert.include(yield* validate(-1, 0, Effect.void, client, apiVersion), { endOffset: 0 })
  })
)

it.effect("without the database, an agent reports no truncation, and stops no consumer", () =>
  Effect.gen(function* () {
    const away = Effect.fail(unavailable("indefinite", "away"))
    for (const epoch of [RISING, HIGH_EPOCH])
      assert.include(yield* validate(epoch, 0, away), { errorCode: 0, endOffset: Number.MAX_SAFE_INTEGER })
  })
)

it.effect("a cached Metadata response is not sent to a client with other routes", () =>
  Effect.gen(function* () {
    const brokers = [{ nodeId: 1, host: "agent", port: 9092, rack: null }]
    const routesFor = ({ epoch }) => ({
      key: () => `${epoch}`,
      brokers: () => brokers,
      get leaderEpoch() {
        return epoch
      },
      replicasOf: () => NO_REPLICAS
    })
    const cluster = { brokers: () => brokers, leaderOf: () => brokers[0], routesFor }
    const handle = metadata.make({ log, cluster, spreading: NO_SPREADING, metadataCache: new MetadataCache() })
    const history = { metadataRequests: 0 }
    const [first, other, again] = yield* Effect.forEach([0, RISING, 0], (epoch) =>
      handle({ topics: null }, { apiVersion: 12, epoch, history })
    )
    assert.notDeepEqual(other.frame, first.frame)
    assert.deepEqual(again.frame, first.frame)
    assert.equal(history.metadataRequests, 3, "cached responses count for the alternating epoch")
  })
)
