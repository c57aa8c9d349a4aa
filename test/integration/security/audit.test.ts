/**
 * Goal: every administrative change is in the audit log with its principal, and nothing else is: no denied request, no validation,
 * no secret. Method: a cluster in one process with ACLs and a log collector.
 */
import { assert, it } from "@effect/vitest"
import { Effect, Layer } from "effect"
import * as entropy from "#backends/entropy.ts"
import { make as makeMemoryMetadata } from "#backends/metadata/memory.ts"
import * as TcpConnector from "#backends/network/tcp-connector.ts"
import { ClusterCommand } from "#core/agent/api/20000-cluster-command.ts"
import { auditDirectChanges, withAuthor } from "#core/security/requests/direct-change-audit.ts"
import { RESOURCE_TYPES } from "#core/protocol/api/32-describe-configs.ts"
import { changeSecurityRows } from "#core/security/authorization/table-changes.ts"
import { connect } from "#core/client/connection.ts"
import * as FollowedLog from "#core/log/tail/followed-log.ts"
import { directLog } from "#core/log/upkeep/direct-log.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { DeleteRecords } from "#core/protocol/api/21-delete-records.ts"
import { AlterPartitionReassignments } from "#core/protocol/api/45-alter-partition-reassignments.ts"
import { CreatePartitions } from "#core/protocol/api/37-create-partitions.ts"
import { DeleteGroups } from "#core/protocol/api/42-delete-groups.ts"
import { IncrementalAlterConfigs } from "#core/protocol/api/44-incremental-alter-configs.ts"
import { OffsetDelete } from "#core/protocol/api/47-offset-delete.ts"
import { AlterClientQuotas } from "#core/protocol/api/49-alter-client-quotas.ts"
import { AlterUserScramCredentials } from "#core/protocol/api/51-alter-user-scram-credentials.ts"
import { DeleteShareGroupOffsets } from "#core/protocol/api/92-delete-share-group-offsets.ts"
import { credentialIdsIn, credentialRowOf } from "#core/security/authentication/credentials.ts"
import { LogCollector } from "../../support/log-collector.ts"
import { setInDatabase, upsertionOf, userCredentialOf } from "../../samples/scram-users.ts"
import { untilEffect } from "../../support/until.ts"
import { startCluster } from "../cluster.ts"

const protocol = "SASL_PLAINTEXT"
const ADMIN = { user: "admin", password: "first" }
const SETTINGS = { "acl.mode": "enforce", "super.users": "User:admin", "auto.create.topics.enable": true }
const timeoutMs = 30_000
const LONG_NAME = "x".repeat(32_000)

const started = Effect.gen(function* () {
  const metadata = yield* makeMemoryMetadata
  yield* setInDatabase(metadata, ADMIN)
  const logs = new LogCollector()
  const cluster = startCluster({ metadata, protocols: [protocol], settings: SETTINGS })
  const { agents } = yield* Effect.provide(cluster, logs.layer)
  const connectTo = (port, security) =>
    Effect.provide(connect({ host: "127.0.0.1", port, clientId: "test", security }), TcpConnector.layer)
  const sasl = { mechanism: "SCRAM-SHA-256", username: ADMIN.user, password: ADMIN.password }
  const admin = yield* connectTo(agents[0].ports[protocol], { protocol, sasl })
  const stranger = yield* connectTo(agents[0].port, undefined)
  const audited = () => logs.entries.filter(({ fields }) => fields.audit === true)
  return { metadata, logs, agents, admin, stranger, audited }
})

const configsOf = (resourceType, resourceName, configs, validateOnly = false) => ({
  resources: [
    {
      resourceType,
      resourceName,
      configs: Object.entries(configs).map(([name, value]) => ({ name, value, configOperation: 0 }))
    }
  ],
  validateOnly
})

