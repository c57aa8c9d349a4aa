/** The requests of transactional producers in every version, with retries, zombies and bad input. */
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { AddPartitionsToTxn } from "#core/protocol/api/24-add-partitions-to-txn.ts"
import { AddOffsetsToTxn } from "#core/protocol/api/25-add-offsets-to-txn.ts"
import { EndTxn } from "#core/protocol/api/26-end-txn.ts"
import { type DescribeTransactions } from "#core/protocol/api/65-describe-transactions.ts"
import { type ResponseOf } from "#core/protocol/schema.ts"
import { UNKNOWN_PRODUCER_ID } from "../producers.ts"
import { type Body, type Sequence, type Steps, askOf, topic, transactionalId, versionsOf } from "../step.ts"
import {
  GENERATIONS,
  type Generation,
  type Partition,
  READ_COMMITTED,
  TransactionalProducer,
  changed,
  describeProducers,
  fetchOffsets,
  fetchRecords,
  required,
  titled
} from "../transaction-steps.ts"
import { make, timeoutMs } from "./set-up.ts"

/** The default of `transaction.max.timeout.ms`. */
const TIMEOUT_MS_MAX = 900_000
const T0: Partition = ["t", 0]
const T1: Partition = ["t", 1]

export const transactionWrites = (): ReadonlyArray<Sequence> => [
  { name: "InitProducerId", steps: versionsOf(InitProducerId).flatMap(initializing) },
  { name: "AddPartitionsToTxn", steps: [make("t", 2), ...versionsOf(AddPartitionsToTxn).flatMap(addingPartitions)] },
  { name: "AddOffsetsToTxn", steps: versionsOf(AddOffsetsToTxn).flatMap(addingOffsets) },
  { name: "EndTxn", steps: [make("t"), ...versionsOf(EndTxn).flatMap(ending)] },
  ...GENERATIONS.flatMap((generation) =>
    Object.entries({ fencing, recovering, timeout: timingOut, "deleted topics": deletingTopics }).map(
      ([title, steps]) => {
        const name = `generation ${generation}, ${title}`
        return { name, steps: [make("t", 2), ...titled(name, ...steps(generation))] }
      }
    )
  )
]

/** These are the oldest version, and the versions on both sides of each change in how Produce treats transactions. */
const PRODUCE_VERSIONS = [3, 10, 11, 12, 13]

export const transactionalProduces = (): Steps => PRODUCE_VERSIONS.flatMap(producing)

/** Requests that do not come from the current owner of a transactional id. */
export const wrongSenders = (producer: TransactionalProducer): Readonly<Record<string, Body>> => ({
  "with an empty transactional id": { transactionalId: "" },
  "with an unknown transactional id": { transactionalId: transactionalId("unknown") },
  "with another producer id": { producerId: UNKNOWN_PRODUCER_ID },
  "with an old epoch": producer.withEpoch(-2).identity,
  "with a future epoch": producer.withEpoch(1).identity
})

/** Leaves the producer at epoch 2. */
export const initThreeTimes = (producer: TransactionalProducer): Steps =>
  required(producer.init(), producer.init(), producer.init())

function initializing(version: number): Steps {
  const producer = new TransactionalProducer(`x${version}`, 1)
  const fresh = new TransactionalProducer(`fresh${version}`, 1)
  const ifResumable = (change: Body): Body | false => version >= 3 && change
  return [
    ...askOf(InitProducerId, version, producer.init().body, {
      "with timeout 0": { transactionTimeoutMs: 0 },
      "with timeout -1": { transactionTimeoutMs: -1 },
      "with too long a timeout": { transactionTimeoutMs: TIMEOUT_MS_MAX + 1 }
    }),
    ...titled("after invalid timeouts", producer.describe()),
    ...askOf(InitProducerId, version, producer.init().body, {
      "with the longest timeout": { transactionTimeoutMs: TIMEOUT_MS_MAX },
      "for a second instance": {},
      "for the next epoch": ifResumable(producer.identity),
      "for the next epoch, retried": ifResumable(producer.withEpoch(-1).identity),
      "for the next epoch, retried twice": ifResumable({ ...producer.withEpoch(-1).identity, transactionTimeoutMs: 9 }),
      "with an old epoch": ifResumable(producer.withEpoch(-2).identity),
      "with another producer id": ifResumable({ ...producer.identity, producerId: UNKNOWN_PRODUCER_ID }),
      "with a producer id and no epoch": ifResumable({ ...producer.identity, producerEpoch: -1 }),
      "with an epoch and no producer id": ifResumable({ ...producer.identity, producerId: -1 })
    }),
    ...titled("after all requests", producer.describe()),
    ...askOf(InitProducerId, version, fresh.init().body, {
      "for a forgotten transactional id": ifResumable({ producerId: UNKNOWN_PRODUCER_ID, producerEpoch: 7 })
    })
  ]
}

