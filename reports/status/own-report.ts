/**
 * Builds this agent's report (regions/agent-report.ts) from the in-memory state of its parts. It never blocks.
 */
import { Clock, Effect } from "effect"
import { Agent } from "#core/agent/agent.ts"
import { GroupCoordinator } from "#core/groups/coordinator/group-coordinator.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { SequencerView } from "#core/log/sequenced-log.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { followPinnedRegions } from "#regions/pinned-topics.ts"
import { guestListenerNotes, listenersOf, missingListenersOf } from "./overview/guest-listeners.ts"
import { topologyDigest } from "#regions/topology/digest.ts"
import { Mirrors } from "#replication/mirror/mirrors.ts"
import { QuorumStatus } from "#replication/quorum/quorum.ts"
import { RepairStatus } from "#replication/copies/repair/repairer.ts"
import { BackgroundScrubStatus } from "#replication/copies/scrub/background-scrub.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { type OwnedBucket, type Ownership } from "#replication/buckets/ownership.ts"
import { type AgentReport } from "#regions/agent-report.ts"
import { type Traffic } from "./overview/overview.ts"
import { type Notes } from "./overview/remedies.ts"
import { statusLimits } from "./limits.ts"
import { type Counts, RateWindow } from "./rate-window.ts"
import { sharedSettings } from "./overview/topology-problems.ts"
import { type TopologyFile } from "#regions/topology/change.ts"
import { type PeerRollout } from "#regions/topology/peer-rollout.ts"
import { type RestartTurns } from "#regions/topology/restart-turns.ts"
import { type TopologyWatch } from "#regions/topology/watch.ts"
import { type KnownBuckets } from "#replication/buckets/known-buckets.ts"
import { WriteCheck } from "#core/ports/write-check.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { type Collector } from "./collector.ts"
import { watchLostRecords } from "./lost-records.ts"
import { logLimits } from "#core/log/limits.ts"
import { FollowedLog } from "#core/log/tail/followed-log.ts"
import { durationText } from "#core/model/text/formatting.ts"

/** The objects that manage a change of the topology file. They outlive the restart that the change causes. */
export interface TopologyChanges {
  readonly watch: Pick<TopologyWatch, "isWaiting" | "refusedWhy">
  readonly restartTurns: RestartTurns
  readonly knownBuckets: KnownBuckets
  readonly peerRollout: PeerRollout
}

/** The facts that only the process and its adapters know. */
export interface ProcessFacts {
  readonly version: string
  readonly uptimeMs: () => number
  readonly database: () => Omit<AgentReport["database"], "silentForMs">
  /** Problems that do not stop the agent, such as a certificate that expires soon. */
  readonly warnings: (state: CommitLog["Service"]["state"]) => Notes
  /** See `AgentReport`. */
  readonly httpAddress?: string | undefined
  /** Whether the page at that address needs TLS. */
  readonly needsHttps?: boolean | undefined
  /** Whether the HTTP port shows client ids without a token (regions/topology/exposure.ts). */
  readonly showsClientsWithoutToken?: boolean
  /** The absolute path of the topology file. It is undefined if the topology comes from the environment. */
  readonly topologyFile?: string | undefined
}

export interface StatusParts {
  readonly file: Pick<TopologyFile, "topology" | "changedAtMs">
  readonly ownership: Ownership
  readonly changes: TopologyChanges
  readonly process: ProcessFacts
}

interface OwnReportParts extends StatusParts {
  /** See `AgentReport`. */
  readonly clientPort: number
  readonly collectors: ReadonlyArray<Collector<object>>
  readonly notReady: () => ReadonlyArray<string>
  readonly notes: () => Notes
  readonly databaseSilentMs: () => number
}

