/** Status documents of a playground with three regions, for the tests of the status page. */
import { ROLES } from "#core/model/agent-profile.ts"
import { type AgentStatus, type BucketStatus } from "#reports/status/overview/overview.ts"
import { CHECK_BUCKETS, remedy } from "#reports/status/overview/remedies.ts"
import { type ClusterStatus } from "#reports/status/cluster-status.ts"
import { type MirrorPlan, type TopicPlan } from "#replication/mirror/plan/plan-document.ts"
import { commandOf } from "#replication/mirror/plan/plan-words.ts"

const REGIONS = ["us-east-1", "us-west-2", "eu-west-1"] as const
const WEST = REGIONS[1]
const SINCE = "2026-01-01T11:59:20.000Z"

const traffic = (records: number) => ({
  recordsWrittenPerSecond: records,
  bytesWrittenPerSecond: records * 500,
  recordsReadPerSecond: records,
  bytesReadPerSecond: records * 500
})

/** The condition of us-west-2. The other regions are always healthy. */
interface West {
  readonly isDrained?: boolean
  readonly agent?: Partial<AgentStatus>
  readonly bucket?: Partial<BucketStatus>
}

export const sampleTransactions = (openIds: ReadonlyArray<string>): NonNullable<ClusterStatus["transactions"]> => ({
  isEnabled: true,
  transactionalIds: openIds.length,
  committedPerSecond: 0,
  abortedPerSecond: 0,
  timeouts: 0,
  open: {
    total: openIds.length,
    shown: openIds.map((transactionalId) => ({ transactionalId, since: SINCE, timeoutMs: 60_000, partitions: 3 }))
  },
  stableOffsetLag: null
})

/** The sections of a cluster that uses none of their features. */
export const IDLE_SECTIONS = {
  archive: {
    mode: "on",
    archivedSeq: 1,
    lagMs: 0,
    baseLagMs: 0,
    repairLagMs: 0,
    hasUnarchivedChange: false,
    failure: null
  },
  clients: { applications: { total: 0, shown: [] }, defects: [], gaps: [] },
  events: { since: SINCE, shown: [] },
  format: { level: 7, levelMax: 7 },
  isAutoInlineRecommended: false,
  limits: { nearest: null, all: [], agentsUnknown: 0 },
  mirrors: [],
  peerProof: { state: "automatic", clientsLogIn: false, obstacles: [] },
  produceLatency: { requestsPerSecond: null, p50Ms: null, p99Ms: null, regions: [], agentsUnknown: 0 },
  shareGroups: { total: 0, shown: [] },
  snapshots: [],
  transactions: sampleTransactions([])
} as const

export const sampleStatus = (west: West = {}, changes: Partial<ClusterStatus> = {}): ClusterStatus => ({
  cluster: "playground",
  state: changes.problems === undefined ? "healthy" : "degraded",
  time: "2026-01-01T12:00:00.000Z",
  answeredBy: "us-east-1-1",
  problems: [],
  ifRegionLost: REGIONS.map((region) => lossOf(region)),
  sequencer: { agent: "us-east-1-1", region: "us-east-1", epoch: 1, since: null },
  database: { kind: "sqlite", isAnswering: true, latencyMs: 1, fullWhy: null, server: null, regions: [], since: null },
  traffic: traffic(900),
  connections: 12,
  regions: REGIONS.map((name) => regionOf(name, name === WEST ? west : {})),
  buckets: REGIONS.map((name) => bucketOf(name, name === WEST ? west : {})),
  ways: REGIONS.flatMap((from) => REGIONS.map((to) => ({ from, to, isOpen: true, ...traffic(100) }))),
  topics: { total: 0, shown: [] },
  groups: { total: 0, shown: [] },
  roles: { state: "unused", missing: [] },
  agentGroups: [],
  placements: [],
  moves: { total: 0, shown: [] },
  ...IDLE_SECTIONS,
  ...changes
})

const lossOf = (region: string, goOn = true, isLost = false): ClusterStatus["ifRegionLost"][number] => ({
  region,
  isLost,
  isDown: isLost,
  writes: { goOn, why: goOn ? null : "too few buckets accept writes" },
  reads: { extent: "all", why: null },
  sequencerRegions: ["eu-west-1"],
  belowQuorum: { extent: "none", segments: 0 }
})

const regionOf = (name: string, { isDrained = false, agent }: West): ClusterStatus["regions"][number] => {
  const identity = { name: `${name}-1`, zone: `${name}a`, address: "127.0.0.1:9092", version: "0.2.0", startedAt: null }
  const condition = {
    state: "ready",
    why: null,
    since: null,
    isSequencer: name === REGIONS[0],
    roles: ROLES,
    connections: 4
  } as const
  const agents = [{ ...identity, ...condition, ...agent }]
  return { name, isHome: name === REGIONS[0], isDrained, connections: 4, ...traffic(300), agents }
}

