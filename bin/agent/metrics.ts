/**
 * Publishes the counters of an agent's components as metrics. The callbacks only read numbers, and none of them runs
 * while a record is produced or fetched.
 */
import { Effect, Record } from "effect"
import { failuresOf } from "#backends/object/instrumented.ts"
import { RunReader } from "#core/fetch/run-reader.ts"
import { LAG_METRICS, type LagSeries, lagSeriesOf } from "#core/groups/coordinator/lag-series.ts"
import { ClusterView } from "#core/ports/cluster-view.ts"
import { type ProcessFacts } from "#reports/status/own-report.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { FollowedLog } from "#core/log/tail/followed-log.ts"
import { SequencerView } from "#core/log/sequenced-log.ts"
import { agentGroupOf, isProduction } from "#core/model/agent-profile.ts"
import { Metrics, observeAll } from "#core/telemetry/metrics.ts"
import { drainedRegions } from "#regions/drained-regions.ts"
import { type MoveProgress, MoveStatus } from "#replication/copies/tiering/tiering.ts"
import { QuorumStatus } from "#replication/quorum/quorum.ts"
import { RepairStatus } from "#replication/copies/repair/repairer.ts"
import { BackgroundScrubStatus } from "#replication/copies/scrub/background-scrub.ts"
import { programLimits } from "../limits.ts"
import { type OwnedBucket } from "#replication/buckets/ownership.ts"
import { type InstrumentedMetadata } from "./instrumented-metadata.ts"
import { observeMirrors } from "#replication/mirror/status/metrics.ts"
import { observeSnapshots } from "#replication/snapshots/snapshot-metrics.ts"
import { ArchiveStatus } from "#replication/archive/archiver.ts"
import { observeTransactions } from "#reports/status/sections/transactions/collect.ts"
import { type Observation, byLabel } from "#core/telemetry/metrics/metric-spec.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"

interface AgentParts {
  readonly listener: string
  readonly region: string
  readonly buckets: ReadonlyArray<OwnedBucket>
  readonly metadataCalls: InstrumentedMetadata["calls"]
  readonly database: ProcessFacts["database"]
  readonly notReady: () => ReadonlyArray<string>
  readonly logLinesDropped: () => number
}

/** Registers the metrics until the scope closes. */
export const observeAgent = Effect.fnUntraced(function* (parts: AgentParts) {
  const { state, nowMs } = yield* CommitLog
  const { logClock } = yield* FollowedLog
  const sequencer = yield* SequencerView
  const cluster = yield* ClusterView
  yield* observeAll({
    meridian_ready: () => parts.notReady().length === 0,
    meridian_region_drained: () => drainedRegions(state).has(parts.region),
    meridian_log_lines_dropped: parts.logLinesDropped,
    meridian_log_seq: () => ofShard(state.seq),
    meridian_clock_ahead: () => logClock.wallAheadMs() / 1_000,
    meridian_sequencer_acting: () => ofShard(sequencer.isActing() ? 1 : 0),
    meridian_sequencer_epoch: () => ofShard(sequencer.epoch()),
    meridian_sequencer_waiting: () => ofShard(sequencer.waiting()),
    meridian_index_resident_runs: () => ofShard(sequencer.residentRuns().used),
    meridian_index_resident_runs_max: () => ofShard(sequencer.residentRuns().max),
    meridian_commands_unsettled: () => ofShard(sequencer.unresolved()),
    meridian_topics: () => state.topics().length,
    meridian_partitions: () => sumOf(state.topics(), ({ partitions }) => partitions.length),
    meridian_agents_alive: () => cluster.leaders(parts.listener).length
  })
  yield* observeDatabase(parts)
  // All agents compute the same lag, so only one agent in each region reports it.
  yield* observeLag(() => cluster.leaders(parts.listener)[0]?.agentId === cluster.selfNodeId)
  yield* observeTransactions(yield* CommitLog, sequencer.isActing)
  yield* observeSnapshots(state)
  yield* observeArchive
  yield* observeStores(parts)
  yield* observeMembers
  yield* observeQuorum
  const secondsSince = (atMs: number): number => Math.max(0, nowMs() - atMs) / 1_000
  yield* observeRepair(secondsSince)
  yield* observeScrub(secondsSince)
  yield* observeMoves
  yield* observeReads
  yield* observeMirrors
})

