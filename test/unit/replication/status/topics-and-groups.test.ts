/**
 * Goal: the status lists each group's worst partitions, and its size is limited however many offsets there are.
 * Method: a log state with one topic whose partitions all end at the same offset.
 */
import { assert, it } from "vitest"
import { statusLimits } from "#regions/status/limits.ts"
import { type LogFacts, logFacts } from "#regions/status/log-facts.ts"

const END = 10_000
const topic = {
  name: "orders",
  partitions: Array.from({ length: 300 }, () => ({ highWatermark: END, trailingMarkers: 0 }))
}

type Commit = readonly [topicId: string, partition: number, offset: number]

const groupsOf = (commits: ReadonlyArray<ReadonlyArray<Commit>>): LogFacts["groups"] => {
  const groups = commits.map((own, index) => ({
    groupId: `group-${index}`,
    offsets: {
      size: own.length,
      forEach: (visit: (...commit: Commit) => void) => own.forEach((each) => visit(...each))
    }
  }))
  const steps = logFacts({
    topics: () => [],
    topicById: (id: string) => (id === "orders" ? topic : undefined),
    groups: () => groups,
    configsOf: () => new Map()
  } as never)
  for (let step = steps.next(); ; step = steps.next()) if (step.done) return step.value.groups
}

it("lists partitions by descending lag, and ignores deleted topics and groups without offsets", () => {
  const commits: ReadonlyArray<Commit> = [
    ["orders", 0, END - 2],
    ["orders", 1, END + 5],
    ["orders", 2, END - 7],
    ["deleted", 0, 0]
  ]
  const row = (partition: number, committedOffset: number, lag: number) => {
    return { topic: "orders", partition, committedOffset, endOffset: END, lag }
  }
  const shown = [row(2, END - 7, 7), row(0, END - 2, 2), row(1, END + 5, 0)]
  assert.deepStrictEqual(groupsOf([[], commits]), [
    { name: "group-1", lag: 9, partitions: { total: 3, shown } },
    { name: "group-0", lag: undefined }
  ])
})

it("limits the partitions of all groups together, and keeps the worst partition of every listed group", () => {
  const { statusListedMax, statusGroupPartitionsMax, statusPartitionsMax } = statusLimits
  const commitsOf = (group: number) =>
    topic.partitions.map((_, index): Commit => ["orders", index, END - group - index])
  const groups = groupsOf(Array.from({ length: statusListedMax + 20 }, (_, group) => commitsOf(group)))
  const listed = groups.flatMap(({ partitions }) => partitions ?? [])
  assert.lengthOf(listed, statusListedMax)
  assert.lengthOf(
    listed.flatMap(({ shown }) => shown),
    statusPartitionsMax
  )
  assert.strictEqual(groups[0]!.name, `group-${statusListedMax + 19}`)
  assert.lengthOf(listed[0]!.shown, statusGroupPartitionsMax)
  for (const { total, shown } of listed) assert.deepStrictEqual([total, shown[0]!.partition], [300, 299])
})
