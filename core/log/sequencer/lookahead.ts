/**
 * Decides entries ahead of the log state, while earlier entries are still in flight [pure].
 *
 * The commands of one entry see each other's effects in an overlay. A lookahead keeps that overlay for the next entries
 * too, so an entry costs the same at any depth, and readers of the log state see nothing of it. A second overlay checks
 * the entries as they were encoded.
 *
 * An overlay grows, and does not show that producers and segment ids expire. It is therefore renewed regularly: the
 * commands in flight are decided again in a new overlay, which is used only if that yields the same entries.
 *
 * Invariants:
 * - While a lookahead is in use, the log state applies only the lookahead's entries, in order.
 * - An entry with a command that is not pipelined (`Rules.isPipelined`) is the only entry of its lookahead.
 */
import { FEATURES } from "#core/log/features/registry.ts"
import { type Command, COMMAND_KINDS } from "#core/log/format/command.ts"
import { logLimits } from "#core/log/limits.ts"
import {
  beginNextEntry,
  checkedEntry,
  createOverlay,
  type LogOverlay,
  type MutableLogState
} from "#core/log/state/log-state.ts"
import { assert } from "#core/model/assert.ts"
import { decide, type Decided, type DecideOptions } from "./decide.ts"

export interface DecidedEntry extends Decided {
  readonly seq: number
  readonly entry: Uint8Array
  readonly commands: ReadonlyArray<Command>
  readonly options: DecideOptions
}

const BLOCKERS = FEATURES.flatMap(({ blocksPipeline }) => blocksPipeline ?? [])

export class Lookahead {
  private readonly state: MutableLogState
  private readonly deciding: LogOverlay
  private readonly checking: LogOverlay
  /** All entries that the overlays represent, including those that have been applied since. */
  private readonly entries: Array<DecidedEntry> = []
  /** Whether another entry may follow. */
  private isOpen: boolean

  constructor(state: MutableLogState) {
    this.state = state
    this.deciding = createOverlay(state)
    this.checking = createOverlay(state)
    this.isOpen = !BLOCKERS.some((blocks) => blocks(state))
  }

  /** Returns a lookahead that can decide these commands next, or undefined if they must wait until it is applied. */
  continueWith(commands: ReadonlyArray<Command>): Lookahead | undefined {
    const next = this.isOpen && this.isWorn() ? this.renew() : this
    return next?.admits(commands) === true ? next : undefined
  }

  /** Decides and checks the next entry. If it throws, no further entry may follow. */
  decide(commands: ReadonlyArray<Command>, requested: DecideOptions): DecidedEntry {
    const { state, deciding, checking } = this
    const isPipelined = this.admits(commands)
    assert(isPipelined || this.entries.length === 0, "these commands must be decided against the log state")
    this.isOpen = false
    if (this.entries.length > 0) [deciding, checking].forEach(beginNextEntry)
    const inFlight = this.inFlight()
    const options = optionsAfter(inFlight, requested)
    const { effects, results } = decide(state, commands, options, { overlay: deciding, inFlight })
    const entry = checkedEntry(state, effects, state.epoch, checking)
    const decided = { seq: deciding.seq, entry, effects, results, commands, options }
    this.entries.push(decided)
    this.isOpen = isPipelined
    return decided
  }

  private admits(commands: ReadonlyArray<Command>): boolean {
    return this.isOpen && commands.every((each) => COMMAND_KINDS[each.kind].isPipelined?.(each, this.deciding) === true)
  }

  private inFlight(): ReadonlyArray<DecidedEntry> {
    return this.entries.filter(({ seq }) => seq > this.state.seq)
  }

  private isWorn(): boolean {
    const applied = this.entries.filter(({ seq }) => seq <= this.state.seq)
    const bytes = applied.reduce((sum, { entry }) => sum + entry.length, 0)
    return applied.length >= logLimits.lookaheadEntries || bytes >= logLimits.lookaheadBytes
  }

  private renew(): Lookahead | undefined {
    const renewed = new Lookahead(this.state)
    const isRepeated = ({ commands, options, entry }: DecidedEntry): boolean =>
      Buffer.compare(renewed.decide(commands, options).entry, entry) === 0
    try {
      return this.inFlight().every(isRepeated) ? renewed : undefined
    } catch {
      // For example, the entry that holds the result of a retried commit has left memory in the meantime.
      return undefined
    }
  }
}

/** The log's clocks are read from the log state, which does not show how far the entries in flight advance them. */
const optionsAfter = (inFlight: ReadonlyArray<DecidedEntry>, options: DecideOptions): DecideOptions => {
  const nowMs = Math.max(options.nowMs, inFlight.at(-1)?.options.nowMs ?? 0)
  const isCounted = inFlight.some(({ effects }) => effects.some(({ kind }) => kind === "time-passed"))
  return isCounted ? { ...options, nowMs, uncountedMs: 0 } : { ...options, nowMs }
}
