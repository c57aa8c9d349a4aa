/**
 * Limits merging while a bucket is in a region without agents [pure].
 *
 * Such a bucket receives every merged byte from another region, which would double the cluster's transfer costs. Merging
 * then gets an *allowance*: `merge.transfer.percent` of the rate at which producers write, plus a small floor. A topic
 * is either merged completely or skipped, because a merge that lags would only rewrite records that are about to expire.
 *
 * The allowance is spent in this order:
 * 1. Topics with long retention, if they would keep shared segments for so long that the storage would cost more than
 *    the transfer. These topics are merged even if they exceed the allowance.
 * 2. Topics with the lowest rate per partition, because they have the smallest runs.
 *
 * The choice depends only on the log state and the time, so all agents agree on it, and it survives restarts. Rates are
 * therefore averages over the records that a topic retains. A skipped topic that is chosen later has its whole backlog
 * merged, so topics with similar rates must not take turns. A topic's unmerged share counts against it for that reason.
 */
import { type Settings } from "#core/config/settings.ts"
import { effectiveTopicConfig } from "#core/config/topic-config.ts"
import { type LogState, type TopicState } from "#core/log/state/log-state.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"
import { bucketSetOfTopic, QUORUM_SET } from "#core/model/topic-placement.ts"
import { type AgentRecord } from "#core/ports/metadata-store.ts"
import { isBucketsOnly } from "#regions/topology/agent-regions.ts"
import { type BucketSets, type Topology } from "#regions/topology/topology.ts"
import { membersOf } from "#replication/quorum/expected-buckets.ts"
import { rewriteLimits } from "../limits.ts"
import { isRetainedTooBriefly, unrewrittenBytesOf } from "./merge-backlog.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"

type AllowanceSettings = Pick<Settings, "mergeDelayMs" | "mergeTransferPercent">

export interface TransferTopology extends Pick<Topology, "regions"> {
  readonly buckets: ReadonlyArray<{ readonly name: string; readonly region: string }>
  readonly bucketSets: BucketSets
}

/**
 * Returns the regions that must receive merged segments from other regions. An outage does not add a region to this
 * list, because only regions with `agents: false` count.
 */
export const regionsWithoutAgentsOf = (
  { regions, buckets, bucketSets }: TransferTopology,
  members: ReadonlyArray<Pick<AgentRecord, "region">>
): ReadonlyArray<string> => {
  const set = bucketSets.get(QUORUM_SET)
  const written = buckets.filter(({ name }) => set !== undefined && membersOf(set).includes(name))
  return [...new Set(written.map(({ region }) => region))].filter(
    (name) => isBucketsOnly(regions, name) && !members.some(({ region }) => region === name)
  )
}

/** Returns the bytes per second that merging may write to each region without agents. */
export const allowanceOf = (producedBytesPerSecond: number, { mergeTransferPercent }: AllowanceSettings): number =>
  mergeTransferPercent >= 100
    ? Infinity
    : (producedBytesPerSecond * mergeTransferPercent) / 100 + rewriteLimits.mergeTransferFloorBytesPerSecond

type TopicLoad = ReturnType<typeof loadOf>

/** Returns the topics that would be merged if every bucket had an agent in its region, but exceed the allowance. */
export const topicsOverAllowance = (
  state: LogState,
  nowMs: number,
  settings: AllowanceSettings
): ReadonlySet<TopicState> => {
  if (settings.mergeDelayMs === 0) return new Set()
  // A topic that is pinned to a region is merged within that region.
  const replicated = state.topics().filter(({ configs }) => bucketSetOfTopic(configs) === QUORUM_SET)
  const loads = replicated.map((topic) => loadOf(state, topic, nowMs, settings.mergeDelayMs))
  const byRetention = loads.toSorted((left, right) => right.retentionMs - left.retentionMs)
  const pinning = byRetention.splice(0, countPinning(byRetention))
  const produced = sumOf(loads, ({ bytesPerSecond }) => bytesPerSecond)
  let left = Math.max(0, allowanceOf(produced, settings) - sumOf(pinning, transferOf))
  const skipped = new Set<TopicState>()
  for (const load of byRetention.sort((first, second) => rankOf(first) - rankOf(second))) {
    const transfer = transferOf(load)
    if (transfer * (1 + UNMERGED_MARGIN * load.unmergedShare) <= left) left -= transfer
    else skipped.add(load.topic)
  }
  return skipped
}

