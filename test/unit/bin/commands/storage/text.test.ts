/** Goal: `meridian storage status` promises no undelete that would be refused. */
import { assert, it } from "vitest"
import { storageText } from "../../../../../bin/commands/storage/storage.ts"

const textOf = (status) => storageText({ placements: [], moves: [], sharedBytes: 0, ...status })

it("names the unit of each amount, and separates the size of the topics from that of the segments", () => {
  const [stored, garbage] = [
    { segments: 739, bytes: 3_072 },
    { segments: 1, bytes: 1_024 }
  ]
  const sets = [{ bucketSet: "quorum", copies: 3, stored, small: stored, garbage, due: garbage, isWhole: true }]
  const topics = [{ name: "orders", bytes: 2_048, unmergedBytes: 0, deletedBytes: 0 }]
  const text = textOf({ topics, sets, areTopicsWhole: true, freeing: "on", delayMs: 1_000 } as never)
  assert.match(text, /^quorum .* KiB in 739 segments .* KiB in 1 segment$/m)
  assert.match(text, /^the topics contain 2(\.0)? KiB, .*\none copy of all segments takes 4(\.0)? KiB, /m)
})

it("marks the topics that merging skips, and names the setting and the remedy", () => {
  const topics = ["clicks", "orders"].map((name) => ({ name, bytes: 1_024, unmergedBytes: 1_024, deletedBytes: 0 }))
  const mergeLimit = { percent: 10, regionsWithoutAgents: ["google"], skippedTopics: ["clicks"] }
  const text = textOf({ topics, sets: [], areTopicsWhole: true, freeing: "off", mergeLimit } as never)
  assert.match(text, /^clicks .* KiB \(skipped\) /m)
  assert.notMatch(text, /^orders .*skipped/m)
  assert.match(
    text,
    /^merging skips 1 topic .* google, .*merge\.transfer\.percent is 10.*\n.*--roles background in google$/m
  )
})

it("says until when a deleted topic can come back, or that it cannot", () => {
  const deleted = { bytes: 1_024, unmergedBytes: 0, deletedBytes: 0, topicId: "a".repeat(32), deletedAtMs: 0 }
  const topics = [
    { ...deleted, name: "kept", untilMs: 3_600_000 },
    { ...deleted, name: "gone", untilMs: 0 }
  ]
  const text = textOf({ topics, sets: [], areTopicsWhole: true, freeing: "on", delayMs: 1_000 } as never)
  assert.match(text, /^kept .* 1970-01-01T01:00:00Z +a{32}$/m)
  assert.match(text, /^gone .* cannot be undeleted +a{32}$/m)
})

it("marks totals that are incomplete, and shows what garbage collection has left to do", () => {
  const amount = { segments: 1, bytes: 1_024 }
  const sets = [{ bucketSet: "quorum", stored: amount, small: amount, garbage: amount, due: amount, isWhole: false }]
  const textWith = (backlog: object) => textOf({ topics: [], sets, freeing: "on", delayMs: 1, backlog } as never)
  const text = textWith({ rangesMs: 290 * 86_400_000, lateMs: 720_000 })
  assert.match(text, /^one copy of all segments takes at least 2(\.0)? KiB/m)
  assert.match(text, /^garbage collection has yet to check the segments of 290 d.*due for 12 min$/m)
  assert.notMatch(textWith({ rangesMs: 0, lateMs: 0 }), /yet to check/)
})

it("shows the placements, the progress of moves, and what the local sets still hold", () => {
  const none = { segments: 0, bytes: 0 }
  const set = { copies: 1, stored: none, small: none, garbage: none, due: none, isWhole: true }
  const move = { placement: "local:west", fromSets: ["quorum"], startedAtMs: 0, totalBytes: 4_096 }
  const text = textOf({
    topics: [{ name: "logs", placement: "local:west", bytes: 4_096, unmergedBytes: 0, deletedBytes: 0 }],
    placements: [{ placement: "local:west", topics: 1, bytes: 4_096, remainingBytes: 1_024 }],
    moves: [
      { ...move, topic: "logs", phase: "copying", remainingBytes: 1_024 },
      { ...move, topic: "users", phase: "cleaning", remainingBytes: 0 }
    ],
    sets: [
      { ...set, bucketSet: "local=west", liveTopics: ["logs", "users"] },
      { ...set, bucketSet: "local=east", liveTopics: [], stored: { segments: 1, bytes: 1 } },
      { ...set, bucketSet: "local=north", liveTopics: [] }
    ],
    areTopicsWhole: true,
    freeing: "off"
  } as never)
  assert.match(text, /^topic .* placement\nlogs .* local:west$/m)
  assert.match(text, /^local:west +1 +4(\.0)? KiB +1(\.0)? KiB$/m)
  assert.match(text, /^logs +local:west +quorum +3(\.0)? KiB of 4(\.0)? KiB .* copying$/m)
  assert.match(text, /^users .* old copies remain/m)
  assert.match(
    text,
    /^local=west .* logs, users\nlocal=east has no live records, but .*\nlocal=north has no live segments$/m
  )
})

it("explains lost bytes, a compaction that a snapshot pauses, and rewrites for the sake of a move", () => {
  const topic = { name: "orders", bytes: 1, unmergedBytes: 0, deletedBytes: 0, dirtyBytes: 1_024 }
  const topics = [{ ...topic, isInSnapshot: true, lostBytes: 2_048 }]
  const text = textOf({ topics, sets: [], sharedBytes: 3_072, freeing: "off" } as never)
  assert.match(text, /^orders .* KiB \(paused by a snapshot\) /m)
  assert.match(text, /^2(\.0)? KiB of orders were given up.*\n3(\.0)? KiB of live records are being rewritten/m)
})
