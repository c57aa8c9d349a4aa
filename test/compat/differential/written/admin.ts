/**
 * Covers client quotas, leader elections, reassignments, DescribeProducers, features and ACLs. Neither broker has an
 * authorizer.
 */
import { DescribeAcls } from "#core/protocol/api/29-describe-acls.ts"
import { CreateAcls } from "#core/protocol/api/30-create-acls.ts"
import { DeleteAcls } from "#core/protocol/api/31-delete-acls.ts"
import { ElectLeaders } from "#core/protocol/api/43-elect-leaders.ts"
import { AlterPartitionReassignments } from "#core/protocol/api/45-alter-partition-reassignments.ts"
import { ListPartitionReassignments } from "#core/protocol/api/46-list-partition-reassignments.ts"
import { DescribeClientQuotas } from "#core/protocol/api/48-describe-client-quotas.ts"
import { AlterClientQuotas } from "#core/protocol/api/49-alter-client-quotas.ts"
import { UpdateFeatures } from "#core/protocol/api/57-update-features.ts"
import { DescribeProducers } from "#core/protocol/api/61-describe-producers.ts"
import { UnregisterBroker } from "#core/protocol/api/64-unregister-broker.ts"
import { oldVersionsOf } from "../../old-versions.ts"
import { type Body, type Reference, type Steps, ask, broker, topic, versionsOf } from "../step.ts"
import { make, timeoutMs } from "./set-up.ts"

const MATCH = { exact: 0, default: 1, any: 2 }

export const admin = (): Steps => [
  ...versionsOf(AlterClientQuotas).flatMap(quotas),
  ...versionsOf(DescribeClientQuotas).flatMap(filters),
  make("elected", 2),
  ...versionsOf(ElectLeaders).flatMap(elections),
  make("reassigned", 2),
  ...versionsOf(AlterPartitionReassignments).flatMap(reassignments),
  ...ask(ListPartitionReassignments, 0, {
    "of one": { topics: [{ name: topic("reassigned"), partitionIndexes: [0, 7] }], timeoutMs },
    "of all": { topics: null, timeoutMs }
  }),
  make("produced", 2),
  ...ask(DescribeProducers, 0, {
    "of partitions": {
      topics: [
        { name: topic("produced"), partitionIndexes: [0, 1, 7] },
        { name: topic("absent"), partitionIndexes: [0] },
        { name: "a b", partitionIndexes: [0] }
      ]
    },
    "of none": { topics: [] }
  }),
  ...versionsOf(UpdateFeatures).flatMap((version) =>
    ask(UpdateFeatures, version, {
      "of none": { timeoutMs, featureUpdates: [] },
      "of an unknown one": { timeoutMs, featureUpdates: [{ feature: "no.such.feature", maxVersionLevel: 1 }] }
    })
  ),
  ...ask(UnregisterBroker, 0, { "that is not there": { brokerId: broker(700) } }),
  ...versionsOf(DescribeAcls).flatMap(acls)
]

const entry = (
  entity: Readonly<Record<string, string | Reference | null>>,
  ops: Readonly<Record<string, number | null>>
): Body => ({
  entity: Object.entries(entity).map(([entityType, entityName]) => ({ entityType, entityName })),
  ops: Object.entries(ops).map(([key, value]) => ({ key, value: value ?? 0, remove: value === null }))
})

const quotas = (version: number): Steps => {
  const user = topic("user")
  const client = { user, "client-id": topic("client") }
  const clients = { user, "client-id": null }
  const rates = { producer_byte_rate: 1e9, consumer_byte_rate: 2e9 }
  const set = (...entries: ReadonlyArray<Body>) => ({ entries, validateOnly: false })
  const alter = (asked: Readonly<Record<string, Body>>): Steps => ask(AlterClientQuotas, version, asked)
  const components = [{ entityType: "user", matchType: MATCH.exact, match: user }]
  const described = (what: string): Steps =>
    ask(DescribeClientQuotas, 1, { [`v${version}, after ${what}`]: { components, strict: false } })
  return [
    ...alter({ "of none": set(), validated: { ...set(entry({ user }, rates)), validateOnly: true } }),
    ...described("a validation"),
    ...alter({
      "of entities": set(
        entry({ user }, rates),
        entry(client, { request_percentage: 99.5 }),
        entry(clients, { controller_mutation_rate: 1e6 })
      )
    }),
    ...described("they were set"),
    ...alter({ removed: set(entry({ user }, { producer_byte_rate: null, request_percentage: null })) }),
    ...described("one was removed"),
    ...alter({
      "of nobody": set(entry({}, rates)),
      "of an unknown type": set(entry({ group: "g" }, rates)),
      "of an empty user": set(entry({ user: "" }, rates)),
      "of an address and a user": set(entry({ ip: "1.2.3.4", user }, { connection_creation_rate: 5 })),
      "of an address, a rate of bytes": set(entry({ ip: "1.2.3.4" }, { producer_byte_rate: 5 })),
      "of what is no address": set(entry({ ip: "1.2.3.400" }, { connection_creation_rate: 5 })),
      "with an unknown key": set(entry({ user }, { bytes: 5 })),
      "with 0": set(entry({ user }, { producer_byte_rate: 0 })),
      "with a negative rate": set(entry({ user }, { producer_byte_rate: -5 })),
      "with a fraction": set(entry({ user }, { producer_byte_rate: 5.5 })),
      "too large": set(entry({ user }, { producer_byte_rate: 1e30 })),
      "too many connections": set(entry({ ip: "1.2.3.4" }, { connection_creation_rate: 1e10 })),
      "of nothing": set(entry({ user }, {})),
      "good and bad together": set(entry({ user }, { request_percentage: 50 }), entry({ user: "" }, rates)),
      "all removed": set(
        entry({ user }, { consumer_byte_rate: null, request_percentage: null }),
        entry(client, { request_percentage: null }),
        entry(clients, { controller_mutation_rate: null })
      )
    }),
    ...described("all were removed")
  ]
}

