/**
 * Goal: a share group skips no job when it changes clusters, and the mirror reports what it cannot sync.
 * Method: scripts on simulated agents. The topic has 10 jobs, and the group starts at offset 4 at the source.
 */
import { assert, describe, it, onTestFinished } from "vitest"
import { changeConfigs } from "#core/log/change-configs.ts"
import { ShareGroupHeartbeat } from "#core/protocol/api/76-share-group-heartbeat.ts"
import { ShareFetch } from "#core/protocol/api/78-share-fetch.ts"
import { ShareAcknowledge } from "#core/protocol/api/79-share-acknowledge.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { ACCEPT } from "#core/groups/shares/acknowledgements.ts"
import { resetShareGroup } from "#core/groups/shares/reset-group.ts"
import { notesOf } from "#replication/mirror/mirrors-in-log.ts"
import { storedStartOf } from "#replication/mirror/shares/comparison.ts"
import { planText } from "../../../bin/commands/mirror/plan-text.ts"
import { changeLimits } from "../../support/limits.ts"
import { holdBack } from "./delayed-commands.ts"
import { ScriptedMirror } from "./scripted-mirror.ts"
import { AT_ONCE, promote, rollBack } from "./two-way-mirror.ts"

const groupId = "workers"
const RESOURCE = { type: "group", name: groupId } as const
const [LIMIT, LOCK_MS] = ["share.delivery.count.limit", "share.record.lock.duration.ms"]
/** The controller has completed a sync after this time. */
const SYNCED_MS = 4_000

const setUp = (fields = {}, { isOldKafka = false } = {}) => {
  const m = new ScriptedMirror()
  if (!isOldKafka) m.source.lacking.clear()
  const [jobs] = m.topic("jobs")
  m.write(jobs, 10)
  m.apply({ reverse: true, ...fields })
  m.untilCopied()
  const place = { topicId: m.state.topicByName("jobs").topicId, partition: 0 }
  const setThere = (offset = 4, finished = 0, log = jobs) => {
    const group = Object.assign(m.source.groupNamed(groupId), { type: "share" })
    group.starts.set(log, { offset, finished })
    return group
  }
  const resetHere = (offset) => m.run(resetShareGroup(m.agent.log, groupId, { offsets: [{ ...place, offset }] }))
  /** Returns the start offsets here and at the source. */
  const offsets = (afterMs = SYNCED_MS) => {
    m.pass(afterMs)
    const share = m.state.shares.partition({ groupId, ...place })
    return [share && storedStartOf(share), m.source.groups.get(groupId)?.starts.get(jobs)?.offset]
  }
  const work = (...accepted) => runWorker(m, place.topicId, accepted)
  return { m, jobs, setThere, resetHere, offsets, work, plan: () => planText(m.ask("plan"), { verbose: false }) }
}

/** Joins, fetches, accepts the ranges `[first, last]`, and leaves. Returns the first offset that was delivered. */
const runWorker = (m: ScriptedMirror, topicId: string, accepted): number => {
  const ids = { groupId, memberId: "worker" }
  const topicsOf = (acknowledgementBatches) => [
    { topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches }] }
  ]
  m.request(ShareGroupHeartbeat, 1, { ...ids, memberEpoch: 0, subscribedTopicNames: ["jobs"] })
  const limits = { maxRecords: 100, batchSize: 100, maxWaitMs: 1_000, minBytes: 1, forgottenTopicsData: [] }
  const { responses } = m.request(ShareFetch, 2, { ...ids, ...limits, shareSessionEpoch: 0, topics: topicsOf([]) })
  const topics = topicsOf(
    accepted.map(([firstOffset, lastOffset]) => ({ firstOffset, lastOffset, acknowledgeTypes: [ACCEPT] }))
  )
  assert.equal(
    m.request(ShareAcknowledge, 2, { ...ids, shareSessionEpoch: -1, topics }).responses[0].partitions[0].errorCode,
    0
  )
  m.request(ShareGroupHeartbeat, 1, { ...ids, memberEpoch: -1 })
  return responses[0].partitions[0].acquiredRecords[0].firstOffset
}

const assertEnds = ({ exitCode, output }, expected: number, text: RegExp): void => {
  assert.match(output, text, output)
  assert.equal(exitCode, expected, output)
}

