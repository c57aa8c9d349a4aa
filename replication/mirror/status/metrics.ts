/** Publishes metrics about the mirrors that this agent works on. */
import { Effect, Record } from "effect"
import { Metrics } from "#core/telemetry/metrics.ts"
import { mirrorLimits } from "../limits.ts"
import { type ControlReport, type Lag, type MirrorReport } from "./mirror-report.ts"
import { missedOf } from "../mirrors-in-log.ts"
import { Mirrors } from "../mirrors.ts"
import { sumsOf } from "../copy/missed-offsets.ts"
import { sumOfLags } from "./partition-lag.ts"
import { buildFeedStatus, type FedPartitionStatus } from "../reverse/feed-status.ts"
import { STOP_KINDS } from "#core/log/features/feeds/feed-progress.ts"
import { type Observation } from "#core/telemetry/metrics/metric-spec.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"

type Observations = ReadonlyArray<Observation>

export const observeMirrors = Effect.gen(function* () {
  const { observe } = yield* Metrics
  const { reports, services } = yield* Mirrors
  const { log } = services
  const each = (read: (report: MirrorReport) => Observations) => (): Observations =>
    reports().flatMap((report) =>
      read(report).map(({ value, attributes }) => ({ value, attributes: { mirror: report.mirror, ...attributes } }))
    )
  const controlled = (read: (control: ControlReport, mirror: string) => Observations) =>
    each(({ control, mirror }) => (control === undefined ? [] : read(control, mirror)))
  const missed = (kind: "lost" | "expired") =>
    controlled((_, mirror) => [{ value: sumsOf(missedOf(log.state, mirror))[kind] }])
  const fed = (read: (partitions: FedPartitions) => Observations) =>
    each((report) => {
      if (report.feed === undefined) return []
      const topics = buildFeedStatus(log.state, report.mirror, new Map([["", report]]))
      const all = topics.flatMap(({ topic, partitions }) => partitions.map((one) => ({ topic, ...one })))
      return read(all.filter(({ agent }) => agent !== undefined))
    })
  const readers = {
    meridian_mirror_lag_records: each(lagIn("records")),
    meridian_mirror_lag_bytes: each(lagIn("bytes")),
    meridian_mirror_lag_seconds: each(lagIn("seconds")),
    meridian_mirror_unknown_lag_partitions: each(unknownLags),
    meridian_mirror_source_contact_age_seconds: each((report) => contactAge(report, log.databaseMs())),
    meridian_mirror_copied_bytes: each(({ bytesCopied }) => [{ value: bytesCopied }]),
    meridian_mirror_forwarded_records: each(forwardedIn("records")),
    meridian_mirror_forwarded_bytes: each(forwardedIn("bytes")),
    meridian_mirror_forward_failed_batches: each(forwardedIn("failedBatches")),
    meridian_mirror_lost_records: missed("lost"),
    meridian_mirror_expired_records: missed("expired"),
    meridian_mirror_groups: controlled(({ groups }) => groupStates(groups)),
    meridian_mirror_fed_groups: controlled(({ fedGroups = [] }) => groupStates(fedGroups)),
    meridian_mirror_group_sync_age_seconds: controlled((control) => syncAges(control, log.databaseMs())),
    meridian_mirror_late_records: controlled(({ lateWrites }) => [
      { value: sumOf(lateWrites, (late) => late.records) }
    ]),
    meridian_mirror_feed_lag_records: fed(byTopic((total, { lagRecords }) => total + lagRecords)),
    meridian_mirror_feed_lag_seconds: fed(byTopic((most, { lagSeconds = 0 }) => Math.max(most, lagSeconds))),
    meridian_mirror_feed_stopped_partitions: fed(stoppedFeeds),
    meridian_mirror_fed_bytes: each(({ feed }) => (feed === undefined ? [] : [{ value: feed.bytesFed }])),
    meridian_mirror_troubles: each(problemCount)
  }
  for (const [name, read] of Record.toEntries(readers)) yield* observe(name, read)
})

/**
 * A partition whose lag is unknown has no series. With more than `mirrorSeriesMax` partitions, the metric has a single
 * series for the total, which is omitted if any partition's lag is unknown.
 */
const lagIn =
  (field: keyof Lag) =>
  ({ partitions }: MirrorReport): Observations => {
    if (partitions.length <= mirrorLimits.mirrorSeriesMax) {
      return partitions.flatMap(({ topic, partition, lag }) =>
        lag === undefined ? [] : [{ value: lag[field], attributes: { topic, partition: String(partition) } }]
      )
    }
    const lags = partitions.flatMap(({ lag }) => lag ?? [])
    return lags.length < partitions.length ? [] : [{ value: sumOfLags(lags)[field] }]
  }

const forwardedIn =
  (field: "records" | "bytes" | "failedBatches") =>
  ({ forwarded }: MirrorReport): Observations =>
    forwarded === undefined ? [] : [{ value: forwarded[field] }]

const unknownLags = ({ partitions }: MirrorReport): Observations => [
  { value: partitions.filter(({ lag }) => lag === undefined).length }
]

const contactAge = ({ partitions }: MirrorReport, nowMs: number): Observations => {
  const contacts = partitions.map(({ lastContactAtMs }) => lastContactAtMs ?? -Infinity)
  const ageMs = nowMs - contacts.reduce((left, right) => Math.min(left, right), Infinity)
  return Number.isFinite(ageMs) ? [{ value: Math.max(0, ageMs) / 1_000 }] : []
}

const groupStates = (groups: ControlReport["groups"]): Observations =>
  [...Map.groupBy(groups, ({ state }) => state)].map(([state, { length }]) => ({
    value: length,
    attributes: { state }
  }))

/** Returns the time since each group's last sync, for the `mirrorSeriesMax` groups whose last sync is oldest. */
const syncAges = ({ groups }: ControlReport, nowMs: number): Observations =>
  groups
    .flatMap(({ group, state, syncedAtMs }) =>
      syncedAtMs === undefined || state === "moved"
        ? []
        : [{ value: Math.max(0, nowMs - syncedAtMs) / 1_000, attributes: { group } }]
    )
    .toSorted((left, right) => right.value - left.value)
    .slice(0, mirrorLimits.mirrorSeriesMax)

type FedPartitions = ReadonlyArray<FedPartitionStatus & { readonly topic: string }>

const byTopic =
  (add: (total: number, partition: FedPartitionStatus) => number) =>
  (partitions: FedPartitions): Observations =>
    Array.from(
      Map.groupBy(partitions, ({ topic }) => topic),
      ([topic, some]) => ({ value: some.reduce(add, 0), attributes: { topic } })
    ).slice(0, mirrorLimits.mirrorSeriesMax)

const stoppedFeeds = (partitions: FedPartitions): Observations =>
  STOP_KINDS.map((reason) => ({
    value: partitions.filter(({ stop }) => stop === reason).length,
    attributes: { reason }
  }))

const problemCount = ({ problem, partitions, control, feed, forwarded }: MirrorReport): Observations => {
  const failures = feed?.partitions.map(({ failure }) => failure) ?? []
  const own = [...failures, problem, forwarded?.problem, ...partitions.map(({ trouble }) => trouble)]
  const failed = [...(control?.groups ?? []), ...(control?.fedGroups ?? [])].filter(({ state }) => state === "failed")
  return [{ value: own.filter((why) => why !== undefined).length + failed.length + (control?.troubles.length ?? 0) }]
}
