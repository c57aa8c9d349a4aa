/**
 * The log state is the result of applying all entries in order [pure]. It is identical on every agent.
 *
 * Invariants:
 * - It depends only on the rows. Nothing here makes a decision, reads a clock, or generates a random number.
 * - A row is applied atomically. It is decoded and checked before the first change.
 * - A row that cannot be decoded, or that breaks the chain of nonces and offsets, stops the log state permanently. An
 *   agent that continued would serve a different history from the other agents.
 * - A row whose epoch is below the highest seen is "void". A deposed sequencer wrote it, and no agent acts on it, not
 *   even the agent that wrote it. Only a row that starts the next epoch raises the epoch.
 *
 * The state is modified in place, because it is large and rows arrive many times per second.
 */
import { type GroupCommit } from "../features/groups/group-log.ts"
import { type AllOverlays, type AllStates, type AllViews, FEATURES, uniqueMap } from "../features/registry.ts"
import { type SharedEffect } from "../features/feature.ts"
import { checkLevel, EFFECT_KINDS, type LogEffect } from "../format/effect.ts"
import { decodeEntry, encodeEntry } from "../format/entry.ts"
import { type RunRef, type SegmentRef } from "../format/run-ref.ts"
import { causeText } from "#core/model/text/cause-text.ts"
import { type LogRow } from "#core/ports/metadata-store.ts"
import { BaseOverlay } from "./base-overlay.ts"
import { BaseState, type BaseView } from "./base-state.ts"
import { type PartitionState, type TopicState } from "./topic-state.ts"

export type { PartitionState, RunRef, SegmentRef, TopicState }

/** The log state as the rest of an agent sees it: the base (base-state.ts), and the fields that the features add. */
export interface LogState extends BaseView, AllViews {}

export interface MutableLogState extends BaseState, AllStates {
  checked: CheckedEntry | undefined
  stopped: LogStopped | undefined
}

/** Describes to listeners what one entry changed. */
export interface AppliedEntry {
  readonly seq: number
  /** `void` means that the row belongs to an epoch that had ended. It occupies its slot but has no effect. */
  readonly standing: "valid" | "void"
  readonly effects: ReadonlyArray<LogEffect>
  /** The partitions that received records. */
  readonly grown: ReadonlyArray<PartitionState>
  /** The offsets that groups have committed, in order, including those of transactions. A checkpoint lists none. */
  readonly groupCommits: ReadonlyArray<GroupCommit>
  /**
   * Set if the log state was restored from a checkpoint. The effects are then the net result of all skipped entries.
   */
  readonly isFromCheckpoint?: true
}

/** The next row cannot be applied. The agent must not continue. */
export class LogStopped extends Error {
  override readonly name = "LogStopped"
  readonly shard: number
  readonly seq: number

  constructor(at: { readonly shard: number; readonly seq: number }, why: string, cause?: unknown) {
    super(`the log state of shard ${at.shard} stopped at seq ${at.seq}: ${why}`, { cause })
    this.shard = at.shard
    this.seq = at.seq
  }
}

export const createLogState = (shard: number): MutableLogState => {
  const base = new BaseState(shard)
  const parts = [{ checked: undefined, stopped: undefined }, ...FEATURES.map((each) => each.createState?.(base) ?? {})]
  uniqueMap("field of the log state", [base, ...parts].flatMap(Object.entries))
  return Object.assign(base, ...parts)
}

const OVERLAYS = FEATURES.flatMap((each) => each.createOverlay ?? [])
const BEGIN_NEXT_ENTRY = FEATURES.flatMap((each) => each.beginNextEntry ?? [])
const AFTER_ENTRY = FEATURES.flatMap((each) => each.afterEntry ?? [])

/** A view of the log state that can be changed without changing the log state (base-overlay.ts). */
export type LogOverlay = BaseOverlay & AllOverlays & { readonly applied: MutableLogState }

export const createOverlay = (state: MutableLogState): LogOverlay => {
  const overlay = new BaseOverlay(state)
  for (const create of OVERLAYS) Object.assign(overlay, create(state, overlay))
  return overlay as LogOverlay
}

/** Makes the overlay represent one more entry, which follows its earlier entries. */
export const beginNextEntry = (overlay: LogOverlay): void => {
  overlay.seq += 1
  for (const begin of BEGIN_NEXT_ENTRY) begin(overlay)
}

