/** Measures a storm of 1,000 new TLS connections with SCRAM on an agent and a Kafka node, as in returning-clients.ts. */
import { join } from "node:path"
import { Credentials } from "../../compat/security/credentials.ts"
import { type SecuredBroker, addressOf, createUser } from "../../compat/security/secured-broker.ts"
import { startSecuredKafka } from "../../compat/security/secured-kafka.ts"
import { type SecuredPlayground, startSecuredPlayground } from "../../compat/security/secured-playground.ts"
import { type Benchmark, type BenchmarkOptions, type Figures, rounded } from "../benchmark.ts"
import { comeBack, measureStorm } from "./returning-clients.ts"

const OPEN = { "allow.everyone.if.no.acl.found": "true" }
const USER = "alice"

export const tls: Benchmark = { name: "tls", needsKafka: true, run: measureStorms }

async function measureStorms({ dir, quick }: BenchmarkOptions): Promise<Figures> {
  await using started = new AsyncDisposableStack()
  const kept = <T extends { readonly stop: () => Promise<void> }>(each: T): T => started.adopt(each, each.stop)
  const credentials = new Credentials(dir)
  const kafka = kept(
    await startSecuredKafka(credentials, {
      dir: join(dir, "kafka"),
      // With Kafka's default backlog of 50, the storm would measure TCP retransmissions.
      properties: { ...OPEN, "socket.listen.backlog.size": "4096" },
      heapMiB: 1_024,
      compiled: "fast"
    })
  )
  const cluster = kept(await startSecuredPlayground(credentials, join(dir, "here"), { settings: OPEN }))
  const other = kept(await startSecuredPlayground(credentials, join(dir, "elsewhere"), { settings: OPEN }))
  for (const broker of [kafka, cluster.agents[0]!, other.agents[0]!]) await createUser(broker, USER)

  const secured = { ca: credentials.ca, user: USER }
  const stormAt = (broker: SecuredBroker) => ({
    address: addressOf(broker, "SASL_SSL"),
    count: quick ? 100 : 1_000,
    withinMs: 1_000,
    topic: "orders",
    secured
  })
  const coming = ({ agents }: SecuredPlayground) => stormAt(agents[0]!)
  const storm = await measureStorm({ cluster, other, coming, quick, latencyBar: 2 })
  await other.stop()
  const atKafka = comeBack(stormAt(kafka))
  const kafkaAllBackMs = rounded(Math.max(...(await atKafka.returned).backMs), 0)
  atKafka.end()
  console.log(`  Apache Kafka has let them in after ${(kafkaAllBackMs / 1_000).toFixed(1)} s`)
  return { ...storm, kafkaAllBackMs }
}
