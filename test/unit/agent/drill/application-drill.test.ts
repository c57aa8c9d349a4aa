/**
 * Goal: a drill affects only the selected clients, never executes a held request, and ends by itself.
 * Method: one agent's part of the drill on the test clock, with a handler that records what it is given.
 */
import { assert, it } from "@effect/vitest"
import { Effect, type Fiber } from "effect"
import { TestClock } from "effect/testing"
import { type DrillOrder, makeApplicationDrill } from "#core/agent/drill/application-drill.ts"
import { applicationDrillLimits } from "#core/agent/drill/limits.ts"
import { isSuccess, Observations } from "#core/agent/drill/observations.ts"
import { UNKNOWN_CLIENT } from "#core/model/client-libraries.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { SaslAuthenticate } from "#core/protocol/api/36-sasl-authenticate.ts"
import { NO_RESPONSE } from "#core/server/reply.ts"
import { regionLimits } from "#regions/limits.ts"
import { onLog } from "../../../support/log-collector.ts"

const { leaseMs, returnMs, observationsMax } = applicationDrillLimits
const TTL_MS = 3_000
const ORDER: DrillOrder = { id: "1", region: "east", clientId: "billing-*", forMs: 60_000, elapsedMs: 0 }
const BY_PRINCIPAL = { clientId: undefined, principal: "User:app" }

const agentIn = Effect.fnUntraced(function* (region: string, connections: ReadonlyArray<object> = []) {
  const topicByName = (name: string) => ({
    configs: new Map(name === "pinned" ? [["meridian.placement", "local:east"]] : [])
  })
  const drill = yield* makeApplicationDrill({
    log: { state: { topicByName } },
    cluster: { region, isAdvertised: () => false, listenerDuring: (_, outage) => `${outage.region} ${outage.phase}` },
    clients: { read: () => ({ connections, isComplete: true }) },
    settings: { membershipTtlMs: TTL_MS }
  } as never)
  /** Returns the events of the request's connection, and the listener with which the handler ran. */
  const send = (clientId: string, { api = Produce, principal = "User:app", isPending = false } = {}) => {
    const [events, login] = [[] as Array<string>, { isPending }]
    const context = {
      clientId,
      client: UNKNOWN_CLIENT,
      peer: "10.0.0.1:5",
      listener: "own",
      history: {},
      login,
      park: () => {},
      closeLater: () => events.push("closing"),
      connection: { info: { principal }, mute: () => events.push("muted"), end: () => events.push("closed") }
    }
    const handle = (_request, { listener }) =>
      Effect.sync(() => {
        if (api === SaslAuthenticate) login.isPending = false
        events.push(listener)
        return {}
      })
    const fiber: Fiber.Fiber<unknown> = Effect.runFork(drill.intercept(api, handle)({} as never, context as never))
    return { events, fiber }
  }
  const run = (changes: Partial<DrillOrder> = {}) => drill.run({ ...ORDER, ...changes }, { principal: "User:ops" })
  return { drill, send, run }
})

it.effect("holds only the selected clients, and closes their connections without executing their requests", () =>
  Effect.gen(function* () {
    const { drill, send, run } = yield* agentIn("east")
    yield* run({ principal: "User:app" })
    const held = send("billing-1")
    assert.deepStrictEqual(send("audit-1").events, ["own"])
    assert.deepStrictEqual(send("billing-2", { principal: "User:other" }).events, ["own"])
    yield* drill.stop("another drill")
    assert.deepStrictEqual(held.events, ["muted"])
    yield* drill.stop(ORDER.id)
    yield* TestClock.adjust(2 * returnMs)
    assert.deepStrictEqual(held.events, ["muted", "closed"])
    assert.deepStrictEqual(send("billing-1").events, ["own"])
  })
)

it.effect(
  "spares the program, and does not mistake a client that has not authenticated for the anonymous principal",
  () =>
    Effect.gen(function* () {
      const { send, run } = yield* agentIn("east")
      const anonymous = { api: ApiVersions, principal: "User:ANONYMOUS" } as never as object
      yield* run({ clientId: undefined, principal: "User:ANONYMOUS" })
      assert.deepStrictEqual(send("app", anonymous).events, ["muted"])
      assert.deepStrictEqual(send("meridian", anonymous).events, ["own"])
      assert.deepStrictEqual(send("app", { ...anonymous, isPending: true }).events, ["own"])
    })
)

it.effect("withholds the response that completes the authentication of the selected principal", () =>
  Effect.gen(function* () {
    const { send, run } = yield* agentIn("east")
    yield* run(BY_PRINCIPAL)
    const { events, fiber } = send("any", { api: SaslAuthenticate as never, isPending: true })
    assert.deepStrictEqual(events, ["own", "muted"])
    assert.isUndefined(fiber.pollUnsafe())
  })
)

