/**
 * Broker configs that have no effect, but are accepted and stored because tools and playbooks set them [pure].
 *
 * Types, defaults, ranges and messages match Kafka 4.3, so Meridian rejects the same invalid values.
 * docs/reference/kafka-compatibility.md explains why each config has no effect.
 */
import {
  atLeast,
  type Check,
  type ConfigType,
  invalid,
  listItems,
  oneOf,
  type DynamicConfig
} from "./config-definition.ts"
import { positive } from "./connection-limits.ts"

type Options = Omit<DynamicConfig, "name" | "type" | "doc" | "isWithoutEffect">

const kept =
  (doc: string, common: Options = {}) =>
  (name: string, type: ConfigType, defaultValue?: string, options: Options = {}): DynamicConfig => ({
    name,
    type,
    ...(defaultValue === undefined ? {} : { defaultValue }),
    isWithoutEffect: true,
    doc: `Has no effect. ${doc}`,
    ...common,
    ...options
  })

const atLeast0: Options = { check: atLeast(0) }
const atLeast1: Options = { check: atLeast(1) }

const threads = kept("Agents have no such thread pool.", atLeast0)
const cleaner = kept("Compaction does not use Kafka's cleaner threads and buffers.")
const throttle = kept("Brokers do not replicate to each other.", atLeast0)

const buffer = kept("Agents have no such buffer.", { check: atLeast(524_288) })
const later = kept("Share groups need no assignor, and streams groups are not supported yet.")
const tiered = kept("Meridian does not use Kafka's tiered storage.")
const plugin = kept("Plugins are not supported.")
const transactions = kept("The sequencer always verifies that a partition is in the transaction.")
const connections = kept("Agents pace new connections by their own built-in limit.")
const security: Options = { scope: "broker", isSecurity: true }
const listeners = kept("The agent's flags and the topology file define the listeners.", security)
const tls = kept("The topology file configures TLS.", security)
const sasl = kept("The agent's settings configure authentication.", security)
const disks = kept("There are no log directories.", { scope: "broker" })

const assignmentInterval = (kind: "share" | "streams"): Check => {
  const name = `group.${kind}.assignment.interval.ms`
  return (parsed) =>
    Number(parsed) > 15_000
      ? `${name} must be less than or equal to group.${kind}.max.assignment.interval.ms`
      : atLeast(0)(parsed, name)
}

/** Accepts only Kafka's own classes. */
const noClassBut =
  (...known: ReadonlyArray<string>): Check =>
  (parsed, name) => {
    const other = (parsed === "" ? [""] : listItems(parsed)).find((item) => !known.includes(item))
    return other === undefined ? undefined : invalid(name, parsed, `Class ${other} could not be found.`)
  }

const noDirectory: Check = (parsed, name) =>
  listItems(parsed).length === 0
    ? undefined
    : `All entries in ${name} must be present in log.dirs or log.dir. Missing entries : ${parsed}`

const endpoints: Check = (parsed, name) => {
  if (parsed === "") return `Configuration '${name}' must not be empty. Valid values include: any non-empty value`
  const wrong = listItems(parsed).find((item) => !/^[\w-]+:\/\/[^\s/]*:\d{1,5}$/.test(item))
  return wrong === undefined
    ? undefined
    : `Error creating broker listeners from '[${parsed}]': Unable to parse ${wrong} to a broker endpoint`
}

const protocols: Check = (parsed, name) => {
  const wrong = listItems(parsed).find((item) => !/^[\w-]+:(PLAINTEXT|SSL|SASL_PLAINTEXT|SASL_SSL)$/i.test(item))
  return wrong === undefined
    ? undefined
    : `Error parsing configuration property '${name}': ${wrong} is not of the form LISTENER:PROTOCOL`
}

const JMX_REPORTER = "org.apache.kafka.common.metrics.JmxReporter"
const PRINCIPAL_BUILDER = "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder"

