/**
 * Commits the segments of one producer lane on a stream of their own, possibly before they have a quorum.
 *
 * The sequencer holds an early command, and everything behind it on its stream (sequencer/held-commands.ts). These
 * commands therefore do not share the stream of `CommitLog.submit`. They are decided in call order, but in no
 * particular order relative to the agent's other commands.
 */
import { Context, Effect } from "effect"
import { type Uuid } from "#core/model/uuid.ts"
import { type CommitLogError } from "./commit-log.ts"
import { assertCommand, type ResultOf } from "./format/command.ts"
import { effectOf, type Submitter } from "./sequencer/submitter.ts"
import { type CommitSegment } from "./features/segments/format.ts"

/** The quorum that a segment has not reached yet. */
export interface PendingQuorum {
  /** The session of the agent that is writing the missing copy. */
  readonly writer: Uuid
  /** Returns the buckets of the quorum once this agent knows of it, or undefined if the write has failed. */
  readonly reached: Effect.Effect<ReadonlyArray<string> | undefined>
}

export class SegmentCommits extends Context.Service<
  SegmentCommits,
  {
    /**
     * Works like `CommitLog.submit`. If the quorum is pending, the command is sent early, provided that the writer of
     * the missing copy is the sequencer. If the quorum is not reached, this commit and all later outstanding ones fail.
     */
    readonly submit: (
      command: CommitSegment,
      quorum?: PendingQuorum
    ) => Effect.Effect<ResultOf<CommitSegment>, CommitLogError>
  }
>()("meridian/core/log/SegmentCommits") {}

export const makeSegmentCommits = (submitter: Submitter): SegmentCommits["Service"] => ({
  submit: (command, quorum) => {
    const submitted = Effect.callback<ResultOf<CommitSegment>, CommitLogError>((resume) => {
      assertCommand(command)
      return Effect.sync(submitter.submit(command, (outcome) => resume(effectOf(outcome)), quorum?.writer))
    })
    if (quorum === undefined) return submitted
    const settled = Effect.map(quorum.reached, (ackedBuckets) => submitter.settleQuorum(command, ackedBuckets))
    return Effect.raceFirst(submitted, Effect.andThen(settled, Effect.never))
  }
})
