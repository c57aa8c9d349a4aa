/** The clusters on which the benchmark `untuned` runs its applications. */
import { join } from "node:path"
import { Admin } from "@platformatic/kafka"
import { startKafka } from "../../peers/apache-kafka/kafka.ts"
import { startStretchedKafka } from "../../peers/apache-kafka/stretched-kafka.ts"
import { createTopic, freePorts } from "../../system/harness.ts"
import { DISTANT_REGIONS, type RegionName } from "../../system/regions/distant-regions.ts"
import { type Regions } from "../realistic-playground.ts"
import { startSmallProducer } from "../small-producer.ts"
import { WAN } from "../wan.ts"

export interface Side {
  readonly bootstrap: string
  /** The address from which the records are read back. */
  readonly readerBootstrap: string
  readonly createTopic: (topic: string, partitions: number) => Promise<void>
  readonly stop: () => Promise<void>
}

/** The mean time between two records of each region in which the application does not run. */
const BACKGROUND_PAUSE_MS = 50

export async function startLocalKafka(dir: string): Promise<Side> {
  const kafka = await startKafka({ dir: join(dir, "kafka"), port: await freePorts(), compiled: "fast" })
  const bootstrap = kafka.bootstrap[0]!
  return {
    bootstrap,
    readerBootstrap: bootstrap,
    createTopic: (topic, partitions) => createTopic(bootstrap, topic, partitions, 1),
    stop: kafka.stop
  }
}

/** This is Kafka's best case: the client's own broker leads every partition, and is every coordinator. */
export async function startStretched(dir: string): Promise<Side> {
  const place = { dir: join(dir, "stretched"), port: await freePorts() }
  const kafka = await startStretchedKafka({ ...place, compiled: "fast", roundTripMs: WAN.standbyMs })
  const bootstrap = kafka.bootstrap[0]!
  const admin = new Admin({ clientId: "bench", bootstrapBrokers: [bootstrap], timeout: 30_000 })
  const create: Side["createTopic"] = async (topic, partitions) => {
    const assignments = Array.from({ length: partitions }, (_, partition) => ({ partition, brokers: [0, 1] }))
    await admin.createTopics({ topics: [topic], partitions: -1, replicas: -1, assignments })
  }
  // The helper configures four partitions for each of the coordinators' topics.
  for (const topic of ["__consumer_offsets", "__transaction_state"]) await create(topic, 4)
  return {
    bootstrap,
    readerBootstrap: bootstrap,
    createTopic: create,
    stop: async () => {
      await admin.close()
      await kafka.stop()
    }
  }
}

/** Starts the load of the other regions. The records are read back in a region in which no application runs. */
export async function enterRegion(regions: Regions, own: Exclude<RegionName, "eu">): Promise<Side> {
  const topic = `beside-${own}`
  await regions.createTopic(topic, 1)
  const others = await Promise.all(
    DISTANT_REGIONS.filter((region) => region !== own).map((region) =>
      startSmallProducer({ bootstrap: regions.bootstrap[region], topic, name: region, pauseMs: BACKGROUND_PAUSE_MS })
    )
  )
  return {
    bootstrap: regions.bootstrap[own],
    readerBootstrap: regions.bootstrap.eu,
    createTopic: regions.createTopic,
    stop: async () => void (await Promise.all(others.map(({ stop }) => stop())))
  }
}
