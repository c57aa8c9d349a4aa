/**
 * Checks that no latest offset is stale. Writers in every region append to one partition, and a reader of each agent
 * keeps requesting its latest offset. A response must include every write that was acknowledged before the request.
 *
 * The probe runs in the test's own process. It has no distance to any agent, and still reaches a region that is cut off,
 * so it can query the old primary's agents a millisecond after the new primary's have acknowledged a write.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { buildBatch } from "#core/records/build-batch.ts"
import { KafkaClient } from "../../../integration/kafka-client.ts"
import { type MeridianDeployment } from "../meridian-deployment.ts"
import { type Region } from "../network.ts"

const TOPIC = "offset-probe"
const LATEST = -1
const RETRY_MS = 100
/** A late response can be stale too, so the probe waits longer than an agent waits for a barrier. */
const RESPONSE_DEADLINE_MS = 20_000

export class OffsetProbe {
  readonly violations: string[] = []
  checkedReads = 0
  /** For each region, the times at which its agents have acknowledged a write. */
  readonly writeTimesMs = new Map<Region, number[]>()
  /** The offset after the last record that any agent has acknowledged. */
  #acknowledgedEnd = 0

  async start({ agents, createTopic }: MeridianDeployment, pauseMs: () => number): Promise<void> {
    await createTopic(TOPIC, 1)
    for (const { address } of agents) void repeat(address, pauseMs, (client) => this.#read(client, address))
    for (const [region, [first]] of Map.groupBy(agents, (agent) => agent.region))
      void repeat(first!.address, pauseMs, (client) => this.#write(client, region))
  }

  async #write(client: KafkaClient, region: Region): Promise<void> {
    const batch = buildBatch({ records: [{ key: null, value: Buffer.from(region) }], timestampMs: Date.now() })
    const { errorCode, baseOffset } = await client.produce(TOPIC, batch)
    if (errorCode !== 0) return
    this.#acknowledgedEnd = Math.max(this.#acknowledgedEnd, Number(baseOffset) + 1)
    this.writeTimesMs.getOrInsert(region, []).push(Date.now())
  }

  async #read(client: KafkaClient, address: string): Promise<void> {
    const end = this.#acknowledgedEnd
    const { errorCode, offset } = await client.listOffset(TOPIC, LATEST)
    if (errorCode !== 0) return
    this.checkedReads += 1
    if (offset < end)
      this.violations.push(`${address} returned the latest offset ${offset}, after ${end} records were acknowledged`)
  }
}

/** Sends requests to one agent forever, and connects again after a failure. */
async function repeat(
  address: string,
  pauseMs: () => number,
  request: (client: KafkaClient) => Promise<void>
): Promise<never> {
  const [host, port] = address.split(":")
  for (; ; await sleep(RETRY_MS)) {
    const client = await KafkaClient.connect(Number(port), host).catch(() => undefined)
    if (client === undefined) continue
    client.socket.setTimeout(RESPONSE_DEADLINE_MS, () => client.close())
    try {
      for (; ; await sleep(pauseMs())) await request(client)
    } catch (error) {
      if (!client.socket.destroyed) throw error
    }
  }
}
