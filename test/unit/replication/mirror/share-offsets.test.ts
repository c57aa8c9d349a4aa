/** Tests which start offset of a share group is written where, when the offsets of the two clusters differ by about 100. */
import { assert, it } from "vitest"
import { decideOffsets } from "#replication/mirror/shares/offset-rules.ts"

const here = (offset: number, translated = offset - 100) => ({
  here: { offset, translated, isFinal: true, finishedEnd: offset }
})
const there = (offset: number, translated = offset + 100) => ({ there: { offset, translated, mayBeTruncated: false } })
const LEVEL = {
  ...here(110),
  ...there(10),
  noted: { here: 110, there: 10 },
  logStartOffset: 3,
  sharedEnd: 150,
  hasRunHere: true,
  isTopicReadThere: true
}

it.each([
  ["equal offsets stay", {}, {}],
  ["a fed offset does not return in a rounded form", there(10, 112), {}],
  ["an offset that was rounded down is no reset", here(110, 5), {}],
  ["progress here is fed", here(120), { feed: 20 }],
  ["progress at the source is copied", there(20), { copy: 120 }],
  ["a deletion at the source is no progress", { there: { ...there(20).there, mayBeTruncated: true } }, {}],
  ["a copy stops at the shared end", there(70), { copy: 150 }],
  ["the shared end does not lower an offset", { ...there(70), ...here(160, 50) }, {}],
  ["a reset at the source is copied", there(5), { copy: 105 }],
  ["a reset here is fed", here(105), { feed: 5 }],
  ["a delayed write at the source does not undo progress here", { ...there(5), ...here(120) }, { feed: 20 }],
  ["a delayed write at the source is no reset", { there: { ...there(5).there, isSent: true } }, { feed: 10 }],
  ["a delayed write does not undo a reset", { there: { ...there(20).there, isSent: true } }, { feed: 10 }],
  [
    "a write that has just been stored is not repeated",
    { there: { ...there(20).there, isSent: true }, ...here(120) },
    {}
  ],
  ["an unrelated offset is not copied", { ...there(20), noted: undefined }, {}],
  ["an offset of a recreated group is not copied", { ...there(20), noted: { here: 110, there: undefined } }, {}],
  ["a partition without an offset starts at its first record", { here: undefined, there: "unset" }, { copy: 3 }],
  ["that first record is not fed", { there: "unset", noted: undefined, hasRunHere: false }, {}],
  ["a new group is fed", { there: "absent", noted: undefined }, { feed: 10 }],
  ["a group that the source has deleted is not fed", { there: "absent" }, {}]
])("%s", (_, changes, expected) => {
  const { copy, feed } = decideOffsets({ ...LEVEL, ...changes })
  assert.deepEqual([copy, feed], [expected.copy, expected.feed])
})
