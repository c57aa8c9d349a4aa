/**
 * Goal: a registry that is down or slow delays only the schemas, and no topic is promoted before a fresh pass has succeeded.
 * Method: the program's code on simulated agents, with a simulated source and two fake registries.
 */
import { assert, it, onTestFinished } from "vitest"
import type { PromoteFlags } from "../../../bin/commands/mirror/flags.ts"
import { planText } from "../../../bin/commands/mirror/plan-text.ts"
import { promoteTopics } from "../../../bin/commands/mirror/promote.ts"
import { connectFakes, FakeRegistry } from "../../fakes/schema-registry.ts"
import { changeLimits } from "../../support/limits.ts"
import { ScriptedMirror } from "./scripted-mirror.ts"

const setUp = () => {
  const [source, target] = [new FakeRegistry(), new FakeRegistry()]
  const m = new ScriptedMirror(
    { mirrorSecrets: "env:SCHEMA_REGISTRY@source+target" },
    { registries: connectFakes({ source, target }) }
  )
  m.write(m.topic("orders")[0]!, 1)
  source.add("orders-value", "first")
  const apply = (host = "source", fields = {}) =>
    m.apply({ ...fields, schemas: { source: { url: `http://${host}` }, target: { url: "http://target" } } })
  const promote = (flags: Partial<PromoteFlags> = {}) =>
    m.command((send) =>
      promoteTopics(send, {
        name: "old",
        topics: [],
        excludedTopics: [],
        allowActiveClients: true,
        ...flags
      } as PromoteFlags)
    )
  return { m, source, target, apply, promote }
}

it("copies records while a registry is down, and promotes them only without the source", () => {
  const { m, source, target, apply, promote } = setUp()
  assert.throws(() => apply("other"), /schemas\.source\.url: mirrors may not contact other/)
  source.intercept = () => "ECONNREFUSED"
  apply()
  m.untilCopied()
  assert.notStrictEqual(m.ask("status").schemas?.state, "synced")
  m.untilStatus(/schemas: failed.*problems.*the schemas are not copied: the source registry did not respond/s)
  const plan = m.ask("plan")
  assert.match(planText(plan, { verbose: false }), /schemas: failed.*the schemas are not known to be copied/s)
  assert.strictEqual(plan.topics.shown[0]!.step, "inspect")
  for (const dryRun of [true, false]) {
    const { exitCode, output } = promote({ dryRun })
    assert.strictEqual(exitCode, 1)
    assert.match(output, /the schemas are not copied: .*ECONNREFUSED/)
  }
  assert.isEmpty(m.ask("status").promoted)

  assert.match(promote({ withoutSource: true }).output, /orders is writable here.*the schemas were not checked/s)
  assert.strictEqual(m.ask("status").schemas?.state, "failed")
  assert.throws(() => m.ask("delete"), /has not copied the last schemas/)
  source.intercept = () => undefined
  m.untilStatus(/schemas: copied until the promotion/)
  assert.deepStrictEqual(target.describe(), source.describe())
  m.ask("delete")
})

it("waits for a pass that began after the request, and stops copying after one more", () => {
  const { m, source, target, apply, promote } = setUp()
  apply()
  m.untilCopied()
  m.untilStatus(/schemas: synced; 1 version of 1 subject/)
  // The running pass has listed the subjects before the second one exists, and a pass outlasts a request of the command.
  onTestFinished(changeLimits({ schemaPromotionWaitMs: 200 }))
  source.latencyMs = 600
  source.requests.length = 0
  m.until("a pass is running", () => source.requests.length > 0)
  source.add("orders-key", "second")
  let atPromotion: ReadonlyArray<string> | undefined
  m.agent.log.onApplied(({ effects }) => {
    if (
      atPromotion !== undefined ||
      !effects.some((each) => each.kind === "configured" && each.resource.type === "topic")
    )
      return
    atPromotion = target.describe()
    source.add("orders-value", "late")
  })
  assert.include(promote().output, "orders is writable here")
  assert.deepStrictEqual(atPromotion, ["orders-key 1 2 second", "orders-value 1 1 first"])

  const nextStep = () => m.ask("plan").topics.shown[0]!.step
  m.until("the promoted topic is watched", () => nextStep() !== "inspect")
  assert.deepStrictEqual([m.ask("status").schemas?.state, nextStep()], ["synced", "wait"])
  m.untilStatus(/schemas: copied until the promotion/)
  assert.deepStrictEqual(target.describe(), source.describe())
  assert.strictEqual(nextStep(), "delete")
  const { length } = source.requests
  m.whilePaused(() => {})
  m.pass(1_000)
  assert.lengthOf(source.requests, length)

  source.latencyMs = 0
  source.add("clicks-value", "third")
  m.topic("clicks")
  m.untilStatus(/schemas: synced; 4 versions of 3 subjects/)
  m.ask("pause")
  assert.match(m.statusText(), /schemas: unknown.*problems.*it is unknown whether the schemas are copied/s)
})

it("lists each version that is not copied, and promotes and ends only once its loss is accepted", () => {
  const { m, source, target, apply, promote } = setUp()
  for (const subject of ["a", "b"]) source.add(subject, "bad")
  target.rejects = ({ schema }) => (schema === "bad" ? 42201 : undefined)
  apply()
  m.untilCopied()
  m.untilStatus(/schemas: failed.*problems.*add "schema\/a\/1" to `accept`.*add "schema\/b\/1" to `accept`/s)
  const { exitCode, output } = promote()
  assert.strictEqual(exitCode, 1)
  assert.match(output, /not copied completely: subject a, version 1 .*lists 1 more/s)

  const accept = ["schema/a/1", "schema/b/1"]
  apply("source", { accept })
  m.untilStatus(/schemas: synced; 1 version of 1 subject.*warnings.*schema\/a\/1 \(accepted\)/s)
  source.add("c", "bad")
  assert.include(promote({ withoutSource: true }).output, "orders is writable here")
  m.untilStatus(/schemas: failed.*schema\/c\/1/s)
  m.pass(10_000)
  assert.throws(() => m.ask("delete"), /has not copied the last schemas/)
  apply("source", { accept: [...accept, "schema/c/1"] })
  m.untilStatus(/schemas: copied until the promotion/)
})
