/**
 * Runs failover. Every agent watches the sequencer, and takes over if the sequencer is dead or makes no progress. A
 * sequencer hands over if it is stopping, or if another agent ranks better (region-preference.ts). The rules are in
 * failover.ts. This file does the I/O: it pings other agents, waits, and starts
 * epochs.
 *
 * Invariant: a sequencer that cannot append, for whatever reason, stops sending heartbeats and reports in its ping
 * responses that it is not acting, so that it is replaced. If the database rejects its membership renewals, its
 * membership expires, and it is replaced even if it still sends heartbeats.
 */
import { Effect, Exit, Random } from "effect"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { limits } from "#core/model/limits.ts"
import { logLimits } from "#core/log/limits.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { withinStopTime } from "#core/runtime/stop-deadline.ts"
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import { type Broadcaster } from "./broadcaster.ts"
import { isHistoryIntact } from "#core/log/tail/history-guard.ts"
import { type LogMember, LogPeerError, type Pong } from "#core/log/log-peers.ts"
import { type LogTail } from "#core/log/tail/log-tail.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import {
  hasBetterNeighbour,
  LostEpochs,
  type Observation,
  preferredSuccessor,
  type Presence,
  presenceAfter,
  QuietMoment,
  RecentTakeovers,
  retryLater,
  successorOnLeaving,
  type Successors,
  suspect,
  type Suspicion,
  takeoverRankOf
} from "./failover.ts"
import { agentRankOf, maySequence } from "./region-preference.ts"
import { type Submitter, type SubmitterParts } from "./submitter.ts"
import { type EpochHolder } from "#core/log/state/base-state.ts"

const MISSED_PINGS_MAX = 1_024

interface Parts extends SubmitterParts {
  readonly submitter: Submitter
  readonly broadcaster: Broadcaster
  /** Starts the effect in the background. */
  readonly fork: (effect: Effect.Effect<void>) => void
}

interface State extends Parts {
  /**
   * The time at which this agent starts watching the sequencer. Silence is measured from no earlier than this time,
   * because the sequencer sends heartbeats only to agents that it already knows.
   */
  watchingSinceMs: number
  readonly lost: LostEpochs
  readonly takeovers: RecentTakeovers
  readonly quiet: QuietMoment
  /** The time of the last message from this epoch's sequencer. */
  heardAtMs: number
  /** The region of PostgreSQL's primary at that time. */
  heardPrimary: string | undefined
  /** The time at which each agent has missed the ping of a takeover, by session, unless it has responded since. */
  readonly missedPings: BoundedMap<string, number>
  /** The time at which the entry that started the epoch was applied. */
  epochSinceMs: number
  /** The latest sequencer that the agent list has shown. It is still pinged after it has left the list. */
  holderMember: LogMember | undefined
  /** The epoch whose sequencer has reported that it is making no progress. */
  stuckEpoch: number | undefined
  /** The epoch for which this agent last logged that it is the sequencer. */
  loggedEpoch: number | undefined
  /** The session of the agent to which this agent is handing over. */
  successorSession: string | undefined
}

export type FailoverWatch = Readonly<ReturnType<typeof makeFailoverWatch>>