const observeLag = Effect.fnUntraced(function* (isReporting: () => boolean) {
  const { observe } = yield* Metrics
  const { state } = yield* CommitLog
  // The metrics of one scrape share one pass over the groups.
  let last: { readonly seq: number; readonly series: LagSeries } | undefined
  for (const name of LAG_METRICS) {
    yield* observe(name, () => {
      if (!isReporting()) return []
      if (last?.seq !== state.seq)
        last = { seq: state.seq, series: lagSeriesOf(state, programLimits.groupLagSeriesMax) }
      return last.series[name]
    })
  }
})

const observeArchive = Effect.flatMap(ArchiveStatus, ({ progress, baseLagMs }) =>
  observeAll({
    meridian_archive_lag_seconds: () => progress.lagMs / 1_000,
    meridian_archive_base_lag_seconds: () => baseLagMs() / 1_000
  })
)

const observeDatabase = Effect.fnUntraced(function* ({ database, metadataCalls }: AgentParts) {
  const { writeOverdueMs } = yield* PeerDirectory
  yield* observeAll({
    meridian_metadata_survives_region_failure: () => {
      const { survival } = database()
      return survival?.isRegionGoalExpected ? survival.goal === "region" : []
    },
    meridian_metadata_synchronous_standby: () => {
      const { needsStandby, hasStandby } = database()
      return needsStandby === true ? hasStandby === true : []
    },
    meridian_metadata_write_overdue_seconds: () => writeOverdueMs() / 1_000,
    meridian_metadata_calls: () =>
      [...metadataCalls].map(([key, value]) => {
        const [operation, outcome] = key.split(" ") as [string, string]
        return { value, attributes: { operation, outcome } }
      })
  })
})

const observeMembers = Effect.gen(function* () {
  const { self, allMembers } = yield* PeerDirectory
  const { observe } = yield* Metrics
  const agentGroup = agentGroupOf(self)
  if (agentGroup !== undefined) {
    const attributes = { agent_group: agentGroup.name, read_only: String(agentGroup.isReadOnly) }
    yield* observe("meridian_agent_group_info", () => [{ value: 1, attributes }])
  }
  yield* observe("meridian_members", () => {
    const byRegion = Map.groupBy(allMembers().filter(isProduction), ({ region }) => region)
    return [...byRegion].map(([region, { length }]) => ({ value: length, attributes: { member_region: region } }))
  })
})

const ofShard = (value: number): ReadonlyArray<Observation> => byLabel("shard", { 0: value })

const ofBucket = (bucket: string, value: number): Observation => ({ value, attributes: { bucket } })

const ofBuckets = <Values>(
  buckets: Readonly<Record<string, Values>>,
  valueOf: (values: Values, bucket: string) => number
): ReadonlyArray<Observation> => byLabel("bucket", Record.map(buckets, valueOf))

/**
 * Makes one observation for each bucket and counter. `fields` maps each value of the label `attribute` to the field
 * that holds its counter.
 */
const ofFields =
  <Field extends string>(
    buckets: Readonly<Record<string, Readonly<Record<Field, number>>>>,
    attribute: string,
    fields: Readonly<Record<string, Field>>
  ) =>
  (): ReadonlyArray<Observation> =>
    Object.entries(buckets).flatMap(([bucket, values]) =>
      Object.entries(fields).map(([name, field]) => ({
        value: values[field],
        attributes: { bucket, [attribute]: name }
      }))
    )

