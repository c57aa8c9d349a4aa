/**
 * The bytes that agents send each other, and read from buckets, for each byte that they serve. It runs real processes.
 *
 * - At the tail, every partition has one consumer at its leader. The records are written either through the leaders
 *   themselves, or through an agent of another region, whose blocks contain all partitions.
 * - Lagging consumers read old, unmerged blocks of 16 partitions through one agent.
 */
import { fetchLimits } from "#core/fetch/limits.ts"
import { delay } from "../../peers/child-process.ts"
import { build, bundle, createTopic } from "../../system/harness.ts"
import { type Benchmark, type Figures, printTable, randomBatch, rounded } from "../benchmark.ts"
import { type ClusterAgent, GrowingCluster, type Traffic } from "./peer-bytes-cluster.ts"
import { measurePeerHop } from "./peer-hop-cost.ts"
import { checkProduced, fetched, fetchFrame, produceFrame, RawConnection } from "../raw-connection.ts"

/** A batch for every partition fills one block of almost 4 MiB. */
const TAIL = { partitions: 192, batchRecords: 20 }
const LAGGING = { partitions: 16, batchRecords: 240 }
type Shape = typeof TAIL

interface Results {
  readonly tail: Record<string, Record<string, number>>
  readonly lagging: Record<string, Record<string, number>>
}

const range = (length: number): Array<number> => Array.from({ length }, (_, index) => index)

/** Writes `rounds` batches to every partition through its writer, and returns the number of blocks. */
const produce = async (
  topic: string,
  writers: ReadonlyArray<string>,
  shape: Shape,
  rounds: number
): Promise<number> => {
  const batch = randomBatch(shape.batchRecords)
  const byWriter = Map.groupBy(range(shape.partitions), (partition) => writers[partition]!)
  for (const [address, partitions] of byWriter) {
    const connection = await RawConnection.open(address)
    const frame = produceFrame(
      topic,
      partitions.map((partition) => ({ partition, batch }))
    )
    for (let round = 0; round < rounds; round++) checkProduced(await connection.request(frame))
    connection.close()
  }
  return byWriter.size * rounds
}

const consume = async (
  address: string,
  wanted: { readonly topic: string; readonly partition: number; readonly from: number; readonly to: number }
): Promise<void> => {
  const connection = await RawConnection.open(address)
  for (let offset = wanted.from; offset < wanted.to;) {
    const frame = fetchFrame({ ...wanted, offset, bytesMax: 1024 * 1024, waitMs: 5_000 })
    offset = Math.max(offset, fetched(await connection.request(frame)).next)
  }
  connection.close()
}

const trafficDuring = async (cluster: GrowingCluster, work: () => Promise<unknown>): Promise<Traffic> => {
  const before = await cluster.readTraffic()
  await work()
  const after = Object.entries(await cluster.readTraffic()) as Array<[keyof Traffic, number]>
  return Object.fromEntries(after.map(([name, value]) => [name, value - before[name]])) as unknown as Traffic
}

/** Measures consumers at the tail. Without `remote`, the partitions' leaders write the records. */
const measureTail = async (cluster: GrowingCluster, rounds: number, remote?: ClusterAgent) => {
  const topic = `tail-${cluster.agents.length}-${remote === undefined ? "local" : "remote"}`
  await createTopic(cluster.agents[0]!.address, topic, TAIL.partitions, 1)
  const leaders = await cluster.leadersOf(topic)
  const writers = leaders.map((leader) => remote?.address ?? leader)
  let blocks = 0
  const traffic = await trafficDuring(cluster, async () => {
    const to = rounds * TAIL.batchRecords
    const consumers = leaders.map((leader, partition) => consume(leader, { topic, partition, from: 0, to }))
    const producer = async (): Promise<void> => void (blocks = await produce(topic, writers, TAIL, rounds))
    await Promise.all([...consumers, producer()])
  })
  return {
    peerBytesPerByte: rounded(traffic.peerBytes / traffic.servedBytes),
    getsPerBlock: rounded(traffic.gets / blocks),
    requestsPerBlockAndAgent: rounded(traffic.peerRequests / blocks / cluster.agents.length),
    failedRequests: traffic.peerFailures
  }
}

const measureLagging = async (cluster: GrowingCluster, remote: ClusterAgent, blocks: number) => {
  const topic = "lagging"
  const { address } = cluster.agents[0]!
  const partitions = range(LAGGING.partitions)
  await createTopic(address, topic, LAGGING.partitions, 1)
  await produce(topic, Array<string>(LAGGING.partitions).fill(remote.address), LAGGING, blocks)
  await delay(fetchLimits.newSegmentMs)
  // For each consumer, the block at which it starts.
  const cases = {
    "1 consumer": [0],
    "16 consumers at different offsets": partitions.map((partition) => Math.floor((partition * blocks) / 20)),
    "16 consumers that start together": partitions.map(() => 0)
  }
  const figures: Results["lagging"] = {}
  for (const [name, starts] of Object.entries(cases)) {
    const to = blocks * LAGGING.batchRecords
    const traffic = await trafficDuring(cluster, () =>
      Promise.all(
        starts.map((start, partition) => consume(address, { topic, partition, from: start * LAGGING.batchRecords, to }))
      )
    )
    figures[name] = {
      bucketBytesPerByte: rounded(traffic.bucketBytes / traffic.servedBytes),
      getsPerMiB: rounded((traffic.gets * 1024 * 1024) / traffic.servedBytes)
    }
  }
  return figures
}

const measureAll = async (cluster: GrowingCluster, quick: boolean): Promise<Results> => {
  await cluster.grow([bundle])
  const remote = await cluster.startRemote(bundle)
  const results: Results = { tail: {}, lagging: await measureLagging(cluster, remote, quick ? 12 : 64) }
  for (const size of quick ? [3] : [3, 6, 12]) {
    await cluster.grow(Array<string>(size - cluster.agents.length).fill(bundle))
    const rounds = quick ? 2 : 8
    results.tail[`${size} agents, written in another region`] = await measureTail(cluster, rounds, remote)
    results.tail[`${size} agents, written in this region`] = await measureTail(cluster, rounds)
  }
  return results
}

const printResults = (headings: ReadonlyArray<string>, results: Results["tail"]): void =>
  printTable([headings, ...Object.entries(results).map(([name, row]) => [name, ...Object.values(row).map(String)])])

export const peerBytes: Benchmark = {
  name: "peer-bytes",
  needsKafka: false,
  run: async (options): Promise<Figures> => {
    await build()
    const cluster = new GrowingCluster(options.dir)
    const results = await measureAll(cluster, options.quick).finally(() => cluster.stop())
    printResults(
      ["at the tail", "bytes between agents per byte", "GETs per block", "requests per block and agent", "failed"],
      results.tail
    )
    printResults(["lagging", "bytes from buckets per byte", "GETs per MiB"], results.lagging)
    return { ...results, cpu: await measurePeerHop(options.quick) }
  }
}