export const makeFailoverWatch = (parts: Parts) => {
  const { tail, peers, clock } = parts
  const nowMs = monotonicMsOf(clock)
  const state: State = {
    ...parts,
    watchingSinceMs: nowMs,
    lost: new LostEpochs(peers),
    takeovers: new RecentTakeovers(peers),
    quiet: new QuietMoment(),
    heardAtMs: Number.NEGATIVE_INFINITY,
    heardPrimary: peers.primaryRegion?.(),
    missedPings: new BoundedMap(MISSED_PINGS_MAX),
    epochSinceMs: nowMs,
    holderMember: undefined,
    stuckEpoch: undefined,
    loggedEpoch: undefined,
    successorSession: undefined
  }
  state.lost.epochBegan(tail.state.holder, nowMs)
  state.takeovers.epochBegan(tail.state.holder, nowMs)
  tail.onEpoch(() => {
    state.epochSinceMs = monotonicMsOf(clock)
    const isMember = state.epochSinceMs < peers.memberUntilMs()
    noteHeard(state, state.epochSinceMs)
    state.watchingSinceMs = state.epochSinceMs + (isMember ? 0 : logLimits.sequencerRejoinMs)
    state.lost.epochBegan(tail.state.holder, state.epochSinceMs)
    state.takeovers.epochBegan(tail.state.holder, state.epochSinceMs, exitedSessionOf(state))
  })
  return {
    /** Records that a message has arrived from the sequencer of the given epoch. */
    heard: (epoch: number): void => {
      if (epoch < tail.state.epoch) return
      noteHeard(state, monotonicMsOf(clock))
      state.watchingSinceMs = Math.min(state.watchingSinceMs, state.heardAtMs)
      state.stuckEpoch = undefined
    },
    /** Builds the response to a ping. */
    pong: (): Pong => ({
      ...logEndOf(tail),
      tailNonce: tail.state.nonce,
      isActing: isProgressing(state),
      formatLevel: FORMAT_LEVEL
    }),
    /** Returns how long a new sequencer postpones work that can wait, because the agents seem to be overloaded. */
    settlingMs: () => {
      const { sequencerSilentMs, sequencerSilentFactor } = logLimits
      // The takeover that has just happened does not count.
      return Math.max(0, (patienceOf(state) + sequencerSilentMs) / sequencerSilentFactor - sequencerSilentMs)
    },
    /** Postpones non-urgent handovers while `isBusy` returns true (see `SequencerView`). */
    postponeMovesWhile: (isBusy: () => boolean) => state.quiet.register(isBusy),
    /** Sends heartbeats to all agents while this agent is the sequencer and is making progress. */
    heartbeat: heartbeat(state),
    /** Watches the sequencer until the log stops. */
    run: watch(state),
    /**
     * Hands over the sequencer role before this agent stops. Without a handover, commits would pause for a second, until
     * the other agents noticed that the sequencer was gone.
     */
    leave: leave(state),
    /** Like `leave`, but first waits briefly for groups to finish rebalancing. */
    leaveWhenQuiet: Effect.andThen(Effect.timeoutOption(quiet(state), logLimits.handOverQuietMs), leave(state))
  }
}

const noteHeard = (state: State, nowMs: number): void => {
  state.heardAtMs = nowMs
  state.heardPrimary = state.peers.primaryRegion?.()
}

/** Returns whether the primary has moved since the sequencer was last heard. Its silence is then no sign of overload. */
const hasPrimaryMoved = ({ peers, heardPrimary }: State): boolean => peers.primaryRegion?.() !== heardPrimary

export const logEndOf = ({ state: logState }: LogTail): { readonly epoch: number; readonly tailSeq: number } => ({
  epoch: logState.epoch,
  tailSeq: logState.seq
})

/**
 * Returns whether this agent is the sequencer and is making progress. An idle sequencer would not notice a database
 * failure until its next entry, so it is considered to make progress only while its membership renewals succeed.
 */
const isProgressing = ({ sequencer, peers, clock }: State): boolean =>
  sequencer.isProgressing && (sequencer.hasJustAppended || monotonicMsOf(clock) < peers.memberUntilMs())

const heartbeat = Effect.fnUntraced(function* (state: State) {
  const { tail, broadcaster } = state
  while (tail.ended === undefined) {
    if (isProgressing(state)) broadcaster.heartbeat(logEndOf(tail))
    yield* Effect.sleep(logLimits.sequencerHeartbeatMs)
  }
})

const watch = Effect.fnUntraced(function* (state: State) {
  const { tail, sequencer, peers, clock } = state
  let suspicion: Suspicion | undefined
  let presence: Presence = new Map()
  while (tail.ended === undefined) {
    yield* logChange(state)
    const nowMs = monotonicMsOf(clock)
    state.holderMember =
      peers.members().find(({ session }) => session === tail.state.holder?.session) ?? state.holderMember
    presence = presenceAfter(presence, peers.members(), nowMs)
    if (sequencer.isActing) {
      suspicion = undefined
      const successor = successorOf(state, presence, nowMs)
      if (successor !== undefined) yield* handOver(state, successor)
    } else if (peers.isFenced() || !maySequence(peers, peers.self)) state.watchingSinceMs = nowMs
    else if (!sequencer.isHolder) {
      const observation = observe(state)
      suspicion = suspect(suspicion, observation, yield* Random.next)
      if (suspicion === undefined)
        yield* pingIfSilent(state, observation, logLimits.sequencerSilentMs - observation.silentMs)
      // A ping during a long wait reveals a sequencer that has exited in the meantime.
      else if (isDistant(suspicion, nowMs)) yield* pingIfSilent(state, observation, limits.sequencerPingTimeoutMs)
      else if (nowMs >= suspicion.takeOverAtMs) {
        const isSoon = hasPrimaryMoved(state) && observation.rank === 0
        if (!(yield* takeOver(state, suspicion))) suspicion = retryLater(suspicion, nowMs, yield* Random.next, isSoon)
      }
    }
    const isDue = suspicion !== undefined && !isDistant(suspicion, nowMs)
    yield* Effect.sleep(isDue ? logLimits.failoverCheckSoonMs : logLimits.failoverCheckMs)
  }
})