it.effect("ends when its lease expires, audits that, and is not revived by a late renewal", () => {
  const audited: Array<unknown> = []
  return Effect.gen(function* () {
    const { drill, send, run } = yield* agentIn("east")
    yield* run()
    const held = send("billing-1")
    yield* TestClock.adjust(leaseMs - 1)
    yield* run()
    yield* TestClock.adjust(leaseMs - 1)
    assert.deepStrictEqual(held.events, ["muted"])
    yield* TestClock.adjust(200)
    assert.deepStrictEqual(held.events, ["muted", "closed"])
    yield* run()
    assert.strictEqual(drill.read(ORDER.id).state, "lapsed")
    assert.deepStrictEqual(send("billing-1").events, ["own"])
    assert.deepStrictEqual(audited, ["audit.drill_started User:ops", "audit.drill_ended User:ops"])
  }).pipe(Effect.provide(onLog(({ event, fields }) => void audited.push(`${event} ${String(fields.principal)}`))))
})

it.effect(
  "ends on time although it is renewed, also on an agent that joined late, and excludes a second drill until then",
  () =>
    Effect.gen(function* () {
      const { drill, run } = yield* agentIn("east")
      yield* run({ elapsedMs: ORDER.forMs - 2_000 })
      yield* TestClock.adjust(1_000)
      yield* run()
      yield* run({ id: "2" })
      assert.strictEqual(drill.read("2").state, "other")
      yield* TestClock.adjust(1_000)
      assert.strictEqual(drill.read(ORDER.id).state, "ended")
      yield* run({ id: "2" })
      assert.strictEqual(drill.read("2").state, "running")
    })
)

it.effect("another region takes over when the memberships would have expired, and sends its guests home later", () =>
  Effect.gen(function* () {
    const { drill, send, run } = yield* agentIn("west")
    yield* run()
    assert.deepStrictEqual(send("billing-1").events, ["own"])
    yield* TestClock.adjust(TTL_MS)
    const guest = send("billing-2")
    assert.deepStrictEqual(send("audit-1").events, ["own"])
    assert.deepInclude(drill.read(ORDER.id).observations.at(-1), {
      clientId: "billing-2",
      activity: "produce",
      firstServedAtMs: TTL_MS
    })
    yield* drill.stop(ORDER.id)
    assert.deepStrictEqual(send("billing-1").events, ["east returning"])
    assert.strictEqual(returnMs, regionLimits.clientsHomeAfterMs)
    yield* TestClock.adjust(returnMs + 200)
    assert.deepStrictEqual(guest.events, ["east down", "closing"])
    assert.deepStrictEqual(send("billing-1").events, ["own"])
  })
)

it.effect("records what the clients did before, their pinned topics, and how long they wait", () =>
  Effect.gen(function* () {
    const connection = { clientId: "billing-1", host: "10.0.0.1", client: UNKNOWN_CLIENT, isOpen: true }
    const { drill, send, run } = yield* agentIn("east", [
      { ...connection, consumer: { topics: ["pinned", "orders"] } },
      { ...connection, producer: { load: { topics: [], requestsPerSecond: 0.1 } } },
      { ...connection, clientId: "audit", consumer: { topics: ["orders"] } }
    ])
    yield* run()
    const { fiber } = send("billing-1")
    yield* TestClock.adjust(4_000)
    fiber.interruptUnsafe()
    const { observations, pinnedTopics } = drill.read(ORDER.id)
    assert.deepStrictEqual(pinnedTopics, ["pinned"])
    assert.deepStrictEqual(
      observations.map(({ activity, before, heldAtMs, waitedMs }) => [activity, before, heldAtMs, waitedMs]),
      [
        ["fetch", "steady", undefined, undefined],
        ["produce", "occasional", 0, undefined],
        ["connect", undefined, 0, 4_000]
      ]
    )
  })
)

it("limits the table of observations, and reports that", () => {
  const observations = new Observations("east")
  const note = (number: number) =>
    observations.noteClosed({ clientId: `c${number}`, host: "h", client: UNKNOWN_CLIENT }, 1)
  for (let number = 0; number < observationsMax; number++) note(number)
  note(0)
  assert.isTrue(observations.isComplete)
  note(observationsMax)
  assert.isFalse(observations.isComplete)
  assert.lengthOf(observations.read(), observationsMax)
})

it.each([
  [true, NO_RESPONSE],
  [true, { errorCode: 0, responses: [] }],
  [true, { responses: [{ partitionResponses: [{ errorCode: 6 }, { errorCode: 0 }] }] }],
  [false, { responses: [{ partitionResponses: [{ errorCode: 6 }] }] }],
  [false, { errorCode: 0, responses: [{ partitions: [{ errorCode: 6 }] }] }],
  [false, { topics: [{ partitions: [{ errorCode: 16 }] }] }],
  [false, { errorCode: 16 }],
  [false, { hangup: "failed" }]
])("a reply is a success (%s): %j", (expected, reply) => assert.strictEqual(isSuccess(reply), expected))
