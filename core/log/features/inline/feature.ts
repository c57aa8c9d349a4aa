/** The commands, effects and checkpoint sections of inline runs and their packs [pure]. format.ts explains them. */
import {
  type Applying,
  type FixedSection,
  type Local,
  type LogFeature,
  type Section,
  type Sent,
  type SharedOverlay,
  type SharedState
} from "../feature.ts"
import { commitRuns, rememberCommit } from "../segments/feature.ts"
import { type CommitSegmentResult } from "../segments/format.ts"
import { commitResult } from "../segments/run-results.ts"
import {
  addressBytesMax,
  assertSegment,
  checkCommit,
  checkRun,
  RUN_BYTES_MAX,
  runsBytesMax
} from "../segments/segment-check.ts"
import { isCommitPipelined } from "../segments/segment-rules.ts"
import { assertPartition, EFFECT_BYTES_MAX, isTime, stringsBytesMax } from "#core/log/format/checks.ts"
import { type Field, inOneSlice, list, number, optional, record, uuid } from "#core/log/format/field.ts"
import { FEATURE_LEVELS } from "#core/log/format/format-level.ts"
import { logLimits } from "#core/log/limits.ts"
import { assert, assertCount } from "#core/model/assert.ts"
import { limits } from "#core/model/limits.ts"
import { isUuid } from "#core/model/uuid.ts"
import { crc32c } from "#core/records/crc32c.ts"
import {
  ackedBucketsField,
  type CommitInline,
  deferredPackField,
  type InlineCommitted,
  type InlineDeclined,
  type Pack,
  type RunsInlined,
  type RunsPacked,
  runsPackedField
} from "./format.ts"
import { assertInline, commitInline } from "./inline-commit-rules.ts"
import { identityField } from "./inline-id.ts"
import {
  applyPack,
  type HeldPack,
  heldPackField,
  type InlineEffect,
  type InlineEntry,
  inlineEntryField,
  InlineOverlay,
  inlineSegmentOf,
  type InlineState,
  placeInPack,
  UnpackedEntries,
  type UnpackedView
} from "./inline-runs.ts"
import {
  readCommittedRuns,
  readRunSummaries,
  writeCommittedRuns,
  writeRunSummaries
} from "../segments/segment-bytes.ts"
import { type Tagged, type Verdict } from "#core/log/format/kinds.ts"

export interface PackRuns {
  readonly kind: "pack-runs"
  readonly pack: Pack
  /** The whole segment, if the pack is deferred. */
  readonly deferredBytes?: Uint8Array
}

/**
 * `overtaken` means that `firstSeq` is not the oldest entry with inline runs, because this pack or another one has
 * already been accepted. `too-late` means that the pack's creation time is outside the orphan horizon.
 */
export type PackRunsResult = Verdict<"packed" | "overtaken" | "too-late">

/** Follows the `runs-packed` effect of its pack. */
type PackDeferred = Tagged<"pack-deferred", typeof deferredPackField>

/** Reports that a deferred pack has reached its quorum. Any other pack is ignored, so the command is safe to repeat. */
export type ConfirmPack = Tagged<"confirm-pack", typeof writtenPackField>

const writtenPackField = record({ segmentId: uuid("segment id"), ackedBuckets: ackedBucketsField })
type PackWritten = Tagged<"pack-written", typeof writtenPackField>

const previousIdField = optional("previous commit", uuid("previous commit's id"))

const commitField: Field<Omit<CommitInline, "kind">> = {
  write: (writer, command, topicIds) => {
    identityField.write(writer, command, topicIds)
    previousIdField.write(writer, command.previousId, topicIds)
    writer.bytesOf(command.bytes)
    writeRunSummaries(writer, command)
  },
  read: (reader, topicIds) => {
    const { segmentId, createdAtMs } = identityField.read(reader, topicIds)
    const previousId = previousIdField.read(reader, topicIds)
    const bytes = Buffer.from(reader.bytesOf("inline bytes").buffer)
    return { segmentId, createdAtMs, previousId, bytes, runs: readRunSummaries(reader, createdAtMs) }
  }
}