const isDistant = ({ takeOverAtMs, patienceMs }: Suspicion, nowMs: number): boolean =>
  patienceMs > 0 && takeOverAtMs - nowMs > limits.sequencerPingTimeoutMs + logLimits.failoverCheckMs

const patienceOf = ({ takeovers, peers, clock }: State, exceptSession?: string): number =>
  takeovers.patienceMs(peers.members(), monotonicMsOf(clock), exceptSession)

const exitedSessionOf = ({ submitter: { routeFailure } }: State): string | undefined =>
  routeFailure?.reason === "Gone" ? routeFailure.session : undefined

/** Returns whether the sequencer's port has refused a connection, or this agent is its next process. */
const hasExited = (state: State): boolean => {
  const { holder } = state.tail.state
  return holder === undefined || holder.session === exitedSessionOf(state) || holder.name === state.peers.self.name
}

/**
 * Returns the agent to hand over to now, if any. A sequencer that is fenced (see `LogPeers.isFenced`) hands over
 * immediately, because the other agents no longer see it as a member.
 */
const successorOf = (state: State, presence: Presence, nowMs: number): EpochHolder | undefined => {
  const { peers, quiet, sequencer, epochSinceMs } = state
  if (peers.isFenced()) return successorOnLeaving(successorsOf(state))
  if (agentRankOf(peers, peers.self) === 0) return undefined
  quiet.check(nowMs)
  const successor = preferredSuccessor(successorsOf(state), presence, { nowMs, epochSinceMs })
  if (successor === undefined) quiet.notDue()
  return successor !== undefined && quiet.hasCome(nowMs, sequencer.waiting) ? successor : undefined
}

const observe = (state: State): Observation => {
  const { tail, peers, lost, heardAtMs } = state
  const nowMs = monotonicMsOf(state.clock)
  const { epoch } = tail.state
  const { session, region } = peers.self
  const holder = holderSeen(state, nowMs)
  // If no agent can make progress, each agent waits before it takes over, so that takeovers do not follow each other in
  // a tight loop.
  const isStuck = holder === "unlisted" || (holder === "there" && state.stuckEpoch === epoch)
  // The earlier failures of a sequencer that cannot use the database are no sign of overload.
  const failingSession = isStuck || holder === "gone" ? tail.state.holder?.session : undefined
  const overloadMs = hasExited(state) || hasPrimaryMoved(state) ? 0 : patienceOf(state, failingSession)
  return {
    nowMs,
    epoch,
    holder,
    rank: takeoverRankOf(peers, region, lost.hasLostAgain(session)),
    defers: hasBetterNeighbour(peers.self, peers.members(), tail.state.holder),
    silentMs: nowMs - Math.max(heardAtMs, state.watchingSinceMs),
    patienceMs:
      (holder === "unlisted" ? logLimits.sequencerUnlistedMs : 0) +
      Math.max(isStuck ? lost.takeOverAfterMs(session) : 0, overloadMs)
  }
}

const holderSeen = (state: State, nowMs: number): Observation["holder"] => {
  const { tail, peers } = state
  const { holder } = tail.state
  const { self } = peers
  if (holder === undefined) return "none"
  if (holder.session === self.session) return "self"
  if (hasExited(state)) return "gone"
  const isListed = peers.members().some((member) => member.session === holder.session)
  // If the member list was read before the epoch started, it may lack a sequencer that has only just joined the
  // cluster.
  if (isListed || peers.membersRequestedAtMs() <= state.epochSinceMs) return "there"
  if (nowMs - state.heardAtMs > 2 * logLimits.sequencerHeartbeatMs) return "gone"
  // If this agent's own membership renewals are late too, the sequencer's absence from the member list proves nothing.
  return nowMs < peers.memberUntilMs() ? "unlisted" : "there"
}

/**
 * Pings a silent sequencer. The sequencer may be healthy, because it sends heartbeats only to agents that it already
 * knows. `waitMs` keeps the wait for the response from delaying a takeover.
 */
