// The list of lost offsets is exact and short, the command prints it, and a read_committed fetch ends its gap in time.
// The tests use a log state whose runs are all in memory. test/integration/placements/abandon.slow.test.ts covers index
// pages.
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { planCached } from "#core/fetch/fetch-plan.ts"
import { Abandoned } from "#core/log/features/risks/segment-risks.ts"
import { listLostOffsets } from "#replication/buckets/lost-offsets.ts"
import { abandonText } from "../../../../bin/commands/region/abandon.ts"
import { addMarkers, BOTH_PARTITIONS, packNow, stateWithProducer } from "../../log/features/inline/inline-builders.ts"
import { batchOf, commitOf, NOW_MS, runOf, settle, TOPIC } from "../../log/log-builders.ts"

/** Appends one run to partition 0 for each letter: a marker (m), or two offsets in set `local=west` (l) or `quorum` (q). */
const stateOf = (letters: string) => {
  const state = stateWithProducer()
  for (const [index, letter] of letters.split("").entries()) {
    const bucketSet = letter === "l" ? "local=west" : "quorum"
    if (letter === "m") addMarkers(state, BOTH_PARTITIONS.slice(0, 1))
    else settle(state, [commitOf(index + 1, [runOf([batchOf({ offsetCount: 2 })])], { bucketSet })])
  }
  return state
}

const rangesOf = (state) =>
  Effect.map(
    listLostOffsets({ state }, ({ bucketSet }) => bucketSet === "local=west"),
    ({ topics }) =>
      topics[0].ranges.map(({ baseOffset, nextOffset, offsetCount }) => [baseOffset, nextOffset, offsetCount])
  )

it.effect("a range of local records spans transaction markers, but no intact record", () =>
  Effect.gen(function* () {
    const state = stateOf("lmlmqlm")
    const expected = [
      [0, 5, 4],
      [8, 10, 2]
    ]
    assert.deepEqual(yield* rangesOf(state), expected)
    packNow(state)
    assert.deepEqual(yield* rangesOf(state), expected)
  })
)

it.effect("offsets below the log start are not listed", () =>
  Effect.gen(function* () {
    const state = stateOf("ll")
    const position = state.topics()[0].partitions[0].bytePositionOf(3)
    settle(state, [{ kind: "delete-records", starts: [{ topicId: TOPIC, partition: 0, offset: 3, position }] }])
    assert.deepEqual(yield* rangesOf(state), [[3, 4, 1]])
  })
)

it("a gap ends at the last stable offset, even within a lost run", () => {
  const [partition] = stateOf("lll").topics()[0].partitions
  const abandoned = new Abandoned([{ region: "west", segmentIds: [], localThroughMs: NOW_MS, topics: [] }])
  const [{ runs }] = planCached(
    {},
    [{ state: partition, offset: 0, bytesMax: 1_000, endOffset: 3, abandoned }],
    1_000,
    0
  )
  assert.deepEqual(
    runs.map(({ nextOffset }) => nextOffset),
    [3]
  )
})

it("the output lists the ranges, and says what follows for the region and its pinned topics", () => {
  const ranges = [{ partition: 0, firstOffset: 0, lastOffset: 4, offsetCount: 4 }]
  const losses = [{ abandonedAtMs: NOW_MS, isExact: true, topics: [{ name: "eu", ranges }] }]
  assert.strictEqual(
    abandonText({ region: "west", losses, keptSegments: 2, pinnedTopics: ["eu"] }),
    `abandoning west gave up 4 offsets at 2026-09-21T14:13:20Z:
topic  partition  first offset  last offset  lost offsets
eu     0          0             4            4
the other offsets within these ranges are transaction markers

a bucket still has 2 segments of async topics, which repair copies

consumers now skip these offsets
a committed transaction with records at these offsets stays committed without them, and consumers read its other records
an open transaction with records at these offsets can only abort
offsets that were given up stay empty, even if west returns with their records

to use the topics that are pinned to west again, change their meridian.placement:
  eu

to remove west from the cluster, run \`meridian region evacuate west\`
`
  )
})