const runsField: Field<Omit<RunsInlined, "kind">> = {
  write: (writer, { appendTimeMs, bytes, runs }, topicIds) => {
    writer.varint(appendTimeMs)
    writer.bytesOf(bytes)
    writeCommittedRuns(writer, runs, appendTimeMs, topicIds)
  },
  read: (reader, topicIds) => {
    const appendTimeMs = reader.varint("append time")
    return {
      appendTimeMs,
      bytes: reader.bytesOf("inline bytes"),
      runs: readCommittedRuns(reader, appendTimeMs, topicIds)
    }
  }
}

const unpackedField = list("entries with inline runs", 2, inlineEntryField)

const UNPACKED_SECTION: FixedSection<ReadonlyArray<InlineEntry>, InlineState> = {
  version: 8,
  position: 2,
  capture: ({ unpacked }) => [...unpacked.entries],
  ...inOneSlice(unpackedField),
  restore: ({ unpacked }, entries = []) => unpacked.replaceWith(entries)
}

const DEFERRED_PACKS_SECTION: Section<HeldPack, InlineState> = {
  tag: 3,
  items: list("deferred packs", 20, heldPackField),
  capture: (state) => [...state.unpacked.deferred.values()],
  restore: ({ unpacked }, packs) => {
    unpacked.deferred.clear()
    for (const pack of packs) unpacked.deferred.set(pack.segmentId, { ...pack, bytes: Buffer.from(pack.bytes) })
  }
}

const INLINE_RECORDS_SECTION: Section<number, InlineState> = {
  tag: 4,
  items: list("seqs of inline records", 1, number("seq of the last inline records")),
  capture: ({ unpacked: { lastRecordsSeq } }) => (lastRecordsSeq === 0 ? [] : [lastRecordsSeq]),
  restore: ({ unpacked }, [seq = 0]) => void (unpacked.lastRecordsSeq = seq)
}

const assertPack = (pack: Pack): void => {
  assertSegment(pack)
  assertCount(pack.firstSeq, "firstSeq")
  assert(Number.isSafeInteger(pack.throughSeq) && pack.throughSeq >= pack.firstSeq, "a pack must cover an entry")
  for (const place of pack.partitions) {
    assertPartition(place)
    assertCount(place.byteOffset, "byteOffset")
    assertCount(place.byteLength, "byteLength")
  }
}

const checkInlineBytes = (overlay: SharedOverlay, { bytes, runs }: Pick<RunsInlined, "bytes" | "runs">): void => {
  overlay.inline.addBytes(bytes.length)
  for (const run of runs) {
    const stored = bytes.subarray(run.byteOffset, run.byteOffset + run.byteLength)
    assert(stored.length === run.byteLength && crc32c(stored) === run.crc, "an inline run does not match its bytes")
  }
}

const appendInline = (state: SharedState, effect: InlineEffect, { grown }: Applying): void => {
  state.unpacked.add(state.seq, effect)
  commitRuns(state, inlineSegmentOf(effect, state.seq), effect.runs, grown)
}

const level = FEATURE_LEVELS.transactions

