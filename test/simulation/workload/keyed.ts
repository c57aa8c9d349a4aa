/** An application on compacted topics. It updates and deletes keys, and reads its state back from the start. */
import { Effect } from "effect"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { CODEC_GZIP, CODEC_NONE, CODEC_ZSTD } from "#core/records/codec-id.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { KEYED_PREFIX } from "../checkers/compacted.ts"
import { type PartitionTruth } from "../checkers/truth.ts"
import { type Prng } from "../engine/prng.ts"
import { EPOCH_MS } from "../engine/world.ts"
import { isPinned, recordKeyOf } from "../placements/residency.ts"
import { type Simulation } from "../simulation.ts"
import { type Actor, RETRY_MS_MAX } from "./actor.ts"
import { followLeader } from "./leaders.ts"
import { type NewTopic } from "./topics.ts"

const KEYS = 30
const PAUSE_MS_MAX = 500
const SCAN_PAUSE_MS_MAX = 3_000
/** Compaction must complete within this time after all faults have healed. */
const CLEAN_MS_MAX = 240_000
const NO_RECORDS = Buffer.alloc(0)

export const keyedTopicsOf = (random: Prng): ReadonlyArray<NewTopic> =>
  Array.from({ length: random.whole(1, 2) }, (_, index) => ({
    name: `${KEYED_PREFIX}${index}`,
    partitions: random.whole(1, 2),
    configs: {
      "cleanup.policy": random.chance(0.3) ? "compact,delete" : "compact",
      "retention.ms": "20000",
      "delete.retention.ms": random.pick(["0", "25000", "25000"]),
      "min.compaction.lag.ms": random.pick(["0", "0", "6000"]),
      "max.compaction.lag.ms": "10000",
      "min.cleanable.dirty.ratio": random.pick(["0", "0.5"]),
      "segment.ms": "500",
      "message.timestamp.type": random.chance(0.3) ? "LogAppendTime" : "CreateTime"
    }
  }))

/** Writes keyed records and does not check the responses, because the log shows which batches were committed. */
export const writeKeyed = Effect.fnUntraced(function* (actor: Actor, topics: ReadonlyArray<NewTopic>) {
  const { random, world, truth } = actor
  for (let number = 0; !actor.isOver();) {
    yield* Effect.sleep(random.between(0, PAUSE_MS_MAX))
    const { name, partitions } = random.pick(topics)
    const topic = truth.topicNamed(name)!
    const records = Array.from({ length: random.whole(1, 6) }, () => ({
      // Some keys are written seldom, so that their records and tombstones become old.
      key: recordKeyOf(topic, `k${Math.floor(random.magnitude(1, KEYS))}`),
      value: random.chance(0.2) ? null : Buffer.from(`${number++} `.repeat(random.whole(1, 20))),
      timestampMs: Math.floor(EPOCH_MS + world.nowMs) - random.below(100)
    }))
    const codec = isPinned(name) ? CODEC_NONE : random.pick([CODEC_NONE, CODEC_GZIP, CODEC_ZSTD])
    yield* sendToLeader(actor, topic.partitions[random.below(partitions)]!, buildBatch({ records, codec }))
  }
})

/** Sends a batch, and sends it once more if the agent is not the leader of its local topic. */
export const sendToLeader = Effect.fnUntraced(function* (actor: Actor, partition: PartitionTruth, records: Buffer) {
  const { name, placements } = partition.topic
  const topicData = [{ name, partitionData: [{ index: partition.partition, records }] }]
  const send = actor.client.ask(Produce, 9, { transactionalId: null, acks: -1, timeoutMs: 30_000, topicData })
  const sent = yield* Effect.result(send)
  if (sent._tag === "Failure" || !placements.wasEverLocal) return
  const { errorCode } = sent.success.answer.responses[0]!.partitionResponses[0]!
  if (errorCode !== errorCodes.NOT_LEADER_OR_FOLLOWER) return
  yield* followLeader(actor, sent.success, partition)
  yield* Effect.ignore(send)
})

export const scanKeyed = Effect.fnUntraced(function* (actor: Actor, topics: ReadonlyArray<NewTopic>) {
  const { random, truth } = actor
  while (!actor.isOver()) {
    yield* Effect.sleep(random.between(0, SCAN_PAUSE_MS_MAX))
    yield* scan(actor, random.pick(truth.topicNamed(random.pick(topics).name)!.partitions))
  }
})

/** Waits until compaction has left only the latest value of each key. */
export const checkCompacted = (simulation: Simulation): void => {
  const { world, cluster, truth, plan } = simulation
  if (plan.keyedTopics.length === 0) return
  const actor = simulation.actor("reader", cluster.agents[0]!.region)
  let facts = {}
  const waiting = Effect.gen(function* () {
    for (const partition of plan.keyedTopics.flatMap(({ name }) => truth.topicNamed(name)!.partitions)) {
      for (;;) {
        const found = String(yield* scan(actor, partition))
        const expected = String(partition.keyed!.survivors(partition.logStartOffset))
        if (found === expected) break
        facts = { partition: partition.name, found, expected }
        yield* Effect.sleep(SCAN_PAUSE_MS_MAX)
      }
    }
  })
  const fiber = simulation.start(actor, waiting)
  world.runUntil(world.nowMs + CLEAN_MS_MAX, () => fiber.pollUnsafe() !== undefined)
  if (fiber.pollUnsafe() === undefined)
    world.fail("compacted", "more than the latest values are left in the end", facts)
}

/** Reads a partition, and returns the offsets of its records. */
const scan = Effect.fnUntraced(function* (actor: Actor, partition: PartitionTruth) {
  const { client, random } = actor
  const found: Array<number> = []
  const endOffset = partition.records.length
  for (let offset = 0; (offset = Math.max(offset, partition.logStartOffset)) < endOffset;) {
    const wanted = {
      partition: partition.partition,
      fetchOffset: offset,
      partitionMaxBytes: random.pick([500, 100_000])
    }
    const topics = [{ topic: partition.topic.name, partitions: [wanted] }]
    const asked = yield* Effect.result(
      client.ask(Fetch, 12, { maxWaitMs: 500, minBytes: 1, topics, forgottenTopicsData: [] })
    )
    const answer = asked._tag === "Success" ? asked.success.answer.responses[0]!.partitions[0]! : undefined
    if (asked._tag === "Failure" || answer?.errorCode !== errorCodes.NONE) {
      if (asked._tag === "Success" && answer?.errorCode === errorCodes.NOT_LEADER_OR_FOLLOWER)
        yield* followLeader(actor, asked.success, partition)
      yield* Effect.sleep(RETRY_MS_MAX)
      continue
    }
    const facts = { partition: partition.name, agent: asked.success.agent, logStartOffset: partition.logStartOffset }
    const read = partition.keyed!.fetched({ fetchOffset: offset, records: answer.records ?? NO_RECORDS }, facts)
    found.push(...read.offsets)
    offset = read.nextOffset
  }
  return found
})
