/**
 * A model of consumers that read at the end of the log. It turns each committed segment into work for the agents.
 *
 * Each region has a consumer group, which reads each of its partitions from the leader in that region. A block is
 * loaded once in the region, by the block's owner, and the owner sends each other leader the runs that this leader
 * needs. In the author's region, the author is the owner and already has the block in its cache.
 */
import { MiB } from "#core/model/byte-units.ts"
import { ownerAmong, seedOf } from "#core/model/rendezvous.ts"
import { authorAmong } from "#core/segment/segment-id.ts"
import { type Agent, type Cluster, PARTITIONS_PER_TOPIC } from "./cluster.ts"
import { costOf, PEER_COST } from "./costs.ts"
import { type Region, REGIONS } from "./regions.ts"
import { type SharedLog } from "./shared-log.ts"
import { type SegmentCommitted } from "#core/log/features/segments/format.ts"

/** The assumed size of a fetch response. */
const FETCH_BYTES = MiB
/** The requests that a leader sends for its runs of one block, as measured by the benchmark `peer-bytes`. */
const REQUESTS_PER_SHARE = 1.3

export const startConsumers = (cluster: Cluster, log: SharedLog): void => {
  const firstPartitions = new Map(cluster.topicIds.map((topicId, index) => [topicId, index * PARTITIONS_PER_TOPIC]))
  log.onApplied(({ effects }) => {
    const hosts = Map.groupBy(REGIONS.keys(), (index) => cluster.hostOf(REGIONS[index]!))
    const costsMs = new Float64Array(cluster.agents.length)
    for (const segment of effects) {
      if (segment.kind !== "segment-committed") continue
      const partitions = segment.runs.map(({ topicId, partition }) => firstPartitions.get(topicId)! + partition)
      for (const [region, groups] of hosts) serve(cluster, { segment, partitions, region, groups }, costsMs)
    }
    for (const { nodeId, thread } of cluster.members) if (costsMs[nodeId]! > 0) thread.work("serving", costsMs[nodeId]!)
  })
}

interface Reading {
  readonly segment: SegmentCommitted
  /** The partition of each run. */
  readonly partitions: ReadonlyArray<number>
  readonly region: Region
  /** The consumer groups that the region serves, by the index of their own region. */
  readonly groups: ReadonlyArray<number>
}

/** Adds the cost of reading the segment in one region to `costsMs`, which is indexed by node id. */
const serve = (cluster: Cluster, { segment, partitions, region, groups }: Reading, costsMs: Float64Array): void => {
  const { costs, counters, scenario } = cluster
  const { fanOut } = scenario
  const readers = fanOut === 1 ? 1 : groups.length
  const { runs, blockOffsets, segmentId } = segment
  const [leaders, owners] = [cluster.leadersIn(region), cluster.agentsFor("serve", region)]
  const author = authorAmong(owners, segmentId)
  for (let [block, run] = [0, 0]; block < blockOffsets.length - 1; block++) {
    const [blockStart, blockEnd] = [blockOffsets[block]!, blockOffsets[block + 1]!]
    const firstRun = run
    const wanted = new Map<Agent, { bytes: number; runs: number }>()
    for (; run < runs.length && runs[run]!.byteOffset < blockEnd; run++) {
      const topic = Math.floor(partitions[run]! / PARTITIONS_PER_TOPIC)
      if (fanOut === 1 && !groups.includes(topic % REGIONS.length)) continue
      const leader = leaders[partitions[run]!]!
      const share = wanted.get(leader) ?? { bytes: 0, runs: 0 }
      share.bytes += runs[run]!.byteLength
      if (share.runs++ === 0) wanted.set(leader, share)
    }
    if (wanted.size === 0) continue
    const owner = author ?? ownerAmong(owners, seedOf(segmentId, blockStart))!
    // The cost of the author's copy is part of the cost of producing.
    if (owner !== author) costsMs[owner.nodeId]! += costOf(costs.load, blockEnd - blockStart, 1, run - firstRun)
    for (const [leader, { bytes, runs: runCount }] of wanted) {
      counters.servedBytes += readers * bytes
      costsMs[leader.nodeId]! += readers * costOf(costs.serve, bytes, bytes / FETCH_BYTES, runCount)
      if (leader === owner) continue
      counters.peerBytes += bytes
      for (const { nodeId } of [leader, owner])
        costsMs[nodeId]! += costOf(PEER_COST, bytes, REQUESTS_PER_SHARE, runCount)
    }
  }
}
