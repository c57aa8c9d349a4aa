/**
 * The failover rules [pure]: when an agent tries to become the sequencer, and to which agent a sequencer hands over.
 * These rules do not pick the winner. The winner is the agent that inserts the next slot of the log (`beginEpoch` in
 * sequencer.ts).
 *
 * Safety therefore does not depend on these heuristics, and an unnecessary takeover costs only CPU time. A sequencer is
 * considered dead if its port refuses connections or its session has left the agent list. It is suspected if it has
 * been silent for a while. Agents try to take over in the order of their regions (region-preference.ts), each after a
 * random delay. Within a region, agents with the role `sequence` try first.
 */
import { logLimits } from "#core/log/limits.ts"
import { type LogMember } from "#core/log/log-peers.ts"
import { hasRole } from "#core/model/agent-profile.ts"
import { agentRankOf, lastRankOf, maySequence, rankOf, type RegionPreference } from "./region-preference.ts"
import { type EpochHolder } from "#core/log/state/base-state.ts"
import { pauseAfter } from "#core/model/backoff.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"

/** What an agent observes about the sequencer. */
export interface Observation {
  readonly nowMs: number
  readonly epoch: number
  /**
   * `none` means that no epoch has started yet. `gone` means that the sequencer's process appears to have exited.
   * `unlisted` means that it sends heartbeats but is not in the database's agent list.
   */
  readonly holder: "none" | "self" | "gone" | "unlisted" | "there"
  /** The time since the last message from the sequencer. */
  readonly silentMs: number
  /** This agent's rank in the takeover order. See `takeoverRankOf`. */
  readonly rank: number
  /** Whether this agent lets another agent of its region try first. See `hasBetterNeighbour`. */
  readonly defers: boolean
  /** How much longer than usual this agent waits before it takes over. */
  readonly patienceMs: number
}

/** The suspicion that the sequencer of an epoch has failed. */
export interface Suspicion {
  readonly epoch: number
  /** The time at which to take over, unless the sequencer shows that it is alive. */
  readonly takeOverAtMs: number
  readonly patienceMs: number
}

/** Returns the rank of the agent's region. An agent that has repeatedly lost the sequencer role is ranked last. */
export const takeoverRankOf = (preference: RegionPreference, region: string, hasLostAgain: boolean): number =>
  hasLostAgain ? lastRankOf(preference) : rankOf(preference, region)

/**
 * Returns whether `self` lacks the role `sequence` and another agent of its region, apart from the failed sequencer, has
 * it. If there is no such agent, waiting for one would only prolong the failover.
 */
export const hasBetterNeighbour = (
  self: LogMember,
  members: ReadonlyArray<LogMember>,
  failed: EpochHolder | undefined
): boolean =>
  !hasRole(self, "sequence") &&
  members.some(
    (member) => member.region === self.region && member.session !== failed?.session && hasRole(member, "sequence")
  )

/**
 * Returns the updated suspicion, or undefined if the sequencer looks healthy. `chance` is a random number in [0, 1).
 */
export const suspect = (before: Suspicion | undefined, seen: Observation, chance: number): Suspicion | undefined => {
  if (seen.holder === "self") return undefined
  if (seen.holder === "there" && seen.silentMs < logLimits.sequencerSilentMs) return undefined
  const { patienceMs } = seen
  // If the extra wait (`patienceMs`) has become shorter, compute a new takeover time.
  if (before?.epoch === seen.epoch && before.patienceMs <= patienceMs) return before
  const turnMs = seen.rank * logLimits.takeoverForeignDelayMs + (seen.defers ? logLimits.takeoverOtherRoleDelayMs : 0)
  const delayMs = turnMs + chance * logLimits.takeoverJitterMs
  return { epoch: seen.epoch, takeOverAtMs: seen.nowMs + patienceMs + delayMs, patienceMs }
}

/** Reschedules the takeover after a failed attempt. */
export const retryLater = (suspicion: Suspicion, nowMs: number, chance: number, isSoon = false): Suspicion => ({
  epoch: suspicion.epoch,
  takeOverAtMs: nowMs + (isSoon ? logLimits.takeoverRetrySoonMs : logLimits.takeoverRetryMs) * (1 + chance),
  patienceMs: 0
})

/** For each agent session, the time since which the agent has been in the member list without interruption. */
export type Presence = ReadonlyMap<string, number>

export const presenceAfter = (before: Presence, members: ReadonlyArray<LogMember>, nowMs: number): Presence =>
  new Map(members.map(({ session }) => [session, before.get(session) ?? nowMs]))

export interface Successors {
  readonly self: LogMember
  readonly members: ReadonlyArray<LogMember>
  /**
   * Returns whether an agent has responded recently. Handing over to an unresponsive agent would cause another
   * failover.
   */
  readonly isResponsive: (member: LogMember) => boolean
  readonly preference: RegionPreference
  readonly lost: Pick<LostEpochs, "hasLostAgain" | "homeAfterMs">
}

