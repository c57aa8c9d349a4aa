/** The log's own bookkeeping [pure]: its first entry, epochs, format level, clocks and index flushes. */
import { type DecideContext, type Internal, type LogFeature, type Sent, type SharedState } from "../feature.ts"
import { changesBucketSet } from "../placement/topic-moves.ts"
import { withoutListed } from "../rewrites/rewrites.ts"
import { pagedRisksAtLevel, pagedRisksThrough } from "../risks/sole-copies.ts"
import { always, isTime, nothingToCheck, smallEffect } from "#core/log/format/checks.ts"
import { number, record, uuid } from "#core/log/format/field.ts"
import { FEATURE_LEVELS, FORMAT_LEVEL, hasFeature } from "#core/log/format/format-level.ts"
import { logLimits } from "#core/log/limits.ts"
import { holderField } from "#core/log/state/base-state.ts"
import { assert, assertCount } from "#core/model/assert.ts"
import { type OffsetsCommitted } from "../groups/group-log.ts"
import { passProducerTime } from "../producers/producers.ts"
import { type AllTagged, type Tagged, type Verdict, verdict } from "#core/log/format/kinds.ts"

/** Raises the format level. The sequencer submits this command when all live agents can read the new level. */
export interface RaiseFormat {
  readonly kind: "raise-format"
  readonly level: number
}

/** The result is `raised` even if the log was already at this format level. */
export type RaiseFormatResult = Verdict<"raised">

/** Appends an entry that only advances the log's time. */
export interface NoteTime {
  readonly kind: "note-time"
}

/** The index flusher's report that the runs of all entries up to `throughSeq` are in index pages. */
const indexFlushedField = record({ throughSeq: number("seq") })
export type NoteIndexFlushed = Tagged<"indexed", typeof indexFlushedField>

/**
 * `behind` means that the log has already recorded a flush up to `throughSeq`, has not reached that seq yet, or still
 * has inline runs up to that seq.
 */
export type NoteIndexFlushedResult = Verdict<"indexed" | "behind">

const EFFECTS = {
  /** The first entry of shard 0. */
  genesis: record({ clusterId: uuid("cluster id") }),
  /** Starts an epoch, whose number is in the row. From this entry on, only the epoch's sequencer appends. */
  "epoch-begun": record({ holder: holderField }),
  /** Allows effects of this format level in the rest of the log (format-level.ts). */
  "format-raised": record({ level: number("format level") }),
  /**
   * The elapsed time, on the sequencer's monotonic clock, since the previous `time-passed` effect of the same epoch.
   * Producer expiry is based on these effects. Requires format level 2.
   */
  "time-passed": record({ elapsedMs: number("elapsed time") }),
  /**
   * Records that the runs of all entries up to `throughSeq` are in index pages. Agents drop those runs from memory when
   * they apply this effect.
   */
  indexed: record({ throughSeq: number("indexed seq") })
}
type ControlEffect = AllTagged<typeof EFFECTS>

