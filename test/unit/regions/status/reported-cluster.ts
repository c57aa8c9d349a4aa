/** The reports of a cluster with one agent in each of three regions, and the status that is assembled from them. */
import { type AgentReport } from "#regions/status/agent-report.ts"
import { type AgentResponse, type StatusFacts, assemble } from "#regions/status/assemble.ts"
import { topologyText } from "../../../../bin/commands/playground/plan.ts"
import { parseTopology } from "#regions/topology/topology.ts"

export const [EAST, WEST, EUROPE] = ["us-east-1", "us-west-2", "eu-west-1"] as const
export const REGIONS = [EAST, WEST, EUROPE]
const NOW_MS = Date.UTC(2026, 0, 1, 12)
const parsed = parseTopology(topologyText(), "/playground/topology.yaml")
if (parsed._tag === "Failure") throw parsed.failure
export const topology = parsed.success

export const NO_TRAFFIC = {
  recordsWrittenPerSecond: 0,
  bytesWrittenPerSecond: 0,
  recordsReadPerSecond: 0,
  bytesReadPerSecond: 0
}

export const NO_TRANSACTIONS = { isEnabled: true, transactionalIds: 0, openCount: 0, oldest: [] }

type BucketReport = AgentReport["buckets"][number]

export const bucketReport = (name: string, changes: Partial<BucketReport> = {}): BucketReport => ({
  name,
  takesWrites: true,
  copiesMissed: 0,
  copiesToRepair: 0,
  isFilling: false,
  bytesWrittenPerSecond: 0,
  bytesReadPerSecond: 0,
  ...changes
})

export const report = (changes: Partial<AgentReport> = {}): AgentReport => ({
  version: "1.0.0",
  upForMs: 60_000,
  notReady: [],
  notes: [],
  isFenced: false,
  connections: 2,
  ...NO_TRAFFIC,
  topics: [],
  buckets: REGIONS.map((name) => bucketReport(name)),
  database: { silentForMs: 100, latencyMs: 1.25 },
  sequencer: { epoch: 3, isActing: false },
  ...changes
})

export const acting = (changes: Partial<AgentReport> = {}): AgentReport =>
  report({ sequencer: { epoch: 3, isActing: true, epochForMs: 30_000 }, ...changes })

/** Assembles the status as the first agent would. */
export const statusOf = (
  answers: Partial<Record<string, AgentResponse>> = {},
  changes: Partial<StatusFacts> = {},
  grouped: StatusFacts["agents"] = []
) => {
  const own = changes.self?.report ?? (answers[EAST]?.kind === "report" ? answers[EAST].report : acting())
  return assemble({
    nowMs: NOW_MS,
    topology,
    self: { name: `${EAST}-1`, report: own },
    agents: REGIONS.map((region, index) => ({
      name: `${region}-1`,
      region,
      zone: `${region}a`,
      host: "10.0.0.1",
      port: 9092 + index,
      response: answers[region] ?? { kind: "report", report: region === EAST ? own : report() }
    })).concat(grouped),
    holder: { name: `${EAST}-1`, region: EAST },
    log: { topics: [], groups: [], drained: new Set(), members: new Map() },
    transactions: NO_TRANSACTIONS,
    placement: {
      risks: [],
      findTopicsAtRisk: () => [],
      moves: [],
      unmoved: [],
      leasedRegions: [],
      blockedForwarding: []
    },
    shownMax: 10,
    ...changes
  })
}

export const away = (name: string, why = "is it mounted?") =>
  REGIONS.map((other) =>
    bucketReport(other, other === name ? { takesWrites: false, awayForMs: 8_000, why, copiesMissed: 5 } : {})
  )

export const problemsOf = (status: ReturnType<typeof statusOf>) =>
  status.problems.map(({ kind, name, text }) => [kind, name, text].filter((part) => part !== "").join(" "))
