/**
 * Generates an operator's sequences: creating, changing and deleting topics, changing configs and quotas, and requests
 * that have no effect in Meridian, such as leader elections.
 */
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { DescribeConfigs } from "#core/protocol/api/32-describe-configs.ts"
import { AlterConfigs } from "#core/protocol/api/33-alter-configs.ts"
import { CreatePartitions } from "#core/protocol/api/37-create-partitions.ts"
import { ElectLeaders } from "#core/protocol/api/43-elect-leaders.ts"
import { IncrementalAlterConfigs } from "#core/protocol/api/44-incremental-alter-configs.ts"
import { ListPartitionReassignments } from "#core/protocol/api/46-list-partition-reassignments.ts"
import { DescribeClientQuotas } from "#core/protocol/api/48-describe-client-quotas.ts"
import { AlterClientQuotas } from "#core/protocol/api/49-alter-client-quotas.ts"
import { DescribeTopicPartitions } from "#core/protocol/api/75-describe-topic-partitions.ts"
import { oldestInKafka4 } from "../../old-versions.ts"
import { type Random } from "./random.ts"
import { type Step, group, step, topic, topicId } from "../step.ts"

const timeoutMs = 30_000
const TOPIC = 2
const GROUP = 32

/** Reads and changes group configs and client quotas. These resources do not have to be created first. */
export function settings(random: Random): ReadonlyArray<Step> {
  return Array.from({ length: random.between(2, 8) }, () => random.pick(changes)(random))
}

/** Creates a topic, sends random requests about it, and deletes it. */
export function topics(random: Random): ReadonlyArray<Step> {
  const moves = Array.from({ length: random.between(1, 6) }, () => random.pick(aroundTopics)(random))
  return [create(random), ...moves, remove(random)]
}

type Move = (random: Random) => Step

const values: ReadonlyArray<readonly [string, ReadonlyArray<string | null>]> = [
  ["retention.ms", ["1000", "-1", "-2", "x", "", null]],
  ["retention.bytes", ["1000", "-1", "1.5"]],
  ["cleanup.policy", ["compact", "delete", "compact,delete", "delete,compact", "keep", ""]],
  ["compression.type", ["zstd", "producer", "brotli"]],
  ["max.message.bytes", ["1000", "-1", "99999999999"]],
  ["min.insync.replicas", ["1", "0"]],
  ["message.timestamp.type", ["LogAppendTime", "createtime"]],
  ["segment.ms", ["100000", "0"]],
  ["no.such.config", ["1"]]
]
const groupValues: ReadonlyArray<readonly [string, ReadonlyArray<string | null>]> = [
  ["consumer.session.timeout.ms", ["50000", "1", "x", null]],
  ["consumer.heartbeat.interval.ms", ["6000", "999999"]],
  ["no.such.config", ["1"]]
]

const entry = (random: Random, type: number) => {
  const [name, possible] = random.pick(type === GROUP ? groupValues : values)
  return { name, value: random.mostly(possible[0]!, possible, 0.5) }
}

const resource = (random: Random, type: number) => ({
  resourceType: type,
  resourceName: type === GROUP ? group() : topic(random.mostly("t", ["absent"]))
})

const describeConfigs =
  (type: number): Move =>
  (random) =>
    step(random, DescribeConfigs, {
      resources: [
        {
          ...resource(random, type),
          configurationKeys: random.mostly<unknown>(null, [["retention.ms"], [], ["nope"]], 0.6)
        }
      ],
      includeSynonyms: random.chance(0.5),
      includeDocumentation: false
    })

const alter =
  (type: number): Move =>
  (random) =>
    step(random, AlterConfigs, {
      resources: [{ ...resource(random, type), configs: random.some([0, 1]).map(() => entry(random, type)) }],
      validateOnly: random.chance(0.2)
    })

const alterSome =
  (type: number): Move =>
  (random) => {
    const configs = Array.from({ length: random.between(1, 2) }, () => ({
      ...entry(random, type),
      configOperation: random.mostly(0, [1, 2, 3, 4], 0.6)
    }))
    const resources = [{ ...resource(random, type), configs }]
    return step(random, IncrementalAlterConfigs, { resources, validateOnly: random.chance(0.2) })
  }

const quotaOf = (random: Random) => [
  { entityType: random.mostly("client-id", ["user", "ip", "planet"]), entityName: group("c") }
]

const changes: ReadonlyArray<Move> = [
  describeConfigs(GROUP),
  alter(GROUP),
  alterSome(GROUP),
  alterSome(GROUP),
  (random) => {
    const ops = [
      {
        key: random.mostly("producer_byte_rate", ["consumer_byte_rate", "request_percentage", "nonsense"], 0.6),
        value: random.mostly(1_000, [0, -1, 2.5]),
        remove: random.chance(0.3)
      }
    ]
    return step(random, AlterClientQuotas, {
      entries: [{ entity: quotaOf(random), ops }],
      validateOnly: random.chance(0.1)
    })
  },
  (random) => {
    const components = [{ entityType: "client-id", matchType: 0, match: group("c") }]
    return step(random, DescribeClientQuotas, { components, strict: random.chance(0.5) })
  }
]

function create(random: Random): Step {
  const name = random.mostly<unknown>(topic("t"), [topic("a b"), "", topic("other")], 0.95)
  const numPartitions = random.mostly(random.between(1, 3), [0, -1, -2])
  const configs = random.chance(0.3) ? [entry(random, TOPIC)] : []
  const topics = [{ name, numPartitions, replicationFactor: random.mostly(1, [-1, 0]), assignments: [], configs }]
  // Only version 7 returns the topic's id.
  const version = random.chance(0.7) ? 7 : random.between(oldestInKafka4(CreateTopics), CreateTopics.versionMax)
  return { api: CreateTopics, version, body: { topics, timeoutMs, validateOnly: random.chance(0.1) } }
}

function remove(random: Random): Step {
  const names = [topic("t"), topic("other")]
  const byId = random.chance(0.5) ? [{ name: null, topicId: topicId("t") }] : names.map((name) => ({ name }))
  return step(random, DeleteTopics, { topicNames: names, topics: byId, timeoutMs })
}

const aroundTopics: ReadonlyArray<Move> = [
  create,
  describeConfigs(TOPIC),
  describeConfigs(TOPIC),
  alter(TOPIC),
  alterSome(TOPIC),
  alterSome(TOPIC),
  (random) => {
    const topics = [{ name: topic(random.mostly("t", ["absent"])) }]
    // Versions below 4 always create the requested topics automatically.
    const version = random.between(4, Metadata.versionMax)
    return { api: Metadata, version, body: { topics, allowAutoTopicCreation: false } }
  },
  (random) => {
    const topics = [{ name: topic("t") }, ...random.some([{ name: topic("absent") }])]
    return step(random, DescribeTopicPartitions, {
      topics,
      responsePartitionLimit: random.mostly(2_000, [1, 0]),
      cursor: null
    })
  },
  (random) => {
    const topics = [{ name: topic(random.mostly("t", ["absent"])), count: random.between(0, 5), assignments: null }]
    return step(random, CreatePartitions, { topics, timeoutMs, validateOnly: random.chance(0.3) })
  },
  (random) => {
    const topicPartitions = [{ topic: topic("t"), partitions: random.some([0, 1, 9]) }]
    return step(random, ElectLeaders, { electionType: random.pick([0, 1]), topicPartitions, timeoutMs })
  },
  (random) =>
    step(random, ListPartitionReassignments, { timeoutMs, topics: [{ name: topic("t"), partitionIndexes: [0] }] })
]
