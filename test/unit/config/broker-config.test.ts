/**
 * Goal: brokers take the dynamic configs that Apache Kafka 4.3 takes, and refuse what it refuses, in its words; what has an
 * effect has it. Method: the names and answers of a real broker, written down; a table of connections.
 */
import { assert, describe, it } from "vitest"
import { ConnectionAdmission } from "#core/server/connection-admission.ts"
import { describeBrokerConfigs } from "#core/agent/topics/config-description.ts"
import {
  brokerConfigs,
  brokerConfigsProblem,
  type DynamicConfigs,
  dynamicConfigByName
} from "#core/config/broker-config.ts"
import { CLIENT_LIMIT_CONFIGS } from "#core/config/client-limits.ts"
import { INLINE_CLUSTER_CONFIGS } from "#core/config/inline-config.ts"
import { PRINCIPAL_CONFIGS } from "#core/config/principal-limits.ts"
import { TRANSACTION_CONFIGS } from "#core/config/transaction-configs.ts"
import { connectionLimitsOf } from "#core/config/connection-limits.ts"
import { defaultSettings } from "#core/config/settings.ts"

/** All that kafka-configs shows of a broker of Apache Kafka 4.3.1 without "read only", and three that it takes and does not show. */
const KAFKA_DYNAMIC = `
  background.threads compression.gzip.level compression.lz4.level compression.type compression.zstd.level config.providers
  cordoned.log.dirs follower.fetch.last.tiered.offset.enable follower.replication.throttled.rate
  group.consumer.assignment.interval.ms group.coordinator.cached.buffer.max.bytes group.share.assignment.interval.ms
  group.streams.assignment.interval.ms leader.replication.throttled.rate listener.security.protocol.map listeners
  log.cleaner.backoff.ms log.cleaner.dedupe.buffer.size log.cleaner.delete.retention.ms log.cleaner.io.buffer.load.factor
  log.cleaner.io.buffer.size log.cleaner.io.max.bytes.per.second log.cleaner.max.compaction.lag.ms
  log.cleaner.min.cleanable.ratio log.cleaner.min.compaction.lag.ms log.cleaner.threads log.cleanup.policy
  log.flush.interval.messages log.flush.interval.ms log.index.interval.bytes log.index.size.max.bytes
  log.local.retention.bytes log.local.retention.ms log.message.timestamp.after.max.ms log.message.timestamp.before.max.ms
  log.message.timestamp.type log.preallocate log.retention.bytes log.retention.ms log.roll.jitter.ms log.roll.ms
  log.segment.bytes log.segment.delete.delay.ms max.connection.creation.rate max.connections max.connections.per.ip
  max.connections.per.ip.overrides message.max.bytes metric.reporters min.insync.replicas num.io.threads
  num.network.threads num.recovery.threads.per.data.dir num.replica.fetchers principal.builder.class
  producer.id.expiration.ms remote.fetch.max.wait.ms remote.list.offsets.request.timeout.ms
  remote.log.index.file.cache.total.size.bytes remote.log.manager.copier.thread.pool.size
  remote.log.manager.copy.max.bytes.per.second remote.log.manager.expiration.thread.pool.size
  remote.log.manager.fetch.max.bytes.per.second remote.log.manager.follower.thread.pool.size remote.log.reader.threads
  replica.alter.log.dirs.io.max.bytes.per.second sasl.enabled.mechanisms sasl.jaas.config sasl.kerberos.kinit.cmd
  sasl.kerberos.min.time.before.relogin sasl.kerberos.principal.to.local.rules sasl.kerberos.service.name
  sasl.kerberos.ticket.renew.jitter sasl.kerberos.ticket.renew.window.factor sasl.login.refresh.buffer.seconds
  sasl.login.refresh.min.period.seconds sasl.login.refresh.window.factor sasl.login.refresh.window.jitter
  sasl.mechanism.inter.broker.protocol share.coordinator.cached.buffer.max.bytes ssl.cipher.suites ssl.client.auth
  ssl.enabled.protocols ssl.endpoint.identification.algorithm ssl.engine.factory.class ssl.key.password
  ssl.keymanager.algorithm ssl.keystore.certificate.chain ssl.keystore.key ssl.keystore.location ssl.keystore.password
  ssl.keystore.type ssl.protocol ssl.provider ssl.secure.random.implementation ssl.trustmanager.algorithm
  ssl.truststore.certificates ssl.truststore.location ssl.truststore.password ssl.truststore.type
  transaction.partition.verification.enable unclean.leader.election.enable`
  .trim()
  .split(/\s+/)

