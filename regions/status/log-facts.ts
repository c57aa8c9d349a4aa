/** The topics, drained regions and quorum members in the log state [pure]. Every agent knows them without a request to another agent. */
import { type LogState } from "#core/log/state/log-state.ts"
import { unconfirmedMirrorOf } from "#core/log/features/ownership/topic-ownership.ts"
import { isInternalTopic } from "#core/model/internal-topics.ts"
import { type BucketMembers, bucketMembersOf } from "#regions/bucket-members.ts"
import { drainedRegions } from "#regions/drained-regions.ts"
import { isInline, placementOf, placementText } from "#core/model/topic-placement.ts"

export interface LogFacts {
  /** The drained regions. */
  readonly drained: ReadonlySet<string>
  /** The buckets that are members of the quorum. The map is empty if the log does not list them yet. */
  readonly members: BucketMembers
  readonly topics: ReadonlyArray<TopicFacts>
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

/** The number of partitions or committed offsets after which the status yields. They take a few milliseconds. */
export const SLICE = 20_000

/** Works in slices (core/runtime/slices.ts), because a cluster may have very many partitions. */
export function* logFacts(state: Pick<LogState, "topics" | "configsOf">): Generator<void, LogFacts> {
  const topics: Array<TopicFacts> = []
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
  return { topics, drained: drainedRegions(state), members: bucketMembersOf(state) }
}
