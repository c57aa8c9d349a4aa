/**
 * Starts the source of a migration: an Apache Kafka that requires SASL and enforces ACLs.
 *
 * The applications' user may do everything with topics, groups and transactional ids. The mirror's user has only the
 * permissions that docs/migration.md lists, and starts without Write.
 */
import { join } from "node:path"
import kafkajs, { type Admin } from "kafkajs"
import { type KafkaCluster, startKafka } from "../../peers/apache-kafka/kafka.ts"
import { startOldKafka } from "../../peers/apache-kafka/old-kafka.ts"
import { until } from "../../support/until.ts"
import { freePorts } from "../harness.ts"
import { adminOf } from "../mirror/mirror-source.ts"
import { type Context } from "../system-test.ts"

const { AclOperationTypes: Operation, AclPermissionTypes, AclResourceTypes: Resource, ResourcePatternTypes } = kafkajs

export interface Login {
  readonly username: string
  readonly password: string
}

const ADMIN: Login = { username: "admin", password: "admin-secret" }
export const APPLICATIONS: Login = { username: "shop", password: "shop-secret" }
export const MIRROR: Login = { username: "mirror", password: "mirror-secret" }

export const jaasConfigOf = ({ username, password }: Login, ...options: ReadonlyArray<string>): string =>
  `org.apache.kafka.common.security.plain.PlainLoginModule required ${[`username="${username}"`, `password="${password}"`, ...options].join(" ")};`

const SECURITY = {
  "listener.security.protocol.map": "CLIENT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
  "inter.broker.listener.name": "CLIENT",
  "sasl.enabled.mechanisms": "PLAIN",
  "sasl.mechanism.inter.broker.protocol": "PLAIN",
  "listener.name.client.plain.sasl.jaas.config": jaasConfigOf(
    ADMIN,
    ...[ADMIN, APPLICATIONS, MIRROR].map(({ username, password }) => `user_${username}="${password}"`)
  ),
  // Only the controllers' listener has anonymous connections.
  "super.users": `User:${ADMIN.username};User:ANONYMOUS`,
  "auto.create.topics.enable": "false",
  "log.cleaner.dedupe.buffer.size": String(2 ** 22)
}

/** The differences that `SECURITY` causes. */
export const ACCEPTED = ["broker/auto.create.topics.enable", "broker/super.users"]

export interface Source {
  readonly bootstrap: string
  readonly admin: Admin
  /** The brokers, if there are enough of them to kill one. */
  readonly brokers?: KafkaCluster
}

export async function startKafka4(context: Context): Promise<Source> {
  const properties = { ...SECURITY, "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer" }
  const [dir, port] = [join(context.dir, "kafka"), await freePorts()]
  const brokers = await startKafka({ dir, port, nodes: 3, heapMiB: 384, properties })
  context.onEnd(brokers.stop)
  return { ...(await connect(brokers.bootstrap.join(","), context)), brokers }
}

export async function startKafka2(context: Context): Promise<Source> {
  const [dir, port] = [join(context.dir, "kafka"), await freePorts()]
  const properties = {
    ...SECURITY,
    listeners: `CLIENT://127.0.0.1:${port}`,
    "authorizer.class.name": "kafka.security.authorizer.AclAuthorizer",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
    "transaction.state.log.num.partitions": "1"
  }
  const kafka = await startOldKafka({ version: "2.8.2", dir, port, properties })
  context.onEnd(kafka.stop)
  return await connect(kafka.bootstrap, context)
}

async function connect(bootstrap: string, context: Context): Promise<Source> {
  const admin = await adminOf(bootstrap, context, { mechanism: "plain", ...ADMIN })
  await until("a broker has registered", async () => (await admin.describeCluster()).brokers.length > 0)
  const acl = [
    ...[Resource.TOPIC, Resource.GROUP, Resource.TRANSACTIONAL_ID].map((type) =>
      aclOf(APPLICATIONS, Operation.ALL, type)
    ),
    aclOf(MIRROR, Operation.READ, Resource.TOPIC),
    aclOf(MIRROR, Operation.DESCRIBE_CONFIGS, Resource.TOPIC),
    aclOf(MIRROR, Operation.READ, Resource.GROUP),
    aclOf(MIRROR, Operation.DESCRIBE_CONFIGS, Resource.GROUP),
    { ...aclOf(MIRROR, Operation.DESCRIBE_CONFIGS, Resource.CLUSTER), resourceName: "kafka-cluster" }
  ]
  await admin.createAcls({ acl })
  return { bootstrap, admin }
}

export async function allowMirrorToWrite({ admin }: Source): Promise<void> {
  await admin.createAcls({ acl: [aclOf(MIRROR, Operation.WRITE, Resource.TOPIC)] })
}

const aclOf = ({ username }: Login, operation: number, resourceType: number) => ({
  principal: `User:${username}`,
  host: "*",
  permissionType: AclPermissionTypes.ALLOW,
  operation,
  resourceType,
  resourceName: "*",
  resourcePatternType: ResourcePatternTypes.LITERAL
})