const pingIfSilent = Effect.fnUntraced(function* (state: State, { silentMs }: Observation, waitMs: number) {
  const { tail, peers, clock } = state
  const { holder, epoch } = tail.state
  if (holder === undefined || silentMs < logLimits.sequencerPingAfterMs) return
  const member = state.holderMember
  if (member?.session !== holder.session) return
  const pong = yield* peers.ping(member).pipe(
    Effect.timeoutOption(Math.min(limits.sequencerPingTimeoutMs, waitMs)),
    Effect.catch((error) => {
      if (error.reason === "Gone") state.submitter.routeFailure = { session: holder.session, reason: "Gone" }
      return Effect.succeedNone
    })
  )
  if (pong._tag === "None" || pong.value.epoch < epoch) return
  tail.noteTailSeq(pong.value.tailSeq)
  if (pong.value.isActing) noteHeard(state, monotonicMsOf(clock))
  state.stuckEpoch = pong.value.isActing ? undefined : epoch
})

/**
 * Pings an agent before a takeover. The sequencer's neighbours often fail with it, and each attempt would wait for them
 * again. An agent that has just missed a ping therefore gets the next one in the background.
 */
const pingBeforeTakeover = Effect.fnUntraced(function* ({ peers, missedPings, clock, fork }: State, member: LogMember) {
  const ping = Effect.onExit(peers.ping(member), (exit) =>
    Effect.sync(() => {
      if (Exit.isSuccess(exit)) missedPings.delete(member.session)
      else missedPings.set(member.session, monotonicMsOf(clock))
    })
  )
  const sinceMs = monotonicMsOf(clock) - (missedPings.get(member.session) ?? Number.NEGATIVE_INFINITY)
  if (sinceMs >= logLimits.takeoverPingSkippedMs) return yield* ping
  fork(Effect.ignore(ping))
  return yield* new LogPeerError({ reason: "Unreachable", member: member.name, cause: "it has just missed a ping" })
})

const takeOver = Effect.fnUntraced(function* (state: State, { epoch }: Suspicion) {
  const { tail, sequencer, peers } = state
  // Read the log to its end first, because another agent may already have taken over.
  const ping = (member: LogMember) => pingBeforeTakeover(state, member)
  const isWhole = yield* Effect.orElseSucceed(isHistoryIntact(tail, { ...peers, ping }), () => false)
  if (!isWhole || tail.state.epoch !== epoch) return false
  // The sequencer may have been heard during the read, if it was this agent that was slow.
  if (suspect(undefined, observe(state), 0) === undefined) return false
  const { name, region, session } = peers.self
  return (yield* sequencer.beginEpoch({ name, region, session })) === "begun"
})

const logChange = (state: State): Effect.Effect<void> =>
  Effect.suspend(() => {
    const { sequencer, loggedEpoch, successorSession } = state
    const { shard, epoch, holder } = state.tail.state
    if (sequencer.isActing) {
      if (loggedEpoch === epoch) return Effect.void
      state.loggedEpoch = epoch
      state.successorSession = undefined
      return logEvent("sequencer.elected", { shard, epoch })
    }
    if (loggedEpoch === undefined || sequencer.isHolder) return Effect.void
    state.loggedEpoch = undefined
    if (holder?.session === successorSession) return Effect.void
    return logEvent("sequencer.deposed", { shard, epoch, by: holder?.name })
  })

const successorsOf = ({ peers, broadcaster, lost }: State): Successors => ({
  self: peers.self,
  members: peers.members(),
  isResponsive: (member) => broadcaster.isResponsive(member),
  preference: peers,
  lost
})

const handOver = Effect.fnUntraced(function* (state: State, successor: EpochHolder) {
  state.successorSession = successor.session
  if ((yield* state.sequencer.beginEpoch(successor)) === "not-begun") return
  const { shard, epoch } = state.tail.state
  yield* logEvent("sequencer.handed_over", { shard, epoch, to: successor.name })
})

/** Waits while groups are rebalancing, because a handover moves the coordinator and would restart their rebalances. */
const quiet = Effect.fnUntraced(function* ({ quiet: moment, sequencer }: State) {
  while (sequencer.isActing && moment.isBusy) yield* Effect.sleep(logLimits.failoverCheckMs)
})

const leave = (state: State): Effect.Effect<void> =>
  Effect.suspend(() => {
    if (!state.sequencer.isActing) return Effect.void
    const successor = successorOnLeaving(successorsOf(state))
    if (successor === undefined) return Effect.void
    return Effect.ignore(withinStopTime(handOver(state, successor), logLimits.handOverMs, logLimits.stopReserveMs))
  })