const filters = (version: number): Steps => {
  const user = topic(`u${version}`)
  const entries = [
    entry({ user }, { request_percentage: 90 }),
    entry({ user, "client-id": "c" }, { request_percentage: 91 }),
    entry({ user, "client-id": null }, { request_percentage: 92 })
  ]
  const exact = { entityType: "user", matchType: MATCH.exact, match: user }
  const client = (matchType: number, match: string | null) => ({ entityType: "client-id", matchType, match })
  const questions = {
    "a user": [exact],
    "a user's client": [exact, client(MATCH.exact, "c")],
    "a user's default": [exact, client(MATCH.default, null)],
    "a user's clients": [exact, client(MATCH.any, null)],
    "a user's client that is not there": [exact, client(MATCH.exact, "d")],
    "no type": [{ ...exact, entityType: "" }],
    "an unknown type": [{ ...exact, entityType: "group" }],
    "a type twice": [exact, exact],
    "a user and an address": [exact, { entityType: "ip", matchType: MATCH.any, match: null }],
    "a name that is null": [{ ...exact, match: null }],
    "a default with a name": [{ ...exact, matchType: MATCH.default }],
    "any name with a name": [{ ...exact, matchType: MATCH.any }],
    "an unknown match": [{ ...exact, matchType: 7 }]
  }
  return [
    ...ask(AlterClientQuotas, 1, { [`for filters of v${version}`]: { entries, validateOnly: false } }),
    ...Object.entries(questions).flatMap(([what, components]) =>
      ask(DescribeClientQuotas, version, {
        [what]: { components, strict: false },
        [`${what}, strictly`]: { components, strict: true }
      })
    )
  ]
}

const elections = (version: number): Steps => {
  const of = (name: string, ...partitions: ReadonlyArray<number>) => ({ topic: topic(name), partitions })
  return (version === 0 ? [0] : [0, 1, 5]).flatMap((electionType) => {
    const asked = (topicPartitions: ReadonlyArray<Body> | null) => ({ electionType, topicPartitions, timeoutMs })
    return [
      ...ask(ElectLeaders, version, {
        [`type ${electionType}, of two`]: asked([of("elected", 0, 1)]),
        [`type ${electionType}, of none`]: asked([]),
        [`type ${electionType}, of absent ones`]: asked([of("elected", 7, -1), of("absent", 0)])
      }),
      ...ask(ElectLeaders, version, { [`type ${electionType}, of all`]: asked(null) }, (answer, isOwn) => ({
        errorCode: answer.errorCode,
        results: answer.replicaElectionResults.filter((each) => isOwn(each.topic))
      }))
    ]
  })
}

const reassignments = (version: number): Steps => {
  const to = (replicas: ReadonlyArray<unknown> | null, partitionIndex = 0, name = "reassigned") => ({
    topics: [{ name: topic(name), partitions: [{ partitionIndex, replicas }] }],
    timeoutMs
  })
  return ask(AlterPartitionReassignments, version, {
    "of none": { topics: [], timeoutMs },
    cancelled: to(null),
    "to nobody": to([]),
    "to a broker twice": to([broker(), broker()]),
    "to a broker that is not there": to([-1]),
    "of an absent partition": to([broker()], 7),
    "of an absent topic": to([broker()], 0, "absent"),
    "to where it is": to([broker()])
  })
}

export const oldAcls = (): Steps => oldVersionsOf(DescribeAcls).flatMap(acls)

const acls = (version: number): Steps => {
  const filter = {
    resourceTypeFilter: 1,
    resourceNameFilter: null,
    patternTypeFilter: 1,
    principalFilter: null,
    hostFilter: null,
    operation: 1,
    permissionType: 1
  }
  const resource = { resourceType: 2, resourceName: topic("t") }
  const acl = { ...resource, principal: "User:alice", host: "*", operation: 3, permissionType: 3 }
  return [
    ...ask(DescribeAcls, version, { "of all": filter }),
    ...ask(CreateAcls, version, { "of two": { creations: [acl, acl] }, "of none": { creations: [] } }),
    ...ask(DeleteAcls, version, { "of two": { filters: [filter, filter] }, "of none": { filters: [] } })
  ]
}