const newTopic = { name: "orders", numPartitions: 1, replicationFactor: -1, assignments: [], configs: [] }
const quota = {
  entity: [{ entityType: "user", entityName: "app" }],
  ops: [{ key: "producer_byte_rate", value: 1_000, remove: false }]
}

/** Each request, with the event and the fields that it must cause. */
const CHANGES = [
  [CreateTopics, 7, { topics: [newTopic], timeoutMs }, "audit.create_topic", { topic: "orders", partitions: 1 }],
  [Metadata, 4, { topics: [{ name: "auto" }], allowAutoTopicCreation: true }, "audit.create_topic", { topic: "auto" }],
  [
    CreatePartitions,
    3,
    { topics: [{ name: "orders", count: 2, assignments: null }], timeoutMs },
    "audit.create_partitions",
    { topic: "orders", partitions: 2 }
  ],
  [
    AlterPartitionReassignments,
    0,
    { topics: [{ name: "orders", partitions: [{ partitionIndex: 0, replicas: [1] }] }], timeoutMs },
    "audit.reassign_partitions",
    { topic: "orders", partitions: 1 }
  ],
  [
    IncrementalAlterConfigs,
    1,
    configsOf(RESOURCE_TYPES.topic, "orders", { "retention.ms": "5000" }),
    "audit.alter_configs",
    { resourceType: "topic", resourceName: "orders", set: { "retention.ms": "5000" }, removed: [] }
  ],
  [AlterClientQuotas, 1, { entries: [quota] }, "audit.alter_quotas", { set: { producer_byte_rate: 1_000 } }],
  [
    DeleteRecords,
    2,
    { topics: [{ name: "orders", partitions: [{ partitionIndex: 0, offset: 0 }] }], timeoutMs },
    "audit.delete_records",
    { partitions: [{ topic: "orders", partition: 0, offset: 0 }] }
  ],
  [
    OffsetDelete,
    0,
    { groupId: "shipping", topics: [{ name: "orders", partitions: [{ partitionIndex: 0 }] }] },
    "audit.delete_offsets",
    { group: "shipping", topics: ["orders"] }
  ],
  [
    DeleteShareGroupOffsets,
    0,
    { groupId: "workers", topics: [{ topicName: "orders" }] },
    "audit.delete_offsets",
    { group: "workers", topics: ["orders"] }
  ],
  [DeleteGroups, 2, { groupsNames: ["shipping"] }, "audit.delete_groups", { groups: ["shipping"] }],
  [
    OffsetDelete,
    0,
    { groupId: LONG_NAME, topics: [{ name: LONG_NAME, partitions: [] }] },
    "audit.delete_offsets",
    { group: truncate(LONG_NAME), topics: [truncate(LONG_NAME)] }
  ],
  [DeleteGroups, 2, { groupsNames: [LONG_NAME] }, "audit.delete_groups", { groups: [truncate(LONG_NAME)] }],
  [DeleteTopics, 5, { topicNames: ["orders"], timeoutMs }, "audit.delete_topic", { topic: "orders" }]
]

it.live("audits each change through Kafka's APIs once, and no denied request or validation", () =>
  Effect.gen(function* () {
    const { logs, admin, stranger, audited } = yield* started
    for (const [api, version, request, event, fields] of CHANGES) {
      logs.clear()
      yield* stranger.request(api, version, { validateOnly: false, ...request })
      if ([CreateTopics, CreatePartitions, IncrementalAlterConfigs, AlterClientQuotas].includes(api)) {
        yield* admin.request(api, version, { ...request, validateOnly: true })
      }
      assert.isEmpty(audited(), event)
      yield* admin.request(api, version, { validateOnly: false, ...request })
      assert.deepStrictEqual(
        audited().map((entry) => entry.event),
        [event]
      )
      assert.deepInclude(audited()[0].fields, { principal: "User:admin", ...fields })
      assert.match(audited()[0].fields.peer, /^127\.0\.0\.1:/)
    }
  })
)

