/**
 * Goal: an agent that has missed the recreation of a topic as pinned keeps the new records out of its buckets.
 * Method: scripts on simulated agents. The client's agent is cut off from the log, but not from the buckets.
 */
import { assert, it } from "vitest"
import { createTopicOf, TOPIC } from "../../unit/log/log-builders.ts"
import { REGIONS } from "../cluster/regions.ts"
import { ScriptedMirror } from "../mirror/scripted-mirror.ts"
import { record } from "../mirror/two-way-mirror.ts"

const DATABASE = REGIONS.map((region) => `database@${region}`)

const start = () => {
  const m = new ScriptedMirror()
  const { agents, links } = m.cluster
  m.run(m.agent.log.submit(createTopicOf("patients")))
  assert.strictEqual(m.produce("patients").error, "NONE")
  const cutOff = (places: ReadonlyArray<string>) => {
    for (const place of places) links.cut({ from: { place }, to: { place: agents[2].name } })
  }
  return { m, agents, links, cutOff }
}

it("a stale agent writes no record of a topic that was recreated as pinned", () => {
  const { m, agents, links, cutOff } = start()
  cutOff([...DATABASE, agents[0].name, agents[1].name])
  const configs = [["meridian.placement", `local:${REGIONS[0]}`]]
  m.run(m.agent.log.submit({ kind: "delete-topic", topicId: TOPIC, mayBeDone: false }))
  m.run(m.agent.log.submit({ ...createTopicOf("patients", 2), configs }))
  const receivers = new Set<string>()
  links.onTransfer = (_, to, bytes) => Buffer.from(bytes).includes("diagnosis") && receivers.add(to.name)
  m.world.after(2_000, undefined, () => links.healAll())
  assert.notStrictEqual(m.produce("patients", record("key", "diagnosis")).error, "NONE")
  assert.deepEqual([...receivers], [agents[2].name])
})

it("an idle agent never loses its lease, so its next write waits for no barrier", () => {
  const { m, agents } = start()
  const endMs = m.world.nowMs + 10_000
  m.until("the time has passed", () => m.world.nowMs >= endMs || !agents[2].running.log.lease.isValid())
  assert.isAtLeast(m.world.nowMs, endMs)
})

it("an agent that reaches only the sequencer still accepts writes", () => {
  const { m, agents, cutOff } = start()
  cutOff(DATABASE)
  m.until("the lease has ended", () => !agents[2].running.log.lease.isValid())
  assert.strictEqual(m.produce("patients").error, "NONE")
})
