/**
 * The slots into which this agent is inserting rows, and the anchor of its next row [pure].
 *
 * Invariants:
 * - The row that is applied at a slot determines the slot's outcome. If a slot is lost, all later slots are lost too,
 *   because their rows descend from a row that is not in the log.
 * - A database that has all rows of the anchor has all applied rows. Each row was inserted only after its own anchor was
 *   found, so it vouches for the rows up to that anchor, but not for the rows that were in flight with it.
 * - A row runs ahead only of an anchor that is trimmed before the row's slot is. However late its INSERT arrives, it
 *   cannot leave a stray among trimmed rows, which a lagging agent would take for a loss of its own rows.
 */
import { takeWhile } from "effect/Array"
import { type Uuid } from "#core/model/uuid.ts"
import { type LogRow, type RowSpan } from "#core/ports/metadata-store.ts"
import { type BaseState } from "#core/log/state/base-state.ts"
import { rowsAheadAt } from "./row-chain.ts"

export interface OpenSlot {
  readonly row: LogRow
  /** The anchor with which the row is first sent. Later attempts have newer anchors. */
  readonly anchor: RowSpan
  /** `lost` includes a row that is in the slot, but has no effect because its epoch had already ended. */
  outcome: "unknown" | "mine" | "lost"
  /** True if the row's INSERT has definitely failed, and the writer will not send it again. */
  isGivenUp?: boolean
  /** Called once the outcome is known and the listeners of the log have seen it, or when the log ends. */
  readonly wake: () => void
}

export class OpenSlots {
  private readonly state: Pick<BaseState, "seq" | "nonce" | "formatLevel">
  private slots: Array<OpenSlot> = []
  /** The nonces of the anchor's rows before the last applied row. */
  private earlier: ReadonlyArray<Uuid> = []
  /** True if the last applied row is known to be one that trimming deletes. Otherwise only one row may be in flight. */
  isAnchorTrimmable = false

  constructor(state: Pick<BaseState, "seq" | "nonce" | "formatLevel">) {
    this.state = state
  }

  get anchor(): RowSpan {
    const { seq, nonce } = this.state
    return { lastSeq: seq, nonces: seq === 0 ? [] : [...this.earlier, nonce] }
  }

  /** The rows that may be in the log, although this agent has not applied them. They remain after the log has ended. */
  get rowsInFlight(): ReadonlyArray<LogRow> {
    return takeWhile(this.slots, ({ isGivenUp }) => isGivenUp !== true).map(({ row }) => row)
  }

  /** Adds a slot. It replaces the slots from its seq on, whose rows the writer has given up. */
  add(slot: OpenSlot): void {
    this.slots = [...this.slots.filter(({ row }) => row.seq < slot.row.seq), slot]
  }

  isNewest(slot: OpenSlot): boolean {
    return this.slots.at(-1) === slot
  }

  /** Records that a row has been applied to a log state of `formatLevel`, and returns the slots that it decides. */
  applied(row: LogRow, at: { readonly isValid: boolean; readonly formatLevel: number }): ReadonlyArray<OpenSlot> {
    const [slot] = this.slots
    const isMine = slot?.row.nonce === row.nonce && at.isValid
    const inFlightCount = isMine ? row.seq - slot.anchor.lastSeq : rowsAheadAt(at)
    this.earlier = inFlightCount === 1 ? [] : [...this.earlier, row.prevNonce].slice(1 - inFlightCount)
    this.isAnchorTrimmable = !row.isKept
    if (!isMine) return this.loseAll()
    slot.outcome = "mine"
    return this.slots.splice(0, 1)
  }

  /**
   * Records that a checkpoint has been restored, and returns the slots that it decides. It is no longer known whose rows
   * are in them. Reporting them as `lost` is safe, because only a later sequencer can have trimmed the rows that this
   * agent was missing, and a sequencer recognizes resent commands that have already taken effect.
   */
  skipped(): ReadonlyArray<OpenSlot> {
    this.earlier = []
    this.isAnchorTrimmable = false
    return this.loseAll()
  }

  /** Wakes the writers of all slots, without deciding them. */
  wakeAll(): void {
    for (const slot of this.slots) slot.wake()
  }

  private loseAll(): ReadonlyArray<OpenSlot> {
    for (const slot of this.slots) slot.outcome = "lost"
    return this.slots.splice(0)
  }
}