/** Counts the requests as the object stores received them, including retries. */
const observeStores = Effect.fnUntraced(function* ({ buckets, region }: AgentParts) {
  const operations = buckets.flatMap(({ counters: { bucket, ...byOperation } }) =>
    Object.entries(byOperation).map(([operation, counters]) => ({ attributes: { bucket, operation }, counters }))
  )
  const remote = buckets.filter(({ bucket }) => bucket.region !== region)
  const ofQuorum = Object.values((yield* QuorumStatus).counters.buckets)
  yield* observeAll({
    meridian_bucket_requests: () =>
      operations.map(({ attributes, counters }) => ({ value: counters.requests, attributes })),
    meridian_bucket_bytes: () =>
      operations.map(({ attributes, counters }) => ({ value: counters.bytes, attributes })).filter(isPositive),
    meridian_bucket_refused: () =>
      buckets.map(({ bucket, refusedWhy }) => ofBucket(bucket.name, refusedWhy() === undefined ? 0 : 1)),
    meridian_cross_region_bytes: () =>
      byLabel("operation", {
        put: sumOf(remote, ({ counters }) => counters.put.bytes) + sumOf(ofQuorum, (each) => each.relayedBytesSent),
        get: sumOf(remote, ({ counters }) => counters.get.bytes)
      }),
    meridian_bucket_errors: () =>
      operations.flatMap(({ attributes, counters }) =>
        Object.entries(failuresOf(counters))
          .map(([reason, value]) => ({ value, attributes: { ...attributes, reason } }))
          .filter(isPositive)
      )
  })
})

const isPositive = ({ value }: Observation): boolean => value > 0

/** Counts the outcomes of writes and reads, as recorded by the quorum layer. */
const observeQuorum = Effect.flatMap(QuorumStatus, ({ counters, buckets }) =>
  observeAll({
    meridian_bucket_writes: ofFields(counters.buckets, "outcome", {
      acked: "putAcks",
      late: "putLateAcks",
      failed: "putFailures",
      skipped: "putSkips"
    }),
    meridian_forwarded_put_bytes: ofFields(counters.buckets, "direction", {
      sent: "relayedBytesSent",
      stored: "relayedBytesStored"
    }),
    meridian_bucket_reads: ofFields(counters.buckets, "outcome", {
      ok: "readsOk",
      not_found: "readsNotFound",
      failed: "readsFailed",
      timed_out: "readsTimedOut",
      corrupt: "readsCorrupt",
      overtaken: "readsOvertaken"
    }),
    meridian_bucket_healthy: () => buckets().map(({ name, writes }) => ofBucket(name, writes === "healthy" ? 1 : 0)),
    meridian_missing_copies: () => ofBuckets(counters.buckets, ({ missingCopies }) => missingCopies),
    meridian_missing_copies_waiting: () => counters.missingQueued,
    meridian_missing_copies_dropped: () => counters.missingDropped,
    meridian_late_copy_bytes: () => counters.lateBytes,
    meridian_remote_reads: () => counters.remoteReads,
    meridian_hedged_reads: () => counters.hedgedReads,
    meridian_hedges_won: () => counters.hedgesWon
  })
)

const MOVE_OUTCOMES = {
  copied: "copied",
  found: "found",
  failed: "failed",
  damaged: "damaged",
  no_copy: "noCopy"
} as const
const REPAIR_OUTCOMES = { ...MOVE_OUTCOMES, replaced: "replaced", orphan: "orphans", left: "left" } as const

const observeRepair = Effect.fnUntraced(function* (secondsSince: (atMs: number) => number) {
  const { counters, backlogs } = yield* RepairStatus
  yield* observeAll({
    meridian_repairs: ofFields(counters, "outcome", REPAIR_OUTCOMES),
    meridian_repair_failures: ofFields(counters, "operation", { read: "readFailures", write: "writeFailures" }),
    meridian_repair_bytes: () => ofBuckets(counters, ({ copiedBytes }) => copiedBytes),
    meridian_repair_waiting: () => backlogs().map(({ bucket, rows }) => ofBucket(bucket, rows)),
    meridian_repair_oldest_seconds: () =>
      backlogs().map(({ bucket, oldestMs }) => ofBucket(bucket, oldestMs === undefined ? 0 : secondsSince(oldestMs)))
  })
})

