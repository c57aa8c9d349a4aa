/**
 * Applications that write to the source directly, move to Meridian at their own time, and may return after a rollback.
 */
import { Effect } from "effect"
import { EPOCH_MS } from "../engine/world.ts"
import { type SourceCluster } from "../outside/source/source-cluster.ts"
import { type SourceLog, type SourceTransaction } from "../outside/source/source-log.ts"
import { recordKeyOf } from "../placements/residency.ts"
import { type Actor } from "../workload/actor.ts"
import { encodePayload, type RecordName } from "../workload/payload.ts"
import { produce } from "../workload/producer.ts"
import { type MovedTopic } from "./moved-topic.ts"
import { type PartitionPair } from "./partition-pair.ts"
import { type ApplicationPlan } from "./plan.ts"
import { type Receipts } from "./receipts.ts"

export interface Application {
  readonly actor: Actor
  readonly plan: ApplicationPlan
  readonly topic: MovedTopic
  readonly source: SourceCluster
  readonly receipts: Receipts
}

const STAY_MS_MAX = 1_500
const RETURN_CHANCE = 0.4
const RESTART_CHANCE = 0.02
const RESEND_CHANCE = 0.2
const PAYLOAD_BYTES = 24
const JOB_CHECK_MS = 50

export const runApplication = Effect.fnUntraced(function* (application: Application) {
  const { actor, plan, topic, receipts } = application
  const { random, world } = actor
  const isIdempotent = plan.kind === "idempotent"
  for (let isAtSource = true; !actor.isOver();) {
    const movesAtMs = world.nowMs + random.between(0, STAY_MS_MAX)
    if (isAtSource) yield* writeAtSource(application, () => world.nowMs >= movesAtMs)
    const [switches, partitions] = [topic.switches, topic.pairs.length]
    const [returns, followsGrowth] = [plan.lateMs > 0 || random.chance(RETURN_CHANCE), random.chance(0.5)]
    const isReturning = (): boolean => returns && topic.switches > switches && topic.owner === "source"
    const isOver = (): boolean => actor.isOver() || isReturning() || (followsGrowth && topic.pairs.length > partitions)
    yield* produce(
      { ...actor, acknowledgements: receipts, isOver },
      {
        ...plan.producer,
        index: receipts.newProducer(isIdempotent ? actor.name : undefined),
        topic: topic.name,
        partitions,
        isIdempotent,
        mayShareId: true,
        mayBeForwarded: true,
        resendChance: isIdempotent ? RESEND_CHANCE : 0,
        restartChance: RESTART_CHANCE
      }
    )
    isAtSource = isReturning()
    if (isAtSource) topic.count("producers that return to the source")
  }
})

/**
 * Writes until the application wants to move. A late writer ignores that, and stays for a while after the promotion.
 */
export const writeAtSource = Effect.fnUntraced(function* (application: Application, wantsToMove: () => boolean) {
  const { actor, plan, topic, source, receipts } = application
  const { random, world } = actor
  const isKnown = plan.lateMs === 0
  const stays = (): boolean =>
    topic.owner === "source" ? !isKnown || !wantsToMove() : EPOCH_MS + world.nowMs < topic.promotedAtMs + plan.lateMs
  const next = recordsOf(receipts.newProducer(actor.name))
  if (isKnown) topic.directWriters++
  while (!actor.isOver() && stays()) {
    const names = next(random.whole(1, 4))
    yield* writeBatch(application, random.pick(source.topics.get(topic.name)!.partitions), names)
    yield* Effect.sleep(random.between(1, 2 * Math.min(plan.producer.pauseMs, 300)))
  }
  if (isKnown) topic.directWriters--
})

/** Writes one batch to the source after each promotion, between two batches of the feed if it can. */
export const runForgottenJob = Effect.fnUntraced(function* (application: Application) {
  const { actor, topic, receipts } = application
  const next = recordsOf(receipts.newProducer(actor.name))
  const isFed = ({ source }: PartitionPair): boolean => source.entries.at(-1)?.origin === "fed"
  for (let switches = 0; !actor.isOver();) {
    yield* Effect.sleep(JOB_CHECK_MS)
    const pair = topic.owner === "meridian" && topic.switches > switches ? topic.pairs.find(isFed) : undefined
    if (pair === undefined) continue
    switches = topic.switches
    yield* writeBatch(application, topic.sourceLogOf(pair.partition)!, next(actor.random.whole(1, 4)))
  }
})

/** Returns a function that names a producer's next records. */
export const recordsOf = (producer: number): ((count: number) => ReadonlyArray<RecordName>) => {
  let number = 0
  return (count) => Array.from({ length: count }, () => ({ producer, number: number++, attempt: 0 }))
}

export const batchOf = ({ actor: { world, truth }, topic }: Application, names: ReadonlyArray<RecordName>) => ({
  timestampMs: Math.floor(EPOCH_MS + world.nowMs),
  records: names.map((name) => ({
    key: recordKeyOf(truth.topicNamed(topic.name)!),
    value: encodePayload(name, PAYLOAD_BYTES)
  }))
})

const writeBatch = Effect.fnUntraced(function* (
  application: Application,
  log: SourceLog,
  names: ReadonlyArray<RecordName>
) {
  const { actor, plan, source, receipts } = application
  const { random } = actor
  const [batch, producerId] = [batchOf(application, names), names[0]!.producer]
  const transaction: SourceTransaction | undefined =
    plan.kind === "transactional" ? { producerId, state: "open" } : undefined
  const producer = plan.kind === "plain" ? {} : { producerId, producerEpoch: 0, baseSequence: names[0]!.number }
  log.append({ ...batch, ...producer }, transaction)
  source.changed()
  if (transaction !== undefined) {
    // The transactions of a late writer end at once, or they would prevent most promotions.
    if (plan.lateMs === 0) yield* Effect.sleep(random.between(1, 200))
    transaction.state = random.chance(0.7) ? "committed" : "aborted"
    log.end(transaction, batch.timestampMs)
    source.changed()
  }
  if (transaction?.state !== "aborted") receipts.acknowledgeWithoutOffset(log, names)
})
