/** Starts the Kafka side of the benchmark `apis`: one broker on loopback that enforces ACLs. */
import { join } from "node:path"
import { FindCoordinator } from "#core/protocol/api/10-find-coordinator.ts"
import { DescribeConfigs } from "#core/protocol/api/32-describe-configs.ts"
import { IncrementalAlterConfigs } from "#core/protocol/api/44-incremental-alter-configs.ts"
import { startKafka } from "../../peers/apache-kafka/kafka.ts"
import { SHARED_TOPIC } from "../../simulation/workload/list-cluster.ts"
import { until } from "../../support/until.ts"
import { createTopic, freePorts } from "../../system/harness.ts"
import { send, withConnection } from "../raw-connection.ts"
import { type Servers } from "./servers.ts"

const DEADLINE_MS = 300_000
/** A key for each coordinator: groups, transactions and share partitions. */
const COORDINATOR_KEYS = ["group", "producer", "group:AAAAAAAAAAAAAAAAAAAAAg:0"]
const MARKER = { resourceType: 2, resourceName: SHARED_TOPIC }

export async function startBroker(dir: string, stack: AsyncDisposableStack): Promise<Servers> {
  const properties = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
    "socket.listen.backlog.size": "4096"
  }
  const kafka = await startKafka({ dir: join(dir, "kafka"), port: await freePorts(), heapMiB: 2_048, properties })
  stack.defer(kafka.stop)
  const address = kafka.bootstrap[0]!
  await createTopic(address, SHARED_TOPIC, 3, 1)
  await withConnection(address, async (connection) => {
    for (const [keyType, key] of COORDINATOR_KEYS.entries())
      await until(`Kafka has a coordinator of ${key}`, DEADLINE_MS, async () => {
        const { coordinators } = await send(connection, FindCoordinator, 6, { keyType, coordinatorKeys: [key] })
        return coordinators[0]!.errorCode === 0
      })
  })
  await awaitMetadata(address)
  return { home: address, remote: address, pids: kafka.pids }
}

/** A broker applies the controller's changes in order, after the response. This waits until it has applied a further one. */
export const awaitMetadata = (address: string): Promise<void> =>
  withConnection(address, async (connection) => {
    const config = { name: "retention.ms", value: String(Date.now()) }
    const resources = [{ ...MARKER, configs: [{ ...config, configOperation: 0 }] }]
    await send(connection, IncrementalAlterConfigs, 1, { resources, validateOnly: false })
    await until("Kafka has applied its metadata", DEADLINE_MS, async () => {
      const wanted = { resources: [{ ...MARKER, configurationKeys: [config.name] }] }
      return (await send(connection, DescribeConfigs, 4, wanted)).results[0]!.configs[0]?.value === config.value
    })
  })
