/**
 * Goal: a mirror topic keeps its placement when it is recreated, renamed, or copied by a later mirror.
 * Method: scripts on simulated agents and a simulated source.
 */
import { Effect } from "effect"
import { assert, describe, it } from "vitest"
import { changeConfigs } from "#core/log/change-configs.ts"
import { reservationResource } from "#core/log/features/ownership/reserved-names.ts"
import { PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { mirrorsOf } from "#replication/mirror/mirrors-in-log.ts"
import { surveyTopics, syncTopics } from "#replication/mirror/sync/topic-sync.ts"
import { changeOwnership } from "#replication/mirror/ownership/topic-changes.ts"
import { deleteMirror } from "../../../bin/commands/mirror/mirror.ts"
import { REGIONS } from "../cluster/regions.ts"
import { holdBack } from "./delayed-commands.ts"
import { PINNED, settings, restart, recover } from "./name-steps.ts"
import { type ScriptedMirror } from "./scripted-mirror.ts"
import { autoCreate, create, remove } from "./topic-requests.ts"
import { setUp, setUpPromoted } from "./two-way-mirror.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"

const restartAs = (m: ScriptedMirror, name: string) => {
  m.apply({ topics: { include: ["*"], rename: { orders: name } } })
  restart(m)
}

const setConfig = (m: ScriptedMirror, resource, name: string, value: string) =>
  m.run(changeConfigs(m.agent, resource, (configs) => new Map(configs).set(name, value)))

const pin = (m: ScriptedMirror, name: string) =>
  setConfig(m, { type: "topic", name: m.state.topicByName(name).topicId }, PLACEMENT_CONFIG, PINNED)

const awaitPlacement = (m: ScriptedMirror, name: string) => {
  m.until("the mirror topic exists", () => m.state.topicByName(name) !== undefined)
  return m.state.topicByName(name).configs.get(PLACEMENT_CONFIG) ?? "quorum"
}

/** Leaves the name as an older agent or an interrupted `confirm-owner` does. */
const forgetSourceTopic = (m: ScriptedMirror, name: string) =>
  m.run(
    changeConfigs(
      m.agent,
      reservationResource(name),
      (configs) => new Map([...configs].filter(([key]) => key !== "sourceTopic"))
    )
  )

describe("the placement of a recreated topic", () => {
  it.each([
    [PINNED, "quorum", "orders"],
    ["quorum", "async", "orders"],
    [PINNED, "quorum", "renamed"]
  ])("stays %s under the default %s, with the name %s", (placement, later, name) => {
    const { m } = setUp({ fields: placement === "quorum" ? {} : { settings: { [PLACEMENT_CONFIG]: placement } } })
    m.apply({ topics: { include: ["*"], rename: { orders: name } } })
    setConfig(m, ALL_BROKERS, "meridian.default.placement", later)
    restart(m)
    assert.strictEqual(awaitPlacement(m, name), placement)
  })

  it.each([
    [PINNED, "quorum"],
    ["quorum", PINNED]
  ])("is pinned in a later mirror if it was %s and the default is %s", (placement, later) => {
    const { m } = setUp({ settings, fields: { settings: { [PLACEMENT_CONFIG]: placement } } })
    m.command((send) => deleteMirror(send, "old", { deleteTopics: true }))
    setConfig(m, ALL_BROKERS, "meridian.default.placement", later)
    const deliver = holdBack(m, /create-topic/, () => m.apply({ name: "new" }))
    assert.strictEqual(autoCreate(m, "orders"), "LEADER_NOT_AVAILABLE")
    deliver()
    assert.strictEqual(awaitPlacement(m, "orders"), PINNED)
  })

  it.each(["quorum", `local:${REGIONS[1]}`])(
    "stays pinned if it returns to a name under which it was %s",
    (earlier) => {
      const { m } = setUp({ fields: { settings: { [PLACEMENT_CONFIG]: earlier } } })
      restartAs(m, "renamed")
      assert.strictEqual(awaitPlacement(m, "renamed"), earlier)
      pin(m, "renamed")
      m.apply({ topics: { include: ["*"] } })
      restart(m, "renamed")
      assert.strictEqual(awaitPlacement(m, "orders"), PINNED)
    }
  )

  it("ignores the pin of an earlier name after `confirm-owner`", () => {
    const { m } = setUp({ fields: { settings: { [PLACEMENT_CONFIG]: `local:${REGIONS[1]}` } } })
    restartAs(m, "renamed")
    awaitPlacement(m, "renamed")
    pin(m, "renamed")
    const event = { kind: "recover", mirror: "old" } as const
    m.run(changeOwnership(m.agent.log, [m.state.topicByName("renamed")], () => event))
    m.ask("confirm-owner", { owner: "source", isWithoutSource: true })
    assert.strictEqual(awaitPlacement(m, "renamed"), PINNED)
  })

  it("is not taken from a creation that was planned before the restart", () => {
    const { m } = setUp()
    const deliver = holdBack(m, /create-topic/, () => m.topic("refunds"))
    const topicId = "7".repeat(32)
    const configs = [
      ["meridian.mirror", "old"],
      [PLACEMENT_CONFIG, PINNED]
    ]
    m.run(m.agent.log.submit({ kind: "create-topic", topicId, name: "refunds", partitions: 1, configs }))
    m.ask("restart", { topicIds: [topicId] })
    deliver()
    assert.strictEqual(awaitPlacement(m, "refunds"), PINNED)
  })

  it("keeps a pin that was set after the promotion, and the file cannot drop it", () => {
    const { m, topic } = setUpPromoted({ fields: { settings: { [PLACEMENT_CONFIG]: "quorum" } } })
    setConfig(m, { type: "topic", name: topic.topicId }, PLACEMENT_CONFIG, PINNED)
    recover(m)
    assert.strictEqual(remove(m, "orders"), "POLICY_VIOLATION")
    assert.throws(() => m.ask("confirm-owner", { owner: "source" }), /is pinned to .* remove settings/)
    m.apply()
    m.ask("confirm-owner", { owner: "source" })
    assert.strictEqual(awaitPlacement(m, "orders"), PINNED)
  })
})

describe("the pin of a deleted topic that waits for its next copy", () => {
  const rename = { orders: "renamed", refunds: "orders" }
  const start = () => {
    const { m } = setUp({ fields: { settings: { [PLACEMENT_CONFIG]: PINNED } } })
    m.ask("pause")
    m.topic("refunds")
    m.apply({ topics: { include: ["*"], rename } })
    restart(m)
    return m
  }

  it("keeps the old name from another source topic until then", () => {
    const m = start()
    m.source.hidden.add("orders")
    m.ask("resume")
    m.pass(3_000)
    const status = m.statusText()
    m.source.hidden.clear()
    assert.strictEqual(awaitPlacement(m, "renamed"), PINNED)
    assert.include(status, "orders holds the pin")
    awaitPlacement(m, "orders")
  })

  it("keeps the old name from an explicit creation until then", () => {
    const m = start()
    m.source.topics.delete("refunds")
    assert.strictEqual(create(m, "orders"), "TOPIC_ALREADY_EXISTS")
    m.ask("resume")
    assert.deepEqual([awaitPlacement(m, "renamed"), create(m, "orders")], [PINNED, "NONE"])
  })

  it("releases the name if the topic is excluded, even after the source has deleted it", () => {
    const m = start()
    m.source.topics.delete("orders")
    const topics = { include: ["*"], exclude: ["orders"], rename: { refunds: "orders" } }
    assert.isEmpty(m.apply({ topics }).preview.problems)
    m.ask("resume")
    awaitPlacement(m, "orders")
    assert.isEmpty(m.apply({ topics }).preview.problems)
  })

  it.for([
    ["a rename", { orders: "renamed" }, {}],
    ["a rename in a file that repeats the pin", { orders: "renamed" }, { [PLACEMENT_CONFIG]: PINNED }],
    ["a rename of another topic to its name", { refunds: "orders" }, {}]
  ] as const)("prevents %s before `confirm-owner`, and after an interrupted one", ([, rules, settings]) => {
    const { m } = setUp({ fields: { settings: { [PLACEMENT_CONFIG]: PINNED } } })
    recover(m)
    m.ask("pause")
    m.topic("refunds")
    const rename = () => m.apply({ topics: { include: ["*"], rename: rules }, settings })
    assert.throws(rename, /could lose its pin/)
    m.ask("confirm-owner", { owner: "source", isWithoutSource: true })
    forgetSourceTopic(m, "orders")
    assert.throws(rename, /would lose its pin/)
    assert.isDefined(m.apply().applied)
  })
})

describe("the pin of a deleted mirror's topic", () => {
  const OTHER_PIN = `local:${REGIONS[1]}`
  const start = (name = "orders", placement = PINNED) => {
    const { m } = setUp({ settings, fields: { settings: { [PLACEMENT_CONFIG]: placement } } })
    restartAs(m, name)
    awaitPlacement(m, name)
    pin(m, name)
    return m
  }
  const retire = (m: ScriptedMirror) =>
    assert.strictEqual(m.command((send) => deleteMirror(send, "old", { deleteTopics: true })).exitCode, 0)
  const applyRename = (m: ScriptedMirror, rename: object, fields = {}) =>
    m.apply({ topics: { include: ["*"], rename }, ...fields })

  it.each(["orders", "first"])("follows the source topic from the name %s to a new one", (name) => {
    const m = start(name, "quorum")
    retire(m)
    applyRename(m, { orders: "renamed" }, { name: "new" })
    assert.strictEqual(awaitPlacement(m, "renamed"), PINNED)
  })

  it.each([true, false])("follows a rename after `confirm-owner` (the mirror is deleted: %s)", (isDeleted) => {
    const m = start("first", "quorum")
    m.until("the records are copied", () => m.endOf("first") === 3)
    recover(m, "first")
    m.ask("pause")
    m.ask("confirm-owner", { owner: "source", isWithoutSource: true })
    if (isDeleted) retire(m)
    applyRename(m, { orders: "renamed" })
    m.ask("resume")
    assert.strictEqual(awaitPlacement(m, "renamed"), PINNED)
  })

  it.each([true, false])("keeps its name from another topic (its source topic is recorded: %s)", (isRecorded) => {
    const m = start()
    retire(m)
    if (!isRecorded) forgetSourceTopic(m, "orders")
    m.topic("refunds")
    holdBack(m, /create-topic.*renamed/, () => applyRename(m, { orders: "renamed", refunds: "orders" }))
    m.pass(1_000)
    assert.strictEqual(autoCreate(m, "orders"), "LEADER_NOT_AVAILABLE")
    m.whilePaused(() => m.pass(3_000))
    assert.strictEqual(awaitPlacement(m, "renamed"), PINNED)
    awaitPlacement(m, "orders")
  })

  it("releases its name if the file excludes a topic that the source no longer has", () => {
    const m = start()
    retire(m)
    m.source.topics.delete("orders")
    m.topic("refunds")
    assert.include(applyRename(m, { refunds: "orders" }).preview.topics[0].why, "orders holds the pin")
    m.apply({ topics: { include: ["*"], exclude: ["orders"], rename: { refunds: "orders" } } })
    awaitPlacement(m, "orders")
  })

  it("stays with a prefixed name whose source topic is not recorded", () => {
    const m = start("old.orders", "quorum")
    retire(m)
    forgetSourceTopic(m, "old.orders")
    applyRename(m, { "*": "old.*" })
    assert.strictEqual(awaitPlacement(m, "old.orders"), PINNED)
  })

  it("needs a placement in the file if another pin conflicts, even after a client has requested the name", () => {
    const m = start("first", OTHER_PIN)
    retire(m)
    m.topic("refunds")
    m.apply()
    autoCreate(m, "orders")
    m.pass(3_000)
    assert.include(m.statusText(), "conflicting pins")
    m.apply({ settings: { [PLACEMENT_CONFIG]: PINNED } })
    assert.strictEqual(awaitPlacement(m, "orders"), PINNED)
  })

  it.each(["quorum", OTHER_PIN])("is overridden by %s in the file, which a restart then keeps", (placement) => {
    const m = start()
    retire(m)
    applyRename(m, { orders: "renamed" }, { settings: { [PLACEMENT_CONFIG]: placement } })
    assert.strictEqual(awaitPlacement(m, "renamed"), placement)
    applyRename(m, { orders: "third" })
    restart(m, "renamed")
    assert.strictEqual(awaitPlacement(m, "third"), placement)
  })

  it("stops a creation that was planned before the deletion", () => {
    const m = start()
    holdBack(m, /create-topic/, () => applyRename(m, { orders: "renamed" }, { name: "new" }))
    const { document } = mirrorsOf(m.state).find((each) => each.document.name === "new")
    const opened = m.agent.mirrors.open(document, "promote")
    const survey = m.run(Effect.scoped(Effect.flatMap(opened, surveyTopics)))
    retire(m)
    m.run(Effect.scoped(Effect.flatMap(opened, (mirror) => syncTopics(mirror, survey))))
    assert.isUndefined(m.endOf("renamed"))
  })
})
