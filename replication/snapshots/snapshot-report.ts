/** The JSON in which the cluster command `snapshot` describes snapshots [pure]. Users' scripts depend on its fields. */
import { type LogState } from "#core/log/state/log-state.ts"
import { partitionCountOf, type Snapshot } from "#core/log/features/snapshots/snapshots.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { isoTime } from "#core/model/text/formatting.ts"

interface SnapshotHead {
  readonly name: string
  readonly takenAt: string
  readonly expiresAt: string
}

export interface SnapshotSummary extends SnapshotHead {
  readonly topics: ReadonlyArray<string>
  readonly partitionCount: number
}

export interface SnapshotRanges extends SnapshotHead {
  readonly topics: ReadonlyArray<TopicRanges>
}

export interface TopicRanges {
  readonly topic: string
  /**
   * Whether the topic was a mirror topic when the snapshot was taken, or is one now. A mirror copies each partition on
   * its own, so the ranges may cut the source's transactions.
   */
  readonly isMirror: boolean
  /** `endOffset` is the offset after the last record. */
  readonly partitions: ReadonlyArray<{
    readonly partition: number
    readonly startOffset: number
    readonly endOffset: number
  }>
}

const headOf = ({ name, takenAtMs, expiresAtMs }: Snapshot): SnapshotHead => ({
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
