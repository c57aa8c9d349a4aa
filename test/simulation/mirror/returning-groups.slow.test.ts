/**
 * Goal: a group that has returned to the source keeps its offset there, and a delayed commit of the feed does not pass for its return.
 * Method: scripts on simulated agents. The group is at offset 1, commits 3 in Meridian, and then 2 at the source.
 */
import { assert, it, onTestFinished } from "vitest"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { changeLimits } from "../../support/limits.ts"
import { promote, rollBack, setUp, setUpPromoted } from "./two-way-mirror.ts"

const withGroup = ({ m, orders }: ReturnType<typeof setUp>) => {
  const group = m.commit("billing", orders, 1)
  m.until("the offset is copied", () => m.committedOffsetOf("billing", "orders") === 1)
  const commitHere = (committedOffset = 3): void => {
    const topics = [{ name: "orders", partitions: [{ partitionIndex: 0, committedOffset, committedMetadata: "" }] }]
    m.request(OffsetCommit, 8, { groupId: "billing", generationIdOrMemberEpoch: -1, memberId: "", topics })
  }
  const tryMeridian = (stayMs: number): void => {
    commitHere()
    m.pass(stayMs)
    m.commit("billing", orders, 2)
  }
  const offsets = (afterMs = 5_000) => {
    m.pass(afterMs)
    return [m.committedOffsetOf("billing", "orders"), group.committed.get(orders).at(-1).offset]
  }
  return { m, group, commitHere, tryMeridian, offsets }
}

it("is not overwritten by the promotion", () => {
  const { m, tryMeridian, offsets } = withGroup(setUp())
  tryMeridian(3_000)
  assert.strictEqual(promote(m).exitCode, 0)
  assert.deepEqual(offsets(), [2, 2])
})

it("is reported as a conflict after a pause, which a rollback does not decide", () => {
  const { m, tryMeridian, offsets } = withGroup(setUpPromoted())
  m.whilePaused(() => tryMeridian(0))
  assert.deepEqual(offsets(), [3, 2])
  assert.include(m.statusText(), "offset 3 of orders/0 conflicts with offset 2 at the source")
  const conflict = /group billing: offset 3 of orders\/0 conflicts with offset 2/
  assert.match(rollBack(m, { dryRun: true }).output, conflict)
  assert.match(rollBack(m).output, /group billing: offset 3 of orders\/0 may be older/)
  assert.deepEqual(offsets(), [3, 2])
  assert.match(rollBack(m).output, conflict, "a repeated request reports it too")
})

it("is not left out silently if a rollback has too many groups to list", () => {
  onTestFinished(changeLimits({ mirrorGroupFeedMs: 10_000, mirrorProblemsShown: 0 }))
  const { m, commitHere } = withGroup(setUpPromoted())
  assert.notInclude(rollBack(m, { dryRun: true }).output, "more groups")
  commitHere()
  assert.include(rollBack(m, { dryRun: true }).output, "more groups have problems: see the mirror's status")
})

it("has its last commit at the source when a rollback returns", () => {
  onTestFinished(changeLimits({ mirrorGroupFeedMs: 10_000, mirrorGroupFeedWaitMs: 15_000 }))
  const { m, commitHere, offsets } = withGroup(setUpPromoted())
  commitHere()
  assert.include(rollBack(m, { dryRun: true }).output, "group billing: offset 3 of orders/0 is not fed yet")
  assert.notInclude(rollBack(m).output, "group billing")
  assert.deepEqual(offsets(0), [3, 3])
})

it("is not imitated by a commit that the source stores after all agents have crashed", () => {
  const { m, group, commitHere, offsets } = withGroup(setUpPromoted())
  const commit = group.commit.bind(group)
  let deliver
  group.commit = (...args) => {
    deliver = () => commit(...args)
    group.commit = commit
  }
  m.pass(5_000)
  group.hasMembers = true
  commitHere(2)
  group.hasMembers = false
  m.until("the commit has reached the source", () => deliver !== undefined)
  for (const agent of m.cluster.agents) agent.kill("reset")()
  m.pass(30_000)
  assert.throws(() => commitHere(3), /Closed/, undefined, "the client learns that its connection has ended")
  commitHere(3)
  assert.deepEqual(offsets(), [3, 3])
  deliver()
  assert.deepEqual(offsets(), [3, 3])
})