it.live(
  "logs no secrets, tells a deletion from a new password, and warns of changes that protect less than they seem to",
  () =>
    Effect.gen(function* () {
      const { logs, admin, audited } = yield* started
      const { brokers } = yield* admin.request(Metadata, 4, { topics: [], allowAutoTopicCreation: false })
      for (const name of ["ssl.keystore.password", "sasl.jaas.config"]) {
        for (const { nodeId } of brokers) {
          const request = configsOf(RESOURCE_TYPES.broker, String(nodeId), { [name]: "hunter2" })
          yield* admin.request(IncrementalAlterConfigs, 1, request)
        }
      }
      assert.isEmpty(logs.fieldsOf("audit.alter_configs"))

      const app = { user: "app", password: "old" }
      const credentials = ["SCRAM-SHA-256", "SCRAM-SHA-512"].map((mechanism) => ({
        mechanism,
        value: credentialRowOf(userCredentialOf({ ...app, mechanism }))[1]
      }))
      const store = (credentials) =>
        admin.request(ClusterCommand, 0, {
          command: "store-users",
          arguments: JSON.stringify({ users: [{ user: "app", credentials }], replaces: true, isDryRun: false })
        })
      const alter = (changes) =>
        admin.request(AlterUserScramCredentials, 0, { deletions: [], upsertions: [], ...changes })
      const remaining = () =>
        logs.entries
          .filter(({ level, event }) => level === "Warn" && event === "user.other_credential_unchanged")
          .map(({ fields }) => [fields.users, fields.mechanism].join(" "))
      yield* store(credentials)
      assert.isEmpty(remaining())
      yield* alter({ upsertions: [upsertionOf({ ...app, password: "new", mechanism: "SCRAM-SHA-512" })] })
      assert.isEmpty(remaining())
      yield* alter({ upsertions: [upsertionOf({ ...app, mechanism: "SCRAM-SHA-256" })] })
      yield* alter({ deletions: [{ name: "app", mechanism: 2 }] })
      yield* store([])
      assert.deepStrictEqual(remaining(), ["app SCRAM-SHA-512", "app SCRAM-SHA-256"])
      const deleted = logs.fieldsOf("audit.alter_credentials").map((fields) => fields.deleted)
      assert.deepStrictEqual(deleted, [[], [], [], ["app"], ["app"]])
      assert.isTrue(audited().every(({ fields }) => fields.principal === "User:admin"))
      for (const secret of ["hunter2", credentials[0].value]) assert.notInclude(logs.lines().join(), secret)
    })
)

it.live(
  "every agent audits a change that is written directly to the database, and reports the last one at its start",
  () =>
    Effect.gen(function* () {
      const { metadata, logs, agents, audited } = yield* started
      const author = { principal: "Database:root", peer: "laptop", changedAt: "2026-01-01T00:00:00.000Z" }
      let ids = 0
      const setPassword = (password) =>
        Effect.flatMap(directLog, (log) =>
          changeSecurityRows(
            withAuthor(log, author, () => String(ids++)),
            "credentials",
            [credentialRowOf(userCredentialOf({ user: "app", password }))]
          )
        ).pipe(
          Effect.provide(
            Layer.provide(FollowedLog.layer({ shard: 0 }), [Layer.succeed(MetadataStore, metadata), entropy.layer])
          )
        )
      yield* setPassword("first")
      yield* setPassword("second")
      yield* untilEffect("all agents have logged both changes", () => audited().length === 2 * agents.length)
      for (const { fields } of audited())
        assert.deepInclude(fields, { principal: "Database:root", peer: "laptop", users: ["app"] })
      const { log } = agents[0]
      assert.deepStrictEqual(
        Array.from(credentialIdsIn(log.state.security.credentials.rows), ({ user }) => user),
        ["admin", "app"]
      )

      yield* Effect.provide(auditDirectChanges(log), logs.layer)
      assert.deepStrictEqual(logs.fieldsOf("audit.last_direct_change"), [author])
    })
)