const observeScrub = Effect.fnUntraced(function* (secondsSince: (atMs: number) => number) {
  const { counters, checkedToMs, verifiedAtMs, isFilling } = yield* BackgroundScrubStatus
  yield* observeAll({
    meridian_scrub_objects: () => ofBuckets(counters, ({ objects }) => objects),
    meridian_scrub_bytes: () => ofBuckets(counters, ({ repairedBytes }) => repairedBytes),
    meridian_scrub_verified_bytes: () => ofBuckets(counters, ({ verifiedBytes }) => verifiedBytes),
    meridian_scrub_verified_age_seconds: () =>
      Object.keys(counters).flatMap((bucket) => {
        const atMs = verifiedAtMs(bucket)
        return atMs === undefined ? [] : ofBucket(bucket, secondsSince(atMs))
      }),
    meridian_scrub_findings: ofFields(counters, "kind", {
      missing: "missing",
      damaged: "damaged",
      replaced: "repaired",
      orphan_deleted: "orphansDeleted",
      foreign: "foreign"
    }),
    meridian_bucket_filling: () => ofBuckets(counters, (_, bucket) => (isFilling(bucket) ? 1 : 0)),
    meridian_scrub_behind_seconds: () =>
      ofBuckets(counters, (_, bucket) => {
        const toMs = checkedToMs(bucket) ?? 0
        // The scrub checks only periods whose segment lists are closed. Until the first period is closed, it has nothing
        // to check, so its lag is reported as 0.
        return toMs > 0 ? secondsSince(toMs) : 0
      })
  })
})

/** These metrics have no series unless a bucket set uses tiering. */
const observeMoves = Effect.flatMap(MoveStatus, ({ counters, progress }) => {
  const ofTargets = (value: (of: MoveProgress) => number) =>
    progress().map((of) => ({ value: value(of), attributes: { bucket_set: of.bucketSet, bucket: of.bucket } }))
  return observeAll({
    meridian_moves: ofFields(counters.copied, "outcome", MOVE_OUTCOMES),
    meridian_move_bytes: () => ofBuckets(counters.copied, ({ copiedBytes }) => copiedBytes),
    meridian_move_removed: () => byLabel("bucket", counters.removed),
    meridian_move_lag_seconds: () => ofTargets(({ lagMs }) => lagMs / 1_000),
    meridian_move_stuck: () => ofTargets(({ stuck }) => stuck)
  })
})

export const observeReads = Effect.gen(function* () {
  const { counters, cacheBytes } = yield* RunReader
  const { counters: quorum } = yield* QuorumStatus
  yield* observeAll({
    meridian_cache_hits: () => counters.cache.hits,
    meridian_cache_misses: () => counters.cache.misses,
    meridian_cache_bytes: cacheBytes,
    meridian_corrupt_reads: () => counters.runsCorrupt,
    meridian_blocks_read: () =>
      byLabel("from", { agent: counters.peerReads, bucket: quorum.localReads, remote_bucket: quorum.remoteReads }),
    meridian_block_bytes_read: () =>
      byLabel("from", {
        agent: counters.peerReadBytes - counters.peerReadBytesOtherZone,
        agent_other_zone: counters.peerReadBytesOtherZone,
        bucket: quorum.localReadBytes,
        remote_bucket: quorum.remoteReadBytes
      }),
    meridian_blocks_not_given: () =>
      byLabel("reason", { failed: counters.peerReadsFailed, corrupt: counters.peerReadsCorrupt }),
    meridian_blocks_served: () => {
      const { blocksServed, blocksServedFromCache: cache } = counters
      return byLabel("from", { cache, bucket: blocksServed - cache })
    },
    meridian_block_bytes_served: () => counters.blockBytesServed
  })
})
