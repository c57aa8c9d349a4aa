/**
 * Goal: the lag of each group is right, bounded, and its sum by group is right whatever the bound. Method: groups on a log state of
 * two topics.
 */
import { assert, describe, it } from "vitest"
import { groupLags } from "#core/coordinator/group-lag.ts"
import { OffsetTable } from "#core/log/features/groups/group-offsets.ts"
import { type LogState } from "#core/log/state/log-state.ts"

/** Ends of the partitions. */
const TOPICS: Readonly<Record<string, ReadonlyArray<number>>> = { orders: [100, 50], clicks: [10] }

const stateOf = (groups: Readonly<Record<string, Readonly<Record<string, ReadonlyArray<number>>>>>) =>
  ({
    topicById: (name: string) => {
      const ends = TOPICS[name]
      return ends === undefined
        ? undefined
        : { name, partitions: ends.map((highWatermark) => ({ highWatermark, trailingMarkers: 0 })) }
    },
    groups: () =>
      Object.entries(groups).map(([groupId, topics]) => {
        const offsets = new OffsetTable(0)
        for (const [topicId, committed] of Object.entries(topics)) {
          const rest = { leaderEpoch: -1, metadata: "", expiresAtMs: -1 }
          offsets.commit(
            committed.map((offset, partition) => ({ topicId, partition, offset, ...rest })),
            0
          )
        }
        return { groupId, offsets }
      })
  }) as unknown as LogState

const lagsOf = (state: LogState, seriesMax: number) =>
  groupLags(state, seriesMax).map(({ value, attributes }) => [...Object.values(attributes!), value].join(" "))

describe("the lag of consumer groups", () => {
  const state = stateOf({
    shipping: { orders: [90, 50], clicks: [0] },
    idle: {},
    billing: { orders: [99, 120] },
    audit: { clicks: [4] }
  })

  it("is the distance to the end, by partition", () => {
    assert.deepEqual(lagsOf(state, 100), [
      "shipping clicks 0 10",
      "shipping orders 0 10",
      "shipping orders 1 0",
      "billing orders 0 1",
      "billing orders 1 0",
      "audit clicks 0 6"
    ])
  })

  it("is told of groups as a whole where partitions are too many, and of the last ones together where groups are", () => {
    assert.deepEqual(lagsOf(state, 4), ["shipping 20", "billing orders 0 1", "billing orders 1 0", "audit clicks 0 6"])
    assert.deepEqual(lagsOf(state, 3), ["shipping 20", "billing 1", "audit clicks 0 6"])
    assert.deepEqual(lagsOf(state, 2), ["shipping 20", "(other) 7"])
  })
})