function addingPartitions(version: number): Steps {
  const producer = new TransactionalProducer(`x${version}`, 1)
  const request = (what: string, partitions: ReadonlyArray<Partition>, change: Body = {}): Steps => {
    const topics = producer.addPartitions(...partitions).body["v3AndBelowTopics"]
    const sender: Body = { transactionalId: transactionalId(producer.name), ...producer.identity, ...change }
    const body = {
      transactions: [{ ...sender, topics }],
      v3AndBelowTransactionalId: sender["transactionalId"],
      v3AndBelowProducerId: sender["producerId"],
      v3AndBelowProducerEpoch: sender["producerEpoch"],
      v3AndBelowTopics: topics
    }
    return titled(what, { api: AddPartitionsToTxn, version, body }, producer.describe())
  }
  const verify = (what: string, change: Body = {}): Steps =>
    version < 4 ? [] : request(`to verify ${what}`, [T0, T1], { ...change, verifyOnly: true })
  const wrong = Object.entries(wrongSenders(producer))
  return [
    ...initThreeTimes(producer),
    ...wrong.flatMap(([what, change]) => [...request(what, [T0], change), ...verify(what, change)]),
    ...request("with an unknown partition", [T0, ["t", 2], ["t", -1]]),
    ...request("with an unknown topic", [T0, ["absent", 0]]),
    ...request("with an unknown topic and an old epoch", [T0, ["absent", 0]], producer.withEpoch(-1).identity),
    ...verify("before the transaction"),
    ...request("without partitions", []),
    ...request("with one partition", [T0]),
    ...verify("in the transaction"),
    ...request("with a partition twice", [T0, T1, T1])
  ]
}

function addingOffsets(version: number): Steps {
  const producer = new TransactionalProducer(`x${version}`, 1)
  return [
    ...initThreeTimes(producer),
    ...askOf(AddOffsetsToTxn, version, producer.addOffsets("g").body, {
      ...wrongSenders(producer),
      "for the first time": {},
      again: {},
      "with an empty group id": { groupId: "" }
    }),
    ...titled("with only a group in the transaction", producer.end("commit"), producer.describe())
  ]
}

function ending(version: number): Steps {
  const producer = new TransactionalProducer(`x${version}`, version < 5 ? 1 : 2)
  const retry = version < 5 ? {} : producer.withEpoch(-1).identity
  return [
    ...initThreeTimes(producer),
    ...producer.write(T0),
    ...askOf(EndTxn, version, producer.end("commit").body, {
      ...wrongSenders(producer),
      "to commit": {},
      "to commit, retried": retry,
      "to abort after the commit": { ...retry, committed: false }
    })
  ]
}

function producing(version: number): Steps {
  const producer = new TransactionalProducer(`x${version}`, version < 12 ? 1 : 2)
  const other = new TransactionalProducer(`other${version}`, 1)
  const [first, second] = [0, 1].map((index): Partition => [`t${version}`, index]) as [Partition, Partition]
  const request = (what: string, ...steps: Steps): Steps => titled(what, ...steps.map((step) => ({ ...step, version })))
  const asId = (id: unknown) => changed(producer.produce(first), { transactionalId: id })
  const wrongEpochs = (when: string): Steps => [
    ...request(`${when}, with an old epoch`, producer.withEpoch(-1).produce(first)),
    ...request(`${when}, with a future epoch`, producer.withEpoch(1).produce(first))
  ]
  const sender = version < 12 ? producer : producer.withEpoch(-1)
  return [
    make(`t${version}`, 2),
    ...initThreeTimes(producer),
    ...required(other.init()),
    ...request("without a transactional id", asId(null)),
    ...request("with an empty transactional id", asId("")),
    ...request("with an unknown transactional id", asId(transactionalId("unknown"))),
    ...request("with the transactional id of another producer", asId(transactionalId(other.name))),
    ...wrongEpochs("before the transaction"),
    ...request("to an unknown partition", producer.produce([first[0], 2])),
    ...required(producer.addPartitions(first)),
    ...request("first batch with sequence 5", producer.produce(first, { sequencePlus: 5 })),
    ...request("next batch", producer.produce(first)),
    ...request("transactional duplicate", producer.produce(first, { sequencePlus: -1 })),
    ...request("gap", producer.produce(first, { sequencePlus: 1 })),
    ...request("outside the open transaction", producer.produce(first, { isTransactional: false })),
    ...request("to a partition that was not added", producer.produce(second)),
    ...wrongEpochs("in the transaction"),
    ...required(producer.end("commit")),
    ...request("outside any transaction", producer.produce(first, { isTransactional: false })),
    ...request("repeated after the commit", sender.produce(first, { sequencePlus: -2 })),
    ...titled(`after Produce v${version}`, producer.describe(), fetchRecords(first, READ_COMMITTED)),
    ...other.write(second),
    ...request(
      "second batch with a wrong transactional id",
      changed(other.produce(second), { transactionalId: transactionalId("unknown") })
    )
  ]
}