/** A topic that is not merged at all needs this much spare room in the allowance, relative to its own transfer. */
const UNMERGED_MARGIN = 0.25

/** A topic that is not merged at all is ranked as if its rate were higher by this multiple. */
const UNMERGED_PENALTY = 15

const rankOf = ({ topic, bytesPerSecond, unmergedShare }: TopicLoad): number =>
  (bytesPerSecond / topic.partitions.length) * (1 + UNMERGED_PENALTY * unmergedShare)

const transferOf = ({ bytesPerSecond, merges }: TopicLoad): number => bytesPerSecond * merges

const loadOf = (state: LogState, topic: TopicState, nowMs: number, delayMs: number) => {
  const config = effectiveTopicConfig(topic.configs, state.configsOf(ALL_BROKERS))
  const retentionMs = config.isDeletedFrom && config.retentionMs >= 0 ? config.retentionMs : Infinity
  const retained = sumOf(topic.partitions, ({ sizeBytes }) => sizeBytes)
  const written = sumOf(topic.partitions, ({ writtenBytes }) => writtenBytes)
  const rateOf = (bytes: number, spanMs: number): number =>
    (1_000 * bytes) / Math.max(spanMs, rewriteLimits.mergeTransferSpanMinMs)
  const ageMs = nowMs - topic.createdAtMs
  // If records are deleted for another reason than their age, the retained bytes understate the rate.
  const hasOtherLimit = config.isDeletedFrom && config.retentionBytes >= 0
  const retainedRate = rateOf(retained, Math.min(ageMs, retentionMs))
  const delaysMs = [delayMs, delayMs * rewriteLimits.mergePeriodDelays]
  return {
    topic,
    retentionMs: Math.min(retentionMs, rewriteLimits.mergePinningHorizonMs),
    bytesPerSecond: Math.max(retainedRate, hasOtherLimit ? rateOf(written, ageMs) : 0),
    /** How often a byte of the topic may be merged: never, once or twice. */
    merges: delaysMs.filter((each) => !isRetainedTooBriefly(retentionMs, each)).length,
    /** The share of the topic's bytes that have never been rewritten, from 0 to 1. */
    unmergedShare: retained === 0 ? 0 : sumOf(topic.partitions, unrewrittenBytesOf) / retained
  }
}

/**
 * Returns how many of the topics with the longest retention should be merged to save money. A segment is stored until
 * its last unmerged record expires, so the first topic that is not merged determines how long all segments stay. Costs
 * are measured in bytes per second, multiplied by the time for which those bytes are stored needlessly.
 */
const countPinning = (byRetention: ReadonlyArray<TopicLoad>): number => {
  const produced = sumOf(byRetention, ({ bytesPerSecond }) => bytesPerSecond)
  // A merged topic's original bytes also stay in the segments, so all bytes are stored for the same time.
  const costOf = (merged: number, segmentsKeptMs: number, ownCopies: number): number =>
    merged * rewriteLimits.mergeTransferAsStorageMs + produced * segmentsKeptMs + ownCopies
  let best = { count: 0, cost: Infinity }
  let [merged, ownCopies] = [0, 0]
  for (const [count, { retentionMs, bytesPerSecond }] of byRetention.entries()) {
    if (bytesPerSecond === 0) continue
    const cost = costOf(merged, retentionMs, ownCopies)
    if (cost < best.cost) best = { count, cost }
    merged += bytesPerSecond
    ownCopies += bytesPerSecond * retentionMs
  }
  return best.count
}
