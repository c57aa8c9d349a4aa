/**
 * Goal: no command calls a topic complete if it has abandoned records that the source still has.
 * Method: scripts on simulated agents. The log abandons the only segment of a pinned mirror topic.
 */
import { assert, it } from "vitest"
import { PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { REGIONS } from "../cluster/regions.ts"
import { ScriptedMirror } from "./scripted-mirror.ts"
import { AT_ONCE, promote, verify } from "./two-way-mirror.ts"

const [region] = REGIONS
const WARNING = /lack abandoned records that the source may still have: orders/

const setUpAbandoned = (configs = {}): ScriptedMirror => {
  const m = new ScriptedMirror()
  const [orders] = m.topic("orders", 1, configs)
  m.until("the cluster has level 5", () => m.cluster.agents.every(({ running }) => running.log.state.formatLevel >= 5))
  m.write(orders, 1, { producerId: 7 })
  m.apply({ reverse: true, settings: { [PLACEMENT_CONFIG]: `local:${region}` } })
  m.untilCopied()
  assert.strictEqual(verify(m).exitCode, 0)
  assert.notMatch(m.statusText(), WARNING)
  const { topicId, name } = m.state.topicByName("orders")
  const topics = [{ topicId, name, ranges: [{ partition: 0, baseOffset: 0, nextOffset: 1, offsetCount: 1 }] }]
  const nowMs = Math.floor(m.agent.log.nowMs())
  const abandonment = { region, abandonedAtMs: nowMs, segmentIds: [], localThroughMs: nowMs, topics, isJoined: false }
  const { result } = m.run(
    m.agent.log.submit({ kind: "abandon-region", seenSeq: m.state.seq, seenCount: 0, abandonment })
  )
  assert.strictEqual(result, "abandoned")
  m.pass(1_000)
  return m
}

it("verify does not mistake an abandoned batch for a stale write", () => {
  assert.match(verify(setUpAbandoned()).output, /orders: differs/)
})

it("verify does not mistake abandoned records of a promoted topic for compacted ones", () => {
  const m = setUpAbandoned({ "cleanup.policy": "compact" })
  assert.lengthOf(m.ask("promote", AT_ONCE).promoted, 1)
  assert.match(verify(m).output, /orders: differs/)
})

it("status, plan and promote warn until the topic is copied again", () => {
  const m = setUpAbandoned()
  assert.match(m.statusText(), WARNING)
  assert.match(m.ask("plan").warnings.join(), WARNING)
  assert.match(promote(m, { dryRun: true }).output, WARNING)
  m.ask("restart", { topicIds: [m.state.topicByName("orders").topicId] })
  m.untilCopied()
  assert.notMatch(m.statusText(), WARNING)
  assert.match(verify(m).output, /orders: equal \(1 record/)
})
