/** Tests the details of topics and groups in the status, and that their size is limited however large the cluster is. */
import { assert, describe, it } from "vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { ShareTable } from "#core/log/features/shares/share-table.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { lagSeriesOf } from "#core/groups/coordinator/lag-series.ts"
import { laggingSeriesOf, observeGroups } from "#reports/status/group-watch.ts"
import { section as groupsView } from "#reports/status/sections/groups/view.ts"
import { noticesOf } from "#reports/status/cluster-status.ts"
import { pageOf } from "#reports/status/page/paging.ts"
import { renderProblems } from "#reports/status/page/panels.ts"
import { statusLimits } from "#reports/status/limits.ts"
import { makeCollector } from "#reports/status/sections/groups/collect.ts"
import { makeCollector as makeSharesCollector } from "#reports/status/sections/share-groups/collect.ts"
import { makeCollector as makeTopicsCollector } from "#reports/status/sections/topics/collect.ts"
import { section as topicsView } from "#reports/status/sections/topics/view.ts"
import { section as snapshotsSection } from "#reports/status/sections/snapshots/collect.ts"
import { statusText } from "../../../../bin/commands/status/text.ts"
import { assignedRecords, classicRecords } from "../../../samples/group-records.ts"
import { acting, EAST, NO_TRAFFIC, report, reporting, statusOf, WEST } from "./overview/reported-cluster.ts"

const { statusListedMax, statusGroupPartitionsMax, statusPartitionsMax, statusPageReadsMax } = statusLimits
const [END, RESIDENT] = [10_000, 9_000]
/** Every record is a run, and was committed in the second that is its offset. The status is made in second END. */
const runs = { runIndexOf: (offset) => offset, run: (offset) => ({ segment: { appendTimeMs: offset * 1_000 } }) }

const topicOf = (name: string, count: number, configs = {}) => {
  const topic = { name, topicId: name, configs: new Map(Object.entries(configs)) }
  const offsets = { logStartOffset: 0, residentOffset: RESIDENT, highWatermark: END, trailingMarkers: 0 }
  const partitions = Array.from({ length: count }, (_, partition) => ({
    topic,
    partition,
    sizeBytes: partition,
    ...offsets,
    ...runs
  }))
  return Object.assign(topic, { partitions })
}

type Commit = readonly [topic: string, partition: number, offset: number]

const UNWATCHED = { marks: () => new Map() }
const sharesCollector = makeSharesCollector(UNWATCHED)

const stateWith = (
  commits: Record<string, ReadonlyArray<Commit>>,
  { topics = [topicOf("orders", 300)], records = new Map(), shares = new ShareTable(), snapshots = [] } = {}
) => {
  const find = (name: string) => topics.find((topic) => topic.name === name)
  const groups = Object.entries(commits).map(([groupId, own]) => ({
    groupId,
    records,
    offsets: {
      size: own.length,
      forEach: (visit) => own.forEach((each) => visit(...each)),
      get: (...place) =>
        own.flatMap(([topic, at, offset]) => (topic === place[0] && at === place[1] ? { offset } : []))[0]
    }
  }))
  return {
    topics: () => topics,
    topicById: find,
    topicByName: find,
    groups: () => groups,
    shares,
    snapshots: { taken: snapshots },
    configsOf: () => new Map()
  }
}

const statusWith = (commits, { answers = {}, load, ...given } = {}) =>
  statusOf(answers, {
    state: stateWith(commits, given),
    databaseMs: END * 1_000,
    collector: load ? makeCollector({ cached: () => undefined, load }, UNWATCHED) : sharesCollector
  })

const manyGroups = (count: number, commitsOf: (group: number) => ReadonlyArray<Commit>) =>
  Object.fromEntries(Array.from({ length: count }, (_, group) => [`group-${group}`, commitsOf(group)]))

const marksAfterWindow = (state) =>
  Effect.gen(function* () {
    const first = yield* observeGroups(state, new Map())
    yield* TestClock.adjust(15_000)
    return yield* observeGroups(state, first)
  }).pipe(Effect.provide(TestClock.layer()), Effect.runPromise)

