/**
 * The state machine of a transactional id: every request in every state, with the current, the previous and the next
 * epoch, in both generations of the protocol.
 *
 * Each case has its own transactional id, partition and group. After each request, the sequence reads all three, so a
 * wrong effect is found even if the error code is right.
 */
import { type Sequence, type Steps } from "../step.ts"
import {
  GENERATIONS,
  type Generation,
  type Partition,
  READ_COMMITTED,
  TransactionalProducer,
  describeProducers,
  fetchOffsets,
  fetchRecords,
  required,
  titled
} from "../transaction-steps.ts"
import { make } from "./set-up.ts"

type Action = (producer: TransactionalProducer, partition: Partition) => Steps

/** The second InitProducerId makes the epoch 1, so that there is a previous epoch. */
const empty: Action = (producer) => required(producer.init(), producer.init())

const ongoing: Action = (producer, partition) => [
  ...empty(producer, partition),
  ...producer.write(partition),
  ...producer.sendOffset(producer.name, 7, partition)
]

const states: Readonly<Record<string, Action>> = {
  empty,
  ongoing,
  committed: (producer, partition) => [...ongoing(producer, partition), ...required(producer.end("commit"))],
  aborted: (producer, partition) => [...ongoing(producer, partition), ...required(producer.end("abort"))]
}

const requests: Readonly<Record<string, Action>> = {
  "add partition": (producer, partition) => [producer.addPartitions(partition)],
  "add offsets": (producer) => [producer.addOffsets(producer.name)],
  "commit offsets": (producer, partition) => [producer.commitOffsets(producer.name, 9, partition)],
  commit: (producer) => [producer.end("commit")],
  abort: (producer) => [producer.end("abort")]
}

type Attempt = readonly [title: string, request: Action]

const withEachEpoch = (title: string, request: Action): ReadonlyArray<Attempt> =>
  Object.entries({ next: 1, previous: -1, current: 0 }).map(([epoch, plus]) => [
    `${title} with the ${epoch} epoch`,
    (producer, partition) => request(producer.withEpoch(plus), partition)
  ])

const produceAttempts = withEachEpoch("produce", (producer, partition) => [producer.produce(partition)])

/**
 * Only the last attempt of a case may change the state. InitProducerId can do so with any epoch. In Kafka, so can a
 * batch with the next epoch: it is rejected, but the partition then expects sequence 0.
 */
const cases: ReadonlyArray<ReadonlyArray<Attempt>> = [
  [["new instance", (producer) => [producer.init()]]],
  ...withEachEpoch("bump epoch", (producer) => [producer.bumpEpoch()]).map((attempt) => [attempt]),
  produceAttempts.slice(0, 1),
  produceAttempts.slice(1),
  ...Object.entries(requests).map(([title, request]) => withEachEpoch(title, request))
]

export const transactionStates = (): ReadonlyArray<Sequence> =>
  GENERATIONS.flatMap((generation) => Object.keys(states).map((state) => requestsIn(state, generation)))

function requestsIn(state: string, generation: Generation): Sequence {
  const name = `generation ${generation}, ${state}`
  const steps = cases.flatMap((attempts, index) => {
    const producer = new TransactionalProducer(`x${index}`, generation)
    const partition: Partition = ["t", index]
    const effects = [
      producer.describe(),
      fetchRecords(partition, READ_COMMITTED),
      describeProducers(partition),
      fetchOffsets(producer.name, true, partition)
    ]
    return [
      ...states[state]!(producer, partition),
      ...attempts.flatMap(([title, request]) =>
        titled(`${name}: ${title}`, ...request(producer, partition), ...effects)
      )
    ]
  })
  return { name, steps: [make("t", cases.length), ...steps] }
}
