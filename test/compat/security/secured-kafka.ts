/**
 * One Apache Kafka node with TLS, all SASL mechanisms and the StandardAuthorizer. Its internal connections use mutual
 * TLS.
 */
import { join } from "node:path"
import { type KafkaCluster, type KafkaOptions, startKafka } from "../../peers/apache-kafka/kafka.ts"
import { freePorts } from "../../system/harness.ts"
import { REFERENCE_BROKERS, versionOf } from "../old-versions.ts"
import { type Credentials, PASSWORD } from "./credentials.ts"
import { playMatrix } from "./matrix.ts"
import { type Answers, MATRIX_SETTINGS } from "./recording.ts"
import { type SecuredBroker } from "./secured-broker.ts"

const MODULES = "org.apache.kafka.common.security"
const SASL = "listener.name.sasl_ssl"

/** Plays each version of the matrix on its reference broker. */
export async function playMatrixOnKafka(credentials: Credentials, dir: string): Promise<Answers> {
  const played: Answers[] = []
  for (const [index, reference] of REFERENCE_BROKERS.entries()) {
    const options = { dir: join(dir, `kafka-${index}`), version: versionOf(reference), properties: MATRIX_SETTINGS }
    const kafka = await startSecuredKafka(credentials, options)
    played.push(await playMatrix(kafka, [reference]).finally(kafka.stop))
  }
  return new Map(played.flatMap((answers) => [...answers]))
}

export async function startSecuredKafka(
  credentials: Credentials,
  options: Omit<KafkaOptions, "port" | "nodes">
): Promise<SecuredBroker & Pick<KafkaCluster, "stop" | "pids">> {
  const port = await freePorts()
  const ports = { PLAINTEXT: port, SSL: port + 2, SASL_SSL: port + 3 }
  const listeners = Object.entries(ports).map(([protocol, own]) => `${protocol}://127.0.0.1:${own}`)
  const properties = {
    ...credentials.settings,
    listeners: [...listeners, `CONTROLLER://127.0.0.1:${port + 1}`].join(","),
    "advertised.listeners": listeners.join(","),
    "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_SSL:SASL_SSL,CONTROLLER:SSL",
    "inter.broker.listener.name": "SSL",
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "ssl.keystore.type": "PEM",
    "ssl.keystore.location": credentials.broker.storeFile,
    "ssl.truststore.type": "PEM",
    "ssl.truststore.location": credentials.caFile,
    // Kafka's PLAIN knows only the users that are listed here.
    [`${SASL}.plain.sasl.jaas.config`]: `${MODULES}.plain.PlainLoginModule required user_alice="${PASSWORD}" user_bob="${PASSWORD}";`,
    [`${SASL}.scram-sha-256.sasl.jaas.config`]: `${MODULES}.scram.ScramLoginModule required;`,
    [`${SASL}.scram-sha-512.sasl.jaas.config`]: `${MODULES}.scram.ScramLoginModule required;`,
    [`${SASL}.oauthbearer.sasl.jaas.config`]: `${MODULES}.oauthbearer.OAuthBearerLoginModule required;`,
    [`${SASL}.oauthbearer.sasl.server.callback.handler.class`]: `${MODULES}.oauthbearer.OAuthBearerValidatorCallbackHandler`,
    ...options.properties
  }
  const systemProperties = { "org.apache.kafka.sasl.oauthbearer.allowed.urls": credentials.jwksUrl }
  const { stop, pids } = await startKafka({ ...options, port, properties, systemProperties })
  return { name: "Apache Kafka", credentials, ports, stop, pids }
}
