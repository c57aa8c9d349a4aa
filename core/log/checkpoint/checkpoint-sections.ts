/**
 * Stores the features' state in a checkpoint [pure]. The oldest features have fixed sections, whose places are listed in
 * checkpoint-body.ts. All others have tagged sections, which are at the end of a checkpoint of version 8 or later:
 *
 *     section   tag u8, length in bytes, [item]
 *
 * A tagged section is left out if its list is empty, so a checkpoint that was written before the section was defined is
 * still valid. Sections are stored and restored in the order of their tags. An unknown tag is an error, because an
 * agent that skipped it would hold a different log state.
 */
import { EntryReader, EntryWriter } from "../format/entry-bytes.ts"
import { type MutableLogState } from "../state/log-state.ts"
import { type FixedSection, type Section } from "../features/feature.ts"
import { FEATURES, uniqueMap } from "../features/registry.ts"
import { type LogEffect } from "../format/effect.ts"
import { type CheckpointVersion } from "./checkpoint-chunks.ts"

const DECLARED = FEATURES.flatMap(({ sections }) => sections ?? []) as ReadonlyArray<Section | FixedSection>
const SECTIONS: ReadonlyArray<Section> = DECLARED.filter((each) => "tag" in each).sort(
  (left, right) => left.tag - right.tag
)
const FIXED = DECLARED.filter((each) => "position" in each).sort((left, right) => left.position - right.position)
uniqueMap(
  "section tag",
  SECTIONS.map((section) => [section.tag, section])
)

/** The items of the sections that are not empty, in the order of their tags. */
export type SectionImages = ReadonlyMap<Section, ReadonlyArray<unknown>>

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

export type FixedImages = Map<FixedSection, unknown>

export const captureFixed = (state: MutableLogState): FixedImages =>
  new Map(FIXED.map((section) => [section, section.capture(state)]))

/** Returns the changes that listeners must learn of. */
export const restoreFixed = (state: MutableLogState, images: FixedImages): ReadonlyArray<LogEffect> =>
  FIXED.flatMap((section) => (section.restore(state, images.get(section)) ?? []) as ReadonlyArray<LogEffect>)

/** Returns the fixed sections that a version has added, in their stored order. */
export const fixedSectionsOf = (version: CheckpointVersion): ReadonlyArray<FixedSection> =>
  FIXED.filter((section) => section.version === version)