/**
 * Applies the next row. If the row is inconsistent with the state, it throws LogStopped, changes nothing, and rejects
 * all later rows. The state keeps a reference to the row's entry, so those bytes must not be modified.
 */
export const applyRow = (state: MutableLogState, row: LogRow): AppliedEntry => {
  if (state.stopped !== undefined) throw state.stopped
  let effects: ReadonlyArray<LogEffect>
  try {
    checkChain(state, row)
    if (row.epoch < state.epoch) return passOver(state, row)
    effects = checkedEffectsOf(state, row)
  } catch (cause) {
    state.stopped = new LogStopped(row, causeText(cause), cause)
    throw state.stopped
  }
  return advance(state, row, effects)
}

/** Skips a void row, which is a row from an epoch that has ended. */
const passOver = (state: MutableLogState, row: LogRow): AppliedEntry => {
  state.seq = row.seq
  state.nonce = row.nonce
  return { seq: row.seq, standing: "void", effects: [], grown: [], groupCommits: [] }
}

/** Applies a row whose effects have been checked. */
const advance = (state: MutableLogState, row: LogRow, effects: ReadonlyArray<LogEffect>): AppliedEntry => {
  state.checked = undefined
  state.seq = row.seq
  state.nonce = row.nonce
  state.epoch = row.epoch
  const at = { row, index: 0, grown: [], groupCommits: [] }
  for (const effect of effects) {
    EFFECT_KINDS[effect.kind].apply(state, effect, at)
    at.index += 1
  }
  for (const finish of AFTER_ENTRY) finish(state, effects as ReadonlyArray<SharedEffect>)
  return { seq: row.seq, standing: "valid", effects, grown: at.grown, groupCommits: at.groupCommits }
}

/** The effects that `checkedEntry` decoded, cached so that `applyRow` does not have to decode them again. */
interface CheckedEntry {
  readonly seq: number
  readonly entry: Uint8Array
  readonly epoch: number
  readonly effects: ReadonlyArray<LogEffect>
}

/**
 * Encodes the log's next entry, and throws if its effects are inconsistent with the log state. Once in the log, an
 * entry that cannot be applied would stop every agent, and would stop them again after every restart. A failure in this
 * function, before the append, affects only the entry's own commands.
 *
 * An entry that follows entries in flight needs the overlay in which those were checked.
 */
export const checkedEntry = (
  state: MutableLogState,
  effects: ReadonlyArray<LogEffect>,
  epoch: number,
  overlay = createOverlay(state)
): Uint8Array => {
  checkLevel(state.formatLevel, effects)
  const row = { seq: overlay.seq, entry: encodeEntry(effects), epoch }
  const checked = { ...row, effects: decodeAndCheck(overlay, row) }
  // Any later entry is checked again when it is applied, against the same log state as on every other agent.
  if (row.seq === state.seq + 1) state.checked = checked
  return row.entry
}

const checkedEffectsOf = (state: MutableLogState, row: LogRow): ReadonlyArray<LogEffect> => {
  const { checked } = state
  if (checked?.entry === row.entry && checked.seq === row.seq && checked.epoch === row.epoch) return checked.effects
  return decodeAndCheck(createOverlay(state), row)
}

const decodeAndCheck = (overlay: LogOverlay, row: Pick<LogRow, "entry" | "epoch">): ReadonlyArray<LogEffect> => {
  const effects = decodeEntry(row.entry)
  checkEpoch(overlay.applied, row, effects)
  effects.forEach((effect, index) => EFFECT_KINDS[effect.kind].check?.(overlay, effect, effects[index + 1]))
  return effects
}

const checkChain = (state: BaseState, row: LogRow): void => {
  if (row.shard !== state.shard) throw new Error(`the row belongs to shard ${row.shard}`)
  if (row.seq !== state.seq + 1) throw new Error(`expected seq ${state.seq + 1}`)
  if (row.prevNonce !== state.nonce) throw new Error(`its predecessor is ${row.prevNonce}, expected ${state.nonce}`)
}

const checkEpoch = (state: BaseState, row: Pick<LogRow, "epoch">, effects: ReadonlyArray<LogEffect>): void => {
  const begins = effects[0]?.kind === "epoch-begun"
  if (effects.some((effect, index) => index > 0 && effect.kind === "epoch-begun")) {
    throw new Error("an epoch begins in the middle of an entry")
  }
  const expected = begins ? state.epoch + 1 : state.epoch
  if (row.epoch !== expected) throw new Error(`epoch ${row.epoch}, expected ${expected}`)
}