/** Returns the first candidate with the lowest rank. */
const bestOf = (candidates: ReadonlyArray<LogMember>, rank: (member: LogMember) => number): EpochHolder | undefined => {
  const [best] = candidates.toSorted((left, right) => rank(left) - rank(right))
  return best && { name: best.name, session: best.session, region: best.region }
}

/**
 * Returns the agent to which a healthy sequencer should hand over. The successor must have a better rank, must be
 * responsive, and must have been a member for `homeAfterMs` within the current epoch. A sequencer that was just replaced
 * therefore does not get the log back immediately. Its wait grows each time that it is replaced.
 */
export const preferredSuccessor = (
  { self, members, isResponsive, preference, lost }: Successors,
  presence: Presence,
  { nowMs, epochSinceMs }: { readonly nowMs: number; readonly epochSinceMs: number }
): EpochHolder | undefined => {
  const rank = (member: LogMember): number => agentRankOf(preference, member)
  const isDue = (member: LogMember): boolean => {
    const sinceMs = Math.max(presence.get(member.session) ?? nowMs, epochSinceMs)
    return rank(member) < rank(self) && nowMs - sinceMs >= lost.homeAfterMs(member.session) && isResponsive(member)
  }
  const candidates = members.filter((member) => maySequence(preference, member) && isDue(member))
  return bestOf(candidates, rank)
}

/**
 * Returns the agent to which a stopping sequencer should hand over. It prefers responsive agents, then agents that have
 * not repeatedly lost their epoch, then agents with a better rank, and then agents in the sequencer's own region.
 */
export const successorOnLeaving = (successors: Successors): EpochHolder | undefined => {
  const { self, members, isResponsive, preference, lost } = successors
  const rank = (member: LogMember): number =>
    (isResponsive(member) ? 0 : 24) +
    (lost.hasLostAgain(member.session) ? 12 : 0) +
    2 * agentRankOf(preference, member) +
    (member.region === self.region ? 0 : 1)
  const candidates = members.filter((member) => member.session !== self.session && maySequence(preference, member))
  return bestOf(candidates, rank)
}

/** The maximum number of takeovers that are tracked. Far fewer already cause the longest wait. */
const TAKEOVERS_MAX = 64

/**
 * Counts the recent takeovers that have replaced a sequencer which is still running.
 *
 * Agents that are short of CPU time look silent to each other, and each new sequencer adds to the load. Every such
 * takeover therefore multiplies the silence that all agents tolerate. A sequencer that has died, or has handed over and
 * stopped, leaves the agent list and then no longer counts.
 */
export class RecentTakeovers {
  private readonly preference: RegionPreference
  private holder: { readonly is: EpochHolder; readonly sinceMs: number } | undefined
  private deposed: ReadonlyArray<EpochHolder & { readonly atMs: number; listedMs: number }> = []

  constructor(preference: RegionPreference) {
    this.preference = preference
  }

  /** Records that a new epoch has started. `exitedSession` is a process that is known to have exited. */
  epochBegan(next: EpochHolder | undefined, nowMs: number, exitedSession?: string): void {
    const before = this.holder
    this.holder = next === undefined ? undefined : { is: next, sinceMs: nowMs }
    if (before === undefined || next === undefined || before.is.session === exitedSession) return
    const isPreferred = agentRankOf(this.preference, next) < agentRankOf(this.preference, before.is)
    const isHandover =
      isPreferred && nowMs - before.sinceMs >= logLimits.sequencerHomeAfterMs - logLimits.sequencerSilentMs
    if (!isHandover)
      this.deposed = [...this.deposed, { ...before.is, atMs: nowMs, listedMs: nowMs }].slice(-TAKEOVERS_MAX)
  }

  /**
   * Returns how much longer than `sequencerSilentMs` a sequencer may be silent. Takeovers from `exceptSession` do not
   * count.
   */
  patienceMs(
    members: ReadonlyArray<Pick<LogMember, "name" | "session">>,
    nowMs: number,
    exceptSession?: string
  ): number {
    const { sequencerSilentMs, sequencerSilentFactor, sequencerSilentMaxMs } = logLimits
    let count = 0
    for (const each of this.deposed) {
      const session = members.find(({ name }) => name === each.name)?.session
      if (session === each.session) each.listedMs = nowMs
      // The membership of an overloaded agent lapses now and then.
      const isRunning =
        (session ?? each.session) === each.session && nowMs - each.listedMs < logLimits.deposedUnlistedMs
      if (isRunning && each.session !== exceptSession && nowMs - each.atMs < logLimits.takeoversRememberedMs) count += 1
    }
    const silentMs = Math.min(sequencerSilentMs * sequencerSilentFactor ** count, sequencerSilentMaxMs)
    return Math.max(0, silentMs - sequencerSilentMs)
  }
}

