/** Covers creating, describing and deleting topics and adding partitions, with valid and invalid input. */
import { UUID_ZERO } from "#core/model/uuid.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { DescribeConfigs } from "#core/protocol/api/32-describe-configs.ts"
import { CreatePartitions } from "#core/protocol/api/37-create-partitions.ts"
import { type ResponseOf } from "#core/protocol/schema.ts"
import { oldVersionsOf } from "../../old-versions.ts"
import { UNKNOWN_ID } from "../player.ts"
import { type Body, type Reference, type Steps, ask, broker, each, topic, topicId, versionsOf } from "../step.ts"
import { configsOf, make, timeoutMs } from "./set-up.ts"

export const topics = (): Steps => [
  make("exists"),
  make("with.dot"),
  ...versionsOf(CreateTopics).flatMap((version) => [...creation(version, true), ...creation(version, false)]),
  ...versionsOf(DeleteTopics).flatMap(deletion),
  ...deletionById(),
  ...versionsOf(CreatePartitions).flatMap(growth),
  ...described(),
  ...versionsOf(DescribeConfigs).flatMap(configs)
]

export const oldTopics = (): Steps => [
  make("exists"),
  make("with.dot"),
  ...oldVersionsOf(CreateTopics).flatMap((version) => creation(version, false)),
  ...creation(1, true),
  ...oldVersionsOf(DeleteTopics).flatMap(deletion),
  ...described(),
  ...oldVersionsOf(DescribeConfigs)
    .flatMap(configs)
    .map((step) => ({ ...step, part: withoutRemovedConfigs }))
]

const REMOVED_IN_KAFKA_4 = [
  "message.downconversion.enable",
  "message.format.version",
  "message.timestamp.difference.max.ms"
]

const withoutRemovedConfigs = ({ results, ...rest }: ResponseOf<typeof DescribeConfigs>) => ({
  ...rest,
  results: results.map((result) => ({
    ...result,
    configs: result.configs.filter(({ name }) => !REMOVED_IN_KAFKA_4.includes(name))
  }))
})

const described = (): Steps => [
  make("configured", 1, { "retention.ms": "60000", "cleanup.policy": "compact", "max.message.bytes": "4096" }),
  make("plain")
]

const creation = (version: number, validateOnly: boolean): Steps => {
  const how = validateOnly ? "validated" : "created"
  const questions = Object.entries(creations(`v${version}-${how}`))
  const asked = each(questions, ([what, topics]) => [`${how}: ${what}`, { topics, timeoutMs, validateOnly }])
  return ask(CreateTopics, version, asked)
}

