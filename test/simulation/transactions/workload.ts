/**
 * Starts the transactional actors of a simulation, and checks that all transactions end once the faults have stopped.
 */
import { Effect } from "effect"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { type PartitionTruth } from "../checkers/truth.ts"
import { REGIONS } from "../cluster/regions.ts"
import { type Simulation, type Work } from "../simulation.ts"
import { type Actor } from "../workload/actor.ts"
import { SimClient } from "../workload/client.ts"
import { createTopicsRequest } from "../workload/topics.ts"
import { runApplication, TEMPORARY_PREFIX } from "./application.ts"
import { consumeCommitted } from "./consumer.ts"
import { type ApplicationOptions, INPUT_TOPIC } from "./plan.ts"
import { backOff } from "./requests.ts"
import { takeSnapshots } from "./snapshot-taker.ts"
import { FEATURE_LEVELS } from "#core/log/format/format-level.ts"

const COPY_TIMEOUT_MS = 5_000
const UPGRADE_MS_MAX = 20_000
/** The longest transaction timeout, a takeover, and the backoff of a packer whose buckets have failed. */
const END_MS_MAX = 90_000

/** Waits until the log has the format level of transactions, so that a short run does not spend its time on that. */
export const awaitFormatLevel = ({ world, cluster }: Simulation): void => {
  const isUpgraded = (): boolean =>
    cluster.agents.some(({ running }) => (running?.log.state.formatLevel ?? 0) >= FEATURE_LEVELS.transactions)
  world.runUntil(world.nowMs + UPGRADE_MS_MAX, isUpgraded)
  if (!isUpgraded()) world.fail("liveness", "the log does not reach the format level of transactions")
}

export const startTransactions = (simulation: Simulation): ReadonlyArray<Work> => {
  const { plan, history } = simulation
  if (plan.transactions === undefined) return []
  const { applications, consumerRegion, pace } = plan.transactions
  const work = applications.map((options) => startApplication(simulation, options))
  const consumer = simulation.actor("consumer", consumerRegion)
  work.push({ actor: consumer, fiber: simulation.start(consumer, consumeCommitted(consumer, history, pace)) })
  for (const region of plan.transactions.snapshotRegions) {
    const actor = simulation.actor("admin", region)
    work.push({ actor, fiber: simulation.start(actor, takeSnapshots(actor, simulation.snapshots)) })
  }
  if (plan.frees) {
    const admin = simulation.actor("admin", REGIONS[0])
    work.push({ actor: admin, fiber: simulation.start(admin, createAndDeleteTopics(admin)) })
  }
  return work
}

export const startApplication = (simulation: Simulation, options: ApplicationOptions, isOver?: () => boolean): Work => {
  const { cluster, history, plan, truth } = simulation
  const created = simulation.actor("application", options.region)
  const actor = { ...created, isOver: isOver ?? created.isOver }
  const { process, network } = actor.client
  const permanent = [...plan.topics, ...plan.keyedTopics, ...(options.role === "writer" ? [INPUT_TOPIC] : [])]
  const isOutput = (name: string): boolean =>
    permanent.some((topic) => topic.name === name) || (history.isLogWatched && name.startsWith(TEMPORARY_PREFIX))
  const outputs = (): ReadonlyArray<PartitionTruth> =>
    [...truth.topics.values()].flatMap(({ name, isDeleted, partitions }) =>
      !isDeleted && isOutput(name) ? partitions : []
    )
  const newClient = (order: "nearest" | "any"): SimClient => {
    const shuffled = actor.random.sample(cluster.agents, cluster.agents.length)
    const isNear = ({ region }: { readonly region: string }): number => Number(region === options.region)
    if (order === "nearest") shuffled.sort((one, other) => isNear(other) - isNear(one))
    const requestTimeoutMs = order === "nearest" ? options.requestTimeoutMs : COPY_TIMEOUT_MS
    return new SimClient({ process, network, agents: shuffled.map(({ name }) => name), requestTimeoutMs })
  }
  const delayCommandsOf = (agent: string): void => {
    if (actor.isOver() || truth.holder === undefined || truth.holder === agent) return
    const heal = cluster.links.cut({ from: { place: agent }, to: { place: truth.holder } })
    actor.world.after(actor.random.between(200, 1_200), undefined, heal)
  }
  const application = runApplication({ actor, options, history, newClient, delayCommandsOf, outputs })
  return { actor, fiber: simulation.start(actor, application) }
}

/** Deletes topics while transactions write to them. The undeleter restores some of these topics. */
const createAndDeleteTopics = Effect.fnUntraced(function* (actor: Actor) {
  const { client, random, truth, isOver } = actor
  for (let round = 0; !isOver(); round++) {
    const name = `${TEMPORARY_PREFIX}${round}`
    yield* Effect.ignore(client.ask(CreateTopics, 7, createTopicsRequest([{ name, partitions: 1 }])))
    yield* Effect.sleep(random.between(1_000, 4_000))
    if (isOver()) return
    // A deletion must not take effect later, while the final checks read the topic.
    while (truth.topicNamed(name) !== undefined) {
      yield* Effect.ignore(client.ask(DeleteTopics, 6, { topics: [{ name, topicId: UUID_ZERO }], timeoutMs: 30_000 }))
      yield* backOff(actor)
    }
  }
})

export const transactionCounts = ({ cluster, history, truth, plan }: Simulation): Readonly<Record<string, number>> => {
  if (plan.transactions === undefined) return {}
  const partitions = [...truth.topics.values()].flatMap((topic) => topic.partitions)
  const removed = partitions.reduce((sum, { keyed }) => sum + (keyed?.removedMarkers.size ?? 0), 0)
  return {
    ...history.counters,
    "markers removed by compaction": removed,
    "abort pages read": cluster.database.abortPagesRead
  }
}

/** Waits until no transaction is open and all inline runs are packed. Dead producers have left transactions behind. */
export const checkTransactionsEnd = ({ world, truth, history, plan }: Simulation): void => {
  if (plan.transactions === undefined && plan.placements === undefined) return
  const isDone = (): boolean =>
    history.backgroundTasks === 0 && history.openIds().length === 0 && truth.references.firstInlineSeq === Infinity
  world.runUntil(world.nowMs + END_MS_MAX, isDone)
  const open = history.openIds()
  if (open.length > 0) return world.fail("transactions-end", `a transaction is open after ${END_MS_MAX} ms`, { open })
  const seq = truth.references.firstInlineSeq
  if (seq < Infinity) world.fail("packed", `an inline run is not packed after ${END_MS_MAX} ms`, { seq })
}