const problem = (name: string, value: string, scope: "cluster" | "broker" = "broker") =>
  brokerConfigsProblem(new Map([[name, value]]), scope)

describe("what can be changed of a broker while it runs", () => {
  it("is all that can be of Kafka's", () => {
    assert.lengthOf(KAFKA_DYNAMIC, 102)
    const unknown = KAFKA_DYNAMIC.filter((name) =>
      problem(name, "x")?.startsWith("Cannot update these configs dynamically")
    )
    assert.deepStrictEqual(unknown, [])
    const own = new Set([
      ...[...CLIENT_LIMIT_CONFIGS, ...PRINCIPAL_CONFIGS, ...TRANSACTION_CONFIGS].map(({ name }) => name),
      "meridian.default.placement",
      "meridian.delete.grace.ms",
      ...INLINE_CLUSTER_CONFIGS.map(({ name }) => name)
    ])
    assert.isUndefined([...dynamicConfigByName.keys()].find((name) => !own.has(name) && !KAFKA_DYNAMIC.includes(name)))
    assert.strictEqual(problem("node.id", "5"), "Cannot update these configs dynamically: [node.id]")
  })

  it("takes its own defaults", () => {
    for (const { name, defaultValue, scope } of dynamicConfigByName.values()) {
      if (defaultValue !== undefined) assert.isUndefined(problem(name, defaultValue, scope), name)
    }
  })

  it.each([
    [
      "max.connections",
      "0",
      "Invalid value org.apache.kafka.common.config.ConfigException: Invalid max.connections 0 for configuration Invalid dynamic configuration"
    ],
    ["max.connections", "-1", "Invalid value -1 for configuration max.connections: Value must be at least 0"],
    [
      "max.connections.per.ip",
      "0",
      "requirement failed: max.connections.per.ip can be set to zero only if max.connections.per.ip.overrides property is set."
    ],
    [
      "producer.id.expiration.ms",
      "0",
      "Invalid value 0 for configuration producer.id.expiration.ms: Value must be at least 1"
    ],
    [
      "group.share.assignment.interval.ms",
      "15001",
      "group.share.assignment.interval.ms must be less than or equal to group.share.max.assignment.interval.ms"
    ],
    [
      "sasl.login.refresh.buffer.seconds",
      "32768",
      "Invalid value 32768 for configuration sasl.login.refresh.buffer.seconds: Not a number of type SHORT"
    ],
    [
      "ssl.client.auth",
      "maybe",
      "Invalid value maybe for configuration ssl.client.auth: String must be one of: required, requested, none"
    ],
    [
      "principal.builder.class",
      "x",
      "Invalid value x for configuration principal.builder.class: Class x could not be found."
    ],
    [
      "ssl.keystore.location",
      "/x",
      "These security configs can be dynamically updated only per-listener using the listener prefix: [ssl.keystore.location]"
    ],
    ["listeners", "", "Configuration 'listeners' must not be empty. Valid values include: any non-empty value"],
    [
      "cordoned.log.dirs",
      "/x",
      "All entries in cordoned.log.dirs must be present in log.dirs or log.dir. Missing entries : /x"
    ]
  ])("refuses %s=%s as Kafka does", (name, value, said) => {
    assert.strictEqual(problem(name, value), said)
  })

  it.each([
    ["group.share.max.record.lock.duration.ms", "3600001", /no more than 3600000/],
    ["group.share.min.delivery.count.limit", "1", /at least 2/],
    ["group.share.min.session.timeout.ms", "60001", /max.session.timeout.ms must be greater than or equal/],
    [
      "group.share.heartbeat.interval.ms",
      "45000",
      /^group.share.session.timeout.ms must be greater than group.share.h/
    ],
    ["group.consumer.session.timeout.ms", "5000", /must be greater than group.consumer.heartbeat/],
    ["group.max.session.timeout.ms", "5999", /greater than or equal to group.min.session/],
    ["group.consumer.assignors", "sticky", /uniform, range/],
    ["num.partitions", "0", /at least|too small/]
  ])("refuses the limit %s=%s", (name, value, expected) => {
    assert.match(problem(name, value, "cluster")!, expected)
  })

  it("is set for all brokers only where they can have it in common", () => {
    assert.strictEqual(
      problem("ssl.protocol", "TLSv1.3", "cluster"),
      "Cannot update these configs at default cluster level, broker id must be specified: [ssl.protocol]"
    )
    assert.isUndefined(problem("max.connections", "5", "cluster"))
  })

  it("shows no secret", () => {
    const broker = new Map([["sasl.jaas.config", "[hidden]"]])
    const facts = { nodeId: 7, rack: "", advertisedListeners: "", replicationFactor: 1, settings: defaultSettings }
    const shown = describeBrokerConfigs(brokerConfigs(facts, { broker, cluster: new Map() }), ["sasl.jaas.config"])
    assert.deepInclude(shown[0], { value: null, isSensitive: true, configType: 9 })
    assert.isEmpty(shown[0]!.synonyms)
  })

  it.each([
    ["ssl.client.auth", "required", "requested"],
    ["sasl.enabled.mechanisms", "SCRAM-SHA-512", "SCRAM-SHA-256,SCRAM-SHA-512,PLAIN"],
    ["ssl.enabled.protocols", "TLSv1.3", "TLSv1.2,TLSv1.3"],
    ["listeners", "SSL://:9093", null]
  ])("accepts %s=%s, and describes the value that is in force", (name, stored, inForce) => {
    assert.isUndefined(problem(name, stored, "broker"))
    const settings = { ...defaultSettings, sslClientAuth: "requested" as const }
    const facts = { nodeId: 7, rack: "", advertisedListeners: "", replicationFactor: 1, settings }
    const dynamic = { broker: new Map([[name, stored]]), cluster: new Map() }
    const [shown] = describeBrokerConfigs(brokerConfigs(facts, dynamic), [name])
    assert.strictEqual(shown!.value, inForce)
    assert.notInclude(
      shown!.synonyms.map(({ value }) => value),
      stored
    )
  })
})

