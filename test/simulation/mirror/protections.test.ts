/**
 * Goal: a mirror copies and forwards only while this cluster protects the records at least as well as the source.
 * Method: scripts on simulated agents and a simulated source.
 */
import { assert, describe, it } from "vitest"
import { mirrorIn, mirrorResource } from "#replication/mirror/mirrors-in-log.ts"
import { identityProblem } from "#replication/mirror/source/source-identity.ts"
import { hostName, REGIONS } from "../cluster/regions.ts"
import { ScriptedMirror } from "./scripted-mirror.ts"

const [INLINE, PLACEMENT, PIN] = ["meridian.inline", "meridian.placement", `local:${REGIONS[1]}`]

const LOGIN = { protocol: "SASL_PLAINTEXT", mechanism: "PLAIN", username: "u", password: "${env:MIRROR_A}" }

const start = (settings = {}, plan = {}) => new ScriptedMirror(settings, plan)

const restrictionsOf = (m, name) => [INLINE, PLACEMENT].map((key) => m.state.topicByName(name)?.configs.get(key))
const isPaused = (m) => mirrorIn(m.state.configsOf(mirrorResource("old"))).isPaused

describe("the restrictions of a source topic", () => {
  it.each([{}, { followSettings: { include: [] } }])("are followed or refused with %j", (fields) => {
    const m = start()
    m.source.defaults.set(INLINE, "false")
    m.write(m.topic("near", 1, { [PLACEMENT]: PIN })[0], 1)
    m.write(m.topic("far", 1, { [PLACEMENT]: "local:mars" })[0], 1)
    m.apply(fields)
    m.untilStatus(/topic far: the source pins it to mars.*set settings\.meridian\.placement/)
    m.until("the other topic is copied", () => m.endOf("near") === 1)
    assert.deepEqual([restrictionsOf(m, "near"), m.endOf("far")], [["false", PIN], undefined])
    m.apply({ ...fields, settings: { [PLACEMENT]: PIN } })
    m.untilCopied()
  })

  it("stop the copy before its first record if they are added later, and are not ended by the source", () => {
    const m = start()
    const [log] = m.topic("patients")
    m.apply()
    m.until("the topic exists", () => m.endOf("patients") === 0)
    const { configs } = m.source.topics.get("patients")
    configs.set(PLACEMENT, "local:mars")
    m.write(log, 3)
    m.untilStatus(/copying waits until the mirror topic has the source's meridian\.placement=local:mars/)
    assert.strictEqual(m.endOf("patients"), 0)
    configs.set(PLACEMENT, PIN)
    m.untilCopied()
    configs.delete(PLACEMENT)
    m.pass(3_000)
    assert.deepEqual(restrictionsOf(m, "patients"), [undefined, PIN])
    // The reader is not interrupted this time, so only the periodic check can find the pin.
    m.write(log, 1)
    m.untilCopied()
    configs.set(PLACEMENT, "local:mars")
    for (let round = 0; round < 3; round++) {
      m.write(log, 1)
      m.pass(1_000)
    }
    assert.isBelow(m.endOf("patients"), log.nextOffset - 1)
  })

  it("include an opt-out that only the deleted copy had", () => {
    const m = start()
    m.topic("cards")
    m.apply({ settings: { [INLINE]: false } })
    m.until("the topic exists", () => m.endOf("cards") === 0)
    m.apply({ topics: { include: ["*"], rename: { cards: "renamed" } } })
    m.ask("restart", { topicIds: [m.state.topicByName("cards").topicId] })
    m.until("the next copy exists", () => m.endOf("renamed") === 0)
    assert.deepEqual(restrictionsOf(m, "renamed"), ["false", undefined])
  })
})

describe("a source with an authorizer", () => {
  it("needs the operator's consent for reads, and another one for writes", () => {
    const m = start({ mirrorOpenAccess: "old:read" })
    m.topic("orders")
    m.source.acls = []
    const refusalOf = (fields) => m.apply(fields).preview.problems[0]?.message
    assert.match(refusalOf({ name: "other" }), /has an authorizer.*add other:read to/)
    for (const field of ["forward", "reverse"]) assert.match(refusalOf({ [field]: true }), /add old:write to/)
    assert.isUndefined(refusalOf({}))
  })

  it("pauses a running mirror, which then forwards nothing and cannot be resumed", () => {
    const m = start()
    const [log] = m.topic("orders")
    m.apply({ forward: true })
    m.until("the topic exists", () => m.endOf("orders") === 0)
    m.source.acls = []
    m.until("the mirror is paused", () => isPaused(m))
    m.pass(500)
    assert.deepEqual([m.produce("orders").error === "NONE", log.nextOffset], [false, 0])
    assert.throws(() => m.ask("resume"), /has an authorizer/)
    m.source.acls = undefined
    assert.isFalse(m.ask("resume").isPaused)
  })
})

it("an agent whose own settings lack the consent neither forwards as the mirror's user nor resumes the mirror", () => {
  const allowed = { mirrorOpenAccess: "old:write", mirrorSecrets: "env:MIRROR_A@old-1:9092+old-2:9092" }
  // The client's agent is never the controller, which would pause the mirror.
  const m = start(allowed, { roles: new Map([[hostName(REGIONS[2], "agent", 1), ["serve"]]]) })
  const restart = (host, settings) => {
    Object.assign(m.cluster.settings, settings)
    host.kill("reset")()
    m.until("the agent has restarted", () => host.running !== undefined)
  }
  const [log] = m.topic("orders")
  m.apply({ source: { bootstrap: m.source.bootstrap, security: LOGIN }, forward: true })
  m.until("the topic exists", () => m.endOf("orders") === 0)
  restart(m.cluster.agents[2], { mirrorOpenAccess: "" })
  m.pass(1_000)
  const { errorMessage } = m.produce("orders")
  assert.deepEqual([log.nextOffset, isPaused(m)], [0, false])
  assert.match(errorMessage, /add old:write to/)
  m.ask("pause")
  restart(m.cluster.agents[0], { mirrorSecrets: "" })
  assert.throws(() => m.ask("resume"), /add env:MIRROR_A@.*add old:write to/s)
})

it("a suggested command quotes the source's cluster id", () => {
  const state = { configsOf: () => new Map([["clusterId", "known"]]) }
  assert.include(identityProblem(state, "old", { clusterId: "a; b", topics: [] }), "--replace-source='a; b' FILE")
})