describe("the groups in the status", () => {
  it("have their partitions by descending lag, without those of deleted topics", () => {
    const behind = [
      ["orders", 0, END - 2],
      ["orders", 1, END + 5],
      ["orders", 2, END - 7],
      ["deleted", 0, 0]
    ]
    const [first, second] = statusWith({ new: [], behind }, { topics: [topicOf("orders", 3)] }).groups.shown
    assert.include(first, { name: "behind", lag: 9, lagMs: 7_000, isLagMsLowerBound: false })
    assert.deepEqual(
      first.partitions.shown.map(({ partition, lag }) => `${partition}: ${lag}`),
      ["2: 7", "0: 2", "1: 0"]
    )
    assert.deepEqual(second, { name: "new", lag: null, state: null, members: null, condition: "unknown" })
  })

  it("show the partitions without a commit and the missed records, as their topics do", () => {
    const topics = [topicOf("orders", 2)]
    for (const log of topics[0].partitions) log.logStartOffset = END - 100
    const status = statusWith({ late: [["orders", 0, END - 900]] }, { topics, records: classicRecords(["orders"]) })
    const lag = { lag: 200, missedRecords: 800, uncommittedRecords: 100 }
    assert.include(status.groups.shown[0], { ...lag, lagMs: 100_000, isLagMsLowerBound: true })
    assert.deepEqual(status.groups.shown[0].partitions.shown, [
      { topic: "orders", partition: 0, committedOffset: END - 900, endOffset: END, lag: 100, missedRecords: 800 },
      { topic: "orders", partition: 1, committedOffset: -1, endOffset: END, lag: 100, uncommittedRecords: 100 }
    ])
    assert.deepEqual(status.topics.shown[0].consumers.shown, [{ group: "late", ...lag }])
    assert.match(statusText(status), /^late .* up to 200, missed 800 /m)
  })

  it("have a lower bound of their lag while only the coordinator knows the new members", () => {
    const boundIn = (state: string) => {
      const answers = { [EAST]: reporting(acting({ groups: [{ name: "a", state, members: 2 }] })) }
      return statusWith({ a: [] }, { answers, records: classicRecords(["orders"]) }).groups.shown[0].isLagLowerBound
    }
    assert.deepEqual(["Stable", "CompletingRebalance"].map(boundIn), [undefined, true])
  })

  it("have the whole lag of a topic whose partitions are too many to search", () => {
    const count = statusLimits.statusUncommittedPartitionsMax + 1
    const given = { topics: [topicOf("orders", count)], records: classicRecords(["orders"]) }
    const [{ lag, partitions }] = statusWith({ new: [] }, given).groups.shown
    assert.deepEqual([lag, partitions.total], [count * END, count])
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
    const commits = manyGroups(statusPageReadsMax + 1, (group) => [["orders", group, END - 7_200]])
    const status = statusWith(commits, { load: () => Effect.succeed({ runs }) })
    assert.deepEqual(
      status.groups.shown.slice(-2).map(({ lagMs }) => lagMs),
      [7_200_000, (END - RESIDENT) * 1_000]
    )
    assert.match(statusText(status), /^group-0 .* at least 7.2k +at least 2 h +-$/m)
  })

  it("have an unknown lag in time if no run is in memory and the page cannot be read", () => {
    const topic = topicOf("orders", 1)
    topic.partitions[0].residentOffset = END
    assert.match(
      statusText(statusWith({ idle: [["orders", 0, 5]] }, { topics: [topic] })),
      /^idle .* 10k +unknown +-$/m
    )
  })

  it("have truncated names, which match the names in the coordinator's report", () => {
    const name = "g".repeat(32_000)
    const answers = { [EAST]: reporting(acting({ groups: [{ name: truncate(name), state: "Stable", members: 2 }] })) }
    const { shown } = statusWith({ [name]: [] }, { answers }).groups
    assert.deepEqual(shown, [{ name: truncate(name), lag: null, state: "Stable", members: 2, condition: "unknown" }])
  })
})

describe("a group whose client hangs in one of 300 topics", async () => {
  const topics = Array.from({ length: 300 }, (_, index) => topicOf(`svc-${index}`, 2))
  const partitionsOf = (partition: number) => Object.fromEntries(topics.map(({ name }) => [name, [partition]]))
  const commits = topics.flatMap(({ name }) => [
    [name, 0, END],
    [name, 1, name === "svc-250" ? END - 50 : END]
  ])
  const records = assignedRecords(partitionsOf(0), partitionsOf(1))
  const idle = topics.flatMap(({ name }) => [
    [name, 0, END],
    [name, 1, END]
  ])
  const state = stateWith(
    { audit: idle, shipping: [...commits, ["old", 0, END - 900]] },
    { topics: [...topics, topicOf("old", 1)], records }
  )
  const marks = await marksAfterWindow(state)
  const collector = makeCollector({}, { marks: () => marks })
  const groups = ["audit", "shipping"].map((name) => ({ name, state: "Stable", members: 2 }))
  const status = statusOf({ [EAST]: reporting(acting({ groups })) }, { state, databaseMs: END * 1_000, collector })

  it("is stalled, and comes first on the page, as does its partition with the owner", () => {
    assert.match(
      statusText(status),
      /^shipping +stalled +2 +950 .* svc-250\/1, owned by client-1 \(10.0.0.1\)\naudit +caught up /m
    )
    const [first] = groupsView.view(status)[0].rows.shown
    assert.equal(first.name, "shipping")
    const rows = first.details().at(-1).rows.shown
    assert.deepEqual(
      rows.slice(0, 2).map(({ name }) => name),
      ["svc-250 1", "old 0"]
    )
    assert.equal(rows[0].cells().at(-1), "client-1 (10.0.0.1)")
  })

  it("identifies no client on a port without a token", () => {
    const redacted = collector.withoutClientIds(status)
    assert.notMatch(JSON.stringify(redacted), /client-|10\.0\.0/)
    assert.equal(redacted.groups.shown[0].condition, "stalled")
  })

  it("has one stalled partition in the metrics", () => {
    assert.deepEqual(laggingSeriesOf(marks), [{ value: 1, attributes: { group: "shipping", condition: "stalled" } }])
  })
})

