/**
 * Defines what the broker configs of Kafka 0.11 to 4.4 mean for clients [pure]. A config that is neither listed here nor
 * defined by this cluster is unknown, and counts as a difference. Patterns therefore cover only whole subsystems that no
 * client uses.
 */
import { isIncluded } from "../document/topic-patterns.ts"

export interface BrokerRule {
  readonly affected: string
  /** Which values reject more requests, if the values have such an order. */
  readonly stricter?: "lower" | "higher" | "false" | undefined
}

const rules = (affected: string, stricter: BrokerRule["stricter"], names: string) =>
  names.split(/\s+/).map((name): [string, BrokerRule] => [name, { affected, stricter }])

/** The configs that clients depend on, and that this cluster has under the same name. */
export const SHARED_CONFIGS: ReadonlyMap<string, BrokerRule> = new Map([
  ...rules("transactional producers, such as Flink's sink", "lower", "transaction.max.timeout.ms"),
  ...rules("idle producers", "lower", "transactional.id.expiration.ms producer.id.expiration.ms"),
  ...rules("groups that rarely run, whose offsets expire", "lower", "offsets.retention.minutes"),
  ...rules("groups that commit metadata with their offsets", "lower", "offset.metadata.max.bytes"),
  ...rules("consumers that set session.timeout.ms", "lower", "group.max.session.timeout.ms"),
  ...rules("consumers that set session.timeout.ms", "higher", "group.min.session.timeout.ms"),
  ...rules("large groups", "lower", "group.max.size group.consumer.max.size"),
  ...rules("clients with large requests or responses", "lower", "socket.request.max.bytes fetch.max.bytes"),
  ...rules("clients with many connections", "lower", "max.connections max.connections.per.ip"),
  ...rules("clients with many connections", undefined, "max.connections.per.ip.overrides"),
  ...rules("clients with idle connections", "lower", "connections.max.idle.ms"),
  ...rules("clients that use a topic without creating it", "false", "auto.create.topics.enable"),
  ...rules("clients that delete topics", "false", "delete.topic.enable"),
  ...rules("topics that are created without a number of partitions", "lower", "num.partitions"),
  ...rules("clients that are authorized without an ACL", undefined, "super.users allow.everyone.if.no.acl.found"),
  ...rules("clients with certificates", undefined, "ssl.client.auth ssl.principal.mapping.rules"),
  ...rules(
    "clients that authenticate with SASL",
    undefined,
    `sasl.enabled.mechanisms sasl.server.max.receive.size connections.max.reauth.ms sasl.oauthbearer.jwks.endpoint.url
    sasl.oauthbearer.expected.issuer sasl.oauthbearer.expected.audience sasl.oauthbearer.sub.claim.name`
  )
])

const ACL_AUTHORIZER = /^((org\.apache\.)?kafka\.[\w.]+\.(SimpleAcl|Acl|Standard)Authorizer)?$/

/** Configs that this cluster lacks or ignores, with the values at which a broker behaves as an agent does. */
export const FIXED_CONFIGS: ReadonlyMap<string, BrokerRule & { readonly same: RegExp }> = new Map([
  ["authorizer.class.name", { affected: "all clients, because only ACLs authorize them here", same: ACL_AUTHORIZER }],
  ["principal.builder.class", { affected: "clients that authenticate", same: /^org\.apache\.kafka\./ }],
  ["alter.config.policy.class.name", { affected: "clients that change configs", same: /^$/ }],
  ["create.topic.policy.class.name", { affected: "clients that create topics", same: /^$/ }],
  ["sasl.kerberos.service.name", { affected: "clients that use Kerberos", same: /^$/ }],
  ["ssl.enabled.protocols", { affected: "clients that use TLS before 1.2", same: /^(TLSv1\.[23],?)*$/ }],
  ["ssl.cipher.suites", { affected: "clients without AES-GCM or ChaCha20", same: /^$/ }],
  ["max.connection.creation.rate", { affected: "clients that connect often", same: /^2147483647$/ }],
  ["log.cleaner.enable", { affected: "compacted topics", same: /^true$/ }],
  ["transaction.two.phase.commit.enable", { affected: "producers that use two-phase commit", same: /^false$/ }]
])

const INTERNAL = {
  include: [
    // The identity of a broker, and the metadata quorum.
    `broker.id broker.id.generation.enable broker.rack broker.heartbeat.interval.ms broker.session.timeout.ms node.id
    reserved.broker.max.id process.roles initial.broker.registration.timeout.ms zookeeper.* controller.quorum.*
    controller.listener.names controller.socket.timeout.ms controller.performance.* controlled.shutdown.* metadata.log.*
    metadata.max.* server.max.startup.time.ms unstable.* internal.metadata.* producer.id.block.size`,
    // Replication.
    `inter.broker.* security.inter.broker.protocol control.plane.listener.name replica.fetch.* replica.socket.*
    replica.lag.time.max.ms replica.high.watermark.checkpoint.interval.ms replica.selector.class replication.quota.*
    alter.log.dirs.replication.quota.* num.replica.alter.log.dirs.threads auto.leader.rebalance.enable leader.imbalance.*
    unclean.leader.election.interval.ms eligible.leader.replicas.enable add.partitions.to.txn.retry.*`,
    // Files and tiered storage.
    `log.dir log.dirs log.dir.failure.timeout.ms log.flush.* log.roll.* log.initial.task.delay.ms remote.log.* rsm.config.*
    rlmm.config.* log.remote.copy.lag.* log.message.downconversion.enable`,
    // The internal topics and the threads of the coordinators.
    `offsets.topic.* offsets.commit.* offsets.load.buffer.size transaction.state.log.* share.coordinator.*
    transaction.abort.timed.out.transaction.cleanup.interval.ms transaction.remove.expired.transaction.cleanup.interval.ms
    producer.id.expiration.check.interval.ms group.coordinator.* *.purgatory.purge.interval.requests`,
    // The groups that use a protocol are compared instead. The delay of a rebalance changes no response.
    "group.streams.* group.share.enable group.share.persister.class.name group.initial.rebalance.delay.ms",
    // Addresses, sockets and the brokers' own credentials.
    `advertised.* host.name port early.start.listeners socket.send.buffer.bytes socket.receive.buffer.bytes
    socket.listen.backlog.size socket.connection.setup.* queued.max.* request.timeout.ms ssl.keystore.* ssl.truststore.*
    ssl.key.password sasl.mechanism.controller.protocol sasl.login.* password.encoder.* config.providers.*
    sasl.client.callback.handler.class sasl.oauthbearer.assertion.* sasl.oauthbearer.client.credentials.*
    sasl.oauthbearer.token.endpoint.url sasl.oauthbearer.jwks.endpoint.retry.* ssl.allow.*`,
    // Metrics.
    `metrics.* kafka.metrics.* auto.include.jmx.reporter quota.window.* controller.quota.window.* telemetry.max.bytes`
  ].flatMap((names) => names.split(/\s+/))
}

/** Returns whether the config only concerns how Kafka's brokers work together and store records. */
export const isInternalConfig = (name: string): boolean => isIncluded(INTERNAL, name)

/**
 * The highest known level of the features that this cluster lacks, or has at a lower level. They either concern only
 * brokers, or take effect only through a group's protocol or configs, which are compared.
 */
export const HARMLESS_FEATURES: ReadonlyMap<string, number> = new Map([
  ["eligible.leader.replicas.version", Infinity],
  ["kraft.version", Infinity],
  ["metadata.version", Infinity],
  ["share.version", 2],
  ["streams.version", 1]
])