/** Samples the traffic counters and the sections until the scope closes. */
export const makeOwnReport = Effect.fnUntraced(function* (parts: OwnReportParts) {
  const { process, changes } = parts
  const clock = yield* Clock.Clock
  const agent = yield* Agent
  const directory = yield* PeerDirectory
  const { state } = yield* CommitLog
  const { logClock } = yield* FollowedLog
  const pinnedRegions = followPinnedRegions(state)
  const { backlogs } = yield* RepairStatus
  const lostRecords = yield* watchLostRecords({ state, store: yield* MetadataStore }, () =>
    backlogs().flatMap(({ lost }) => lost)
  )
  const nowMs = (): number => monotonicMsOf(clock)
  const topicRates = new RateWindow(statusLimits.statusSamplesMax)
  const bucketRates = new RateWindow(statusLimits.statusSamplesMax)
  const sample = Effect.sync(() => {
    for (const collector of parts.collectors) collector.sample?.(nowMs())
    topicRates.add(nowMs(), topicCounts(agent.traffic))
    bucketRates.add(nowMs(), bucketCounts(parts.ownership.buckets))
  })
  yield* startBackgroundTask({ work: sample, pauseMs: statusLimits.statusSampleMs })
  const buckets = yield* bucketReports(nowMs)
  const sequencer = yield* sequencerReport(nowMs)
  const coordinator = yield* GroupCoordinator
  const mirrors = yield* Mirrors
  const topology = topologyReport(parts)
  return (): AgentReport => {
    const topics = [...topicRates.rates()].map(([name, rates]) => ({ name, ...trafficOf(rates) }))
    const [groups, ofMirrors] = [coordinator.groups(), mirrors.reports()]
    const ofSections: object = Object.assign({}, ...parts.collectors.map(({ report }) => report?.()))
    const notes = {
      ...parts.notes(),
      clock: clockNotes(directory.self.name, logClock.wallAheadMs()),
      guestListeners: guestListenerNotes(directory, pinnedRegions())
    }
    return {
      ...ofSections,
      version: process.version,
      clientPort: parts.clientPort,
      httpAddress: process.httpAddress,
      needsHttps: process.needsHttps,
      upForMs: Math.round(process.uptimeMs()),
      notReady: parts.notReady(),
      notes: Object.values(notes).flat(),
      notesBySubject: notes,
      ...changes.peerRollout.report(),
      isFenced: directory.isFenced(),
      connections: agent.connectionCount(),
      unusedConnections: agent.unusedConnectionCount(),
      ...trafficOf(sumOf(topicRates.rates())),
      topics: topics.filter((topic) => topic.bytesWrittenPerSecond + topic.bytesReadPerSecond > 0),
      buckets: buckets(bucketRates.rates()),
      lostRecords: lostRecords(),
      listeners: listenersOf(directory),
      missingListeners: missingListenersOf(directory, pinnedRegions()),
      database: {
        silentForMs: parts.databaseSilentMs(),
        writeOverdueMs: directory.writeOverdueMs(),
        ...process.database()
      },
      sequencer: sequencer(),
      topology: topology(clock.currentTimeMillisUnsafe()),
      ...(groups === undefined ? {} : { groups: groupReports(groups) }),
      ...(ofMirrors.length === 0 ? {} : { mirrors: ofMirrors })
    }
  }
})

const clockNotes = (agent: string, aheadMs: number): ReadonlyArray<string> => {
  if (Math.abs(aheadMs) <= logLimits.clockWrongMs) return []
  const difference = `${durationText(Math.abs(aheadMs))} ${aheadMs > 0 ? "ahead of" : "behind"}`
  return [`the clock of ${agent} is ${difference} the database's clock, which delays expiry`]
}

const topologyReport = ({ file, changes: { watch } }: StatusParts) => {
  const { topology, changedAtMs } = file
  const known = {
    digest: topologyDigest(topology),
    settings: sharedSettings(topology.settings),
    regions: topology.regions.map(({ name }) => name),
    buckets: topology.buckets.map(({ name }) => name)
  }
  return (nowMs: number): NonNullable<AgentReport["topology"]> => {
    const refusedWhy = watch.refusedWhy()
    return {
      ...known,
      ...(changedAtMs === undefined ? {} : { writtenForMs: Math.max(0, Math.round(nowMs - changedAtMs)) }),
      ...(watch.isWaiting() ? { waiting: true } : {}),
      ...(refusedWhy === undefined ? {} : { refusedWhy })
    }
  }
}

