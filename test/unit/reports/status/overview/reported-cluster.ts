/** The reports of a cluster with one agent in each of three regions, and the status that is assembled from them. */
import { Effect } from "effect"
import { ROLES } from "#core/model/agent-profile.ts"
import { IDLE_SECTIONS } from "../../../../samples/status-documents.ts"
import { createLogState, type LogState } from "#core/log/state/log-state.ts"
import { logFacts } from "#reports/status/overview/log-facts.ts"
import { type Collector } from "#reports/status/collector.ts"
import { makeCollector } from "#reports/status/sections/groups/collect.ts"
import { makeCollector as makeTopicsCollector } from "#reports/status/sections/topics/collect.ts"
import { assembleStatus } from "#reports/status/status-board.ts"
import { type AgentReport } from "#regions/agent-report.ts"
import { type AgentResponse, type StatusFacts } from "#reports/status/overview/assemble.ts"
import { topologyText } from "../../../../../bin/commands/playground/plan.ts"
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
  listeners: REGIONS.map((clientsOf) => ({ clientsOf, protocol: "PLAINTEXT" })),
  database: { silentForMs: 100, latencyMs: 1.25 },
  sequencer: { epoch: 3, isActing: false },
  ...changes
})

export const acting = (changes: Partial<AgentReport> = {}): AgentReport =>
  report({ sequencer: { epoch: 3, isActing: true, epochForMs: 30_000 }, ...changes })

export const reporting = (given: AgentReport): AgentResponse => ({ kind: "report", report: given })

/** Returns the facts of a log without topics or drained regions, apart from the changes. */
export const logWith = (changes: Partial<StatusFacts["log"]> = {}): StatusFacts["log"] => ({
  topics: [],
  drained: new Set(),
  members: new Map(),
  ...changes
})

interface Changes extends Partial<StatusFacts> {
  /** The log state and the database's time that the sections read, and the section under test. */
  readonly state?: LogState
  readonly databaseMs?: number
  readonly collector?: Collector<object>
}

/** Assembles the status as the first agent would. */
export const statusOf = (
  answers: Partial<Record<string, AgentResponse>> = {},
  { state = createLogState(0), databaseMs = NOW_MS, collector, ...changes }: Changes = {},
  grouped: StatusFacts["agents"] = []
) => {
  const own = changes.self?.report ?? (answers[EAST]?.kind === "report" ? answers[EAST].report : acting())
  const facts: StatusFacts = {
    nowMs: NOW_MS,
    topology,
    self: { name: `${EAST}-1`, report: own },
    agents: REGIONS.map((region, index) => ({
      name: `${region}-1`,
      region,
      zone: `${region}a`,
      host: "10.0.0.1",
      port: 9092 + index,
      roles: ROLES,
      response: answers[region] ?? { kind: "report", report: region === EAST ? own : report() }
    })).concat(grouped),
    holder: { name: `${EAST}-1`, region: EAST },
    log: logFacts(state).next().value,
    placement: {
      risks: [],
      findTopicsAtRisk: () => [],
      moves: [],
      unmoved: [],
      leasedRegions: [],
      blockedForwarding: []
    },
    ...changes
  }
  const unwatched = { marks: () => new Map() }
  const groups = makeCollector({ cached: () => undefined, load: () => Effect.fail(undefined) }, unwatched)
  const collectors = [makeTopicsCollector(unwatched), groups, collector ?? []].flat()
  const status = Effect.runSync(
    assembleStatus(facts, { log: { state, databaseMs: () => databaseMs }, mirrorPlans: [] }, collectors)
  )
  return { ...IDLE_SECTIONS, ...status }
}

export const away = (name: string, why = "is it mounted?") =>
  REGIONS.map((other) =>
    bucketReport(other, other === name ? { takesWrites: false, awayForMs: 8_000, why, copiesMissed: 5 } : {})
  )

export const problemsOf = (status: ReturnType<typeof statusOf>) =>
  status.problems.map(({ kind, name, text }) => [kind, name, text].filter((part) => part !== "").join(" "))
