/**
 * The reconnecting clients of returning-clients.ts. They run in their own process, so that they do not delay the
 * clients whose latency is measured.
 *
 * Like a real client, each one connects, and retries after a pause if the connection is refused or closed. It then
 * sends the requests with which a consumer starts: ApiVersions, Metadata, FindCoordinator, JoinGroup and SyncGroup. All
 * clients stay connected until the parent disconnects.
 */
import { type SecureContext, createSecureContext } from "node:tls"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { logIn } from "../../compat/security/secured-broker.ts"
import { KafkaClient } from "../../integration/kafka-client.ts"
import { delay } from "../../peers/child-process.ts"
import { GroupConnection, GroupMember } from "../groups/group-member.ts"

export interface ReturningClients {
  readonly address: string
  readonly count: number
  /** The clients connect at an even rate within this time. */
  readonly withinMs: number
  readonly topic: string
  /** If set, the clients use TLS, authenticate with SCRAM-SHA-256 and request metadata, as producers do. */
  readonly secured?: { readonly ca: string; readonly user: string }
}

export interface Returned {
  /** The time from the first connection until each client was ready, in ascending order. */
  readonly backMs: ReadonlyArray<number>
  /** The number of attempts that failed. */
  readonly retries: number
}

const retryMs = 100
const loginAttemptsMax = 10

async function comeBack({ address, topic }: ReturningClients, index: number, onRetry: () => void): Promise<void> {
  while (true) {
    let connection: GroupConnection | undefined
    try {
      connection = await GroupConnection.open({ address, oneWayMs: 0 })
      await connection.ask(ApiVersions, 2, {})
      await connection.ask(Metadata, 8, { topics: [{ name: topic }], allowAutoTopicCreation: false })
      await connection.findCoordinator(`back-${index}`)
      const member = new GroupMember(connection)
      while (!(await member.join(`back-${index}`)));
      return
    } catch {
      connection?.close()
      onRetry()
      await delay(retryMs)
    }
  }
}

async function comeSecured(
  { address, topic }: ReturningClients,
  user: string,
  secureContext: SecureContext,
  onRetry: () => void
): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    let client: KafkaClient | undefined
    try {
      client = await KafkaClient.connectTls(Number(address.split(":")[1]), { secureContext })
      await client.request(ApiVersions, 2, {})
      if (!(await logIn(client, user))) throw new Error(`${address} refuses the login of ${user}`)
      await client.request(Metadata, 8, { topics: [{ name: topic }], allowAutoTopicCreation: false })
      return
    } catch (error) {
      if (attempt === loginAttemptsMax) throw error
      client?.close()
      onRetry()
      await delay(retryMs)
    }
  }
}

async function main(clients: ReturningClients): Promise<void> {
  const { count, withinMs, secured } = clients
  const trust = createSecureContext({ ca: secured?.ca })
  const backMs: number[] = []
  let retries = 0
  const startedAtMs = performance.now()
  await Promise.all(
    Array.from({ length: count }, async (_, index) => {
      await delay((withinMs * index) / count)
      await (secured === undefined
        ? comeBack(clients, index, () => retries++)
        : comeSecured(clients, secured.user, trust, () => retries++))
      backMs.push(performance.now() - startedAtMs)
    })
  )
  process.send!({ backMs, retries } satisfies Returned)
}

if (import.meta.main) {
  process.once("disconnect", () => process.exit(0))
  // The timers of `delay` do not keep the process alive, so the IPC channel must.
  process.channel!.ref()
  await main(JSON.parse(process.argv[2]!) as ReturningClients)
}
