/**
 * Counts how often each process has lost its epoch to another agent [pure].
 *
 * An agent can look healthy and still be unable to append, for example if small statements succeed and large ones hang.
 * Each loss therefore doubles the time until the process can become the sequencer again. If the process then remains
 * the sequencer for at least that waiting time, its next loss is counted as its first. A restart resets the count, and
 * a handover to a preferred agent is not a loss.
 */
import { pauseAfter } from "#core/model/backoff.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { logLimits } from "../limits.ts"
import { agentRankOf, type RegionPreference } from "./region-preference.ts"
import { type EpochHolder } from "#core/log/state/base-state.ts"

/** The maximum number of processes whose losses are tracked. */
const REMEMBERED_MAX = 256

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
    if (agentRankOf(this.preference, next, true) < agentRankOf(this.preference, before.is, true)) return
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
