/** Creates the services of an agent that handlers use (`AgentServices` in handler.ts). */
import { Clock, Effect } from "effect"
import { type Settings } from "#core/config/settings.ts"
import { GroupCoordinator } from "#core/groups/coordinator/group-coordinator.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { LogCheck } from "#core/log/log-check.ts"
import { ArchiveWaits } from "#core/ports/archive-waits.ts"
import { LeaderPolicy } from "#core/ports/leader-policy.ts"
import { ClusterView } from "#core/ports/cluster-view.ts"
import { Entropy } from "#core/ports/entropy.ts"
import { WriteHold } from "#core/ports/write-hold.ts"
import { makeRequestTelemetry } from "#core/server/request-telemetry.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { clientBarrier, RedirectedMembers } from "./redirect-clients.ts"
import { ClientTable } from "./client-table.ts"
import { makeApplicationDrill } from "./drill/application-drill.ts"
import { type Handler, implement, makeHandlerLookup } from "../server/cluster-commands.ts"
import { auditDirectChanges } from "../security/requests/direct-change-audit.ts"
import { followAborts } from "./late-requests/recent-aborts.ts"
import { IsCutOff } from "../security/requests/cut-off.ts"
import { AclsCommand } from "../security/requests/denials-request.ts"
import { userHandlers } from "../security/requests/users-command.ts"
import { MetadataCache } from "./metadata-cache.ts"
import { FetchResponseBudget } from "#core/fetch/response-budget.ts"
import { Budget } from "#core/model/budget.ts"
import { FetchSessions } from "#core/fetch/fetch-sessions.ts"
import { NameGuard } from "./topics/name-guard.ts"
import { IndexPages } from "#core/fetch/index-pages.ts"
import { PartitionWatches } from "#core/fetch/partition-watches.ts"
import { makeProducerIds } from "#core/produce/producer-ids.ts"
import { ProducerSpreading, type SpreadingOptions } from "#core/produce/producer-spreading.ts"
import { ProducerWindows } from "#core/server/producer-window.ts"
import { makeProducerAdmission } from "#core/produce/admission/producer-admission.ts"
import { RefusalLog } from "#core/server/refusal-log.ts"
import { makeRequestQuotas } from "./quotas/request-quotas.ts"
import { RunReader } from "#core/fetch/run-reader.ts"
import { SegmentBuffer } from "#core/produce/segment-buffer.ts"
import { observedTraffic } from "./topic-traffic.ts"
import { Authorization } from "#core/security/authorization/authorization.ts"
import { type AgentGroup } from "#core/model/agent-group.ts"
import { trackLimit } from "#core/telemetry/limit-usage.ts"
import { type InlineCheck } from "#core/produce/inline/inline-conditions.ts"
import { makeShareSessions, type ShareSessions } from "#core/groups/shares/share-sessions.ts"
import { SegmentStore } from "#core/ports/segment-store.ts"
import { DatabaseOutage } from "#core/ports/database-outage.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { type PlacementCheck } from "#core/model/topic-placement.ts"
import { ACKNOWLEDGEMENT_NAMES, EXPIRY_REASONS } from "#core/groups/shares/acknowledgements.ts"

export interface ServiceOptions {
  readonly settings: Settings
  readonly checkPlacement: PlacementCheck
  readonly checkInline: InlineCheck
  /** Returns the handlers of further cluster commands, or the reason why they are not running. */
  readonly commandHandlers?: () => OrProblem<ReadonlyArray<Handler>>
  /** Undefined for a production agent. */
  readonly agentGroup?: AgentGroup | undefined
}

