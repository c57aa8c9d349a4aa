/** The topics and groups in the log state [pure]. Every agent knows them without a request to another agent. */
import { type GroupOffsets } from "#core/log/features/groups/group-offsets.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { unconfirmedMirrorOf } from "#core/log/features/ownership/topic-ownership.ts"
import { isInternalTopic } from "#core/model/internal-topics.ts"
import { type BucketMembers, bucketMembersOf } from "#regions/bucket-members.ts"
import { drainedRegions } from "#regions/drained-regions.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { type PartitionLags } from "#replication/status/cluster-status.ts"
import { statusLimits } from "./limits.ts"
import { partitionLags, partitionShare } from "#replication/status/sections/groups/collect.ts"
import { lagOf } from "#core/coordinator/group-lag.ts"
import { isInline, placementOf, placementText } from "#core/model/topic-placement.ts"

export interface LogFacts {
  /** The drained regions. */
  readonly drained: ReadonlySet<string>
  /** The buckets that are members of the quorum. The map is empty if the log does not list them yet. */
  readonly members: BucketMembers
  readonly topics: ReadonlyArray<TopicFacts>
  readonly groups: ReadonlyArray<GroupFacts>
}

export interface TopicFacts {
  readonly name: string
  readonly partitions: number
  readonly records: number
  readonly placement?: string
  readonly isInline?: boolean
  /** The topic's mirror, if a recovery holds the topic until an operator confirms its owner. */
  readonly unconfirmedMirror?: string | undefined
}

export interface GroupFacts {
  /** The group id, truncated if it is long. */
  readonly name: string
  /** Undefined if the group has no committed offsets. */
  readonly lag: number | undefined
  /** The lag of individual partitions. It is present only for the groups with the most lag. */
  readonly partitions?: PartitionLags
}

/** Orders groups by descending lag, and then by name. */
export const byLag = (left: GroupFacts, right: GroupFacts): number =>
  (right.lag ?? -1) - (left.lag ?? -1) || (left.name < right.name ? -1 : left.name > right.name ? 1 : 0)

/**
 * The number of partitions or committed offsets that are processed before yielding to other work. Processing that many
 * takes a few milliseconds.
 */
const SLICE = 20_000
/** Hashing this many characters of a long name takes about as long as processing one offset. */
const NAME_CHARACTERS_PER_OFFSET = 256

/** Works in slices (core/log/tail/in-slices.ts), because a cluster may have very many partitions. */
export function* logFacts(
  state: Pick<LogState, "topics" | "topicById" | "groups" | "configsOf">
): Generator<void, LogFacts> {
  const topics: Array<TopicFacts> = []
  const groups: Array<GroupFacts & { readonly offsets: GroupOffsets }> = []
  let looked = 0
  for (const { name, partitions, configs } of state.topics()) {
    if (isInternalTopic(name)) continue
    let records = 0
    for (const { highWatermark, logStartOffset } of partitions) records += highWatermark - logStartOffset
    topics.push({
      name,
      partitions: partitions.length,
      records,
      placement: placementText(placementOf(configs)),
      isInline: isInline(configs),
      unconfirmedMirror: unconfirmedMirrorOf({ configs })
    })
    looked += partitions.length
    if (looked < SLICE) continue
    looked = 0
    yield
  }
  for (const { groupId, offsets } of state.groups()) {
    let lag: number | undefined
    offsets.forEach((topicId, partition, offset) => {
      const log = state.topicById(topicId)?.partitions[partition]
      if (log !== undefined) lag = (lag ?? 0) + lagOf(log, offset)
    })
    groups.push({ name: truncate(groupId), lag, offsets })
    looked += offsets.size + Math.ceil(groupId.length / NAME_CHARACTERS_PER_OFFSET)
    if (looked < SLICE) continue
    looked = 0
    yield
  }
  const detailed = yield* withPartitions(state, groups.toSorted(byLag))
  return { topics, groups: detailed, drained: drainedRegions(state), members: bucketMembersOf(state) }
}

/** Adds the lag by partition to the groups that the status lists. `groups` must be ordered by lag. */
function* withPartitions(
  state: Pick<LogState, "topicById">,
  groups: ReadonlyArray<GroupFacts & { readonly offsets: GroupOffsets }>
): Generator<void, ReadonlyArray<GroupFacts>> {
  const facts: Array<GroupFacts> = groups.map(({ name, lag }) => ({ name, lag }))
  const listed = groups.slice(0, statusLimits.statusListedMax).filter(({ lag }) => lag !== undefined)
  let rows = 0
  let looked = 0
  for (const [index, { name, lag, offsets }] of listed.entries()) {
    const partitions = partitionLags(state, offsets, partitionShare(rows, listed.length - index - 1))
    facts[index] = { name, lag, partitions }
    rows += partitions.shown.length
    looked += offsets.size
    if (looked < SLICE) continue
    looked = 0
    yield
  }
  return facts
}
