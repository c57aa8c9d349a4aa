/**
 * Goal: exactly the producers that gain from broker aliases get them, at the cost of one refused batch.
 * Method: scripted batches on connections of one agent, with a manual clock.
 */
import { assert, it } from "@effect/vitest"
import { clientOfSoftware } from "#core/model/client-libraries.ts"
import { ProducerSpreading } from "#core/produce/producer-spreading.ts"
import { ProducerWindow } from "#core/server/producer-window.ts"

const setUp = ({ producerBrokerIds = 16, software = ["librdkafka", "2.10.0"], hasRoom = true } = {}) => {
  const clock = { nowMs: 0 }
  const routesFor = ({ brokerIds }) => ({ replicasOf: (_topicId, partition) => ({ leader: partition % brokerIds }) })
  const spreading = new ProducerSpreading({
    settings: { producerBrokerIds },
    cluster: { routesFor: routesFor as never },
    hasRoom: () => hasRoom,
    counters: { producersSpread: 0 },
    nowMs: () => clock.nowMs
  })
  let port = 0
  const connect = () => ({
    client: clientOfSoftware(software[0]!, software[1]!),
    peer: `10.0.0.1:${++port}`,
    history: {}
  })
  /** Sends batches on the connections in turn, and returns the times of the refused ones. */
  const send = (
    connections,
    { forMs, gapMs = 50, inFlight = 4, partitionStep = 1, partitions = 1_024, ...summary }
  ) => {
    const refusedAtMs: Array<number> = []
    for (let index = 0; index < forMs / gapMs; index++, clock.nowMs += gapMs) {
      const batch = {
        topicId: "t",
        partition: (index * partitionStep) % partitions,
        summary: { producerId: 7, baseSequence: 1, ...summary }
      }
      const window = { requestsInFlight: inFlight, idleMs: () => 0 }
      const verdict = spreading.observe(connections[index % connections.length], window, batch)
      if (verdict === "refuse") refusedAtMs.push(clock.nowMs)
    }
    return refusedAtMs
  }
  return { clock, spreading, connect, send, idsOf: (connection) => spreading.brokerIdsOf(connection) }
}

it("a producer that keeps filling its window is refused once, and only its own connections get aliases", () => {
  const { connect, send, idsOf } = setUp()
  const [producer, admin, other] = [connect(), connect(), connect()]
  assert.deepEqual(send([producer], { forMs: 2_000 }), [1_050])
  send([other], { forMs: 2_000, inFlight: 0, producerId: 8 })
  assert.deepEqual([producer, admin, other].map(idsOf), [16, 1, 1])
})

it("an agent that has never seen a full window keeps a spread producer's aliases until its rate falls", () => {
  const { connect, send, idsOf } = setUp()
  const connections = [connect(), connect(), connect()]
  assert.isEmpty(send(connections, { forMs: 30_000, inFlight: 0 }))
  assert.deepEqual(connections.map(idsOf), [16, 16, 16])
  send(connections, { forMs: 20_000, inFlight: 0, gapMs: 200 })
  assert.deepEqual(connections.map(idsOf), [1, 1, 1])
})

it("a producer that does not move is refused only a few times, until it has had its aliases for a while", () => {
  const { connect, send, idsOf } = setUp()
  const connection = connect()
  assert.deepEqual(send([connection], { forMs: 400_000 }), [1_050, 2_050, 4_050, 8_050, 16_050, 32_050])
  assert.equal(idsOf(connection), 16)
  send([connection], { forMs: 150_000, partitionStep: 16 })
  assert.lengthOf(send([connection], { forMs: 500 }), 1)
})

it.each([
  { pauseMs: 10, commitMs: 70, brokerIds: 16 },
  { pauseMs: 10, commitMs: 600, brokerIds: 16 },
  { pauseMs: 300, commitMs: 70, brokerIds: 1 }
])(
  "commits of $commitMs ms and pauses of $pauseMs ms give $brokerIds broker ids",
  ({ pauseMs, commitMs, brokerIds }) => {
    const { clock, spreading, connect, idsOf } = setUp()
    const [connection, window] = [connect(), new ProducerWindow()]
    for (let partition = 0; clock.nowMs < 10_000; clock.nowMs += pauseMs) {
      const request = { arrivedAtMs: clock.nowMs, bytes: 100, isTransactional: false }
      for (let count = 0; count < 5; count++, partition = (partition + 1) % 20) {
        spreading.observe(connection, window, { topicId: "t", partition, summary: { producerId: 7, baseSequence: 1 } })
        window.requestArrived(request)
      }
      clock.nowMs += commitMs
      while (window.requestsInFlight > 0) window.responseLeft(request, clock.nowMs)
    }
    assert.equal(idsOf(connection), brokerIds)
  }
)

it("an agent spreads its producers one after another", () => {
  const { clock, connect, send } = setUp()
  const refusals = [1, 2].map((producerId) => {
    clock.nowMs = 0
    return send([connect()], { forMs: 2_000, producerId })
  })
  assert.deepEqual(refusals, [[1_050], [1_150]])
})

it.each([
  ["its library merges brokers with the same address", { software: ["librdkafka", "2.8.0"] }, {}],
  ["its binding is newer than its library", { software: ["confluent-kafka-python", "2.10.0-rdkafka-2.8.0"] }, {}],
  ["its library sends many batches in a request", { software: ["apache-kafka-java", "2.10.0"] }, {}],
  ["the setting is 1", { producerBrokerIds: 1 }, {}],
  ["a limit on connections is near", { hasRoom: false }, {}],
  ["it is not idempotent", {}, { producerId: -1 }],
  ["it is transactional", {}, { transaction: { kind: "records" } }],
  ["its window has room", {}, { inFlight: 3 }],
  ["it has too few partitions to use all ids", {}, { partitions: 15 }],
  ["it sends one burst", {}, { forMs: 50, gapMs: 1 }]
])("a producer gets no aliases if %s", (_why, options, batches) => {
  const { connect, send, idsOf } = setUp(options)
  const connection = connect()
  assert.deepEqual([send([connection], { forMs: 2_000, ...batches }), idsOf(connection)], [[], 1])
})

it("a busy producer is not refused while its connection carries one partition", () => {
  const { connect, send, idsOf } = setUp()
  const connection = connect()
  send([connection], { forMs: 2_000, baseSequence: 0 })
  send([connection], { forMs: 50, baseSequence: 0, partitions: 1 })
  assert.deepEqual([send([connection], { forMs: 2_000, partitions: 1 }), idsOf(connection)], [[], 16])
})

it.each([
  ["it is the first of its partition", { baseSequence: 0 }],
  ["its connection carries the partitions of one alias", { partitionStep: 16 }]
])("a batch in a full window is not refused if %s", (_why, batches) => {
  const { connect, send, idsOf } = setUp()
  const connection = connect()
  assert.deepEqual([send([connection], { forMs: 2_000, ...batches }), idsOf(connection)], [[], 16])
})
