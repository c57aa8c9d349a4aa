/** Declares the command that notes a step of the offsets that a mirror writes to its source [pure]. */
import { type LogFeature, type Section, type Sent } from "../feature.ts"
import { always, assertPartition, EFFECT_BYTES_MAX, OFFSET_BYTES_MAX, stringBytesMax } from "#core/log/format/checks.ts"
import { list } from "#core/log/format/field.ts"
import { assert, assertCount } from "#core/model/assert.ts"
import { isUuid } from "#core/model/uuid.ts"
import {
  type ListedWrite,
  listedWriteField,
  OFFSET_WRITES_FORMAT,
  type OffsetWrite,
  OffsetWrites,
  type OffsetWritesNoted,
  type OffsetWritesView,
  writesNotedField,
  writesStepField
} from "./offset-writes.ts"
import { type Tagged, type Verdict, verdict } from "#core/log/format/kinds.ts"

/** A delayed repetition can list a write again, which then ends after another check of the source. */
export type NoteOffsetWrites = Tagged<"note-offset-writes", typeof writesStepField>

interface OffsetWritesState {
  readonly offsetWrites: OffsetWrites
}

export const writeBytesMax = ({ groupId }: OffsetWrite): number => stringBytesMax(groupId) + OFFSET_BYTES_MAX

const assertWrite = (write: OffsetWrite): void => {
  assertPartition(write)
  assert(isUuid(write.writeId), "a write id must be a UUID")
  assertCount(write.sourceOffset, "source offset")
}

const OFFSET_WRITES_SECTION: Section<ListedWrite, OffsetWritesState> = {
  tag: 23,
  items: list("offset writes", 38, listedWriteField),
  capture: ({ offsetWrites }) => offsetWrites.capture(),
  restore: ({ offsetWrites }, writes) => offsetWrites.replaceWith(writes)
}

export const OFFSET_WRITES: LogFeature<{
  commands: Sent<NoteOffsetWrites, Verdict<"noted">>
  effects: OffsetWritesNoted
  state: OffsetWritesState
  view: { readonly offsetWrites: OffsetWritesView }
}> = {
  commands: {
    "note-offset-writes": {
      number: 77,
      fields: writesStepField,
      result: verdict("noted"),
      check: ({ writes }) => writes.forEach(assertWrite),
      bytesMax: ({ writes }) => writes.reduce((bytes, write) => bytes + writeBytesMax(write), EFFECT_BYTES_MAX),
      isPipelined: always,
      decide: ({ emit, databaseMs }, { step, writes }) => {
        emit({ kind: "offset-writes-noted", step, writes, atMs: databaseMs })
        return { result: "noted" }
      }
    }
  },
  effects: {
    "offset-writes-noted": {
      number: 77,
      level: OFFSET_WRITES_FORMAT.level,
      fields: writesNotedField,
      apply: ({ offsetWrites }, effect, { row }) => offsetWrites.apply(effect, row.seq)
    }
  },
  createState: () => ({ offsetWrites: new OffsetWrites() }),
  sections: [OFFSET_WRITES_SECTION]
}
