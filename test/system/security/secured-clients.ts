/**
 * Runs Java, librdkafka, franz-go, kafkajs and @platformatic/kafka against three secured regions.
 *
 * Each application belongs to one region, and has only the permissions that it needs to produce and to consume in a
 * group. It runs continuously. Whatever happens to the cluster, it must see no error, and must read the written records
 * in order.
 */
import { strict as assert } from "node:assert"
import { X509Certificate } from "node:crypto"
import { join } from "node:path"
import { type TLSSocket } from "node:tls"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { CreateAcls } from "#core/protocol/api/30-create-acls.ts"
import { Credentials, MECHANISMS, PASSWORD } from "../../compat/security/credentials.ts"
import { aclOf } from "../../compat/security/rights.ts"
import {
  type SecuredBroker,
  addressOf,
  administer,
  connectAsAdmin,
  connectForSasl,
  createUser
} from "../../compat/security/secured-broker.ts"
import { type SecuredPlayground, startSecuredPlayground } from "../../compat/security/secured-playground.ts"
import { KafkaClient } from "../../integration/kafka-client.ts"
import {
  type Application,
  LIBRARIES,
  type Library,
  type Method,
  type SecuredClient,
  startSecuredClient
} from "../../peers/secured-clients/secured-clients.ts"
import { startTokenIssuer } from "../../peers/secured-clients/token-issuer.ts"
import { until } from "../../support/until.ts"
import { type Context, type SystemTest } from "../system-test.ts"

const USER = "alice"
/** The prefix of the topics and groups for which the user has permissions. */
const PREFIX = "shop"
const needs = ["kafka", "newest-confluent-kafka", "franz-go", "meridian"] as const
const stepDeadlineMs = 120_000
const sessionMs = 10_000
/** At five records a second, writing this many takes longer than one SASL session. */
const recordsOfSession = 55
const recordsEnough = 10

/** kafkajs does not read the reason for a rejected token, and continues as if it had been accepted. */
const TOKEN_REFUSALS: Partial<Record<Library, RegExp>> = { kafkajs: /Closed connection|ECONNRESET/ }

type Secrets = Readonly<Partial<Record<Method, string>>>

export const securedClients: SystemTest = {
  name: "secured clients: five libraries by each mechanism, through new sessions, a new certificate and a lost region",
  needs,
  deadlineMs: 900_000,
  run: async (context) => {
    const { dir, say, onEnd } = context
    const credentials = new Credentials(dir)
    const issuer = await startTokenIssuer(credentials, USER)
    onEnd(issuer.stop)
    const settings = {
      "sasl.oauthbearer.jwks.endpoint.url": issuer.jwksUrl,
      "connections.max.reauth.ms": String(sessionMs)
    }
    const clients = await startClients(context, credentials)
    const cluster = await startSecuredPlayground(credentials, join(dir, "cluster"), {
      protocols: ["SSL", "SASL_SSL"],
      settings
    })
    onEnd(cluster.stop)
    await admitUser(cluster)

    const secrets = { mTLS: credentials.issue(USER).storeFile, ...passwords(PASSWORD), OAUTHBEARER: issuer.tokenUrl }
    const working = await startWorking(cluster, clients, secrets)
    await goOn("at first", working)
    say(`${working.length} applications write and read`)

    const mistaken = startEach(cluster, clients, "mistaken", {
      ...passwords("wrong"),
      OAUTHBEARER: issuer.foreignTokenUrl
    })
    const unauthorized = startEach(cluster, clients, "payroll", { PLAIN: PASSWORD })
    await Promise.all([
      areRefused(mistaken, /authentication.(failed|error)|invalid_token/i),
      areRefused(unauthorized, /not authorized|authorization.failed/i),
      renewCertificate(cluster, credentials),
      goOn("through the end of their sessions and a new certificate", working, recordsOfSession)
    ])
    say(`${mistaken.length} with a wrong secret and ${unauthorized.length} without rights are told so`)
    for (const mechanism of MECHANISMS) {
      const renewed = await logins(cluster, `mechanism="${mechanism}",result="renewed"`)
      assert(renewed >= LIBRARIES.length, `only ${renewed} re-authentications by ${mechanism}`)
      say(`${mechanism}: ${renewed} re-authentications`)
    }

    await cluster.killRegion(0)
    // kafkajs does not always find another region, with or without security (docs/clients.md#configure-kafkajs).
    await goOn(
      "without the first region",
      working.filter(({ library }) => library !== "kafkajs")
    )
  }
}

export const tlsSwitchedOn: SystemTest = {
  name: "TLS switched on: from plaintext to TLS, logins and ACLs under load, without a client error",
  needs,
  deadlineMs: 900_000,
  run: async (context) => {
    const credentials = new Credentials(context.dir)
    const cluster = await startSecuredPlayground(credentials, join(context.dir, "cluster"), "open")
    context.onEnd(cluster.stop)
    const oldClients = await startClients(context, credentials)
    for (const library of LIBRARIES) await cluster.createTopic(`${PREFIX}-${library}-PLAINTEXT`, 1)
    const plain = startEach(cluster, oldClients, PREFIX, { PLAINTEXT: "none" })
    await goOn("in plaintext", plain)

    cluster.change({ settings: { "acl.mode": "shadow" } })
    await allAgents(cluster, "listen with TLS", ({ ports }) => isOpen(ports.SASL_SSL))
    await admitUser(cluster)
    const secrets = { mTLS: credentials.issue(USER).storeFile, "SCRAM-SHA-512": PASSWORD }
    const secured = await startWorking(cluster, await startClients(context, credentials), secrets)
    await goOn("side by side", [...plain, ...secured])
    await Promise.all(oldClients.map(({ stop }) => stop()))

    cluster.change({ protocols: ["SSL", "SASL_SSL"] })
    await allAgents(
      cluster,
      "listen with TLS alone",
      async ({ ports }) => !(await isOpen(ports.PLAINTEXT)) && (await isOpen(ports.SASL_SSL))
    )
    await goOn("with TLS alone", secured)
    context.say(
      `${[...plain, ...secured].reduce((sum, { read }) => sum + read, 0)} records through two rolling restarts`
    )
  }
}

