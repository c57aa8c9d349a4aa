/** The status of a running agent: whether it is ready, what is degraded, its report for other agents, and the status of the cluster. */
import { Context, Effect, Layer } from "effect"
import { implement } from "#core/server/cluster-commands.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { drainedRegions } from "#regions/drained-regions.ts"
import { type AgentReport } from "#regions/agent-report.ts"
import { type BucketSets } from "#regions/topology/topology.ts"
import { BackgroundScrubStatus } from "#replication/copies/scrub/background-scrub.ts"
import { MoveStatus } from "#replication/copies/tiering/tiering.ts"
import { IndexPages } from "#core/fetch/index-pages.ts"
import { type ClusterStatus, SECTIONS } from "./cluster-status.ts"
import { GroupWatch } from "./group-watch.ts"
import { type Collector } from "./collector.ts"
import { type Notes, withTopologyFile } from "./overview/remedies.ts"
import { withAllPartitions } from "./sections/topics/collect.ts"
import { makeStatusBoard } from "./status-board.ts"
import { StatusCommand } from "./status-request.ts"
import { makeOwnReport, type StatusParts } from "./own-report.ts"
import { WriteHold, WRITES_ARE_HELD } from "#core/ports/write-hold.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import * as Readiness from "./readiness.ts"
import { watchRoles } from "./role-watch.ts"
import { WriteCheck } from "#core/ports/write-check.ts"

export class AgentStatus extends Context.Service<
  AgentStatus,
  Pick<Readiness.Readiness, "notReady" | "degraded" | "logStopped"> & {
    readonly report: () => AgentReport
    /** Requests the reports of all agents, and combines them. */
    readonly cluster: Effect.Effect<ClusterStatus>
    /**
     * The same status for the HTTP port, whose callers may see more with a token, and less without one. It lists more
     * partitions of `topic`.
     */
    readonly clusterOverHttp: (topic?: string) => Effect.Effect<ClusterStatus>
  }
>()("meridian/reports/status/AgentStatus") {}

export const statusHandlers = AgentStatus.useSync((status) => implement(StatusCommand, { show: () => status.cluster }))

/** Must be built after the Kafka listeners have opened. */
export const layer = (parts: StatusParts & { readonly bucketSets: BucketSets; readonly clientPort: number }) =>
  Layer.effect(
    AgentStatus,
    Effect.gen(function* () {
      const { file, bucketSets, changes, process } = parts
      const { buckets } = parts.ownership
      const { isFenced, self, writeOverdueMs } = yield* PeerDirectory
      const readiness = yield* Readiness.make({
        bucketSet: () => bucketSets.get(QUORUM_SET)!,
        buckets,
        databaseUnwritable: () => {
          const { fullWhy, refusedWhy } = process.database()
          return fullWhy ?? (refusedWhy && `writes to the database are refused: ${refusedWhy}`)
        },
        writeOverdueMs,
        writeFailureOf: (yield* WriteCheck).failureOf,
        isInlineOnly: Readiness.watchInlineOnly((yield* Metrics).counters)
      })
      const { isFilling, laterLog } = yield* BackgroundScrubStatus
      const moves = yield* MoveStatus
      const { state } = yield* CommitLog
      const whyFenced = () => (drainedRegions(state).has(self.region) ? `region ${self.region} is drained` : FENCED)
      const hold = yield* WriteHold
      const notReady = () => [
        ...(isFenced() ? [whyFenced()] : []),
        ...readiness.notReady(),
        ...(hold.isActive() ? [WRITES_ARE_HELD] : [])
      ]
      const notes = (): Notes => ({
        laterLog: [laterLog() ?? []].flat(),
        topology: [changes.knownBuckets.lackedByOwn() ?? [], moves.problems()].flat(),
        ...process.warnings(state)
      })
      const degraded = () => [
        ...readiness.degraded(),
        ...file.topology.buckets.filter(({ name }) => isFilling(name)).map(({ name }) => fillingText(name)),
        ...[changes.watch.refusedWhy()].filter((why) => why !== undefined).map(refusedText),
        ...Object.values(notes()).flat()
      ]
      const collectors = yield* startCollectors
      const { databaseSilentMs } = readiness
      const report = yield* makeOwnReport({ ...parts, collectors, notReady, notes, databaseSilentMs })
      yield* watchRoles(file.topology.regions)
      const { topology } = file
      const whole = Effect.map(
        yield* makeStatusBoard({ topology, ownReport: report, collectors }),
        (status): ClusterStatus => ({
          ...status,
          problems: status.problems.map((problem) => withTopologyFile(problem, process.topologyFile))
        })
      )
      // Where ACLs are enforced, a caller may lack the permission DescribeConfigs. Only the HTTP token grants everything.
      const cluster =
        topology.settings.aclMode === "enforce" ? Effect.map(whole, redacted(collectors, "withoutConfigs")) : whole
      const overHttp =
        topology.security.httpToken === undefined && process.showsClientsWithoutToken !== true
          ? Effect.map(cluster, redacted(collectors, "withoutClientIds"))
          : whole
      const clusterOverHttp = (topic?: string) =>
        Effect.map(overHttp, (status) => ({ ...status, ...withAllPartitions(status, state, topic) }))
      return { notReady, degraded, logStopped: readiness.logStopped, report, cluster, clusterOverHttp }
    })
  ).pipe(Layer.provide(GroupWatch.layer), Layer.provide(IndexPages.layer))

/**
 * The collectors are imported together with this module, so an agent starts without an import, also in simulated time.
 * The sections of the overview have nothing to collect.
 */
const COLLECTORS = await Promise.all(
  SECTIONS.flatMap((section) => ("loadCollector" in section ? [section.loadCollector()] : []))
)

type SectionServices = Effect.Services<(typeof COLLECTORS)[number]["section"]["start"]>

const startCollectors = Effect.forEach(
  COLLECTORS,
  ({ section }): Effect.Effect<Collector<object>, never, SectionServices> => section.start
)

const redacted =
  (collectors: ReadonlyArray<Collector<object>>, redaction: "withoutConfigs" | "withoutClientIds") =>
  (status: ClusterStatus): ClusterStatus =>
    Object.assign({}, status, ...collectors.map((collector) => collector[redaction]?.(status)))

const FENCED = "the agent is fenced: it cannot work while other agents can, so its clients are redirected to them"

const fillingText = (bucket: string): string =>
  `bucket ${bucket} is new, came back empty or was replaced: its missing segments are being copied to it`

const refusedText = (why: string): string => `the changed topology file cannot be used: ${why}`
