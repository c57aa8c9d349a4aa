/**
 * An application that runs transactions, and is restarted whenever its producer dies or is fenced.
 *
 * Most transactions commit. The others abort, give up on a batch, stall until they time out, or lose their producer. A
 * producer that is replaced during a transaction either stays silent, or continues as a zombie next to its successor.
 */
import { Effect } from "effect"
import { OffsetFetch } from "#core/protocol/api/09-offset-fetch.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { type PartitionTruth } from "../checkers/truth.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { fetchCommitted } from "./consumer.ts"
import { type Transaction } from "./history.ts"
import { INPUT_TOPIC } from "./plan.ts"
import * as client from "./producer.ts"
import { type Producer } from "./producer.ts"
import { call, runInBackground, type Sender, worstError } from "./requests.ts"

export interface Application extends Sender {
  /** Returns the partitions that transactions may write to now. */
  readonly outputs: () => ReadonlyArray<PartitionTruth>
}

/** What happens to a transaction after its first batches. Each entry is equally likely. */
const FATES = [
  ...Array<"commits">(8).fill("commits"),
  "aborts",
  "aborts",
  "gives up",
  "gives up",
  "gives up",
  "skips adding",
  "stalls",
  "dies",
  "becomes a zombie",
  "becomes a zombie"
] as const

type Fate = (typeof FATES)[number]

/**
 * - `continues`: the producer runs its next transaction.
 * - `restarts`: a new producer takes over the transactional id.
 * - `hands over`: a new producer with another transactional id takes over the input (KIP-447). It does not fence the
 *   old producer, so only `requireStable` keeps it from reading an offset that is about to change.
 */
type Next = "continues" | "restarts" | "hands over"

const ZOMBIE_PAUSE_MS_MAX = 1_500

export const runApplication = Effect.fnUntraced(function* (application: Application) {
  const { actor, options } = application
  let instance = 0
  while (!actor.isOver()) {
    const producer = client.newProducer(application, `${options.name}-${instance % 2}`)
    yield* client.initialize(producer)
    let next: Next = "continues"
    while (next === "continues" && !actor.isOver()) {
      yield* Effect.sleep(actor.random.between(0, options.pauseMs))
      next = yield* runTransaction(application, producer)
    }
    if (next === "hands over") instance++
  }
})

const runTransaction = Effect.fnUntraced(function* (
  application: Application,
  producer: Producer
): Effect.fn.Return<Next> {
  const { actor, options, history } = producer
  const { random } = actor
  const input = options.role === "processor" ? yield* readInput(producer) : undefined
  const transaction = client.begin(producer)
  transaction.input = input
  const fate = options.outlastsLoss ? "commits" : random.pick(FATES)
  actor.world.trace.add(actor.name, () => `${transaction.name} ${fate}`)
  if (fate === "gives up") {
    if (yield* client.writeAndGiveUp(producer, transaction, pickOutputs(application, producer)[0]!)) {
      return yield* finish(producer, transaction, "aborted")
    }
    return yield* recover(producer, transaction)
  }
  if (!(yield* client.write(producer, transaction, pickOutputs(application, producer)))) {
    return yield* recover(producer, transaction)
  }
  if (input !== undefined && !(yield* client.stageOffset(producer, transaction))) {
    return yield* recover(producer, transaction)
  }
  if (fate !== "dies" && fate !== "becomes a zombie") return yield* complete(application, producer, transaction, fate)
  history.count(fate === "dies" ? "deaths" : "zombies")
  const handsOver = input !== undefined && !transaction.hasStrays && random.chance(0.6)
  const zombie = Effect.gen(function* () {
    yield* Effect.sleep(random.between(0, ZOMBIE_PAUSE_MS_MAX))
    if (handsOver) yield* client.end(producer, transaction, random.chance(0.7) ? "committed" : "aborted")
    else yield* complete(application, producer, transaction, "commits")
  })
  runInBackground(producer, actor.client, fate === "dies" ? Effect.void : zombie)
  return handsOver ? "hands over" : "restarts"
})

