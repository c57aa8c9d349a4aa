/** Applications that write to the source directly, move to Meridian at their own time, and may return after a rollback. */
import { Effect } from "effect"
import { EPOCH_MS } from "../engine/world.ts"
import { type SourceCluster } from "../outside/source/source-cluster.ts"
import { type SourceTransaction } from "../outside/source/source-log.ts"
import { type Actor } from "../workload/actor.ts"
import { encodePayload, type RecordName } from "../workload/payload.ts"
import { produce } from "../workload/producer.ts"
import { type MovedTopic } from "./moved-topic.ts"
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
const PAYLOAD_BYTES = 24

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
        repeatsRecords: isIdempotent,
        mayBeForwarded: true,
        restartChance: RESTART_CHANCE
      }
    )
    isAtSource = isReturning()
    if (isAtSource) topic.count("producers that return to the source")
  }
})

/** Writes until the application wants to move. A late writer ignores that, and stays for a while after the promotion. */
export const writeAtSource = Effect.fnUntraced(function* (application: Application, wantsToMove: () => boolean) {
  const { actor, plan, topic, receipts } = application
  const { random, world } = actor
  const isKnown = plan.lateMs === 0
  const stays = (): boolean =>
    topic.owner === "source" ? !isKnown || !wantsToMove() : EPOCH_MS + world.nowMs < topic.promotedAtMs + plan.lateMs
  const next = recordsOf(receipts.newProducer(actor.name))
  if (isKnown) topic.directWriters++
  while (!actor.isOver() && stays()) {
    yield* writeBatch(application, next(random.whole(1, 4)))
    yield* Effect.sleep(random.between(1, 2 * Math.min(plan.producer.pauseMs, 300)))
  }
  if (isKnown) topic.directWriters--
})

/** Returns a function that names a producer's next records. */
export const recordsOf = (producer: number): ((count: number) => ReadonlyArray<RecordName>) => {
  let number = 0
  return (count) => Array.from({ length: count }, () => ({ producer, number: number++, attempt: 0 }))
}

export const batchOf = ({ world }: Actor, names: ReadonlyArray<RecordName>) => ({
  timestampMs: Math.floor(EPOCH_MS + world.nowMs),
  records: names.map((name) => ({ key: null, value: encodePayload(name, PAYLOAD_BYTES) }))
})

const writeBatch = Effect.fnUntraced(function* (application: Application, names: ReadonlyArray<RecordName>) {
  const { actor, plan, topic, source, receipts } = application
  const { random } = actor
  const log = random.pick(source.topics.get(topic.name)!.partitions)
  // The source's own producer ids overlap with those that Meridian issues.
  const [batch, producerId] = [batchOf(actor, names), names[0]!.producer]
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
