/**
 * The commit of a segment [pure]. This is the cluster's hottest serial code, so its codecs are written by hand.
 * segment-rules.ts decides the command.
 */
import { type Applying, type LogFeature, type Sent, type SharedOverlay, type SharedState } from "../feature.ts"
import { type InlineIdentity } from "../inline/inline-id.ts"
import { noteUseOf } from "../placement/topic-moves.ts"
import { stringBytesMax } from "#core/log/format/checks.ts"
import { text } from "#core/log/format/field.ts"
import { FEATURE_LEVELS } from "#core/log/format/format-level.ts"
import { type SegmentRef } from "#core/log/format/run-ref.ts"
import { type CommittedRun } from "#core/log/format/run.ts"
import { type PartitionLog } from "#core/log/state/partition-log.ts"
import { assert } from "#core/model/assert.ts"
import { Tally } from "#core/model/collections/tally.ts"
import { limits } from "#core/model/limits.ts"
import {
  type CommitSegment,
  type CommitSegmentResult,
  CommitsOverlay,
  type SegmentCommitted,
  segmentRefOf
} from "./format.ts"
import { commitResult } from "./run-results.ts"
import { addressBytesMax, assertRuns, assertSegment, checkCommit, runsBytesMax } from "./segment-check.ts"
import { commitSegment, isCommitPipelined } from "./segment-rules.ts"
import { readCommit, readCommitted, writeCommit, writeCommitted } from "./segment-bytes.ts"
import { expirationMsOf } from "../producers/producers.ts"

const levelOfRun = ({ batches, copied, excluded, carriedSequences }: CommittedRun): number => {
  if (carriedSequences !== undefined) return FEATURE_LEVELS.switchedProducers
  if (copied?.forwarded?.some(({ owner }) => owner !== undefined)) return FEATURE_LEVELS.switchedProducers
  if (excluded.some(({ result }) => result === "unverifiable")) return FEATURE_LEVELS.switchedProducers
  if (excluded.some(({ result }) => result === "originalAtRisk")) return FEATURE_LEVELS.lostCopies
  if (copied?.forwarded !== undefined) return FEATURE_LEVELS.sourceWrites
  let level = copied === undefined ? 1 : FEATURE_LEVELS.mirrors
  for (const { owner, transaction } of batches) {
    if (transaction !== undefined) return FEATURE_LEVELS.transactions
    if (owner !== undefined) level = Math.max(level, FEATURE_LEVELS.security)
  }
  for (const { result } of excluded) {
    if (result === "notInTransaction") return FEATURE_LEVELS.transactions
    if (result === "mirrored" || result === "notNext") level = Math.max(level, FEATURE_LEVELS.mirrors)
  }
  return level
}

/** Appends the accepted runs to their partitions. */
export const commitRuns = (
  state: SharedState,
  segment: SegmentRef,
  runs: ReadonlyArray<CommittedRun>,
  grown: Array<PartitionLog>
): void => {
  state.passTime(segment.appendTimeMs)
  const at = {
    segment,
    formatLevel: state.formatLevel,
    producerTimeMs: state.producerTimeMs,
    expirationMs: expirationMsOf(state),
    issuer: state,
    totals: state.producersByOwner
  }
  const moment = { seq: state.seq, atMs: segment.appendTimeMs }
  for (const run of runs) {
    const live = state.topicById(run.topicId)?.partitions[run.partition]
    if (run.baseOffset < 0) {
      for (const excludedAt of run.excluded.keys()) live?.noteExcluded(run, excludedAt, at)
      continue
    }
    if (live !== undefined && live.lastSeq !== state.seq) grown.push(live)
    // A deleted topic still receives transaction markers, but its producers are not counted.
    const partition = live ?? state.keptTopics.get(run.topicId)!.topic.partitions[run.partition]!
    partition.commitRun(run, live === undefined ? { ...at, totals: new Tally() } : at)
    state.residentRuns += 1
    state.transactions.noteRun(run, moment)
    state.moves.noteCommitted(partition, run, segment)
  }
}

/** Lets a retry of the commit get its original result. */
export const rememberCommit = (state: SharedState, commit: InlineIdentity, { row, index }: Applying): void =>
  state.segments.add(commit, { seq: row.seq, effectIndex: index, entry: row.entry })

export const SEGMENTS: LogFeature<{
  commands: Sent<CommitSegment, CommitSegmentResult>
  effects: SegmentCommitted
  overlay: Pick<SharedOverlay, "commits">
}> = {
  commands: {
    "commit-segment": {
      number: 1,
      fields: { write: writeCommit, read: readCommit },
      extension: { number: 43, name: "atRiskIn", field: text("segment's region") },
      result: commitResult,
      check: (command) => {
        assertSegment(command)
        assertRuns(command.runs)
      },
      bytesMax: (command) => {
        const { atRiskIn, runs } = command
        const addressBytes = addressBytesMax(command)
        return (
          addressBytes + (atRiskIn === undefined ? 0 : addressBytes + stringBytesMax(atRiskIn)) + runsBytesMax(runs)
        )
      },
      isPipelined: isCommitPipelined,
      decide: commitSegment
    }
  },
  effects: {
    "segment-committed": {
      number: 6,
      level: ({ runs }) => runs.reduce((level, run) => Math.max(level, levelOfRun(run)), 1),
      fields: { write: writeCommitted, read: readCommitted },
      check: (overlay, effect) => {
        assert(effect.blockOffsets.length <= limits.segmentBlocksMax, `too many blocks: ${effect.blockOffsets.length}`)
        checkCommit(overlay, effect)
      },
      apply: (state, effect, at) => {
        noteUseOf(state, effect.bucketSet)
        commitRuns(state, segmentRefOf(effect, state.seq), effect.runs, at.grown)
        rememberCommit(state, effect, at)
      }
    }
  },
  createOverlay: ({ segments }) => ({ commits: new CommitsOverlay(segments) })
}
