/** Describes snapshots for the results of the cluster command `snapshot` [pure]. */
import { type LogState } from "#core/log/state/log-state.ts"
import { partitionCountOf, type Snapshot } from "#core/log/features/snapshots/snapshots.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { isoTime } from "#core/model/text/formatting.ts"
import { type SnapshotRanges, type SnapshotSummary } from "./snapshot-requests.ts"

const headOf = ({ name, takenAtMs, expiresAtMs }: Snapshot) => ({
  name,
  takenAt: isoTime(takenAtMs),
  expiresAt: isoTime(expiresAtMs)
})

export const summaryOf = (state: LogState, snapshot: Snapshot): SnapshotSummary => ({
  ...headOf(snapshot),
  topics: snapshot.topics.map(({ topicId }) => state.topicById(topicId)!.name),
  partitionCount: partitionCountOf(snapshot)
})

export const rangesOf = (state: LogState, snapshot: Snapshot): SnapshotRanges => ({
  ...headOf(snapshot),
  topics: snapshot.topics.map(({ topicId, startOffsets, endOffsets }) => {
    const { name, configs } = state.topicById(topicId)!
    const partitions = endOffsets.map((endOffset, partition) => ({
      partition,
      startOffset: startOffsets[partition]!,
      endOffset
    }))
    // A snapshot from before format level 6 does not list its mirror topics.
    const isMirror = snapshot.mirrorTopicIds?.includes(topicId) === true || isMirrored({ configs })
    return { topic: name, isMirror, partitions }
  })
})