describe("connections of clients", () => {
  const admissionWith = (configs: Readonly<Record<string, string>>) => {
    let current: DynamicConfigs["cluster"] = new Map(Object.entries(configs))
    const admission = new ConnectionAdmission(() =>
      connectionLimitsOf(current, { ...defaultSettings, connectionsMax: 4 })
    )
    const change = (changed: Readonly<Record<string, string>>): void =>
      void (current = new Map(Object.entries(changed)))
    return { admission, change }
  }

  it("are bounded by the setting, and by max.connections instead once that is set", () => {
    const { admission, change } = admissionWith({})
    const ends = [1, 2, 3, 4].map((port) => admission.admit(`10.0.0.1:${port}`)!)
    assert.isUndefined(admission.admit("10.0.0.2:1"))
    change({ "max.connections": "5" })
    assert.isDefined(admission.admit("10.0.0.2:1"))
    change({ "max.connections": "2" })
    for (const end of ends.slice(0, 3)) end()
    assert.isUndefined(admission.admit("10.0.0.2:2"), "two are left")
    ends[3]!()
    assert.isDefined(admission.admit("10.0.0.2:2"))
  })

  it("leave room for optional connections only in the first half of each limit", () => {
    const { admission } = admissionWith({ "max.connections": "10", "max.connections.per.ip": "6" })
    assert.deepEqual([admission.hasRoom("10.0.0.1:1", 3), admission.hasRoom("10.0.0.1:1", 4)], [true, false])
    for (const port of [1, 2, 3, 4]) admission.admit(`10.0.0.1:${port}`)
    assert.deepEqual([admission.hasRoom("10.0.0.1:1", 1), admission.hasRoom("10.0.0.2:1", 1)], [false, true])
    for (const port of [1, 2]) admission.admit(`10.0.0.3:${port}`)
    assert.isFalse(admission.hasRoom("10.0.0.2:1", 1))
  })

  it("of one address are bounded by max.connections.per.ip, of some by another number", () => {
    const { admission } = admissionWith({
      "max.connections": "100",
      "max.connections.per.ip": "1",
      "max.connections.per.ip.overrides": "10.0.0.2:2, [0:0:0:0:0:0:0:1]:0"
    })
    const end = admission.admit("10.0.0.1:1")!
    assert.isUndefined(admission.admit("::ffff:10.0.0.1:2"), "the same address to a socket of IPv6")
    end()
    assert.isDefined(admission.admit("::ffff:10.0.0.1:2"))
    for (const port of [1, 2]) assert.isDefined(admission.admit(`10.0.0.2:${port}`))
    assert.isUndefined(admission.admit("10.0.0.2:3"))
    assert.isUndefined(admission.admit("::1:5000"))
  })
})
