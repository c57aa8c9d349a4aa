/**
 * Goal: a mirror file changes no placement silently, and ends no pin without the operator's consent.
 * Method: scripts on simulated agents and a simulated source.
 */
import { assert, describe, it } from "vitest"
import { changeConfigs } from "#core/log/change-configs.ts"
import { PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { storedDocumentOf } from "#replication/mirror/mirrors-in-log.ts"
import { deleteMirror } from "../../../bin/commands/mirror/mirror.ts"
import { previewText } from "../../../bin/commands/mirror/text.ts"
import { REGIONS } from "../cluster/regions.ts"
import { holdBack } from "./delayed-commands.ts"
import { PINNED, restart } from "./name-steps.ts"
import { type ScriptedMirror } from "./scripted-mirror.ts"
import { rollBack, setUp, setUpPromoted } from "./two-way-mirror.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"

const OTHER_PIN = `local:${REGIONS[1]}`
const placed = (placement: string) => ({ settings: { [PLACEMENT_CONFIG]: placement } })
const setUpPinned = () => setUp({ fields: placed(PINNED) })

/** Sends the arguments of the current program, which has no flag set by default. */
const apply = (m: ScriptedMirror, fields: object, args: object = {}) => {
  const { preview, applied } = m.apply(fields, { allowsUnpin: false, ...args })
  const problems = preview.problems.map(({ path, message }) => `${path}: ${message}`).join("\n")
  return { isApplied: applied !== undefined, output: previewText(preview), problems }
}

const setConfig = (m: ScriptedMirror, resource, name: string, value: string) =>
  m.run(changeConfigs(m.agent, resource, (configs) => new Map(configs).set(name, value)))

const retire = (m: ScriptedMirror) => m.command((send) => deleteMirror(send, "old", { deleteTopics: true }))

describe("a file that ends a pin", () => {
  it.each(["quorum", "async", OTHER_PIN])("does not move records to %s without --allow-unpin", (placement) => {
    const { m, topic } = setUpPinned()
    for (const isDryRun of [true, false]) {
      const { isApplied, output, problems } = apply(m, placed(placement), { isDryRun, allowsActiveClients: true })
      assert.match(problems, /^settings.meridian.placement: .*orders, future topics.*--allow-unpin/)
      assert.include(output, `from ${PINNED} to ${placement}: orders, future topics`)
      assert.isFalse(isApplied)
    }
    assert.isTrue(apply(m, placed(placement), { allowsUnpin: true }).isApplied)
    m.until("the placement changes", () => topic.configs.get(PLACEMENT_CONFIG) === placement)
    assert.notInclude(apply(m, placed(placement)).output, "placement changes")
  })

  it("says that a paused mirror keeps the pin until it resumes", () => {
    const { m, topic } = setUpPinned()
    assert.notInclude(apply(m, placed("quorum"), { isDryRun: true }).output, "is paused")
    m.ask("pause")
    assert.include(
      apply(m, placed("quorum"), { allowsUnpin: true }).output,
      "until you run `meridian mirror resume old`"
    )
    m.ask("resume")
    m.until("the placement changes", () => topic.configs.get(PLACEMENT_CONFIG) === "quorum")
  })

  it("does not send future topics to all regions by omitting the placement", () => {
    const { m } = setUpPinned()
    const { isApplied, output } = apply(m, {})
    assert.isFalse(isApplied)
    assert.include(output, `from ${PINNED} to quorum: future topics`)
    setConfig(m, ALL_BROKERS, "meridian.default.placement", PINNED)
    assert.isTrue(apply(m, {}).isApplied)
  })

  it("is refused for a topic that the source has deleted", () => {
    const { m } = setUpPinned()
    m.topic("refunds")
    m.source.topics.delete("orders")
    assert.include(apply(m, placed("quorum")).problems, "orders")
  })

  it.for([
    ["a restart", restart],
    ["the deletion of the mirror", retire]
  ] as const)("is refused for a renamed copy after %s", ([, discard]) => {
    const { m } = setUpPinned()
    m.ask("pause")
    discard(m)
    const topics = { include: ["*"], rename: { orders: "renamed" } }
    assert.match(apply(m, { topics, ...placed("quorum") }).problems, /renamed.*--allow-unpin/)
  })

  it("is refused only once for a deleted copy whose source topic is missing", () => {
    const { m } = setUpPinned()
    retire(m)
    m.topic("refunds")
    m.source.hidden.add("orders")
    assert.include(apply(m, placed("quorum")).problems, "orders")
    apply(m, placed("quorum"), { allowsUnpin: true })
    assert.isTrue(apply(m, placed("quorum")).isApplied)
  })

  it("does not overwrite a pin that another command has set since the check", () => {
    const { m } = setUp()
    const document = storedDocumentOf(m.state, "old")
    const late = { action: "apply", document: { ...document, ...placed("async") }, allowsUnpin: false }
    const host = m.cluster.agents[2]
    let fiber
    const deliver = holdBack(m, /configure.*async/, () => (fiber = host.process.fork(host.running.changeMirror(late))))
    m.apply(placed(PINNED))
    deliver()
    m.until("the command ends", () => fiber.pollUnsafe() !== undefined)
    assert.strictEqual(storedDocumentOf(m.state, "old").settings[PLACEMENT_CONFIG], PINNED)
  })

  it("gives an older program a warning, because it has no flag", () => {
    const { preview, applied } = setUpPinned().m.apply(placed("quorum"))
    assert.isDefined(applied)
    assert.match(preview.warnings.join(), /ends the pin of orders/)
  })
})

it("warns that a reapplied mirror keeps the pins of its topics, but does not pin future ones", () => {
  const { m } = setUpPinned()
  retire(m)
  const { isApplied, output } = apply(m, {})
  assert.isTrue(isApplied)
  assert.match(output, /future topics get the placement quorum, although .*orders/)
})

it("does not unpin a topic by a rollback", () => {
  const { m, topic } = setUpPromoted({ fields: placed("quorum") })
  setConfig(m, { type: "topic", name: topic.topicId }, PLACEMENT_CONFIG, PINNED)
  for (const dryRun of [true, false]) assert.match(rollBack(m, { dryRun }).output, /is pinned to .* remove settings/)
  assert.isTrue(apply(m, { forward: true, reverse: true }).isApplied)
  assert.strictEqual(rollBack(m).exitCode, 0)
  m.pass(3_000)
  assert.strictEqual(topic.configs.get(PLACEMENT_CONFIG), PINNED)
})

it("shows and audits a pin that the file sets for an existing topic", () => {
  const { m } = setUp()
  const trace = Object.assign(m.world.trace, { isOn: true })
  const audited = (event: string) => trace.lines.filter((line) => line.includes(`audit.${event}`))
  const { output } = apply(m, placed(PINNED))
  m.pass(3_000)
  assert.lengthOf(audited("lower_durability"), 1)
  assert.match(audited("lower_durability")[0], new RegExp(`Mirror:old.*orders.*quorum.*${PINNED}`))
  assert.include(output, `from quorum to ${PINNED}: orders, future topics`)
  apply(m, placed("quorum"), { allowsUnpin: true })
  m.pass(3_000)
  assert.deepEqual([audited("lower_durability").length, audited("alter_configs").length], [1, 2])
})