/** The maximum number of processes whose losses are tracked. */
const REMEMBERED_MAX = 256

/**
 * Counts how often each process has lost its epoch to another agent.
 *
 * An agent can look healthy and still be unable to append, for example if small statements succeed and large ones hang.
 * Each loss therefore doubles the time until the process can become the sequencer again. If the process then remains
 * the sequencer for at least that waiting time, its next loss is counted as its first. A restart resets the count, and
 * a handover to a preferred agent is not a loss.
 */
export class LostEpochs {
  private readonly preference: RegionPreference
  private holder: { readonly is: EpochHolder; readonly sinceMs: number } | undefined
  /** The number of consecutive losses, by session. */
  private readonly losses = new BoundedMap<string, number>(REMEMBERED_MAX)

  constructor(preference: RegionPreference) {
    this.preference = preference
  }

  /** Records that a new epoch has started, with `next` as its sequencer. */
  epochBegan(next: EpochHolder | undefined, nowMs: number): void {
    const before = this.holder
    this.holder = next === undefined ? undefined : { is: next, sinceMs: nowMs }
    if (before === undefined || next === undefined || next.session === before.is.session) return
    if (agentRankOf(this.preference, next) < agentRankOf(this.preference, before.is)) return
    const { session } = before.is
    // Subtract the last seconds of the lost epoch. During that time the sequencer had already failed, but the other
    // agents had not noticed yet.
    const workedMs = nowMs - before.sinceMs - logLimits.sequencerStalledMs - logLimits.sequencerSilentMs
    const hasKeptIt = workedMs >= this.homeAfterMs(session)
    this.losses.set(session, hasKeptIt ? 1 : this.countOf(session) + 1)
  }

  /**
   * Returns true if the process has lost several epochs in a row, so that other agents should be preferred as the
   * sequencer. A single lost epoch is ignored, because the process may only have been paused.
   */
  hasLostAgain(session: string): boolean {
    return this.countOf(session) > 1
  }

  /** Returns how long a preferred agent must have been a member before a sequencer hands over to it. */
  homeAfterMs(session: string): number {
    const backoff = { firstMs: logLimits.sequencerHomeAfterMs, maxMs: logLimits.sequencerHomeAfterMaxMs }
    return pauseAfter(this.countOf(session) + 1, backoff)
  }

  /** Returns how long this agent waits before replacing a sequencer that responds but makes no progress. */
  takeOverAfterMs(session: string): number {
    const count = this.countOf(session)
    return count === 0
      ? 0
      : pauseAfter(count, { firstMs: logLimits.takeoverAgainMs, maxMs: logLimits.takeoverAgainMaxMs })
  }

  private countOf(session: string): number {
    return this.losses.get(session) ?? 0
  }
}

/**
 * Picks a moment for a non-urgent handover at which clients will not notice it.
 *
 * The group coordinator moves with the sequencer, so rebalances restart and clients must find the coordinator again. A
 * handover therefore waits until no group has rebalanced for a while and no command is waiting. The wait is limited,
 * because in a large cluster some group is always rebalancing.
 */
export class QuietMoment {
  private readonly registered = new Set<() => boolean>()
  private checkedAtMs = Number.NEGATIVE_INFINITY
  private busyAtMs = Number.NEGATIVE_INFINITY
  private dueSinceMs: number | undefined

  /**
   * Registers a function that reports whether a handover would disturb clients now. Returns a function that removes it.
   */
  register(isBusy: () => boolean): () => void {
    this.registered.add(isBusy)
    return () => void this.registered.delete(isBusy)
  }

  get isBusy(): boolean {
    return [...this.registered].some((isBusy) => isBusy())
  }

  /** Calls the registered `isBusy` functions. Call this method regularly, even before a handover is due. */
  check(nowMs: number): void {
    if (nowMs - this.checkedAtMs < logLimits.sequencerBusyCheckMs) return
    this.checkedAtMs = nowMs
    for (const isBusy of this.registered) if (isBusy()) this.busyAtMs = nowMs
  }

  /** Returns whether a due handover should happen now. `waiting` is the number of commands without a result. */
  hasCome(nowMs: number, waiting: number): boolean {
    this.dueSinceMs ??= nowMs
    if (nowMs - this.dueSinceMs >= logLimits.sequencerMoveWaitMs) return true
    const quietMs = nowMs - this.busyAtMs
    if (quietMs < logLimits.sequencerQuietMs) return false
    // Under load, some command is always waiting, so the handover eventually proceeds anyway. The delay for the waiting
    // commands is too short for a client to notice.
    const isLoaded = Math.min(quietMs, nowMs - this.dueSinceMs) >= 2 * logLimits.sequencerQuietMs
    return waiting === 0 || isLoaded
  }

  notDue(): void {
    this.dueSinceMs = undefined
  }
}
