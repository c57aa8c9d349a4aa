/**
 * Goal: the runbook for a lost region works if that region has zonal buckets for its pinned topics.
 * Method: a script on simulated agents.
 */
import { assert, it, onTestFinished } from "vitest"
import { DeleteRecords } from "#core/protocol/api/21-delete-records.ts"
import { bucketMembersOf } from "#regions/bucket-members.ts"
import { changeLimits } from "../../support/limits.ts"
import { createTopicOf, idOf } from "../../unit/log/log-builders.ts"
import { FREE_SETTINGS } from "../checkers/freed.ts"
import { LOCAL_ZONES } from "../cluster/bucket-plan.ts"
import { REGIONS } from "../cluster/regions.ts"
import { SCRUB_KNOBS, STORAGE_KNOBS } from "../faults/storage-knobs.ts"
import { ScriptedMirror } from "../mirror/scripted-mirror.ts"

const [LOST, OTHER] = REGIONS
const PINNED = [["meridian.placement", `local:${LOST}`]]

it("a lost region is evacuated with its zones once no topic needs them, and garbage collection continues", () => {
  onTestFinished(
    changeLimits({
      ...SCRUB_KNOBS,
      ...STORAGE_KNOBS,
      timeNotedMs: 2_000,
      evacuationNoticeMs: 2_000,
      bucketUpkeepMs: 500
    })
  )
  const scrub = { intervalMs: 12_000, lookMs: 1_500 }
  const m = new ScriptedMirror(FREE_SETTINGS, { buckets: LOCAL_ZONES, scrub })
  const submit = (command) => m.run(m.agent.log.submit(command))
  const evacuate = () => m.run(m.agent.changeRegion("evacuate", LOST))
  const segments = () => m.cluster.bucketNamed(OTHER).keys("segments/")
  submit(createTopicOf("orders"))
  submit({ ...createTopicOf("logs", 2), configs: PINNED })
  assert.strictEqual(m.produce("orders").error, "NONE")

  m.cluster.loseRegion(LOST, "refuse")
  m.pass(30_000)
  assert.throws(evacuate, /logs/)
  submit({ kind: "configure", resource: { type: "topic", name: idOf("topic", 2) }, before: PINNED, after: [] })
  m.pass(20_000)
  evacuate()
  const left = () => [...bucketMembersOf(m.state).values()].filter(({ state }) => state === "left")
  m.until("the region's four buckets have left", () => left().length === 4)
  assert.isEmpty(m.agent.moves.progress())
  assert.isEmpty(m.agent.moves.problems())
  assert.strictEqual(m.fetch("orders").size, 1)
  const problems = m.run(m.agent.status.cluster).problems.map(({ text }) => text)
  assert.deepEqual(problems, ["is evacuated: it can be switched off and removed from the topology"])

  assert.isNotEmpty(segments())
  const topics = [{ name: "orders", partitions: [{ partitionIndex: 0, offset: 1 }] }]
  m.request(DeleteRecords, 1, { topics, timeoutMs: 30_000 })
  m.until("the topic's segment is deleted", () => segments().length === 0)
})
