/** The workers of the share group. They accept, release, reject and renew jobs, stall beyond their locks, and disconnect. */
import { Effect } from "effect"
import { groupConfigByName } from "#core/config/group-config.ts"
import { startOffsetOf } from "#core/log/features/shares/share-partition.ts"
import { partitionKeyOf, type TopicPartition } from "#core/log/format/partition.ts"
import { ACCEPT, REJECT, RELEASE, RENEW } from "#core/groups/shares/acknowledgements.ts"
import { alterGroup } from "../placements/changer.ts"
import { backOff } from "../transactions/requests.ts"
import { findLeader, insist, within } from "./requests.ts"
import { SHARE_GROUP, ShareConsumer, type Verdicts } from "./share-consumer.ts"
import { type Swarm, type SwarmUser } from "./swarm.ts"

const LOCK_CONFIG = "share.record.lock.duration.ms"
const LOCK_MS = 1_500
const REQUEST_TIMEOUT_MS = 3_000
const WAIT_MS = 400
const BYTES_MAX = 1_000_000
/** One job in this many always fails. */
const POISON_EVERY = 11
/** A bucket that has failed is left alone for up to a minute. */
const DRAIN_MS_MAX = 150_000

/** Kafka's shortest lock would outlast a seed's work. Returns a function that restores that minimum. */
export const allowShortLocks = (): (() => void) => {
  const config = groupConfigByName.get(LOCK_CONFIG)!
  const { min } = config
  Object.assign(config, { min: LOCK_MS })
  return () => void Object.assign(config, { min })
}

/** Sets the group's configs unless the log has them. A very early loss of the database can take them. */
export const configureShareGroup = Effect.fnUntraced(function* (user: SwarmUser) {
  const { model, plan } = user.swarm
  if (model.state.configsOf({ type: "group", name: SHARE_GROUP }).size > 0) return
  yield* insist(
    alterGroup(user, SHARE_GROUP, {
      [LOCK_CONFIG]: String(LOCK_MS),
      "share.auto.offset.reset": plan.shares.offsetReset,
      "share.delivery.count.limit": String(plan.shares.deliveryLimit),
      "share.isolation.level": plan.shares.isCommittedOnly ? "read_committed" : "read_uncommitted"
    })
  )
})

/** One worker starts at an agent of each region, which may be the agent group's. */
export const startWorkers = (swarm: Swarm): void => {
  const agents = swarm.random.sample(swarm.cluster.agents, Infinity)
  for (const own of Map.groupBy(agents, ({ region }) => region).values()) {
    const bootstrap = Array.from(new Set([...own, ...agents]), ({ name }) => name)
    swarm.start(swarm.newUser("worker", REQUEST_TIMEOUT_MS, bootstrap), runWorker)
  }
}

const runWorker = Effect.fnUntraced(function* (user: SwarmUser) {
  const { swarm, random } = user
  const consumer = new ShareConsumer(user)
  const verdicts: Verdicts = ({ offset }) =>
    offset % POISON_EVERY === 2 || random.chance(0.15) ? RELEASE : random.chance(0.15) ? REJECT : ACCEPT
  yield* configureShareGroup(user)
  while (!swarm.isOver) {
    if (yield* consumer.join()) {
      const maxRecords = random.pick([1, 4, 20, 20])
      const maxBytes = random.chance(0.2) ? 1 : BYTES_MAX
      const fetching = consumer.fetch(verdicts, { maxRecords, maxBytes, maxWaitMs: WAIT_MS })
      const served = yield* random.chance(0.03) ? within(user, random.between(1, WAIT_MS), fetching) : fetching
      if (!served?.size) yield* consumer.disconnect
      else if (consumer.held.length > 0) yield* processJobs(user, consumer, verdicts)
    }
    yield* Effect.sleep(random.between(0, 1_000) * swarm.pace)
  }
  yield* consumer.leave()
})

/** The next fetch acknowledges the jobs that the worker still holds afterwards. */
const processJobs = Effect.fnUntraced(function* (user: SwarmUser, consumer: ShareConsumer, verdicts: Verdicts) {
  const { random, swarm } = user
  if (random.chance(0.08)) return yield* consumer.disconnect
  if (random.chance(0.12)) {
    yield* Effect.sleep(LOCK_MS / 2)
    yield* consumer.acknowledge((job) => (random.chance(0.7) ? RENEW : verdicts(job)))
  }
  if (random.chance(0.1)) yield* Effect.sleep(LOCK_MS)
  if (swarm.isQuiet || random.chance(0.2)) yield* consumer.acknowledge(verdicts)
})

/** One last worker accepts all jobs, until the group has passed the current end of every partition. */
export const drainJobs = Effect.fnUntraced(function* (user: SwarmUser) {
  const { model, jobs } = user.swarm
  const consumer = new ShareConsumer(user)
  const shareOf = (place: TopicPartition) => model.state.shares.partition({ groupId: SHARE_GROUP, ...place })
  const ends = model.state
    .topics()
    .flatMap(({ topicId, name: topic, partitions }) =>
      partitions.map(({ partition, highWatermark }) => ({ topic, topicId, partition, highWatermark }))
    )
  const isDrained = (end: (typeof ends)[number]): boolean => {
    const share = shareOf(end)
    const state = model.state.topicById(end.topicId)?.partitions[end.partition]
    return state === undefined || (share ? startOffsetOf(share, state) : state.logStartOffset) >= end.highWatermark
  }
  const drain = Effect.fnUntraced(function* (end: (typeof ends)[number]) {
    while (!isDrained(end)) {
      const limits = { maxRecords: 500, maxBytes: BYTES_MAX, maxWaitMs: 0 }
      const served = (yield* consumer.join()) ? yield* consumer.fetch(() => ACCEPT, limits) : undefined
      if (consumer.held.length > 0 || isDrained(end)) continue
      if (served?.has(partitionKeyOf(end)) === false)
        yield* Effect.andThen(findLeader(user, end, false), consumer.disconnect)
      yield* backOff(user)
    }
  })
  yield* configureShareGroup(user)
  yield* within(user, DRAIN_MS_MAX, Effect.forEach(ends, drain))
  for (const end of ends) {
    if (isDrained(end)) jobs.drainedOffsets.set(partitionKeyOf(end), end.highWatermark)
    else
      model.violate("liveness", "a share group does not reach the end of a partition", end.topic, {
        ...end,
        ...shareOf(end)
      })
  }
  jobs.checkCounts()
})
