/**
 * Records which timeline of the archive the log belongs to, and the key that encrypts it [pure]
 * (docs/internals/decisions/0062). Everything else about the archive is in the buckets.
 */
import { type ArchiveSetting, type ArchiveState, settingField } from "./setting.ts"
import { type Local, type LogFeature, type Section } from "../feature.ts"
import { smallEffect } from "#core/log/format/checks.ts"
import { list } from "#core/log/format/field.ts"
import { FEATURE_LEVELS } from "#core/log/format/format-level.ts"
import { assert, assertCount } from "#core/model/assert.ts"
import { type Tagged, type Verdict } from "#core/log/format/kinds.ts"

/** Starts a timeline. A timeline's number is never used twice. */
export interface SetArchive extends ArchiveSetting {
  readonly kind: "set-archive"
  readonly key: Uint8Array
}

const NEVER_ARCHIVED: ArchiveSetting = { timeline: 0, key: undefined, isExposed: false }

/** An entry of version 0.4.0 can also remove the key of the current timeline. */
const isNext = (current: ArchiveSetting, { timeline, key }: ArchiveSetting): boolean =>
  timeline > current.timeline || (timeline === current.timeline && key === undefined && current.key !== undefined)

/** The key is copied, so that it does not keep its entry or checkpoint in memory. */
const store = (state: ArchiveState, { timeline, key, isExposed }: ArchiveSetting): void => {
  state.archive = { timeline, key: key && Uint8Array.from(key), isExposed }
}

const ARCHIVE_SECTION: Section<ArchiveSetting, ArchiveState> = {
  tag: 21,
  items: list("archive", 2, settingField),
  capture: ({ archive }) => (archive.timeline === 0 ? [] : [archive]),
  restore: (state, [archive = NEVER_ARCHIVED]) => store(state, archive)
}

export const ARCHIVE: LogFeature<{
  commands: Local<SetArchive, Verdict<"set" | "refused">>
  effects: Tagged<"archive-set", typeof settingField>
  state: ArchiveState
  overlay: ArchiveState
}> = {
  commands: {
    "set-archive": {
      route: "local",
      check: ({ timeline }) => assertCount(timeline, "timeline"),
      bytesMax: smallEffect,
      decide: ({ overlay, emit }, { timeline, key, isExposed }) => {
        const next = { timeline, key, isExposed }
        if (!isNext(overlay.archive, next)) return { result: "refused" }
        overlay.archive = next
        emit({ kind: "archive-set", ...next })
        return { result: "set" }
      }
    }
  },
  effects: {
    "archive-set": {
      number: 73,
      level: FEATURE_LEVELS.archive,
      fields: settingField,
      check: (overlay, effect) => {
        assert(isNext(overlay.archive, effect), `timeline ${effect.timeline} after ${overlay.archive.timeline}`)
        overlay.archive = effect
      },
      apply: store
    }
  },
  createState: () => ({ archive: NEVER_ARCHIVED }),
  createOverlay: ({ archive }) => ({ archive }),
  sections: [ARCHIVE_SECTION]
}