const bucketOf = (name: string, { bucket }: West): BucketStatus => ({
  name,
  region: name,
  zone: name,
  isInQuorumSet: true,
  isInAckPath: true,
  why: null,
  since: null,
  missingCopies: 0,
  oldestMissingCopy: null,
  isFilling: false,
  membership: "counts",
  ...bucket
})

const problem = (kind: "region" | "bucket" | "copies", text: string) => ({
  kind,
  name: WEST,
  text,
  why: null,
  since: SINCE,
  ...remedy("bucket", CHECK_BUCKETS)
})

export const BUCKET_DOWN = problem("bucket", "does not accept writes")
export const DRAINED = problem("region", "is drained")

export const outageStatus = (): ClusterStatus =>
  sampleStatus(
    {
      agent: { state: "gone", since: SINCE, connections: null },
      bucket: { isInAckPath: false, since: SINCE, missingCopies: 80 }
    },
    {
      problems: [problem("region", "has no live agent"), BUCKET_DOWN, problem("copies", "is missing 80 copies")],
      ifRegionLost: REGIONS.map((region) => lossOf(region, region === WEST, region === WEST))
    }
  )

export const drainStatus = (bucket: Partial<BucketStatus> = {}): ClusterStatus =>
  sampleStatus({ isDrained: true, agent: { state: "fenced" }, bucket }, { problems: [DRAINED] })

export const sampleTopics = (count: number, consumer = "billing"): ClusterStatus["topics"] => ({
  total: count,
  shown: Array.from({ length: count }, (_, index) => ({
    name: `topic-${index + 1}`,
    partitions: 2,
    records: 900,
    placement: index % 3 === 2 ? "local:eu-west-1" : "quorum",
    state: "available",
    sizeBytes: 3 * 2 ** 30,
    retention: { ms: 604_800_000, bytesPerPartition: -1, isCompacted: index % 3 === 1, followsSource: false },
    largestPartitions: [2, 1].map((size) => ({
      partition: 2 - size,
      startOffset: 0,
      endOffset: 300 * size,
      sizeBytes: size * 2 ** 30
    })),
    consumers: { total: 1, shown: [{ group: consumer, lag: 1_500 }] },
    ...traffic(25)
  }))
})

const LATENCY = { requestsPerSecond: 40, p50Ms: 76, p99Ms: 215 }

export const BUSY_SECTIONS: Partial<ClusterStatus> = {
  produceLatency: { ...LATENCY, agentsUnknown: 0, regions: REGIONS.map((region) => ({ region, ...LATENCY })) },
  events: {
    since: SINCE,
    shown: [{ time: SINCE, kind: "agent", level: "warning", text: "agent us-west-2-2 left the cluster" }]
  },
  snapshots: [
    {
      name: "month-end",
      takenAt: SINCE,
      expiresAt: "2026-01-02T12:00:00.000Z",
      topics: { total: 1, shown: ["topic-1"] },
      partitions: 2
    }
  ],
  archive: {
    mode: "on",
    archivedSeq: 5_210,
    lagMs: 0,
    baseLagMs: 0,
    repairLagMs: 0,
    hasUnarchivedChange: false,
    failure: null
  },
  format: { level: 6, levelMax: 7 }
}

/** Returns the plan of a mirror with 200 applications. Every second topic still has a producer at the source. */
export const samplePlan = (topicCount: number): MirrorPlan => {
  const one = <Item>(item: Item) => ({ total: 1, shown: [item] })
  const shown = Array.from({ length: topicCount }, (_, index): TopicPlan => {
    const [topic, application, isBlocked] = [`topic-${index + 1}`, `application-${index % 200}`, index % 2 === 0]
    const step = isBlocked ? "move-producers" : "promote"
    const producer = { producerId: 7, isTransactional: false, lastWriteAt: SINCE }
    return {
      topic,
      sourceTopic: topic,
      stage: "forwarded",
      sourceProducers: isBlocked ? one(producer) : { total: 0, shown: [] },
      sourceGroups: one({ group: application, hasMembers: true, lastCommitAt: null }),
      movedProducers: one({ clientId: application, lastWriteAt: SINCE }),
      movedGroups: null,
      blockers: isBlocked ? ["it is written directly at the source"] : [],
      step,
      command: commandOf(step, "old", [topic])
    }
  })
  return {
    name: "old",
    isPaused: false,
    time: "2026-01-01T12:00:00.000Z",
    stages: { forwarded: topicCount },
    sync: { copiedRecords: 420_000, totalRecords: 1_000_000, secondsLeft: 90 },
    problems: [],
    topics: { total: topicCount, shown }
  }
}
