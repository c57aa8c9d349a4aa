/**
 * Goal: `mirror plan` shows where each topic stands, agrees with the promotion, and never presents a guess as a fact.
 * Method: simulated agents mirror a simulated source, in simulated time.
 */
import { assert, describe, it, onTestFinished } from "vitest"
import { type TopicPlan } from "#replication/mirror/plan/plan-document.ts"
import { planText } from "../../../bin/commands/mirror/plan-text.ts"
import { changeLimits } from "../../support/limits.ts"
import { ScriptedMirror } from "./scripted-mirror.ts"

/** The controller has checked the source at least once after this time. */
const CHECKED_MS = 2_500

const planOf = (mirror: ScriptedMirror): TopicPlan => mirror.ask("plan", { topics: ["orders"] }).topics.shown[0]!
const textOf = (mirror: ScriptedMirror): string => planText(mirror.ask("plan"), { verbose: false })

/** The groups have committed offset 2 before the mirror starts. */
const mirrorOrders = (...groups: ReadonlyArray<string>) => {
  const mirror = new ScriptedMirror()
  const orders = mirror.topic("orders")[0]!
  mirror.write(orders, 10, { producerId: 7 })
  for (const group of groups) mirror.commit(group, orders, 2)
  mirror.apply()
  mirror.untilCopied()
  return { mirror, orders }
}

describe("the plan of a mirror", () => {
  it("leads from the clients at the source to the deletion of the mirror", () => {
    onTestFinished(changeLimits({ mirrorRecentWritesMs: 8_000 }))
    const { mirror, orders } = mirrorOrders("billing", "idle")
    const billing = Object.assign(mirror.source.groupNamed("billing"), { hasMembers: true })
    mirror.pass(CHECKED_MS)
    mirror.write(orders, 1, { producerId: 8 })
    mirror.untilCopied()
    assert.match(
      textOf(mirror),
      /orders: producer id 8 \(0 s ago\), producer id 7 \(\d s ago\)\n[^]*source:\n {2}billing: orders\n\n/
    )
    assert.deepInclude(planOf(mirror), {
      stage: "mirrored",
      blockers: ["it is written directly at the source", "it is read at the source by billing"],
      step: "move-groups"
    })

    billing.hasMembers = false
    mirror.pass(CHECKED_MS)
    assert.deepInclude(planOf(mirror), { blockers: [], step: "confirm-producers" })
    mirror.pass(6_000)
    assert.include(planOf(mirror), { step: "promote", command: "meridian mirror promote old --topic orders" })

    assert.isEmpty(mirror.ask("promote").refusals)
    mirror.pass(CHECKED_MS)
    assert.include(planOf(mirror), { stage: "promoted", sourceGroups: null, command: "meridian mirror delete old" })
    mirror.write(orders, 1, { producerId: 9 })
    mirror.pass(CHECKED_MS)
    assert.match(
      textOf(mirror),
      /orders: producer id 9 \(after the promotion\)[^]*mirror carry-over old --topic orders/
    )
  })

  it("finds a group that commits at the source without members", () => {
    const { mirror, orders } = mirrorOrders("flink")
    mirror.pass(CHECKED_MS)
    assert.strictEqual(planOf(mirror).sourceGroups!.total, 0)
    mirror.commit("flink", orders, 3)
    mirror.pass(1_500)
    assert.match(textOf(mirror), /flink \(no members, committed \d s ago\): orders[^]*read at the source by flink/)
  })

  it("reports unknown clients while the source is down or the mirror is paused", () => {
    const { mirror } = mirrorOrders()
    mirror.pass(CHECKED_MS)
    const unknown = { sourceProducers: null, sourceGroups: null }
    const restarts = mirror.source.brokers.map(({ name }) => mirror.source.kill(name, "reset"))
    mirror.pass(13_000)
    assert.include(planOf(mirror), { ...unknown, step: "inspect" })
    assert.match(textOf(mirror), /orders +mirrored +unknown +0 +unknown[^]*the lag is unknown: last contact/)
    for (const restart of restarts) restart()
    mirror.ask("pause")
    assert.include(planOf(mirror), { ...unknown, command: "meridian mirror resume old" })
  })

  it("shows a lower bound of the initial sync while the lag of a topic is unknown", () => {
    const mirror = new ScriptedMirror()
    mirror.write(mirror.topic("orders")[0]!, 100, { bytes: 16_384 })
    const [payments] = mirror.topic("payments")
    mirror.apply({ limits: { bytesPerSecond: 65_536 } })
    mirror.until("a part is copied", () => (mirror.endOf("orders") ?? 0) >= 2)
    payments!.leader = -1
    mirror.pass(13_000)
    assert.match(textOf(mirror), /initial sync: at most \d+ %, \d+ of at least 100 records, time left unknown/)
  })

  it("shows the progress of the initial sync", () => {
    const mirror = new ScriptedMirror()
    mirror.write(mirror.topic("orders")[0]!, 40, { bytes: 16_384 })
    mirror.apply({ limits: { bytesPerSecond: 65_536 } })
    mirror.until("a part is copied", () => (mirror.endOf("orders") ?? 0) >= 12)
    const { sync, ...plan } = planOf(mirror)
    assert.include(plan, { stage: "syncing", sourceProducers: null, step: "wait" })
    assert.strictEqual(sync!.totalRecords, 40)
    assert.match(textOf(mirror), /initial sync: [34]\d %, 1\d of 40 records, \d+ s left[^]*orders +syncing [34]\d %/)
    mirror.untilCopied()
    mirror.pass(500)
    assert.doesNotHaveAnyKeys(mirror.ask("plan"), ["sync"])
  })
})