/** Returns the topic lists of CreateTopics requests, by title. */
function creations(suffix: string): Readonly<Record<string, ReadonlyArray<Body>>> {
  const make = (what: string, more: Body = {}): Body => ({
    name: topic(`${what}-${suffix}`),
    numPartitions: 1,
    replicationFactor: 1,
    assignments: [],
    configs: [],
    ...more
  })
  const named = (name: unknown): Body => make("", { name })
  const assigned = (what: string, ...assignments: ReadonlyArray<readonly [number, ...ReadonlyArray<unknown>]>): Body =>
    make(what, {
      numPartitions: -1,
      replicationFactor: -1,
      assignments: assignments.map(([partitionIndex, ...brokerIds]) => ({ partitionIndex, brokerIds }))
    })
  const configured = (what: string, configs: Readonly<Record<string, string | null>>): Body =>
    make(what, { configs: configsOf(configs) })
  const id = broker()
  return {
    none: [],
    plain: [make("plain", { numPartitions: 3 })],
    names: ["", ".", "..", "a b", "é", "x".repeat(250), "a/b"].map(named),
    "an existing one": [named(topic("exists"))],
    "a colliding one": [named(topic("with_dot"))],
    "the same twice": [make("twice"), make("twice", { numPartitions: 2 }), make("once")],
    "an invalid one twice": [named("a b"), named("a b")],
    "default partitions": [make("p-default", { numPartitions: -1 })],
    "default replicas": [make("r-default", { replicationFactor: -1 })],
    "all defaults": [make("defaults", { numPartitions: -1, replicationFactor: -1 })],
    "partition counts": [0, -2, -2_147_483_648].map((count) => make(`p${count}`, { numPartitions: count })),
    "too many partitions": [make("p-many", { numPartitions: 2_147_483_647 })],
    "replication factors": [0, -2, -32_768].map((count) => make(`r${count}`, { replicationFactor: count })),
    "two replicas": [make("r2", { replicationFactor: 2 })],
    "no partitions and no replicas": [make("p0r0", { numPartitions: 0, replicationFactor: 0 })],
    assigned: [assigned("a-good", [0, id], [1, id])],
    "assigned, backwards": [assigned("a-back", [1, id], [0, id])],
    "assigned, with a gap": [assigned("a-gap", [0, id], [2, id])],
    "assigned, from 1": [assigned("a-one", [1, id])],
    "assigned, negative": [assigned("a-minus", [-1, id])],
    "assigned, the same twice": [assigned("a-same", [0, id], [0, id])],
    "assigned to nobody": [assigned("a-none", [0])],
    "assigned to a broker twice": [assigned("a-dup", [0, id, id])],
    "assigned to a negative broker": [assigned("a-neg", [0, -1])],
    "assigned to an unknown broker": [assigned("a-unknown", [0, broker(700)])],
    "assigned to different numbers of brokers": [assigned("a-uneven", [0, id], [1])],
    "assigned, with a number of partitions": [{ ...assigned("a-np", [0, id]), numPartitions: 1 }],
    "assigned, with a replication factor": [{ ...assigned("a-rf", [0, id]), replicationFactor: 1 }],
    configs: [
      configured("c-good", { "retention.ms": "1000" }),
      configured("c-unknown", { "retention.mz": "1000" }),
      configured("c-text", { "retention.ms": "abc" }),
      configured("c-low", { "retention.ms": "-2" }),
      configured("c-empty", { "retention.ms": "" }),
      configured("c-null", { "retention.ms": null }),
      configured("c-noname", { "": "1" }),
      configured("c-spaces", { "retention.ms": " 1000 " }),
      configured("c-policy", { "cleanup.policy": "compact,delete" }),
      configured("c-nopolicy", { "cleanup.policy": "" }),
      configured("c-badpolicy", { "cleanup.policy": "compact,keep" }),
      configured("c-codec", { "compression.type": "brotli" }),
      configured("c-type", { "message.timestamp.type": "logappendtime" }),
      configured("c-bool", { preallocate: "TRUE" }),
      configured("c-nobool", { preallocate: "yes" }),
      configured("c-isr", { "min.insync.replicas": "0" }),
      configured("c-tier", { "remote.storage.enable": "true" })
    ],
    "two configs": [
      configured("c-two", { "retention.ms": "5", "cleanup.policy": "compact" }),
      configured("c-lags", { "min.compaction.lag.ms": "10", "max.compaction.lag.ms": "5" })
    ],
    "the same config twice": [
      make("c-same", { configs: ["5", "6"].map((value) => ({ name: "retention.ms", value })) })
    ],
    "good and bad together": [make("good"), named("a b"), make("bad", { numPartitions: 0 })]
  }
}

const deletion = (version: number): Steps => {
  const [gone, twice] = [topic(`gone-v${version}`), topic(`twice-v${version}`)]
  const names = (...topicNames: ReadonlyArray<unknown>) => ({
    topicNames,
    topics: topicNames.map((name) => ({ name, topicId: UUID_ZERO })),
    timeoutMs
  })
  return [
    make(gone.name),
    make(twice.name),
    ...ask(DeleteTopics, version, {
      "of none": names(),
      "by name": names(gone, topic("absent")),
      "by name again": names(gone),
      ...each(["", "a b", "x".repeat(250)], (name) => [`of the name "${name.slice(0, 9)}"`, names(name)]),
      "by name twice": names(twice, twice)
    })
  ]
}

