/**
 * Goal: an agent counts each outcome of a delivery once, and logs discarded records and refusals without flooding its log.
 * Method: scripted workers on a simulated cluster (job-queue.ts), and the metrics and log of their agent.
 */
import { assert, it, onTestFinished, vi } from "vitest"
import { shareLogLimits } from "#core/log/features/shares/limits.ts"
import { ACCEPT, REJECT, RELEASE, RENEW } from "#core/groups/shares/acknowledgements.ts"
import { configLimits } from "#core/config/limits.ts"
import { JobQueue } from "./job-queue.ts"

const start = () => {
  const queue = new JobQueue({ "share.delivery.count.limit": "2", "share.record.lock.duration.ms": "15000" })
  const traced = vi.spyOn(queue.script.world.trace, "add")
  const events = () =>
    traced.mock.calls
      .map(([, text]) => (typeof text === "string" ? text : text()))
      .filter((text) => text.startsWith("Warn: share."))
  return { queue, worker: queue.join(0), events, gauges: queue.script.cluster.agents[0].running.gauges }
}

it("counts every outcome, but does not discard a last attempt that a closing session accepts", () => {
  const { queue, worker, events, gauges } = start()
  queue.add(7)
  assert.deepEqual([worker.fetch(), gauges.value("meridian_share_sessions")], ["0-6#1", 1])
  assert.equal(worker.acknowledge([0, 3, ACCEPT, REJECT, RELEASE, RENEW]), "NONE")
  assert.equal(worker.acknowledge([1, 2, ACCEPT]), "INVALID_RECORD_STATE")
  queue.script.run(16_000)
  assert.deepEqual([worker.fetch(), worker.acknowledge([2, 3, RELEASE])], ["2-6#2", "NONE"])
  worker.sessionEpoch = -1
  assert.deepEqual([worker.acknowledge([4, 5, ACCEPT]), queue.progress()], ["NONE", [7, 0]])
  const names = [
    "meridian_share_delivered_records",
    "meridian_share_redelivered_records",
    "meridian_share_discarded_records",
    "meridian_share_sessions"
  ]
  assert.deepEqual(
    names.map((name) => gauges.value(name)),
    [12, 5, 3, 0]
  )
  assert.deepEqual(gauges.by("meridian_share_acknowledged_records", "type"), {
    gap: 0,
    accept: 3,
    release: 3,
    reject: 1,
    renew: 1
  })
  assert.deepEqual(gauges.by("meridian_share_expired_records", "reason"), { timeout: 4, session_closed: 1 })
  assert.deepEqual(events(), [
    "Warn: share.records_discarded group=workers topic=orders partition=0 firstOffset=2 records=2 deliveryCount=2 othersSinceLast=0"
  ])
})

it("logs each limit that refuses a consumer once", () => {
  const { queue, worker, events } = start()
  const assertLogged = (limits, changes, request, expected) => {
    const [before, count] = [{ ...limits }, events().length]
    onTestFinished(() => void Object.assign(limits, before))
    Object.assign(limits, changes)
    request()
    request()
    Object.assign(limits, before)
    assert.lengthOf(events(), count + 1)
    assert.match(events().at(-1), new RegExp(`share.limit_reached group=workers why=.*${expected}`))
  }
  const joining = { memberId: "other", memberEpoch: 0, subscribedTopicNames: ["any"] }
  const open = () => Object.assign(worker, { sessionEpoch: 0 }).fetch()
  queue.add(3)
  assertLogged(configLimits, { shareMembersMax: 1 }, () => worker.heartbeat(joining), "members")
  assertLogged(configLimits, { shareSessionsMax: 0 }, open, "share sessions")
  assertLogged(shareLogLimits, { partitionsMax: 0 }, open, "start offsets")
  assert.equal(open(), "0-2#1")
  assertLogged(shareLogLimits, { rangesMax: 1, rangesAssured: 1 }, () => worker.acknowledge([1, 1, ACCEPT]), "ranges")
})