export const makeServices = Effect.fnUntraced(function* (
  options: ServiceOptions,
  hasRoom: SpreadingOptions["hasRoom"]
) {
  const { settings } = options
  const [log, cluster, metrics] = [yield* CommitLog, yield* ClusterView, yield* Metrics]
  const [clock, entropy] = [yield* Clock.Clock, yield* Entropy]
  const nowMs = (): number => monotonicMsOf(clock)
  const fetchBudget = new Budget(settings.fetchBytesInFlight)
  const fetchSessions = new FetchSessions({
    slots: settings.fetchSessionSlots,
    watches: new PartitionWatches(log),
    nowMs,
    randomId: () => Number.parseInt(entropy.uuid().slice(0, 8), 16) & 0x7fffffff
  })
  yield* observeFetches(fetchBudget, fetchSessions)
  const shares = yield* Effect.tap(makeShareSessions(log, cluster.region), observeShares)
  const { authorizer, denials } = yield* Authorization
  yield* auditDirectChanges(log)
  const traffic = yield* observedTraffic(log, metrics)
  const clients = new ClientTable(cluster.clientRegionAt, (yield* LeaderPolicy).hasZone)
  const drill = yield* makeApplicationDrill({ log, cluster, clients, settings })
  const securityHandlers = [...userHandlers(log, entropy), ...implement(AclsCommand, { denials: () => denials })]
  return {
    log: { ...log, barrier: clientBarrier(log.barrier, cluster, yield* DatabaseOutage) },
    archive: yield* ArchiveWaits,
    writeHold: yield* WriteHold,
    /** See core/security/requests/cut-off.ts. */
    isCutOff: yield* IsCutOff,
    cluster,
    coordinator: yield* GroupCoordinator,
    buffer: yield* SegmentBuffer,
    runs: yield* RunReader,
    segments: yield* SegmentStore,
    pages: yield* IndexPages,
    producerIds: yield* makeProducerIds(log),
    producerAdmission: yield* makeProducerAdmission(log, metrics),
    producerWindows: new ProducerWindows(),
    spreading: new ProducerSpreading({ settings, cluster, hasRoom, counters: metrics.counters, nowMs }),
    fetchSessions,
    shares,
    metadataCache: new MetadataCache(),
    entropy,
    quotas: yield* makeRequestQuotas(log, clock),
    telemetry: yield* makeRequestTelemetry(log.state),
    refusals: new RefusalLog(clock),
    redirectedMembers: new RedirectedMembers(),
    recentAborts: yield* followAborts(log),
    /** See `LogCheck`. */
    lastOutageMs: (yield* LogCheck).lastOutageMs,
    clock,
    settings,
    /** The memory budget for fetch responses that have not been sent yet. */
    fetchBudget,
    /** The half of `fetchBudget` that is for responses. The other half is for segment blocks that are being read. */
    responseBudget: new FetchResponseBudget(settings.fetchBytesInFlight / 2),
    metrics,
    traffic,
    clients,
    drill,
    /** Undefined with `acl.mode: off`. Handlers use the `Access` of their request instead of this field. */
    authorizer,
    checkPlacement: options.checkPlacement,
    checkName: yield* NameGuard,
    checkInline: options.checkInline,
    agentGroup: options.agentGroup,
    findHandler: makeHandlerLookup(securityHandlers, options.commandHandlers)
  }
})

const observeFetches = Effect.fnUntraced(function* (budget: Budget, sessions: FetchSessions) {
  const { observe } = yield* Metrics
  yield* observe("meridian_fetch_bytes_in_flight", () => [{ value: budget.held }])
  yield* trackLimit("fetch_memory", () => budget.usage)
  yield* observe("meridian_fetch_sessions", () => [{ value: sessions.count }])
  yield* observe("meridian_fetch_session_partitions", () => [{ value: sessions.partitionCount }])
  yield* observe("meridian_fetch_sessions_evicted", () => [{ value: sessions.evictedCount }])
})

/** Publishes the counters of an agent's share sessions as metrics, and reports the usage of their limits. */
const observeShares = Effect.fnUntraced(function* (shares: ShareSessions) {
  const { observe } = yield* Metrics
  const { records } = shares.telemetry
  yield* observe("meridian_share_sessions", () => [{ value: shares.size }])
  yield* observe("meridian_share_delivered_records", () => [{ value: records.delivered }])
  yield* observe("meridian_share_redelivered_records", () => [{ value: records.redelivered }])
  yield* observe("meridian_share_acknowledged_records", () =>
    ACKNOWLEDGEMENT_NAMES.map((type) => ({ value: records[type], attributes: { type } }))
  )
  yield* observe("meridian_share_expired_records", () =>
    EXPIRY_REASONS.map((reason) => ({ value: records[reason], attributes: { reason } }))
  )
  yield* observe("meridian_share_discarded_records", () => [{ value: records.discarded }])
  yield* trackLimit("share_sessions", () => shares.usage)
})