/** Runs the rest of a transaction whose first batches and offsets have been acknowledged. */
const complete = Effect.fnUntraced(function* (
  application: Application,
  producer: Producer,
  transaction: Transaction,
  fate: Fate
) {
  const { actor, options, incarnation } = producer
  if (fate === "stalls") yield* Effect.sleep(actor.random.between(0, 1.5 * options.transactionTimeoutMs))
  if (fate === "skips adding" && incarnation.protocol === 1) {
    const other = application.outputs().find((each) => !transaction.partitions.has(each) && isPermanent(each))
    if (other !== undefined) yield* client.writeWithoutAdding(producer, transaction, other)
    return yield* finish(producer, transaction, "aborted")
  }
  if (actor.random.chance(0.3) && !(yield* client.write(producer, transaction, pickOutputs(application, producer)))) {
    return yield* recover(producer, transaction)
  }
  if (options.outlastsLoss) yield* awaitAbandonment(producer, transaction)
  return yield* finish(producer, transaction, fate === "aborts" ? "aborted" : "committed")
})

const ABANDONMENT_POLL_MS = 1_000
const ABANDONMENT_MS_MAX = 120_000

/** Keeps a transaction with pinned records open until the operator has abandoned the lost region. */
const awaitAbandonment = Effect.fnUntraced(function* ({ actor: { world, truth } }: Producer, { batches }: Transaction) {
  if (!batches.some(({ partition }) => isPinned(partition))) return
  const untilMs = world.nowMs + ABANDONMENT_MS_MAX
  while (world.nowMs < untilMs && !truth.isAbandoned) {
    yield* Effect.sleep(ABANDONMENT_POLL_MS)
  }
})

const isPinned = ({ topic }: PartitionTruth): boolean => topic.placements.region !== undefined

const finish = Effect.fnUntraced(function* (
  producer: Producer,
  transaction: Transaction,
  outcome: "committed" | "aborted"
): Effect.fn.Return<Next> {
  if (!(yield* client.end(producer, transaction, outcome)) || transaction.hasStrays) return yield* bump(producer)
  return "continues"
})

/** Aborts a transaction after an error. In protocol 1, the sequences are in doubt, so the client bumps its epoch. */
const recover = (producer: Producer, transaction: Transaction): Effect.Effect<Next> =>
  producer.incarnation.protocol === 2 ? finish(producer, transaction, "aborted") : bump(producer)

const bump = Effect.fnUntraced(function* (producer: Producer): Effect.fn.Return<Next> {
  if (yield* client.initialize(producer)) return "continues"
  producer.history.count("producers fenced")
  yield* producer.actor.client.close
  return "restarts"
})

/** The prefix of the topics that are deleted during the workload. */
export const TEMPORARY_PREFIX = "temporary-"

const isPermanent = ({ topic }: PartitionTruth): boolean => !topic.originalName.startsWith(TEMPORARY_PREFIX)

/**
 * A late batch is most dangerous if the next transaction writes to the same partition, so that partition comes first.
 */
const pickOutputs = (
  application: Application,
  { actor, doubtful, options }: Producer
): ReadonlyArray<PartitionTruth> => {
  const outputs = application.outputs()
  if (options.outlastsLoss && outputs.some(isPinned)) return outputs.filter(isPinned)
  const picked = actor.random.sample(outputs, actor.random.whole(1, 3))
  return [...new Set([...outputs.filter((partition) => doubtful.has(partition)), ...picked])]
}

/** Fetches the group's stable offset, and reads the committed input after it. The range may be empty. */
const readInput = Effect.fnUntraced(function* (producer: Producer) {
  const { actor, options, history } = producer
  const groupId = `${options.name}-group`
  const { errorCode, response } = yield* call(producer, {
    api: OffsetFetch,
    version: 7,
    body: { groupId, topics: [{ name: INPUT_TOPIC.name, partitionIndexes: [0] }], requireStable: true },
    errorOf: (each) => worstError([each.errorCode, each.topics[0]?.partitions[0]?.errorCode ?? errorCodes.NONE])
  })
  if (errorCode !== errorCodes.NONE) {
    throw new CheckFailed("group-goes-on", `OffsetFetch fails with ${errorName(errorCode)}`, { groupId })
  }
  const { committedOffset } = response.topics[0]!.partitions[0]!
  history.stableOffsetFetched(groupId, committedOffset)
  const from = Math.max(committedOffset, 0)
  const partition = actor.truth.partition(INPUT_TOPIC.name, 0)!
  const positions = new Map([[partition, from]])
  if (history.isLogWatched) yield* fetchCommitted(actor, history, positions, 0)
  return { groupId, from, to: positions.get(partition)! }
})