export const INLINE: LogFeature<{
  commands:
    | Sent<CommitInline, CommitSegmentResult>
    | Local<PackRuns, PackRunsResult>
    | Local<ConfirmPack, Verdict<"confirmed">>
  effects: RunsInlined | InlineCommitted | InlineDeclined | RunsPacked | PackDeferred | PackWritten
  state: InlineState
  view: { readonly unpacked: UnpackedView }
  overlay: Pick<SharedOverlay, "inline">
}> = {
  commands: {
    "commit-inline": {
      number: 40,
      fields: commitField,
      result: commitResult,
      check: assertInline,
      bytesMax: ({ bytes, runs }) => EFFECT_BYTES_MAX + bytes.length + runsBytesMax(runs),
      isPipelined: isCommitPipelined,
      decide: commitInline
    },
    "pack-runs": {
      route: "local",
      check: ({ pack }) => assertPack(pack),
      bytesMax: ({ pack, deferredBytes }) =>
        addressBytesMax(pack) +
        pack.partitions.length * RUN_BYTES_MAX +
        (deferredBytes === undefined ? 0 : addressBytesMax(pack) + deferredBytes.length),
      isPipelined: ({ pack }, { commits }) => commits.staysCommittable(pack.createdAtMs),
      decide: ({ overlay, emit, nowMs }, { pack, deferredBytes: bytes }) => {
        if (pack.firstSeq !== overlay.inline.firstUnpackedSeq || pack.throughSeq > overlay.applied.seq)
          return { result: "overtaken" }
        const isInHorizon =
          pack.createdAtMs + limits.orphanHorizonMs >= nowMs &&
          pack.createdAtMs <= nowMs + logLimits.segmentAheadMaxMs &&
          overlay.isCommittable(pack.createdAtMs)
        if (!isInHorizon) return { result: "too-late" }
        overlay.inline.pack(pack)
        emit({ kind: "runs-packed", pack })
        if (bytes !== undefined) {
          const { segmentId, createdAtMs, bucketSet } = pack
          const deferred = { segmentId, createdAtMs, bucketSet, bytes }
          overlay.inline.defer(deferred)
          emit({ kind: "pack-deferred", ...deferred })
        }
        return { result: "packed" }
      }
    },
    "confirm-pack": {
      route: "local",
      check: ({ segmentId }) => assert(isUuid(segmentId), "segmentId must be a UUID"),
      bytesMax: ({ ackedBuckets }) => EFFECT_BYTES_MAX + stringsBytesMax(ackedBuckets),
      decide: ({ overlay, emit }, command) => {
        if (overlay.applied.unpacked.deferred.has(command.segmentId)) emit({ ...command, kind: "pack-written" })
        return { result: "confirmed" }
      }
    }
  },
  effects: {
    "runs-inlined": {
      number: 30,
      level,
      fields: runsField,
      check: (overlay, effect) => {
        assert(
          isTime(effect.appendTimeMs) && effect.bytes.length > 0,
          "inline runs have no bytes, or their time is out of range"
        )
        checkInlineBytes(overlay, effect)
        for (const run of effect.runs) checkRun(overlay.storedPartition(run.topicId, run.partition), run)
      },
      apply: appendInline
    },
    "runs-packed": {
      number: 31,
      level,
      fields: runsPackedField,
      check: (overlay, { pack }) => {
        placeInPack(overlay.applied, pack)
        const [{ firstSeq, throughSeq }, { firstUnpackedSeq }] = [pack, overlay.inline]
        const isNext = firstSeq === firstUnpackedSeq && firstSeq <= throughSeq && throughSeq < overlay.seq
        assert(isNext, `a pack of seq ${firstSeq} to ${throughSeq}, but the inline runs start at ${firstUnpackedSeq}`)
        assert(overlay.isCommittable(pack.createdAtMs), "a pack is too old to be committed")
        overlay.inline.pack(pack)
      },
      apply: (state, { pack }) => applyPack(state, pack)
    },
    "inline-committed": {
      number: 40,
      level,
      fields: {
        write: (writer, effect, topicIds) => {
          identityField.write(writer, effect, topicIds)
          runsField.write(writer, effect, topicIds)
        },
        read: (reader, topicIds) => ({ ...identityField.read(reader, topicIds), ...runsField.read(reader, topicIds) })
      },
      check: (overlay, effect) => {
        checkCommit(overlay, effect)
        checkInlineBytes(overlay, effect)
      },
      apply: (state, effect, at) => {
        appendInline(state, effect, at)
        rememberCommit(state, effect, at)
      }
    },
    "inline-declined": {
      number: 41,
      level,
      fields: identityField,
      check: ({ commits }, { segmentId }) => {
        assert(!commits.has(segmentId), `inline commit ${segmentId} is declined again`)
        commits.declined.add(segmentId)
      },
      apply: rememberCommit
    },
    "pack-deferred": {
      number: 55,
      level,
      fields: deferredPackField,
      apply: ({ unpacked, seq }, pack) => unpacked.defer(seq, pack)
    },
    "pack-written": {
      number: 56,
      level,
      fields: writtenPackField,
      apply: ({ unpacked }, { segmentId }) => void unpacked.deferred.delete(segmentId)
    }
  },
  createState: () => ({ unpacked: new UnpackedEntries() }),
  createOverlay: ({ unpacked }, base) => ({ inline: new InlineOverlay(unpacked, base) }),
  beginNextEntry: ({ inline }) => inline.beginNextEntry(),
  sections: [UNPACKED_SECTION, DEFERRED_PACKS_SECTION, INLINE_RECORDS_SECTION]
}
