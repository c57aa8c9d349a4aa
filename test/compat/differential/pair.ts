/** Starts the two clusters of a replay with the same settings, unless the caller passes the ports of running ones. */
import { join } from "node:path"
import { type KafkaCluster, startKafka } from "../../peers/apache-kafka/kafka.ts"
import { freePorts, startPlayground } from "../../system/harness.ts"
import { type ReferenceBroker, versionOf } from "../old-versions.ts"

export interface ReplayPair {
  readonly kafkaPort: number
  readonly meridianPort: number
  readonly stop: () => Promise<void>
}

/**
 * The first two settings remove delays: by default, a group's first member waits 3 s for others, and each change to a
 * group waits 1 s.
 */
const settings = {
  "group.initial.rebalance.delay.ms": "0",
  "group.consumer.assignment.interval.ms": "0",
  "offsets.topic.num.partitions": "4"
}

/** By default, Kafka looks for transactions that have timed out only every 10 s. */
const kafkaSettings = { ...settings, "transaction.abort.timed.out.transaction.cleanup.interval.ms": "200" }

export async function replayPair(
  dir: string,
  reference: ReferenceBroker,
  running: { readonly kafkaPort?: number | undefined; readonly meridianPort?: number | undefined } = {}
): Promise<ReplayPair> {
  const ends: Array<() => Promise<void>> = []
  const stop = async (): Promise<void> => {
    await Promise.all(ends.map((end) => end()))
  }
  const portOf = ({ bootstrap, stop }: Pick<KafkaCluster, "bootstrap" | "stop">): number => {
    ends.push(stop)
    return Number(bootstrap[0]!.split(":").at(-1))
  }
  try {
    const { kafkaPort, meridianPort } = running
    return {
      kafkaPort:
        kafkaPort ??
        portOf(
          await startKafka({
            dir: join(dir, "kafka"),
            port: await freePorts(),
            version: versionOf(reference),
            properties: kafkaSettings
          })
        ),
      meridianPort: meridianPort ?? portOf(await startPlayground(join(dir, "meridian"), { settings })),
      stop
    }
  } catch (error) {
    await stop()
    throw error
  }
}
