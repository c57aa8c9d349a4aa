/** The work of `meridian scrub` on an open database and open buckets. The simulation runs it too. */
import { Effect } from "effect"
import { limits } from "#core/model/limits.ts"
import { TokenBucket } from "#core/model/token-bucket.ts"
import { regionOfLocalSet } from "#core/model/topic-placement.ts"
import { type Topology, type TopologyBucketSet } from "#regions/topology/topology.ts"
import { hasClusterIdentity } from "#replication/buckets/bucket-identity.ts"
import { makeCopyEngine, repairBudgetOf } from "#replication/copies/copy-engine.ts"
import { noteClosedThrough } from "#replication/copies/expected.ts"
import {
  findOrphanDeletionRisk,
  type FoundBucket,
  type FullScrub,
  isOwnKey,
  isUnresolved,
  scrubAll
} from "#replication/copies/scrub/full-scrub.ts"
import { isNewestLog } from "#replication/copies/scrub/restore-guard.ts"
import { programLimits } from "../../limits.ts"
import { type CommandFailed, failed } from "../../process/command-failed.ts"
import { explainLog, type OfflineLog } from "../shared/offline-log.ts"
import type { ScrubFlags } from "./flags.ts"
import { type Scrubbed, ScrubFindings } from "./report.ts"

interface ScrubParts {
  readonly flags: Omit<ScrubFlags, "config">
  readonly topology: Pick<Topology, "settings" | "bucketSets">
  readonly sets: ReadonlyArray<TopologyBucketSet>
  readonly log: OfflineLog
  readonly buckets: ReadonlyArray<FoundBucket>
}

export const scrubOpened = Effect.fnUntraced(function* (parts: ScrubParts): Effect.fn.Return<Scrubbed, CommandFailed> {
  const { flags, topology, sets, log } = parts
  const risk = flags.deleteOrphans ? yield* findOrphanDeletionRisk(log.source, parts.buckets) : undefined
  if (risk !== undefined) return yield* failed(`--delete-orphans: ${risk}`)
  const findings = { unresolved: new ScrubFindings(), repaired: new ScrubFindings() }
  const { settings } = topology
  const buckets = parts.buckets.flatMap(({ bucket }) => bucket ?? [])
  const listRates = new Map(
    buckets.map(({ name }) => [name, new TokenBucket(programLimits.scrubListsPerSecondOfCommand)])
  )
  const scrub: FullScrub = {
    source: log.source,
    engine: yield* makeCopyEngine({
      buckets,
      bucketSets: topology.bucketSets,
      // A command does not belong to any region or zone, unless the operator has chosen a region's local set.
      region: regionOfLocalSet(flags.set ?? "") ?? "",
      zone: "",
      readPreference: [],
      store: log.source.store,
      // Every bucket is tried regardless of earlier failures, because the operator wants to know its current state.
      quorum: { mayPut: () => true, tryPut: () => () => {} },
      getTimeoutMs: settings.getTimeoutMs,
      ...repairBudgetOf(settings),
      pauseMaxMs: limits.repairBackoffMs
    }),
    sets,
    repairs: flags.dryRun ? "nothing" : "now",
    deletesOrphansAfterMs: () => (flags.deleteOrphans ? -1 : Infinity),
    isNewest: isNewestLog(log.source.store, buckets),
    deepRate: flags.deep ? new TokenBucket(programLimits.scrubBytesPerSecond) : undefined,
    listRateOf: (bucket) => listRates.get(bucket)!,
    nowMs: log.source.nowMs,
    isOurs: ({ store }) => hasClusterIdentity(store, log.clusterId),
    isOwnKey,
    report: (finding) =>
      Effect.sync(() => (isUnresolved(finding) ? findings.unresolved : findings.repaired).add(finding))
  }
  const report = yield* Effect.mapError(scrubAll(scrub), explainLog)
  if (!flags.dryRun) yield* Effect.mapError(noteClosedThrough(log.source), explainLog)
  return { flags, report, buckets: parts.buckets, findings }
})