/** Everything that an instance might still send after it has lost its transaction. */
const zombieRequests = (zombie: TransactionalProducer): Steps => [
  ...titled("to the written partition", zombie.produce(T0)),
  ...titled("to another partition", zombie.produce(T1), zombie.addPartitions(T1)),
  zombie.addOffsets("g"),
  zombie.commitOffsets("g", 9, T0),
  ...titled("to commit", zombie.end("commit")),
  ...titled("to abort", zombie.end("abort")),
  zombie.bumpEpoch()
]

const observe = (producer: TransactionalProducer): Steps => [
  producer.describe(),
  fetchRecords(T0, READ_COMMITTED),
  describeProducers(T0),
  fetchOffsets("g", true, T0)
]

function fencing(generation: Generation): Steps {
  const producer = new TransactionalProducer("x", generation)
  return [
    ...required(producer.init()),
    ...producer.write(T0),
    ...producer.sendOffset("g", 7, T0),
    // The response goes to another slot, so the requests of `producer` keep the old epoch.
    ...titled("by a new instance", changed(producer.init(), { slot: "successor" }), ...observe(producer)),
    ...titled("zombie", ...zombieRequests(producer), ...observe(producer))
  ]
}

/**
 * After an abortable error, a client of generation 1 requests a new epoch, possibly with its transaction still open.
 */
function recovering(generation: Generation): Steps {
  const producer = new TransactionalProducer("x", generation)
  const lostResponse = changed(producer.bumpEpoch(), { slot: "lost" })
  return [
    ...required(producer.init()),
    ...producer.write(T0),
    ...titled("first attempt", lostResponse, producer.describe()),
    ...titled("retry", producer.bumpEpoch(), ...observe(producer)),
    ...producer.write(T0),
    ...titled("next transaction", producer.end("commit"), ...observe(producer))
  ]
}

function timingOut(generation: Generation): Steps {
  const producer = new TransactionalProducer("x", generation)
  const isAborted = ({ transactionStates }: ResponseOf<typeof DescribeTransactions>): boolean =>
    transactionStates[0]!.transactionState === "CompleteAbort"
  return [
    ...required(changed(producer.init(), { transactionTimeoutMs: 1 })),
    // A single request opens the transaction, so the outcome does not depend on when the timeout is noticed.
    ...required(producer.addPartitions(T0)),
    ...titled("after the timeout", { ...producer.describe(), repeatUntil: isAborted }, ...observe(producer)),
    ...titled("late", ...zombieRequests(producer), ...observe(producer))
  ]
}

function deletingTopics(generation: Generation): Steps {
  const producer = new TransactionalProducer("x", generation)
  const [deleted, recreated]: readonly [Partition, Partition] = [
    ["deleted", 0],
    ["recreated", 0]
  ]
  const topicNames = [topic("deleted"), topic("recreated")]
  return [
    make("deleted"),
    make("recreated"),
    ...required(producer.init()),
    ...[T0, deleted, recreated].flatMap((partition) => producer.write(partition)),
    ...producer.sendOffset("g", 7, T0),
    ...required({ api: DeleteTopics, version: 5, body: { topicNames, timeoutMs } }),
    make("recreated"),
    ...titled("to the deleted topic", producer.produce(deleted), producer.addPartitions(deleted)),
    ...titled("before the commit", producer.describe()),
    ...titled("after the commit", producer.end("commit"), ...observe(producer)),
    ...titled("in the recreated topic", fetchRecords(recreated, READ_COMMITTED))
  ]
}