export const CONTROL: LogFeature<{
  commands:
    | Internal<RaiseFormat, RaiseFormatResult>
    | Internal<NoteTime, Verdict<"noted">>
    | Sent<NoteIndexFlushed, NoteIndexFlushedResult>
  effects: ControlEffect
}> = {
  commands: {
    "raise-format": {
      route: "internal",
      check: ({ level }) => assertCount(level, "level"),
      bytesMax: smallEffect,
      decide: ({ overlay, emit }, { level }) => {
        if (level > overlay.formatLevel) {
          overlay.formatLevel = level
          emit({ kind: "format-raised", level })
        }
        return { result: "raised" }
      }
    },
    "note-time": {
      route: "internal",
      check: nothingToCheck,
      bytesMax: smallEffect,
      isPipelined: always,
      decide: ({ emit, nowMs }) => {
        emit(timeEffectOf(nowMs))
        return { result: "noted" }
      }
    },
    indexed: {
      number: 6,
      fields: indexFlushedField,
      result: verdict("indexed", "behind"),
      check: ({ throughSeq }) => assertCount(throughSeq, "throughSeq"),
      bytesMax: smallEffect,
      decide: ({ overlay, emit }, { throughSeq }) => {
        if (throughSeq <= overlay.indexedSeq || throughSeq >= overlay.seq) return { result: "behind" }
        if (throughSeq >= overlay.inline.firstUnpackedSeq) return { result: "behind" }
        overlay.indexedSeq = throughSeq
        emit({ kind: "indexed", throughSeq })
        return { result: "indexed" }
      }
    }
  },
  effects: {
    genesis: {
      number: 1,
      level: 1,
      fields: EFFECTS.genesis,
      check: (overlay, { clusterId }) => {
        assert(overlay.seq === 1 && overlay.clusterId === undefined, "only the first entry may be a genesis")
        overlay.clusterId = clusterId
      },
      apply: (state, { clusterId }) => void (state.clusterId = clusterId)
    },
    "epoch-begun": {
      number: 7,
      level: 1,
      fields: EFFECTS["epoch-begun"],
      check: (_overlay, { holder }) => assert(holder.name.length > 0, "an epoch has no sequencer"),
      apply: (state, { holder }) => void (state.holder = holder)
    },
    indexed: {
      number: 8,
      level: 1,
      fields: EFFECTS.indexed,
      check: (overlay, { throughSeq }) => {
        const { indexedSeq, seq } = overlay
        assert(
          throughSeq > indexedSeq && throughSeq < seq,
          `index pages through seq ${throughSeq}, after ${indexedSeq}`
        )
        assert(throughSeq < overlay.inline.firstUnpackedSeq, "inline runs must be packed before they are indexed")
        overlay.indexedSeq = throughSeq
      },
      apply: (state, { throughSeq }) => noteIndexed(state, throughSeq)
    },
    "format-raised": {
      number: 13,
      level: 1,
      fields: EFFECTS["format-raised"],
      check: (overlay, { level }) => {
        if (level > FORMAT_LEVEL) throw new Error(newerLevel(level))
        assert(level > overlay.formatLevel, `format level ${level} after ${overlay.formatLevel}`)
        overlay.formatLevel = level
      },
      apply: (state, { level }) => {
        state.pagedRisks = pagedRisksAtLevel(state, level)
        state.formatLevel = level
      }
    },
    "time-passed": {
      number: 14,
      level: FEATURE_LEVELS.producerClock,
      fields: EFFECTS["time-passed"],
      check: (_overlay, { elapsedMs }) => assert(elapsedMs > 0 && isTime(elapsedMs), "an elapsed time is out of range"),
      apply: (state, { elapsedMs }) => passProducerTime(state, elapsedMs)
    }
  }
}

const newerLevel = (level: number): string =>
  `the log has format level ${level}, but this release reads only up to level ${FORMAT_LEVEL}: run the newer release`

const noteIndexed = (state: SharedState, seq: number): void => {
  state.indexedSeq = seq
  state.indexedAtSeq = state.seq
  state.forgetDeleted()
  state.pagedRisks = pagedRisksThrough(state, seq)
  state.rewrites = withoutListed(state.rewrites, seq)
  const hasAbortPages = hasFeature(state, "transactions")
  for (const topic of state.storedTopics()) {
    for (const partition of topic.partitions) {
      state.residentRuns -= partition.dropThrough(seq)
      if (hasAbortPages) partition.advanceAbortWindow()
    }
  }
}

/** An empty offset commit carries the time in a form that every version can read. */
export const timeEffectOf = (nowMs: number): OffsetsCommitted => {
  return { kind: "offsets-committed", groupId: "", offsets: [], committedAtMs: nowMs }
}

/**
 * Returns the effects that only advance the log's clocks. These effects come first in the entry, because the other
 * effects depend on the clocks when they are applied.
 */
export const timesPassed = (
  context: DecideContext,
  uncountedMs: number
): ReadonlyArray<OffsetsCommitted | ControlEffect> => {
  const { nowMs, databaseMs, effects } = context
  const state = context.overlay.applied
  const passed: Array<OffsetsCommitted | ControlEffect> = []
  // Other effects carry only the database's time. The log's time must therefore be recorded explicitly if it is ahead
  // of the database's time, or if no entry has advanced it for a while.
  const isLate = nowMs - state.timeMs >= logLimits.timeNotedMs
  // A segment that is newer than the log's time is evidence of lost rows, so a pack must advance that time too.
  const hasPack = effects.some(({ kind }) => kind === "runs-packed")
  // The start of a move is compared with the creation times of segments, to recognize old copies.
  const hasMove = effects.some((effect) => effect.kind === "configured" && changesBucketSet(state, effect))
  if (databaseMs < nowMs || isLate || hasPack || hasMove) passed.push(timeEffectOf(nowMs))
  if (uncountedMs >= logLimits.producerTimeStepMs) {
    passed.push({ kind: "time-passed", elapsedMs: uncountedMs })
  }
  return passed
}