const deletionById = (): Steps => {
  const of = (...topics: ReadonlyArray<readonly [name: Reference | null, topicId: unknown]>) => ({
    topics: topics.map(([name, id]) => ({ name, topicId: id })),
    timeoutMs
  })
  const id = (number: number) => topicId(`id-${number}`)
  return [
    ...[1, 2, 3, 4, 5].map((number) => make(`id-${number}`)),
    ...ask(DeleteTopics, 6, {
      "by id": of([null, id(1)]),
      "by id again": of([null, id(1)]),
      "by an unknown id": of([null, UNKNOWN_ID]),
      "by neither": of([null, UUID_ZERO]),
      "by both": of([topic("id-2"), id(2)]),
      "by id twice": of([null, id(3)], [null, id(3)]),
      "by id and by name": of([null, id(4)], [topic("id-4"), UUID_ZERO]),
      "by id and another by name": of([null, id(5)], [topic("no"), UUID_ZERO])
    })
  ]
}

const growth = (version: number): Steps => {
  const grown = topic(`grow-v${version}`)
  const to = (
    count: number,
    assignments: ReadonlyArray<ReadonlyArray<unknown>> | null = null,
    name: unknown = grown
  ) => ({
    name,
    count,
    assignments: assignments?.map((brokerIds) => ({ brokerIds })) ?? null
  })
  const asked = (validateOnly: boolean, topics: ReadonlyArray<Body>) => ({ topics, timeoutMs, validateOnly })
  const only = (...topics: ReadonlyArray<Body>) => asked(true, topics)
  const here = [broker()]
  const metadata = { topics: [{ name: grown, topicId: UUID_ZERO }] }
  return [
    make(grown.name, 2),
    ...ask(CreatePartitions, version, {
      "of none": only(),
      "to 2": only(to(2)),
      "to 1": only(to(1)),
      "to 0": only(to(0)),
      "to -1": only(to(-1)),
      "of absent ones": only(to(3, null, topic("absent")), to(3, null, ""), to(3, null, "a b")),
      "twice the same": only(to(3), to(4)),
      "with too few assignments": only(to(4, [here])),
      "with too many assignments": only(to(3, [here, here])),
      "with no assignments": only(to(3, [])),
      "assigned to nobody": only(to(3, [[]])),
      "assigned to a broker twice": only(to(3, [[broker(), broker()]])),
      "assigned to an unknown broker": only(to(3, [[broker(700)]])),
      validated: only(to(5)),
      "good and bad together": asked(false, [to(3), to(3, null, topic("absent"))]),
      "with assignments": asked(false, [to(5, [here, here])])
    }),
    ...ask(Metadata, 12, { [`of ${grown.name}`]: metadata })
  ]
}

const configs = (version: number): Steps => {
  const of = (resourceType: number, resourceName: unknown, configurationKeys: ReadonlyArray<string> | null = null) => ({
    resourceType,
    resourceName,
    configurationKeys
  })
  const [configured, plain] = [topic("configured"), topic("plain")]
  const both = { resources: [of(2, configured), of(2, plain)] }
  const types = [of(0, ""), of(1, "x"), of(3, ""), of(99, "x"), of(-1, "")]
  return [
    ...ask(DescribeConfigs, version, {
      "of none": { resources: [] },
      "of topics": both,
      "with synonyms": { ...both, includeSynonyms: true },
      "by key": { resources: [of(2, configured, ["retention.ms", "segment.ms", "no.such.key", "retention.ms"])] },
      "by no key": { resources: [of(2, configured, [])] },
      "twice the same": { resources: [of(2, plain, ["retention.ms"]), of(2, plain, ["segment.ms"])] },
      "of absent topics": { resources: [topic("absent"), "", "a b", ".."].map((name) => of(2, name)) },
      ...each(types, (asked) => [`of type ${asked.resourceType}`, { resources: [asked] }]),
      ...each(["", "abc", "-1", "123456"], (name) => [`of broker "${name}"`, { resources: [of(4, name)] }])
    }),
    ...ask(
      DescribeConfigs,
      version,
      { documentation: version >= 3 && { resources: [of(2, plain)], includeDocumentation: true } },
      ({ results }) => results[0]!.configs.filter(({ documentation }) => (documentation ?? "") !== "").length
    )
  ]
}
