/**
 * Goal: /started tells orchestrators only of agents that never came up, and `meridian health` is healthy only on an agent's own
 * word. Method: the real HTTP port with the answers of an agent's life, and servers that are no agent.
 */
import { createServer, type RequestListener } from "node:http"
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { HttpState } from "../../../../../bin/agent/http-state.ts"
import { listen } from "../../../../../bin/agent/http-server.ts"
import {
  queryHealth,
  HEALTH_DEFAULTS,
  type HealthFlags,
  plainHealthFlags
} from "../../../../../bin/commands/health/probe.ts"
import { listenInTest } from "../../../../support/local-server.ts"

/** Ample on a loaded machine. */
const PATIENT_MS = 60_000

const agentPort = Effect.fnUntraced(function* () {
  const answers = new HttpState()
  const { hasStarted, notReady, degraded, serveMetrics } = answers
  const parts = { hasStarted, notReady, degraded, serveMetrics, tokens: () => answers.tokens() }
  const httpPort = yield* listen({ host: "127.0.0.1", port: 0, ...parts })
  const ask = (probe: HealthFlags["probe"]) =>
    Effect.promise(async () => Object.values(await queryHealth({ ...HEALTH_DEFAULTS, probe, httpPort }, PATIENT_MS)))
  return { answers, ask }
})

const otherServer = async (listener: RequestListener) => ({
  ...HEALTH_DEFAULTS,
  httpPort: await listenInTest(createServer(listener))
})

describe("an agent", () => {
  it.effect("has started from when it first served, whatever happens later", () =>
    Effect.gen(function* () {
      const { answers, ask } = yield* agentPort()
      assert.deepStrictEqual(yield* ask("live"), [true, "live"])
      assert.deepStrictEqual(yield* ask("started"), [false, "not started: the agent is starting"])
      answers.running({ notReady: () => [], degraded: () => ["bucket b does not accept writes"] })
      answers.ready()
      assert.deepStrictEqual(yield* ask("ready"), [true, "ready, but bucket b does not accept writes"])
      answers.restarting()
      answers.waiting("no database")
      assert.deepStrictEqual(yield* ask("ready"), [false, "not ready: the topology file has changed: no database"])
      assert.deepStrictEqual(yield* ask("started"), [true, "started"])
    })
  )

  it.effect("tells who has no token only whether it has started", () =>
    Effect.gen(function* () {
      const { answers, ask } = yield* agentPort()
      answers.tokens = () => ["token"]
      assert.deepStrictEqual(yield* ask("started"), [false, "not started"])
      answers.running({ notReady: () => ["drained"], degraded: () => [] })
      answers.ready()
      assert.deepStrictEqual(yield* ask("started"), [true, "started"])
      assert.deepStrictEqual(yield* ask("ready"), [false, "not ready"])
    })
  )
})

describe("what is no agent is not healthy", () => {
  it("another program", async () => {
    const health = await queryHealth(await otherServer((_request, response) => response.end("hello")), PATIENT_MS)
    assert.isFalse(health.isHealthy)
    assert.match(health.text, /responds to \/started with status 200, but is not an agent$/)
  })

  it("an answer that never ends", async () => {
    const health = await queryHealth(await otherServer((_request, response) => response.write("{")), 100)
    assert.isFalse(health.isHealthy)
    assert.match(health.text, /did not respond within 100 ms$/)
  })

  it("a connection that is closed", async () => {
    const health = await queryHealth(await otherServer((request) => request.socket.destroy()), PATIENT_MS)
    assert.isFalse(health.isHealthy)
    assert.match(health.text, /^no agent responds on port \d+ of 127\.0\.0\.1 \(ECONNRESET\): .*--http-port$/)
  })
})

it("the image's command reads plain flags itself, and leaves all others to the program", () => {
  assert.deepStrictEqual(plainHealthFlags([]), { probe: "started", httpHost: "127.0.0.1", httpPort: 8080 })
  const flags = plainHealthFlags(["--probe=ready", "--http-port", "81", "--http-host", "::1"])
  assert.deepStrictEqual(flags, { probe: "ready", httpHost: "::1", httpPort: 81 })
  for (const other of [
    "--help",
    "--probe=well",
    "--probe",
    "--http-port=0",
    "--http-port=65536",
    "--http-host=",
    "x"
  ]) {
    assert.isUndefined(plainHealthFlags([other]), other)
  }
})