const passwords = (password: string): Secrets => ({
  PLAIN: password,
  "SCRAM-SHA-256": password,
  "SCRAM-SHA-512": password
})

async function startClients({ dir, onEnd }: Context, { caFile }: Credentials): Promise<ReadonlyArray<SecuredClient>> {
  const clients = await Promise.all(
    LIBRARIES.map((library) => startSecuredClient(library, { dir, caFile, user: USER }))
  )
  for (const { stop } of clients) onEnd(stop)
  return clients
}

/** Creates the user's ACLs and credentials through different regions, so both changes must reach every region. */
async function admitUser({ agents }: SecuredPlayground): Promise<void> {
  const rights = ["Write Topic", "Read Topic", "Read Group"] as const
  await administer(agents[1]!, CreateAcls, {
    creations: rights.map((right) => aclOf(right, { user: USER, prefix: PREFIX }))
  })
  await createUser(agents[2]!, USER)
}

async function startWorking(
  cluster: SecuredPlayground,
  clients: ReadonlyArray<SecuredClient>,
  secrets: Secrets
): Promise<ReadonlyArray<Application>> {
  const names = clients.flatMap(({ library }) => Object.keys(secrets).map((method) => `${PREFIX}-${library}-${method}`))
  const topics = names.map((name) => ({ name, numPartitions: 1, replicationFactor: -1, assignments: [], configs: [] }))
  await administer(cluster.agents[0]!, CreateTopics, { topics, timeoutMs: stepDeadlineMs })
  return startEach(cluster, clients, PREFIX, secrets)
}

/** Starts one application for each library and method, and rotates their bootstrap addresses through the regions. */
function startEach(
  cluster: SecuredPlayground,
  clients: ReadonlyArray<SecuredClient>,
  prefix: string,
  secrets: Secrets
): ReadonlyArray<Application> {
  return clients.flatMap(({ library, start }, first) =>
    (Object.entries(secrets) as Array<[Method, string]>).map(([method, secret], index) => {
      const protocol = method === "PLAINTEXT" ? method : method === "mTLS" ? "SSL" : "SASL_SSL"
      const region = (first + index) % cluster.agents.length
      const bootstrap = addressOf(cluster.agents[region]!, protocol)
      return start({ name: `${prefix}-${library}-${method}`, bootstrap, method, secret })
    })
  )
}

/** Waits until each application has written and read this many more records. Fails if any has ever had an error. */
async function goOn(when: string, applications: ReadonlyArray<Application>, records = recordsEnough): Promise<void> {
  const targets = applications.map(({ acknowledged }) => acknowledged + records)
  for (const [index, application] of applications.entries()) {
    await until(`${application.name} writes and reads ${when}`, stepDeadlineMs, () => {
      const errors = applications.flatMap(({ name, errors: [first] }) =>
        first === undefined ? [] : `${name}: ${first}`
      )
      assert(errors.length === 0, `errors ${when}:\n${errors.join("\n")}`)
      return Math.min(application.acknowledged, application.read) >= targets[index]!
    })
  }
}

async function areRefused(applications: ReadonlyArray<Application>, expected: RegExp): Promise<void> {
  for (const application of applications) {
    const { name, errors, library, method } = application
    const reason = (method === "OAUTHBEARER" ? TOKEN_REFUSALS[library] : undefined) ?? expected
    await until(`${name} is told ${reason}`, stepDeadlineMs, () => errors.some((error) => reason.test(error)))
    assert.equal(application.acknowledged + application.read, 0, `${name} was served`)
  }
}

/** Replaces the agents' certificate, and checks that existing connections stay open. */
async function renewCertificate(cluster: SecuredPlayground, credentials: Credentials): Promise<void> {
  const before = await Promise.all(cluster.agents.map(connectAsAdmin))
  const { serialNumber } = new X509Certificate(credentials.issue("broker").cert)
  await allAgents(cluster, "show the new certificate", async (agent) => {
    const client = await connectForSasl(agent)
    const shown = (client.socket as TLSSocket).getPeerCertificate().serialNumber
    client.close()
    return shown === serialNumber
  })
  for (const client of before) await client.request(ApiVersions, 0, {}).finally(() => client.close())
}

async function allAgents(
  { agents }: SecuredPlayground,
  what: string,
  holds: (agent: SecuredBroker) => Promise<boolean>
): Promise<void> {
  await until(`all agents ${what}`, stepDeadlineMs, async () => {
    const done = agents.map(async (agent) => (await holds(agent)) && (await agent.http("/ready")).status === 200)
    return (await Promise.all(done)).every(Boolean)
  })
}

async function isOpen(port: number): Promise<boolean> {
  const client = await KafkaClient.connect(port).catch(() => undefined)
  client?.close()
  return client !== undefined
}

async function logins({ agents }: SecuredPlayground, labels: string): Promise<number> {
  let count = 0
  for (const agent of agents) {
    await until("an agent shows its metrics", stepDeadlineMs, async () => {
      const metrics = await agent.metrics()
      count += metrics?.sum("meridian_logins_total", labels) ?? 0
      return metrics !== undefined
    })
  }
  return count
}
