/** Tests the details of topics and groups in the status, and that their size is limited however large the cluster is. */
import { assert, describe, it } from "vitest"
import { Effect } from "effect"
import { truncate } from "#core/model/text/user-text.ts"
import { statusLimits } from "#regions/status/limits.ts"
import { makeCollector } from "#replication/status/sections/groups/collect.ts"
import { collector as topicsCollector } from "#replication/status/sections/topics/collect.ts"
import { statusText } from "../../../../bin/commands/status/text.ts"
import { acting, EAST, NO_TRAFFIC, report, reporting, statusOf, WEST } from "../../regions/status/reported-cluster.ts"

const { statusListedMax, statusGroupPartitionsMax, statusPartitionsMax, statusPageReadsMax } = statusLimits
const [END, RESIDENT] = [10_000, 9_000]
/** Every record is a run, and was committed in the second that is its offset. The status is made in second END. */
const runs = { runIndexOf: (offset) => offset, run: (offset) => ({ segment: { appendTimeMs: offset * 1_000 } }) }

const topicOf = (name: string, count: number, configs = {}) => {
  const topic = { name, configs: new Map(Object.entries(configs)) }
  const offsets = { logStartOffset: 0, residentOffset: RESIDENT, highWatermark: END, trailingMarkers: 0 }
  const partitions = Array.from({ length: count }, (_, partition) => ({
    topic,
    partition,
    sizeBytes: partition,
    ...offsets,
    ...runs
  }))
  return { ...topic, partitions }
}

type Commit = readonly [topic: string, partition: number, offset: number]

const statusWith = (
  commits: Record<string, ReadonlyArray<Commit>>,
  { topics = [topicOf("orders", 300)], answers = {}, load } = {}
) => {
  const find = (name: string) => topics.find((topic) => topic.name === name)
  const groups = Object.entries(commits).map(([groupId, own]) => ({
    groupId,
    offsets: { size: own.length, forEach: (visit) => own.forEach((each) => visit(...each)) }
  }))
  const state = {
    topics: () => topics,
    topicById: find,
    topicByName: find,
    groups: () => groups,
    configsOf: () => new Map()
  }
  return statusOf(answers, {
    state,
    databaseMs: END * 1_000,
    collector: load && makeCollector({ cached: () => undefined, load })
  })
}

const manyGroups = (count: number, commitsOf: (group: number) => ReadonlyArray<Commit>) =>
  Object.fromEntries(Array.from({ length: count }, (_, group) => [`group-${group}`, commitsOf(group)]))

describe("the groups in the status", () => {
  it("have their partitions by descending lag, without those of deleted topics", () => {
    const behind = [
      ["orders", 0, END - 2],
      ["orders", 1, END + 5],
      ["orders", 2, END - 7],
      ["deleted", 0, 0]
    ]
    const [first, second] = statusWith({ new: [], behind }).groups.shown
    assert.include(first, { name: "behind", lag: 9, lagMs: 7_000, isLagMsLowerBound: false })
    assert.deepEqual(
      first.partitions.shown.map(({ partition, lag }) => `${partition}: ${lag}`),
      ["2: 7", "0: 2", "1: 0"]
    )
    assert.deepEqual(second, { name: "new", lag: null, state: null, members: null })
  })

  it("have a limited number of partitions together, but each has the one with its largest lag", () => {
    const commitsOf = (group: number) =>
      Array.from({ length: 300 }, (_, index) => ["orders", index, END - group - index])
    const { total, shown } = statusWith(manyGroups(statusListedMax + 20, commitsOf)).groups
    assert.deepEqual(
      [total, shown.length, shown[0].name],
      [statusListedMax + 20, statusListedMax, `group-${total - 1}`]
    )
    assert.lengthOf(
      shown.flatMap(({ partitions }) => partitions.shown),
      statusPartitionsMax
    )
    assert.lengthOf(shown[0].partitions.shown, statusGroupPartitionsMax)
    for (const { partitions } of shown) assert.deepEqual([partitions.total, partitions.shown[0].partition], [300, 299])
  })

  it("get a lower bound of their lag in time from a limited number of index pages", () => {
    const commits = manyGroups(statusPageReadsMax + 1, () => [["orders", 0, END - 7_200]])
    const status = statusWith(commits, { load: () => Effect.succeed({ runs }) })
    assert.deepEqual(
      status.groups.shown.slice(-2).map(({ lagMs }) => lagMs),
      [7_200_000, (END - RESIDENT) * 1_000]
    )
    assert.match(statusText(status), /^group-0 .* 7.2k +at least 2 h$/m)
  })

  it("have an unknown lag in time if no run is in memory and the page cannot be read", () => {
    const topic = topicOf("orders", 1)
    topic.partitions[0].residentOffset = END
    assert.match(statusText(statusWith({ idle: [["orders", 0, 5]] }, { topics: [topic] })), /^idle .* 10k +unknown$/m)
  })

  it("have truncated names, which match the long names in the report of an older agent", () => {
    const name = "g".repeat(32_000)
    const answers = { [EAST]: reporting(acting({ groups: [{ name, state: "Stable", members: 2 }] })) }
    const { shown } = statusWith({ [name]: [] }, { answers }).groups
    assert.deepEqual(shown, [{ name: truncate(name), lag: null, state: "Stable", members: 2 }])
  })
})

describe("the topics in the status", () => {
  it("have their size, retention and consumers, but no retention for a caller who may not see configs", () => {
    const topics = [topicOf("orders", 3, { "cleanup.policy": "compact", "retention.ms": "1000" })]
    const status = statusWith(
      {
        a: [["orders", 0, END]],
        b: [
          ["orders", 0, END - 1],
          ["orders", 1, END - 2]
        ]
      },
      { topics }
    )
    assert.deepInclude(status.topics.shown[0], {
      sizeBytes: 3,
      retention: { ms: -1, bytesPerPartition: -1, isCompacted: true, followsSource: false },
      consumers: {
        total: 2,
        shown: [
          { group: "b", lag: 3 },
          { group: "a", lag: 0 }
        ]
      }
    })
    assert.isNull(topicsCollector.withoutConfigs(status).topics.shown[0].retention)
  })

  it("are the busiest ones, with their largest partitions", () => {
    const traffic = (name: string, bytes: number) => ({ name, ...NO_TRAFFIC, bytesWrittenPerSecond: bytes })
    const answers = {
      [EAST]: reporting(acting({ topics: [traffic("t-99", 10)] })),
      [WEST]: reporting(report({ topics: [traffic("t-99", 20), traffic("(other)", 5)] }))
    }
    const topics = Array.from({ length: statusListedMax + 1 }, (_, index) => topicOf(`t-${index}`, 5))
    const { total, shown, hasUncountedTraffic } = statusWith({}, { topics, answers }).topics
    assert.deepEqual([total, shown.length, hasUncountedTraffic], [statusListedMax + 1, statusListedMax, true])
    assert.include(shown[0], { name: "t-99", bytesWrittenPerSecond: 30 })
    assert.deepEqual(
      shown[0].largestPartitions.map(({ partition }) => partition),
      [4, 3]
    )
  })
})