describe("stalled groups among new consumers and many stopped groups with more lag", async () => {
  const active = {
    new: [],
    partly: [["orders", 0, END]],
    "it's stuck": [
      ["orders", 0, END - 15],
      ["orders", 1, END]
    ],
    "-stuck": [
      ["orders", 0, END - 14],
      ["orders", 1, END]
    ]
  }
  const stopped = manyGroups(statusListedMax, () => [["old", 0, END - 700]])
  const state = stateWith({ ...stopped, ...active }, { topics: [topicOf("orders", 2), topicOf("old", 1)] })
  for (const group of state.groups()) if (group.groupId in active) group.records = assignedRecords({ orders: [0, 1] })
  const marks = await marksAfterWindow(state)
  const groups = state.groups().map(({ groupId: name }) => ({ name, state: name in active ? "Stable" : "Empty" }))
  const collector = makeCollector({}, { marks: () => marks })
  const status = statusOf({ [EAST]: reporting(acting({ groups })) }, { state, databaseMs: END * 1_000, collector })
  const { rows } = groupsView.view(status)[0]
  const found = (search: string) => pageOf(rows, { search, index: 0 }).rows.map(({ name }) => name)
  const detailsOf = (name: string) => JSON.stringify(rows.shown.find((row) => row.name === name).details())

  it("come first in the JSON, on the page and in the terminal, and are the only ones in the metric", () => {
    const stalled = ["it's stuck", "-stuck"]
    for (const { shown } of [status.groups, rows]) assert.deepEqual([shown[0].name, shown[1].name], stalled)
    assert.match(statusText(status), /^group .*\nit's stuck +stalled .*\n-stuck +stalled /m)
    assert.sameMembers(
      laggingSeriesOf(marks).map(({ attributes }) => attributes.group),
      stalled
    )
  })

  it("come first among the groups of their topic", () => {
    const others = manyGroups(statusLimits.statusNamesMax, () => [["orders", 0, END - 700]])
    const crowded = stateWith({ ...others, ...active }, { topics: [state.topicByName("orders")] })
    const ofTopics = statusOf({}, { state: crowded, collector: makeTopicsCollector({ marks: () => marks }) })
    assert.deepEqual(
      ofTopics.topics.shown[0].consumers.shown.slice(0, 3).map(({ group, pace }) => [group, pace]),
      [
        ["it's stuck", "stalled"],
        ["-stuck", "stalled"],
        ["group-0", undefined]
      ]
    )
    const table = topicsView
      .view(ofTopics)[0]
      .rows.shown[0].details()
      .find((block) => block.rows)
    assert.include(table.rows.shown[0].cells().at(-1), { text: "stalled" })
  })

  it("are named beside the problems, but leave the cluster healthy", () => {
    const text = "2 consumer groups are stalled: -stuck, it's stuck"
    assert.include(statusText(status), `${text}\nthe cluster itself has no problems\n`)
    const [item, ...others] = renderProblems(status, noticesOf(status))
    assert.deepEqual([item.children[0].children, others, status.state], [[text], [], "healthy"])
  })

  it("are found by condition, topic and client", () => {
    assert.deepEqual(found("Stalled"), ["it's stuck", "-stuck"])
    for (const search of ["orders", "client-0"]) assert.sameMembers(found(search), Object.keys(active))
  })

  it("have a command with their own name", () => {
    assert.include(detailsOf("-stuck"), "meridian group describe --bootstrap-server 10.0.0.1:9092 -- -stuck")
    assert.include(detailsOf("it's stuck"), String.raw`describe 'it'\\''s stuck' --bootstrap-server 10.0.0.1:9092`)
  })

  it("do not include a consumer that has no offset in a partition, which is not behind by any time", () => {
    for (const name of ["new", "partly"]) {
      assert.match(statusText(status), new RegExp(`^${name} +no offset yet .* up to \\d+k +unknown +-$`, "m"))
      assert.notMatch(detailsOf(name), /stalled|meridian group/)
    }
  })
})

describe("the share groups in the status", () => {
  const member = {
    memberId: "private-id",
    clientId: "private-client",
    clientHost: "private-host",
    topicNames: [],
    assigned: []
  }
  /** A share partition is `[topic, partition, endOffset, pending]`. */
  const sharesOf = (groups) => {
    const shares = new ShareTable()
    shares.replaceWith(
      Object.entries(groups).map(([groupId, own]) => [
        { groupId, epoch: 1, members: [member] },
        own.map(([topicId, partition, endOffset, pending = []]) => ({
          groupId,
          topicId,
          partition,
          endOffset,
          pending
        }))
      ])
    )
    return shares
  }
  const expired = { baseOffset: 10, nextOffset: 12, lockId: 1, lockedUntilMs: END * 1_000 }
  const held = { baseOffset: 20, nextOffset: 23, lockId: 2, lockedUntilMs: END * 1_000 + 1 }
  const shares = sharesOf({
    new: [],
    workers: [
      ["orders", 0, END - 1],
      ["orders", 1, END - 4, [expired, held]],
      ["mails", 0, END - 7],
      ["deleted", 0, 0]
    ]
  })
  const topics = [topicOf("orders", 2), topicOf("mails", 1)]

  it("have their lag and their current locks, appear in their topics, and identify no client without a token", () => {
    const status = statusWith({}, { shares, topics })
    assert.match(
      statusText(status),
      /^share group +condition +members +lag +locked\nworkers +unknown +1 +17 +3\nnew +unknown +1 +unknown +0$/m
    )
    const [partition] = status.shareGroups.shown[0].partitions.shown
    assert.deepEqual(partition, { topic: "orders", partition: 1, startOffset: 10, endOffset: END, lag: 9, locked: 3 })
    assert.deepEqual(status.topics.shown[1].consumers.shown, [{ group: "workers", lag: 10, isShareGroup: true }])
    assert.deepEqual(status.shareGroups.shown[0].clients, [{ clientId: "private-client", host: "private-host" }])
    assert.notInclude(JSON.stringify({ ...status, ...sharesCollector.withoutClientIds(status) }), "private-")
  })

  it("have the same lag in the metrics, by topic if the limit on series allows it", () => {
    const topicById = (id) => topics.find(({ name }) => name === id)
    const state = { shares, topicById, groups: () => [], configsOf: () => new Map() }
    assert.deepEqual(lagSeriesOf(state, 2).meridian_share_group_lag, [
      { value: 10, attributes: { group: "workers", topic: "orders" } },
      { value: 7, attributes: { group: "workers", topic: "mails" } }
    ])
    assert.deepEqual(lagSeriesOf(state, 1).meridian_share_group_lag, [{ value: 17, attributes: { group: "workers" } }])
  })

  it("are not mentioned if there are none", () => {
    const status = statusWith({})
    assert.deepEqual(status.shareGroups, { total: 0, shown: [] })
    assert.notMatch(statusText(status), /share/i)
  })

  it("are limited in number, and so are their partitions", () => {
    const many = manyGroups(statusListedMax + 1, (group) => [0, 1, 2].map((at) => ["orders", at, END - group - at]))
    const { total, shown } = statusWith({}, { shares: sharesOf(many) }).shareGroups
    assert.deepEqual([total, shown.length, shown.at(-1).name], [statusListedMax + 1, statusListedMax, "group-1"])
    assert.lengthOf(
      shown.flatMap(({ partitions }) => partitions.shown),
      statusPartitionsMax
    )
    for (const { partitions } of shown) assert.deepEqual([partitions.total, partitions.shown[0].partition], [3, 2])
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
          { group: "b", lag: 3, isLagLowerBound: true },
          { group: "a", lag: 0, isLagLowerBound: true }
        ]
      }
    })
    assert.isNull(makeTopicsCollector(UNWATCHED).withoutConfigs(status).topics.shown[0].retention)
  })

  it("name the snapshots that keep their records, and say how to delete them", () => {
    const topics = [topicOf("kept", 1), topicOf("other", 1)]
    const snapshots = [
      { name: "nightly", takenAtMs: 0, expiresAtMs: 1, topics: [{ topicId: "kept", endOffsets: [1] }] }
    ]
    const status = statusOf(
      {},
      { state: stateWith({}, { topics, snapshots }), collector: Effect.runSync(snapshotsSection.start) }
    )
    const [kept, other] = topicsView.view(status)[0].rows.shown.map(({ details }) => JSON.stringify(details()))
    for (const text of [kept, statusText(status)])
      assert.match(text, /past their retention.*cannot be deleted.*`meridian snapshot delete nightly`/)
    assert.notInclude(other, "snapshot")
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
