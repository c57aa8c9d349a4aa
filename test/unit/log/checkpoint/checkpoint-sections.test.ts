/**
 * Goal: the optional sections of a checkpoint survive a round trip, take no bytes when they are empty, and are rejected
 * when they are unknown or damaged. The tests use two sections of their own, which hold lists of numbers.
 */
import assert from "node:assert/strict"
import { describe, it } from "vitest"
import {
  captureSections,
  readSections,
  restoreSections,
  writeSections
} from "#core/log/checkpoint/checkpoint-sections.ts"
import { EntryReader, EntryWriter } from "#core/log/format/entry-bytes.ts"
import { list, number } from "#core/log/format/field.ts"
import { createLogState } from "#core/log/state/log-state.ts"
import { type Section } from "#core/log/features/feature.ts"

const state = createLogState(0)

const sectionsOver = (lists: Array<ReadonlyArray<number>>): ReadonlyArray<Section<number>> =>
  lists.map((_, index) => ({
    tag: index + 1,
    items: list("numbers", 1, number("number")),
    capture: () => lists[index]!,
    restore: (_state, items) => void (lists[index] = items)
  }))

const encode = (lists: Array<ReadonlyArray<number>>): string => {
  const writer = new EntryWriter()
  writeSections(writer, captureSections(state, sectionsOver(lists)))
  return writer.written().toString("hex")
}

/** Restores the sections over lists that are not empty. */
const restore = (hex: string): Array<ReadonlyArray<number>> => {
  const lists = [[99], [99]]
  const sections = sectionsOver(lists)
  const bytes = Buffer.from(hex, "hex")
  restoreSections(state, readSections(new EntryReader(bytes, bytes.length, "checkpoint"), sections), sections)
  return lists
}

describe("the optional sections of a checkpoint", () => {
  it("are stored as a tag, a length and the items", () => {
    assert.equal(encode([[7], [8, 9]]), "010201070203020809")
    assert.deepEqual(restore("010201070203020809"), [[7], [8, 9]])
  })

  it("are left out when they are empty, and are then restored as empty", () => {
    assert.equal(encode([[], []]), "")
    assert.deepEqual(restore(encode([[], [5]])), [[], [5]])
  })

  it.each([
    ["03020107", /section 3 is unknown to this release/],
    ["0202010701020107", /section 1 comes after section 2/],
    ["0102010701020107", /section 1 comes after section 1/],
    ["01030107", /section 1 is truncated/],
    ["0103010700", /1 bytes are left over/]
  ])("reject the bytes %s", (hex, message) => {
    assert.throws(() => restore(hex), message)
  })
})
