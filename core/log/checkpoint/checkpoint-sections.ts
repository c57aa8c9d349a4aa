/**
 * The optional sections at the end of a checkpoint of version 8 or later [pure].
 *
 *     section   tag u8, length in bytes, [item]
 *
 * A section holds one list of the log state. It is left out if that list is empty, so a checkpoint that was written
 * before the section was defined is still valid. Sections are stored in the order of their tags. A tag must never be
 * reused, and an unknown tag is an error, because an agent that skipped it would hold a different log state.
 */
import { EntryReader, EntryWriter } from "#core/log/format/entry-bytes.ts"
import { type Field } from "#core/log/format/field.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { PENDING_SNAPSHOT, SNAPSHOT_MIRRORS, TAKEN_SNAPSHOTS } from "./snapshot-sections.ts"
import { LOCAL_SETS_SECTION } from "./local-sets-section.ts"
import { ABANDONED_SECTION, AT_RISK_SECTION, PAGED_RISKS_SECTION } from "./risk-sections.ts"
import { MOVES_SECTION } from "./moves-section.ts"
import { FEEDS_SECTION } from "./feeds-section.ts"
import { OFFSET_MAPS_SECTION } from "./offset-maps-section.ts"
import { DEFERRED_PACKS_SECTION, INLINE_RECORDS_SECTION } from "./inline-sections.ts"

export interface Section<Item = unknown> {
  readonly tag: number
  /** The codec. A checkpoint has no list of topic ids, so it must store them with `uuid`, and not with `topic`. */
  readonly items: Pick<Field<ReadonlyArray<Item>>, "read"> & {
    write(...args: Parameters<Field<ReadonlyArray<Item>>["write"]>): void
  }
  /** Returns the items in an order that is the same on every agent. Later entries must not change the result. */
  capture(state: MutableLogState): ReadonlyArray<Item>
  /** Replaces the items in the log state, whose topics have already been restored. It must not fail. */
  restore(state: MutableLogState, items: ReadonlyArray<Item>): void
}

/** The items of the sections that are not empty, in the order of their tags. */
export type SectionImages = ReadonlyMap<Section, ReadonlyArray<unknown>>

/** All sections, in the order of their tags. */
export const SECTIONS: ReadonlyArray<Section> = [
  AT_RISK_SECTION,
  ABANDONED_SECTION,
  DEFERRED_PACKS_SECTION,
  INLINE_RECORDS_SECTION,
  MOVES_SECTION,
  TAKEN_SNAPSHOTS,
  PENDING_SNAPSHOT,
  LOCAL_SETS_SECTION,
  FEEDS_SECTION,
  OFFSET_MAPS_SECTION,
  PAGED_RISKS_SECTION,
  SNAPSHOT_MIRRORS
]

export const captureSections = (state: MutableLogState, sections = SECTIONS): SectionImages =>
  new Map(sections.map((section) => [section, section.capture(state)] as const).filter(([, items]) => items.length > 0))

export const restoreSections = (state: MutableLogState, images: SectionImages, sections = SECTIONS): void => {
  for (const section of sections) section.restore(state, images.get(section) ?? [])
}

export const writeSections = (writer: EntryWriter, images: SectionImages): void => {
  for (const [section, items] of images) {
    const content = new EntryWriter()
    section.items.write(content, items, new Map())
    writer.u8(section.tag)
    writer.bytesOf(content.written())
  }
}

/** Reads sections up to the end of the checkpoint. */
export const readSections = (reader: EntryReader, sections = SECTIONS): SectionImages => {
  const images = new Map<Section, ReadonlyArray<unknown>>()
  let tagBefore = 0
  while (!reader.isAtEnd) {
    const tag = reader.u8("section's tag")
    const section =
      sections.find((each) => each.tag === tag) ?? reader.fail(`section ${tag} is unknown to this release`)
    if (tag <= tagBefore) reader.fail(`section ${tag} comes after section ${tagBefore}`)
    tagBefore = tag
    const bytes = reader.bytesOf(`section ${tag}`)
    const content = new EntryReader(bytes, bytes.length, "checkpoint")
    images.set(section, section.items.read(content, []))
    content.finish()
  }
  return images
}
