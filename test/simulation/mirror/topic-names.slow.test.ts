/**
 * Goal: a name that the source owns never gets an ordinary topic.
 * Method: scripts on simulated agents and a simulated source. The mirror's own creation is delayed while clients try.
 */
import { Effect } from "effect"
import { assert, describe, it, onTestFinished } from "vitest"
import { reservationOf } from "#core/log/features/ownership/reserved-names.ts"
import { mirrorNameOf } from "#core/log/features/ownership/topic-ownership.ts"
import { PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { syncGroups } from "#replication/mirror/sync/mirror-groups.ts"
import { readSourceGroups } from "#replication/mirror/source/source-groups.ts"
import { mirrorsOf } from "#replication/mirror/mirrors-in-log.ts"
import { surveyTopics, syncTopics } from "#replication/mirror/sync/topic-sync.ts"
import { deleteMirror } from "../../../bin/commands/mirror/mirror.ts"
import { changeLimits } from "../../support/limits.ts"
import { holdBack } from "./delayed-commands.ts"
import { PINNED, settings, restart, recover } from "./name-steps.ts"
import { type ScriptedMirror } from "./scripted-mirror.ts"
import { autoCreate, create, release, remove, undelete } from "./topic-requests.ts"
import { AT_ONCE, setUp, setUpPromoted } from "./two-way-mirror.ts"

const stopSource = (m: ScriptedMirror) => m.source.brokers.map(({ name }) => m.source.kill(name, "vanish"))

describe("a name that the source owns", () => {
  it.each([
    ["the topic is new at the source", "refunds", (m) => m.topic("refunds")],
    ["the topic is restarted", "orders", restart],
    ["the source is confirmed as the owner", "orders", (m) => [recover(m), m.ask("confirm-owner", { owner: "source" })]]
  ])("gets no ordinary topic when %s", (_, name, begin) => {
    const { m } = setUp({ settings })
    assert.deepEqual([create(m, "deleted"), remove(m, "deleted")], ["NONE", "NONE"])
    const deliver = holdBack(m, /create-topic/, () => begin(m))
    m.pass(500)
    assert.strictEqual(create(m, name, true), "TOPIC_ALREADY_EXISTS")
    assert.strictEqual(autoCreate(m, name), "LEADER_NOT_AVAILABLE")
    assert.strictEqual(create(m, name), "TOPIC_ALREADY_EXISTS")
    assert.include(undelete(m, "deleted", name), `the source of mirror old owns ${name}`)
    deliver()
    const { baseOffset, error } = m.produce(name)
    assert.deepEqual([error, baseOffset + 1], ["NONE", m.source.topics.get(name).partitions[0].nextOffset])
  })

  it("gets its mirror topic without waiting for the next check", () => {
    const { m } = setUp({ settings })
    onTestFinished(changeLimits({ mirrorSourceCheckMs: 50_000 }))
    m.apply({ topics: { include: ["*"], rename: { "*": "old.*" } } })
    m.pass(2_000)
    m.topic("refunds")
    assert.strictEqual(autoCreate(m, "old.refunds"), "LEADER_NOT_AVAILABLE")
    assert.isBelow(
      m.until("the topic exists", () => m.endOf("old.refunds") === 0),
      2_000
    )
    assert.strictEqual(autoCreate(m, "refunds"), "NONE")
  })

  it("stays reserved after it has left the file, until it is created explicitly", () => {
    const { m } = setUp({ settings })
    m.apply({ topics: { include: ["*"], exclude: ["orders"] } })
    restart(m)
    assert.deepEqual(
      [create(m, "orders", true), autoCreate(m, "orders"), create(m, "orders")],
      ["NONE", "LEADER_NOT_AVAILABLE", "NONE"]
    )
  })

  it("stays reserved while the source hides the topic", () => {
    const { m } = setUp()
    m.source.hidden.add("orders").add("other")
    restart(m)
    assert.deepEqual([create(m, "orders"), create(m, "other")], ["TOPIC_ALREADY_EXISTS", "NONE"])
  })

  it("passes to another mirror only after it has left the file", () => {
    const { m } = setUp()
    m.topic("logs")
    m.untilCopied()
    m.ask("pause")
    restart(m)
    m.topic("refunds")
    assert.include(m.apply({ name: "new" }).preview.topics[1].why, "mirror old writes to orders")
    m.apply({ topics: { include: ["logs"] } })
    m.until("the other mirror has the topic", () => mirrorNameOf(m.state.topicByName("orders")) === "new")
  })

  it("needs an explicit creation after `delete --delete-topics`", () => {
    const { m } = setUp({ settings })
    assert.strictEqual(m.command((send) => deleteMirror(send, "old", { deleteTopics: true })).exitCode, 0)
    assert.deepEqual([autoCreate(m, "orders"), create(m, "orders")], ["LEADER_NOT_AVAILABLE", "NONE"])
    assert.strictEqual(m.state.configs.reservationCount, 0)
  })

  it("is not created automatically after its restrictions are released", () => {
    const { m } = setUp({ settings, fields: { settings: { [PLACEMENT_CONFIG]: PINNED } } })
    m.command((send) => deleteMirror(send, "old", { deleteTopics: true }))
    assert.deepEqual([release(m, "ord*").matched, release(m, "ord*").matched], [1, 0])
    assert.deepEqual([autoCreate(m, "orders"), create(m, "orders")], ["LEADER_NOT_AVAILABLE", "NONE"])
    assert.isFalse(m.state.topicByName("orders")!.configs.has(PLACEMENT_CONFIG))
  })

  it("counts towards a limit, above which a mirror copies no new name until others are released", () => {
    onTestFinished(changeLimits({ reservedNamesMax: 0 }))
    const { m } = setUp({ settings })
    m.command((send) => deleteMirror(send, "old", { deleteTopics: true }))
    m.source.topics.delete("orders")
    m.topic("refunds")
    m.apply()
    m.untilStatus(/names of deleted topics/)
    autoCreate(m, "refunds")
    m.pass(10_000)
    assert.isUndefined(m.endOf("refunds"))
    assert.deepEqual([create(m, "orders"), remove(m, "orders")], ["NONE", "NONE"])
    m.until("the new topic is copied", () => m.endOf("refunds") === 0)
  })

  it("stays retired beyond the limit, which refuses a new mirror instead", () => {
    onTestFinished(changeLimits({ mirrorRetiredNamesMax: 1 }))
    const { m } = setUp({ settings })
    m.topic("refunds")
    m.untilCopied()
    m.command((send) => deleteMirror(send, "old", { deleteTopics: true }))
    for (const name of ["orders", "refunds"]) assert.strictEqual(autoCreate(m, name), "LEADER_NOT_AVAILABLE")
    assert.throws(() => m.apply(), /2 topic names of deleted mirrors.*orders/)
    assert.deepEqual([create(m, "orders"), remove(m, "orders")], ["NONE", "NONE"])
    assert.isDefined(m.apply().applied)
  })

  it("is not created automatically if the mirror is deleted while a producer waits for its first copy", () => {
    const { m } = setUpPromoted({ settings })
    m.ask("pause")
    m.topic("refunds")
    autoCreate(m, "refunds")
    assert.isDefined(reservationOf(m.state, "refunds"))
    m.ask("delete")
    assert.strictEqual(autoCreate(m, "refunds"), "LEADER_NOT_AVAILABLE")
  })
})

describe("another matching name", () => {
  it.each([
    [true, "LEADER_NOT_AVAILABLE"],
    [false, "NONE"]
  ])("can be created explicitly, and with forward: %s, an automatic creation gets %s", (forward, error) => {
    const { m } = setUp({ settings, fields: { forward } })
    assert.deepEqual([create(m, "explicit"), autoCreate(m, "automatic")], ["NONE", error])
  })

  it("needs a pause and an explicit creation while the source is down", () => {
    const { m } = setUp({ settings, fields: { forward: false } })
    stopSource(m)
    assert.deepEqual([autoCreate(m, "new"), create(m, "new")], ["LEADER_NOT_AVAILABLE", "REQUEST_TIMED_OUT"])
    m.ask("pause")
    assert.deepEqual([autoCreate(m, "new"), create(m, "new")], ["LEADER_NOT_AVAILABLE", "NONE"])
  })

  it("does not need the source after the last promotion", () => {
    const { m } = setUpPromoted({ settings, fields: { reverse: false } })
    assert.deepEqual([remove(m, "orders"), autoCreate(m, "orders")], ["NONE", "NONE"])
    stopSource(m)
    assert.strictEqual(autoCreate(m, "new"), "NONE")
  })
})

describe("a name that exists in both clusters", () => {
  const start = () => {
    const { m } = setUpPromoted({ fields: { reverse: false } })
    create(m, "both")
    m.write(m.topic("both")[0], 3)
    m.untilStatus(/ordinary topic both/)
    m.pass(3_000)
    return m
  }

  it("is reported without the advice to delete the topic or the mirror, and a rename keeps both sides", () => {
    const m = start()
    const nextStep = () => m.ask("plan").topics.shown[0].step
    assert.notInclude(m.statusText(), "delete")
    assert.match(m.ask("plan").problems.join(), /ordinary topic both/)
    assert.strictEqual(nextStep(), "inspect")
    m.produce("both")
    m.apply({ topics: { include: ["*"], rename: { both: "old.both" } } })
    m.until("both topics have their records", () => m.endOf("old.both") === 3 && m.endOf("both") === 1)
    m.ask("promote", AT_ONCE)
    m.pass(3_000)
    assert.deepEqual([nextStep(), m.ask("status").nameConflicts], ["delete", undefined])
  })

  it("keeps each side's records and offsets apart, and cannot be promoted", () => {
    const m = start()
    const [there] = m.source.topics.get("both").partitions
    m.commit("billing", there, 3)
    m.produce("both")
    m.pass(3_000)
    assert.match(m.ask("promote", { ...AT_ONCE, isDryRun: true }).refusals.join(), /ordinary topic both/)
    assert.deepEqual([m.endOf("both"), there.nextOffset, m.committedOffsetOf("billing", "both")], [1, 3, undefined])
  })

  it("is counted if the list is full", () => {
    const m = start()
    onTestFinished(changeLimits({ mirrorProblemsShown: 1 }))
    create(m, "second")
    m.topic("second")
    m.untilStatus(/in both clusters.*: both and 1 more/)
    m.ask("pause")
    m.untilStatus(/unknown whether.*: both and 1 more/)
  })

  it.each([
    ["runs", () => {}, /exist in both clusters.*: both/],
    ["is paused", (m) => m.ask("pause"), /unknown whether the source has other records.*: both/],
    ["has lost its source", stopSource, /unknown whether the source has other records.*: both/]
  ])("is listed by status, plan and delete while the mirror %s", (_, change, expected) => {
    const m = start()
    change(m)
    m.untilStatus(expected)
    assert.match(m.ask("plan").warnings.join(), expected)
    assert.match(m.command((send) => deleteMirror(send, "old", { deleteTopics: false })).output, expected)
  })
})

describe.for(["resume", "pause"])("after a %s, the last copy of a topic needs --without-source", (action) => {
  it.each([
    ["has deleted it", (m) => m.source.topics.delete("orders"), /deleted or recreated orders/],
    ["has recreated it", (m) => m.topic("orders"), /deleted or recreated orders/],
    ["is down", stopSource, /add --without-source/]
  ])("in confirm-owner, if the source %s", (_, change, expected) => {
    const { m } = setUp({ fields: { forward: false, reverse: false } })
    recover(m)
    m.ask(action)
    change(m)
    assert.throws(() => m.ask("confirm-owner", { owner: "source" }), expected)
    assert.strictEqual(m.endOf("orders"), 3)
    assert.deepEqual(m.ask("confirm-owner", { owner: "source", isWithoutSource: true }), ["orders"])
  })

  it("in restart, if the source is down", () => {
    const { m, topic } = setUp()
    m.ask(action)
    stopSource(m)
    const send = (isWithoutSource: boolean) => m.ask("restart", { topicIds: [topic.topicId], isWithoutSource })
    assert.throws(() => send(false), /add --without-source/)
    send(true)
    assert.isUndefined(m.endOf("orders"))
  })
})

it.each([true, false])(
  "a delayed change of settings does not unpin a topic (the file keeps the pin: %s)",
  (keepsPin) => {
    const { m, topic } = setUp()
    m.apply()
    m.pass(2_000)
    const sync = m.run(
      Effect.scoped(
        Effect.flatMap(m.agent.mirrors.open(mirrorsOf(m.state)[0].document, "promote"), (mirror) =>
          Effect.map(surveyTopics(mirror), (survey) => syncTopics(mirror, survey))
        )
      )
    )
    m.apply({ settings: { [PLACEMENT_CONFIG]: PINNED } })
    m.until("the topic is pinned", () => topic.configs.has(PLACEMENT_CONFIG))
    if (!keepsPin) m.apply()
    m.run(sync)
    assert.strictEqual(topic.configs.get(PLACEMENT_CONFIG), PINNED)
  }
)

it("a committed offset that was checked against a deleted mirror topic does not reach its successor", () => {
  const { m, orders, topic } = setUp()
  restart(m)
  m.untilCopied()
  m.whilePaused(() => {
    m.commit("billing", orders, 3)
    const delayedSync = Effect.gen(function* () {
      const mirror = yield* m.agent.mirrors.open(mirrorsOf(m.state)[0].document, "promote")
      return yield* syncGroups(mirror, [topic], yield* readSourceGroups(mirror, new Set(["orders"])))
    })
    assert.deepEqual([...m.run(Effect.scoped(delayedSync)).outdated], ["billing"])
    assert.isUndefined(m.committedOffsetOf("billing", "orders"))
  })
  m.until("the next sync copies the offset", () => m.committedOffsetOf("billing", "orders") === 3)
})

it("a file without `forward` is refused while producers use it, unless the program is older or the operator insists", () => {
  const { m } = setUp()
  const apply = (args: object) => m.apply({ reverse: true }, args)
  const idle = apply({ allowsActiveClients: false, isDryRun: true }).preview
  assert.isEmpty(idle.problems)
  assert.match(idle.warnings[0], /ends write forwarding/)
  m.produce("orders")
  const { preview, applied } = apply({ allowsActiveClients: false })
  assert.isUndefined(applied)
  assert.match(preview.problems[0].message, /on orders.*--allow-active-clients/)
  assert.isEmpty(apply({ allowsActiveClients: true, isDryRun: true }).preview.problems)
  assert.isDefined(apply({}).applied)
})
