/** Writes the start offsets that offset-rules.ts selects, in both clusters. Each cluster refuses that while the group has members in it. */
import { Effect, Result } from "effect"
import { alterStartOffsets } from "#core/client/admin/share-offsets.ts"
import { type ResetShares, type ShareOffset } from "#core/log/features/shares/format.ts"
import { submitWhile } from "#core/log/submit-while.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { resetShareGroup } from "#core/groups/shares/reset-group.ts"
import { toOutcome } from "#core/groups/shares/share-errors.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure, failureText, requireDone } from "../mirror-error.ts"
import { isSettled, noteWrites, writeOf } from "../offsets/sent-offsets.ts"
import { syncedPlaceOf } from "../offsets/two-way-topics.ts"
import { type ComparedPartition, placeOf, shareOf, storedStartOf } from "./comparison.ts"
import { CONTESTED } from "./group-note.ts"
import { type GroupRound, isFed, isRefusal, refusalText } from "./group-round.ts"
import { type Decision, decideOffsets, type Pending } from "./offset-rules.ts"

export interface Step extends ComparedPartition {
  readonly decision: Decision
}

export interface SyncedOffsets {
  readonly steps: ReadonlyArray<Step>
  /** The steps whose offset the source has stored. A dry run assumes that it would. */
  readonly fed: ReadonlySet<Step>
  /** Why the source has not stored the offsets that were due. */
  readonly unfed: Pending | undefined
}

const DIVERGED = "its start offset is not synced, because the partition has diverged, or may have"
const HAS_MEMBERS: Pending = {
  state: "moved",
  why: "it has members at the source, or their sessions have not expired yet"
}

export const syncOffsets = Effect.fnUntraced(function* (
  round: GroupRound,
  partitions: ReadonlyArray<ComparedPartition>
): Effect.fn.Return<SyncedOffsets, Failure> {
  const steps = partitions.map((each): Step => ({
    ...each,
    decision: each.isDiverged ? { noted: each.noted, risk: DIVERGED } : decideOffsets(each)
  }))
  const due = steps.filter(({ decision, state }) => decision.feed !== undefined && isFed(round, state.topic))
  if (!round.isDryRun) yield* round.note.check()
  const unfed = due.length === 0 ? undefined : yield* feed(round, due)
  const fed = new Set(unfed === undefined ? due : [])
  const copies = round.isDryRun ? [] : steps.filter(({ decision }) => decision.copy !== undefined)
  const copied = new Set(yield* (round.hasMembersHere ? startMissing : reset)(round, copies))
  for (const step of steps) {
    const { state, decision, noted, there } = step
    const isDone = (decision.copy ?? decision.feed) === undefined || copied.has(step) || fed.has(step)
    if (isDone) round.note.setOffsets(state, decision.noted)
    // The source's next offset may come from `latest`, so it must not pass for progress.
    else if (there === "absent" && noted !== undefined) round.note.setOffsets(state, { ...noted, there: undefined })
  }
  return { steps, fed, unfed }
})

const feed = Effect.fnUntraced(function* (
  round: GroupRound,
  steps: ReadonlyArray<Step>
): Effect.fn.Return<Pending | undefined, Failure> {
  if (round.hasMembersThere) return HAS_MEMBERS
  if (round.isDryRun) return undefined
  const { log, source, groupId, entropy } = round
  const writeId = entropy.uuid()
  const writes = steps.map(({ state, decision }) => writeOf(placeOf(round, state), decision.feed!, writeId))
  yield* noteWrites(round, "sending", writes)
  const offsets = steps.map(({ state, decision }) => ({ ...syncedPlaceOf(log.state, state), offset: decision.feed! }))
  let mayBeDelayed = false
  const request = { groupId, timeoutMs: mirrorLimits.mirrorRequestMs, onFailedRequest: () => (mayBeDelayed = true) }
  const result = yield* Effect.result(alterStartOffsets(source, request, offsets))
  if (Result.isFailure(result)) return pendingOf(result.failure)
  const isStored = result.success === "stored"
  // Another agent may have read a delayed write too, and would take it for a reset once it is no longer listed.
  if (isStored && steps.some(({ decision }) => decision.isCorrection)) yield* round.note.claim()
  if (!mayBeDelayed) yield* noteWrites(round, isStored ? "stored" : "ended", writes)
  return isStored ? undefined : HAS_MEMBERS
})

const pendingOf = (failure: Failure): Pending => ({
  state: "failed",
  why: isRefusal(failure) ? `its start offsets are not fed: ${refusalText(failure, "Read")}` : failureText(failure)
})

/** Ends the listed writes that the source can no longer store, unless one of them still needed a correction. */
export const endWrites = (round: GroupRound, { steps }: SyncedOffsets): Effect.Effect<void, Failure> => {
  const harmless = steps.flatMap(({ state, there, decision, isDiverged }) => {
    if (there === "unset" || isDiverged) return []
    const doubtfulOffset = there !== "absent" && decision.isCorrection === true ? there.offset : undefined
    const writes = round.log.state.offsetWrites.at(placeOf(round, state))
    return writes.filter((write) => write.sourceOffset !== doubtfulOffset && isSettled(write, round))
  })
  return noteWrites(round, "ended", harmless)
}

const copyOf = ({ state: { topic, partition }, decision }: Step): ShareOffset => ({
  topicId: topic.topicId,
  partition,
  offset: decision.copy!
})

/** Returns the steps that have taken effect. */
type Copy = (round: GroupRound, steps: ReadonlyArray<Step>) => Effect.Effect<ReadonlyArray<Step>, Failure>

const reset: Copy = Effect.fnUntraced(function* ({ log, groupId, epoch, note }, steps) {
  if (steps.length === 0) return []
  yield* note.claim()
  const submit = (command: ResetShares) =>
    Effect.map(
      submitWhile(log, note.isCurrent, { ...command, groupEpoch: epoch }),
      (verdict) => verdict ?? { result: "not-empty" as const }
    )
  const outcome = yield* resetShareGroup({ state: log.state, submit }, groupId, { offsets: steps.map(copyOf) })
  yield* outcome.errorCode === errorCodes.NON_EMPTY_GROUP ? Effect.fail(CONTESTED) : requireDone(outcome)
  return steps
})

/** A group with members can still get the start offsets of the partitions from which they have not fetched. */
const startMissing: Copy = Effect.fnUntraced(function* (round, steps) {
  const { log, groupId } = round
  const missing = steps.filter(({ here }) => here === undefined)
  if (missing.length === 0) return []
  yield* requireDone(yield* toOutcome(log.submit({ kind: "start-shares", groupId, offsets: missing.map(copyOf) })))
  return missing.filter(({ state, decision }) => {
    const share = shareOf(round, state)
    return share !== undefined && storedStartOf(share) >= decision.copy!
  })
})
