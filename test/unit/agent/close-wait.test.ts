/**
 * Goal: a change that arrives together with the close of a silent connection is never made, and other requests wait as
 * little as possible. Method: a handler on the test clock, and a cluster on real sockets.
 */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { servedApis } from "#core/agent/kafka-dispatcher.ts"
import { withCloseWait } from "#core/agent/late-requests/close-wait.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { SyncGroup } from "#core/protocol/api/14-sync-group.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { type Api } from "#core/protocol/schema.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { ConnectionHistory } from "#core/server/connection-history.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { startCluster } from "../../integration/cluster.ts"
import { KafkaClient } from "../../integration/kafka-client.ts"
import { withLimits } from "../../support/limits.ts"
import { steppedClock } from "../../support/stepped-clock.ts"

const measureWait = Effect.fnUntraced(function* (api: Api, { silentMs = 0, outageAgoMs = Infinity, acks = -1 }) {
  const [clock, nowMs] = [yield* Clock.Clock, yield* monotonicMs]
  const history = new ConnectionHistory({ seq: 0, atMs: nowMs - silentMs })
  history.noteArrival(nowMs)
  const handle = withCloseWait({ clock, lastOutageMs: () => nowMs - outageAgoMs }, api, () => monotonicMs)
  const fiber = yield* Effect.forkChild(handle({ acks } as never, { history } as never), { startImmediately: true })
  yield* TestClock.adjust(1_000)
  return ((yield* Fiber.join(fiber)) as number) - nowMs
})

describe("the close wait", () => {
  it.effect("lasts a round trip only for administrative changes, and after an outage of the agent", () =>
    Effect.gen(function* () {
      assert.equal(yield* measureWait(DeleteTopics, { silentMs: 999 }), 0)
      assert.equal(yield* measureWait(DeleteTopics, { silentMs: 9_000 }), 254)
      assert.equal(yield* measureWait(Produce, { silentMs: 9_000, outageAgoMs: 10_000 }), 4)
      assert.equal(yield* measureWait(Produce, { silentMs: 9_000, outageAgoMs: 5_000 }), 254)
      assert.equal(yield* measureWait(Produce, { outageAgoMs: 100 }), 254)
      assert.equal(yield* measureWait(Produce, { silentMs: 9_000, outageAgoMs: 0, acks: 0 }), 0)
    })
  )

  it.effect("also applies to a connection from a freeze that the agent has queued, or has read late", () =>
    Effect.gen(function* () {
      assert.equal(yield* measureWait(Produce, { outageAgoMs: 8_000 }), 4)
      assert.equal(yield* measureWait(Produce, { silentMs: 500, outageAgoMs: 600 }), 4)
      assert.equal(yield* measureWait(Produce, { outageAgoMs: 10_000 }), 0)
    })
  )

  it.effect("does not let a leader's next JoinGroup overtake the SyncGroup of a member that has waited to join", () =>
    Effect.gen(function* () {
      assert.equal(yield* measureWait(SyncGroup, { silentMs: 3_000 }), 0)
    })
  )

  it("exempts only these APIs", () => {
    const handle = () => Effect.void
    const exempt = servedApis.filter((api) => withCloseWait({} as never, api, handle) === handle)
    assert.deepEqual(
      exempt.map(({ key }) => key),
      [1, 2, 3, 9, 10, 12, 14, 15, 16, 17, 18, 23, 29, 32, 35, 36, 46, 48, 50, 55, 60, 61, 65, 66, 69, 74, 75, 77, 90]
    )
  })

  it.effect("drops a deletion and a record that arrive with the close of their connections", () =>
    Effect.gen(function* () {
      // Every request then ends a silence.
      yield* withLimits({ silenceMs: 0, closeWaitMs: 20 })
      const nowMs = yield* steppedClock
      const { port, log } = (yield* startCluster()).agents[0]!
      const [live, producer, admin] = yield* Effect.promise(() =>
        Promise.all([1, 2, 3].map(() => KafkaClient.connect(port)))
      )
      const topics = [{ name: "orders", numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }]
      yield* Effect.promise(() => live!.request(CreateTopics, 7, { topics, validateOnly: false }))
      const records = buildBatch({ records: [{ key: null, value: null }], timestampMs: nowMs() })
      const topicData = [{ name: "orders", partitionData: [{ index: 0, records }] }]
      const body = { transactionalId: null, acks: -1, timeoutMs: 10_000, topicData }
      const late = [
        producer!.request(Produce, 9, body),
        admin!.request(DeleteTopics, 5, { topicNames: ["orders"], timeoutMs: 10_000 })
      ]
      producer!.socket.end()
      admin!.socket.end()
      yield* Effect.promise(() => Promise.allSettled(late))
      const { responses } = yield* Effect.promise(() => live!.request(Produce, 9, body))
      live!.close()
      assert.include(responses[0]!.partitionResponses[0], { errorCode: 0, baseOffset: 0 })
      assert.isDefined(log.state.topicByName("orders"))
    })
  )
})