export const KEPT_BROKER_CONFIGS: ReadonlyArray<DynamicConfig> = [
  threads("background.threads", "int", "10"),
  throttle("follower.replication.throttled.rate", "long"),
  throttle("leader.replication.throttled.rate", "long"),
  cleaner("log.cleaner.backoff.ms", "long", "15000", atLeast0),
  cleaner("log.cleaner.dedupe.buffer.size", "long", "134217728", atLeast0),
  cleaner("log.cleaner.io.buffer.load.factor", "double", "0.9"),
  cleaner("log.cleaner.io.buffer.size", "int", "524288", atLeast0),
  cleaner("log.cleaner.io.max.bytes.per.second", "double", "1.7976931348623157E308"),
  cleaner("log.cleaner.threads", "int", "1", atLeast0),
  threads("num.io.threads", "int", "8"),
  threads("num.network.threads", "int", "3"),
  threads("num.recovery.threads.per.data.dir", "int", "2"),
  throttle("num.replica.fetchers", "int", "1"),
  throttle("replica.alter.log.dirs.io.max.bytes.per.second", "long"),

  buffer("group.coordinator.cached.buffer.max.bytes", "int", "1048588"),
  buffer("share.coordinator.cached.buffer.max.bytes", "int", "1048588"),
  later("group.share.assignment.interval.ms", "int", "1000", { check: assignmentInterval("share") }),
  later("group.streams.assignment.interval.ms", "int", "1000", { check: assignmentInterval("streams") }),
  transactions("transaction.partition.verification.enable", "boolean", "true"),
  connections("max.connection.creation.rate", "int", "2147483647", { check: positive }),

  plugin("config.providers", "list", ""),
  plugin("metric.reporters", "list", JMX_REPORTER, {
    check: (parsed, name) => (parsed === "" ? undefined : noClassBut(JMX_REPORTER)(parsed, name))
  }),
  plugin("principal.builder.class", "class", PRINCIPAL_BUILDER, {
    scope: "broker",
    check: noClassBut(PRINCIPAL_BUILDER)
  }),

  tiered("follower.fetch.last.tiered.offset.enable", "boolean", "false"),
  tiered("remote.fetch.max.wait.ms", "int", "500", atLeast1),
  tiered("remote.list.offsets.request.timeout.ms", "long", "30000", atLeast1),
  tiered("remote.log.index.file.cache.total.size.bytes", "long", "1073741824", atLeast1),
  tiered("remote.log.manager.copier.thread.pool.size", "int", "10", atLeast1),
  tiered("remote.log.manager.copy.max.bytes.per.second", "long", "9223372036854775807", atLeast1),
  tiered("remote.log.manager.expiration.thread.pool.size", "int", "10", atLeast1),
  tiered("remote.log.manager.fetch.max.bytes.per.second", "long", "9223372036854775807", atLeast1),
  tiered("remote.log.manager.follower.thread.pool.size", "int", "2", atLeast1),
  tiered("remote.log.reader.threads", "int", "10", atLeast1),

  disks("cordoned.log.dirs", "list", "", { check: noDirectory }),
  listeners("listener.security.protocol.map", "string", undefined, { check: protocols }),
  listeners("listeners", "list", undefined, { check: endpoints }),

  sasl("sasl.enabled.mechanisms", "list", "GSSAPI"),
  sasl("sasl.jaas.config", "password"),
  sasl("sasl.kerberos.kinit.cmd", "string", "/usr/bin/kinit"),
  sasl("sasl.kerberos.min.time.before.relogin", "long", "60000"),
  sasl("sasl.kerberos.principal.to.local.rules", "list", "DEFAULT"),
  sasl("sasl.kerberos.service.name", "string"),
  sasl("sasl.kerberos.ticket.renew.jitter", "double", "0.05"),
  sasl("sasl.kerberos.ticket.renew.window.factor", "double", "0.8"),
  sasl("sasl.login.refresh.buffer.seconds", "short", "300"),
  sasl("sasl.login.refresh.min.period.seconds", "short", "60"),
  sasl("sasl.login.refresh.window.factor", "double", "0.8"),
  sasl("sasl.login.refresh.window.jitter", "double", "0.05"),
  sasl("sasl.mechanism.inter.broker.protocol", "string", "GSSAPI"),

  tls("ssl.cipher.suites", "list", ""),
  tls("ssl.client.auth", "string", "none", { check: oneOf("required", "requested", "none") }),
  tls("ssl.enabled.protocols", "list", "TLSv1.2,TLSv1.3"),
  tls("ssl.endpoint.identification.algorithm", "string", "https"),
  tls("ssl.engine.factory.class", "class", undefined, { check: noClassBut() }),
  tls("ssl.keymanager.algorithm", "string", "SunX509"),
  tls("ssl.protocol", "string", "TLSv1.3"),
  tls("ssl.provider", "string"),
  tls("ssl.secure.random.implementation", "string"),
  tls("ssl.trustmanager.algorithm", "string", "PKIX")
]

/**
 * Kafka accepts changes to these configs only with a listener prefix. Meridian reads certificates from files, so it
 * rejects the prefixed names too.
 */
export const LISTENER_CONFIGS: ReadonlySet<string> = new Set([
  "ssl.key.password",
  "ssl.keystore.certificate.chain",
  "ssl.keystore.key",
  "ssl.keystore.location",
  "ssl.keystore.password",
  "ssl.keystore.type",
  "ssl.truststore.certificates",
  "ssl.truststore.location",
  "ssl.truststore.password",
  "ssl.truststore.type"
])