describe("the start offset of a share group", () => {
  it("follows the source up to the copied end, and leaves no note after its deletion", () => {
    const { m, setThere, offsets, plan } = setUp({ reverse: false })
    m.pass(SYNCED_MS)
    assert.notProperty(m.source.counters, "source: requests about share groups")
    setThere(-1)
    assert.deepEqual(offsets(), [0, -1])
    setThere(15)
    assert.deepEqual(offsets(), [10, 15])
    assert.match(m.statusText(), /workers +waiting .*start offset 15 is not copied yet/)
    setThere(4, 3).hasMembers = true
    assert.deepEqual(offsets(), [4, 4])
    assert.match(plan(), /jobs: workers \(up to 3 here, none at the source\)[^]*read at the source by workers/)
    assertEnds(promote(m), 1, /workers: it has members/)
    m.source.groups.clear()
    m.untilStatus(/share group workers: jobs\/0: the source no longer has its start offset/)
    assert.lengthOf(notesOf(m.state, "old"), 1)
    m.run(resetShareGroup(m.agent.log, groupId, { ends: true }))
    m.until("the note is deleted", () => notesOf(m.state, "old").length === 0)
  })

  it("is brought up to date by a promotion and by a rollback", () => {
    const { m, setThere, offsets, work } = setUp()
    onTestFinished(changeLimits({ mirrorSourceCheckMs: 600_000 }))
    m.whilePaused(() => {})
    m.pass(SYNCED_MS)
    setThere()
    assert.equal(promote(m, { dryRun: true }).exitCode, 0)
    assert.deepEqual(offsets(0), [undefined, 4])
    assert.equal(promote(m).exitCode, 0)
    assert.equal(work([4, 6]), 4)
    assert.equal(rollBack(m, { dryRun: true }).exitCode, 0)
    assert.deepEqual(offsets(0), [7, 4])
    assert.equal(rollBack(m).exitCode, 0)
    assert.deepEqual(offsets(0), [7, 7])
  })

  it("keeps finished ranges, waits for the source's members, and follows a reset in either cluster", () => {
    const { m, setThere, resetHere, offsets, work, plan } = setUp()
    const group = Object.assign(setThere(), { hasMembers: true })
    m.ask("promote", AT_ONCE)
    work([4, 5], [8, 9])
    assert.deepEqual(offsets(), [6, 4])
    group.hasMembers = false
    assert.deepEqual(offsets(), [6, 6])
    assert.include(plan(), "workers (none here, up to 2 at the source)")
    setThere(7)
    assert.deepEqual(offsets(), [6, 7])
    resetHere(2)
    assert.deepEqual(offsets(), [2, 2])
    setThere(1)
    assert.deepEqual(offsets(), [1, 1])
    setThere(-1)
    assert.deepEqual(offsets(), [1, -1])
  })

  it("does not come from `latest`, in whichever cluster the workers start first", () => {
    const { m, setThere, offsets, work } = setUp()
    assert.equal(work([0, 2]), 0)
    m.untilStatus(/jobs\/0: the source has no start offset/)
    setThere(9)
    m.ask("promote", AT_ONCE)
    assert.deepEqual(offsets(), [3, 9])
    assert.include(m.statusText(), "the group started in each cluster independently")
    work([3, 9])
    assert.deepEqual(offsets(), [10, 10])
  })

  it.each([
    ["that has not seen the group", {}],
    ["without the source", { isWithoutSource: true }]
  ])("does not come from `latest` after a promotion %s", (_, options) => {
    const { m, work } = setUp({ reverse: false })
    m.ask("promote", { ...AT_ONCE, ...options })
    m.produce("jobs")
    assert.equal(work([0, 2]), 0)
  })

  it.each([4, -1])("is not fed beyond jobs that only the source has, where it is %i", (start) => {
    const { m, setThere, offsets, work } = setUp({ start: "latest" })
    setThere(start)
    assertEnds(promote(m), 0, /the source has unfinished jobs that this cluster lacks/)
    m.produce("jobs")
    work([10, 10])
    assert.deepEqual(offsets(), [11, start])
  })

  it("is not overwritten by a delayed copy", () => {
    const { m, setThere, offsets } = setUp()
    const deliver = holdBack(m, /reset-shares/, () => setThere())
    setThere(8)
    m.ask("promote", AT_ONCE)
    deliver()
    assert.deepEqual(offsets(), [8, 8])
  })

  it("is not reset by a delayed write of an agent that has stopped", () => {
    const { m, setThere, offsets, work } = setUp()
    setThere()
    m.ask("promote", AT_ONCE)
    const { topicId } = m.state.topicByName("jobs")
    const writes = [{ groupId, topicId, partition: 0, writeId: topicId, sourceOffset: 6 }]
    m.run(m.agent.log.submit({ kind: "note-offset-writes", step: "sending", writes }))
    work([4, 8])
    assert.deepEqual(offsets(), [9, 9])
    setThere(6)
    assert.deepEqual(offsets(), [9, 9])
    onTestFinished(changeLimits({ mirrorUnconfirmedCommitMs: 1_000 }))
    offsets()
    assert.isEmpty(m.state.offsetWrites.capture())
    setThere(6)
    assert.deepEqual(offsets(), [6, 6], "a later reset to the same offset is copied")
  })

  it("is not reset by a write whose request has failed", () => {
    const { m, setThere, offsets, work } = setUp()
    const { errors } = setThere()
    m.ask("promote", AT_ONCE)
    errors.set("AlterShareGroupOffsets", errorCodes.UNKNOWN_SERVER_ERROR)
    work([4, 5])
    assert.deepEqual(offsets(), [6, 4])
    errors.clear()
    work([6, 8])
    assert.deepEqual(offsets(), [9, 9])
    setThere(6)
    assert.deepEqual(offsets(), [9, 9])
  })

  it("is not reset by a delayed write that arrives while the source does not describe the topic", () => {
    const { m, setThere, offsets, work } = setUp()
    setThere()
    m.ask("promote", AT_ONCE)
    work([4, 8])
    assert.deepEqual(offsets(), [9, 9])
    const { topicId } = m.state.topicByName("jobs")
    const writes = [{ groupId, topicId, partition: 0, writeId: topicId, sourceOffset: 6 }]
    m.run(m.agent.log.submit({ kind: "note-offset-writes", step: "sending", writes }))
    onTestFinished(changeLimits({ mirrorUnconfirmedCommitMs: 1_000 }))
    const topic = m.source.topics.get("jobs")
    m.source.topics.delete("jobs")
    setThere(6)
    offsets()
    m.source.topics.set("jobs", topic)
    assert.deepEqual(offsets(), [9, 9])
  })

  it("is not copied from a recreated topic", () => {
    const { m, setThere, offsets } = setUp()
    const group = setThere()
    assert.deepEqual(offsets(), [4, 4])
    const [recreated] = m.topic("jobs")
    m.write(recreated, 10)
    group.starts.clear()
    setThere(9, 0, recreated)
    m.untilStatus(/share group workers: jobs\/0: .*has diverged/)
    assert.equal(offsets(0)[0], 4)
  })
})

