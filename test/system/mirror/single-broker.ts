/** Starts one broker of Apache Kafka, as the source of a mirror. */
import { join } from "node:path"
import { startKafka } from "../../peers/apache-kafka/kafka.ts"
import { type ClientCluster, createTopic, freePorts } from "../harness.ts"
import { type Context } from "../system-test.ts"

export async function startSource({ dir, onEnd }: Context): Promise<ClientCluster> {
  const kafka = await startKafka({ dir: join(dir, "kafka"), port: await freePorts() })
  onEnd(kafka.stop)
  const address = kafka.bootstrap[0]!
  return {
    bootstrap: [address],
    bootstrapOfAll: address,
    createTopic: async (topic, partitions) => await createTopic(address, topic, partitions, 1)
  }
}