const topicCounts = (traffic: Agent["Service"]["traffic"]): Counts =>
  new Map(
    traffic
      .counts()
      .map(([name, own]) => [name, [own.produceRecords, own.produceBytes, own.fetchRecords, own.fetchBytes]])
  )

const bucketCounts = (buckets: ReadonlyArray<OwnedBucket>): Counts =>
  new Map(buckets.map(({ bucket, counters }) => [bucket.name, [counters.put.bytes, counters.get.bytes]]))

const trafficOf = (rates: ReadonlyArray<number>): Traffic => ({
  recordsWrittenPerSecond: rates[0] ?? 0,
  bytesWrittenPerSecond: rates[1] ?? 0,
  recordsReadPerSecond: rates[2] ?? 0,
  bytesReadPerSecond: rates[3] ?? 0
})

const sumOf = (rates: Counts): ReadonlyArray<number> => {
  const sums = [0, 0, 0, 0]
  for (const values of rates.values()) for (const [index, value] of values.entries()) sums[index]! += value
  return sums
}

const bucketReports = Effect.fnUntraced(function* (nowMs: () => number) {
  const { failureOf } = yield* WriteCheck
  const quorum = yield* QuorumStatus
  const { backlogs } = yield* RepairStatus
  const { isFilling } = yield* BackgroundScrubStatus
  const { nowMs: logMs } = yield* CommitLog
  return (rates: Counts): AgentReport["buckets"] => {
    const byBucket = new Map(backlogs().map((backlog) => [backlog.bucket, backlog]))
    return quorum
      .buckets()
      .map(({ name, writes, isStalled, unfinishedPuts, suspendedSinceMs, failure, copiesMissed }) => {
        const { rows = 0, lost = [], oldestMs } = byBucket.get(name) ?? {}
        const [bytesWrittenPerSecond = 0, bytesReadPerSecond = 0] = rates.get(name) ?? []
        const isAway = writes !== "healthy"
        const stall = isStalled ? `${unfinishedPuts} PUTs are still unfinished` : undefined
        const why = isAway ? failure?.why : (failureOf(name) ?? stall)
        return {
          name,
          takesWrites: !isAway && why === undefined,
          ...(suspendedSinceMs === undefined ? {} : { awayForMs: nowMs() - suspendedSinceMs }),
          ...(why === undefined ? {} : { why }),
          copiesMissed: isAway ? copiesMissed : 0,
          copiesToRepair: rows,
          copiesLost: lost.length,
          ...(oldestMs === undefined || rows === 0 ? {} : { oldestToRepairMs: Math.max(0, logMs() - oldestMs) }),
          isFilling: isFilling(name),
          bytesWrittenPerSecond,
          bytesReadPerSecond
        }
      })
  }
})

const sequencerReport = Effect.fnUntraced(function* (nowMs: () => number) {
  const { epoch, isActing, isFailing, onChange } = yield* SequencerView
  const known: { epoch: number; sinceMs: number | undefined } = { epoch: epoch(), sinceMs: undefined }
  const end = onChange(() => {
    if (epoch() !== known.epoch) Object.assign(known, { epoch: epoch(), sinceMs: nowMs() })
  })
  yield* Effect.addFinalizer(() => Effect.sync(end))
  return (): AgentReport["sequencer"] => ({
    epoch: epoch(),
    isActing: isActing(),
    isFailing: isFailing(),
    ...(known.sinceMs === undefined ? {} : { epochForMs: nowMs() - known.sinceMs })
  })
})

/** Groups with members come first, because the report may have to omit some groups. */
const groupReports = (
  groups: Iterable<{ readonly groupId: string; readonly state: string; readonly members: { readonly size: number } }>
): NonNullable<AgentReport["groups"]> => {
  const all = Array.from(groups, ({ groupId: name, state, members }) => ({ name, state, members: members.size }))
  const [withMembers, others] = [all.filter(({ members }) => members > 0), all.filter(({ members }) => members === 0)]
  return [...withMembers, ...others]
    .slice(0, statusLimits.statusGroupsMax)
    .map((group) => ({ ...group, name: truncate(group.name) }))
}