describe("a mirror with a share group", () => {
  it("copies each config from the cluster that has changed it, and reports the others", () => {
    const { m, setThere } = setUp()
    const { configs, errors } = setThere()
    const setHere = (value) => m.run(changeConfigs(m.agent, RESOURCE, () => new Map([[LIMIT, value]])))
    configs.set(LIMIT, "3").set(LOCK_MS, "900000")
    assertEnds(promote(m), 1, /share.record.lock.duration.ms=900000 is not copied/)
    m.apply({ reverse: true, accept: [`group/${LOCK_MS}`] })
    assertEnds(promote(m), 0, /accepted: group\/share.record.lock.duration.ms/)
    assert.deepEqual([...m.state.configsOf(RESOURCE)], [[LIMIT, "3"]])
    setHere("7")
    m.pass(SYNCED_MS)
    assert.equal(configs.get(LIMIT), "7")
    configs.clear()
    m.pass(SYNCED_MS)
    assert.isEmpty(m.state.configsOf(RESOURCE))
    errors.set("IncrementalAlterConfigs", errorCodes.GROUP_AUTHORIZATION_FAILED)
    setHere("8")
    m.untilStatus(/limit=8 is not fed: .*grant the mirror's user AlterConfigs/)
    configs.set(LIMIT, "9")
    m.untilStatus(/limit is 8 here and 9 at the source/)
  })

  it("refuses a promotion or a rollback without the start offsets, and a promotion without the configs", () => {
    const { m, setThere, work } = setUp()
    const { errors } = setThere()
    errors.set("DescribeShareGroupOffsets", errorCodes.UNKNOWN_SERVER_ERROR)
    assertEnds(promote(m), 1, /group workers: .*try again/)
    errors.set("DescribeShareGroupOffsets", errorCodes.GROUP_AUTHORIZATION_FAILED)
    assertEnds(promote(m), 1, /user Describe on the group: .*groups.exclude/)
    errors.clear()
    for (const api of ["DescribeConfigs", "AlterShareGroupOffsets"])
      errors.set(api, errorCodes.GROUP_AUTHORIZATION_FAILED)
    assertEnds(promote(m), 1, /not-compared\/groups: .*\n.*group workers\n.*DescribeConfigs on the groups/)
    m.apply({ reverse: true, accept: ["not-compared/groups"] })
    assertEnds(promote(m), 0, /configs are not synced: .*user DescribeConfigs on the group/)
    assert.equal(work([4, 6]), 4)
    assertEnds(rollBack(m), 1, /start offsets are not fed: .*user Read on the group/)
  })

  it("is named by a repeated rollback until the source has its start offsets", () => {
    const { m, setThere, offsets, work } = setUp()
    const group = setThere()
    assert.equal(promote(m).exitCode, 0)
    group.hasMembers = true
    work([4, 6])
    assertEnds(rollBack(m), 0, /share group workers: .*members at the source/)
    assert.deepEqual(offsets(), [7, 4])
    assertEnds(rollBack(m), 0, /share group workers: .*members at the source/)
    group.hasMembers = false
    assert.deepEqual(offsets(), [7, 7])
    assert.notInclude(rollBack(m).output, "share group")
    onTestFinished(changeLimits({ mirrorGroupReportAgeMs: 0 }))
    assertEnds(rollBack(m), 0, /share group workers: its start offsets may not be fed yet/)
  })

  it("is not promoted while the source has a group whose start offsets it cannot describe", () => {
    const { m, setThere } = setUp({}, { isOldKafka: true })
    setThere()
    assertEnds(promote(m), 1, /does not support DescribeShareGroupOffsets: .*groups.exclude/)
  })

  it("is promoted and rolled back although the source is too old for share groups", () => {
    const { m, work } = setUp({}, { isOldKafka: true })
    work([0, 2])
    for (const command of [promote, rollBack])
      assertEnds(command(m), 0, /the source does not support DescribeShareGroupOffsets/)
  })
})
