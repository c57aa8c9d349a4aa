/**
 * Goal: an agent that is asked what it says of itself answers, or counts as silent in time; and the question disturbs
 * nobody, not an older agent, and not the requests about groups on the same connection. Method: over real TCP on the
 * loopback.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { PeerGroup } from "#core/peer/api/10005-peer-group.ts"
import { make } from "#core/peer/peer-links.ts"
import { requestReport, makeReportHandler } from "#core/peer/peer-report.ts"
import { steppedClock } from "../../support/stepped-clock.ts"
import { agentAt, CLIENT, CLUSTER, HeldHandlers, listenOnLoopback, loopback, SERVER } from "./peer-world.ts"

const world = Effect.gen(function* () {
  const handlers = new HeldHandlers()
  const agent = agentAt(SERVER, yield* listenOnLoopback(handlers))
  const links = yield* make({ self: CLIENT, clusterId: CLUSTER, members: () => [agent] })
  return { handlers, agent, links }
})

describe("what another agent says of itself", () => {
  it.effect("comes as it was written", () =>
    Effect.gen(function* () {
      const { agent, links } = yield* world
      assert.deepStrictEqual(yield* requestReport(links, agent, 5_000), { kind: "report", report: Buffer.from("{}") })
    }).pipe(Effect.provide(loopback))
  )

  it.effect("is not waited for longer than asked, and requests about groups behind it are still answered", () =>
    Effect.gen(function* () {
      yield* steppedClock
      const { handlers, agent, links } = yield* world
      handlers.ownReport = undefined
      const body = { shard: 0, epoch: 1, clientHost: "/10.0.0.1", request: Buffer.from("join") }
      const join = yield* Effect.forkChild(links.link(agent, "groups").request(PeerGroup, body, { timeoutMs: 5_000 }), {
        startImmediately: true
      })
      const answer = yield* requestReport(links, agent, 200)
      assert.deepStrictEqual(answer, { kind: "silent", why: "no response within 200 ms" })
      handlers.groups.get("/10.0.0.1")!.answer()
      assert.strictEqual((yield* Fiber.join(join)).answer.toString(), "join")
    }).pipe(Effect.provide(loopback))
  )

  it.effect("is not there where its port is closed", () =>
    Effect.gen(function* () {
      const { links } = yield* world
      // Nobody listens there.
      const answer = yield* requestReport(links, { ...agentAt(SERVER, 1), session: "9".repeat(32) }, 5_000)
      assert.deepStrictEqual(answer, {
        kind: "silent",
        why: "its port is closed: the process has exited",
        hasExited: true
      })
    }).pipe(Effect.provide(loopback))
  )

  it.effect("is empty while the agent starts", () =>
    Effect.gen(function* () {
      const handle = makeReportHandler(() => undefined)
      assert.deepStrictEqual(yield* handle({}, undefined as never, () => {}), { report: Buffer.alloc(0) })
    })
  )
})
