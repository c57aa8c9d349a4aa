/**
 * Goal: a cluster command is answered with its result or with what is wrong and how to mend it, and no client sees the
 * API in the list of versions. Method: the dispatcher of an agent with commands of the test, asked with whole frames.
 */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { ClusterCommand } from "#core/agent/api/20000-cluster-command.ts"
import { type ClusterCommands, CommandRefused, reading } from "#core/agent/cluster-commands.ts"
import { type AgentServices } from "#core/agent/handler.ts"
import { advertisedVersions, makeKafkaDispatcher } from "#core/agent/kafka-dispatcher.ts"
import { agentLimits } from "#core/agent/limits.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { decodeResponse, encodeRequest, LENGTH_PREFIX_BYTES } from "#core/protocol/frame.ts"
import { type ResponseFrame, type RequestHandles } from "#core/server/request.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { mirrorLimits } from "#replication/mirror/limits.ts"
import { clusterCommandsOf } from "../../../bin/agent/control-plane.ts"
import { LogCollector } from "../../support/log-collector.ts"
import { ConnectionHistory } from "#core/server/connection-history.ts"
import { unpublishedMetrics } from "../../fakes/stand-in-layers.ts"

const commands: ClusterCommands = {
  echo: (args) => Effect.succeed({ args, long: "ü".repeat(40_000) }),
  refuse: () => Effect.fail(new CommandRefused({ reason: "invalid", message: "region: give one" })),
  later: () => Effect.fail(new CommandRefused({ reason: "unavailable", message: "ask again" })),
  hang: () => Effect.never,
  region: reading(() => Effect.void, ["watch"])
}

const ask = Effect.fnUntraced(function* (command: string, args: string, table: ClusterCommands = commands) {
  const metrics = yield* Metrics
  const clock = yield* Clock.Clock
  const dispatcher = makeKafkaDispatcher({
    metrics,
    clock,
    commands: table,
    lastOutageMs: () => -Infinity
  } as AgentServices)
  const body = { command, arguments: args }
  const request = encodeRequest({ api: ClusterCommand, version: 0, correlationId: 7, clientId: "a", body })
  const frame = Buffer.concat(request.chunks).subarray(LENGTH_PREFIX_BYTES)
  const answer = yield* dispatcher.dispatch(frame, { peer: "test", listener: "test", principal: "User:ops" }, {
    history: new ConnectionHistory({ seq: 0, atMs: 0 })
  } as RequestHandles)
  const bytes = Buffer.concat((answer as ResponseFrame).chunks).subarray(LENGTH_PREFIX_BYTES)
  return decodeResponse({ api: ClusterCommand, version: 0, frame: bytes }).body
}, Effect.provide(unpublishedMetrics))

describe("a cluster command", () => {
  it("is not among the versions that clients see", () => {
    assert.isEmpty(advertisedVersions.filter(({ apiKey }) => apiKey >= 10_000))
  })

  it.effect("gets its result as JSON, also one that is longer than a string may be", () =>
    Effect.gen(function* () {
      const { errorCode, result } = yield* ask("echo", '{"region":"west"}')
      assert.strictEqual(errorCode, errorCodes.NONE)
      assert.deepStrictEqual(JSON.parse(result.toString()), { args: { region: "west" }, long: "ü".repeat(40_000) })
    })
  )

  it.effect.each([
    ["drain", "{}", errorCodes.INVALID_REQUEST, /no command "drain": it has echo, refuse, later, hang/],
    ["toString", "{}", errorCodes.INVALID_REQUEST, /no command "toString"/],
    ["", "{}", errorCodes.INVALID_REQUEST, /no command ""/],
    ["echo", "{", errorCodes.INVALID_REQUEST, /^arguments: must be a JSON object/],
    ["echo", "[1]", errorCodes.INVALID_REQUEST, /^arguments: must be a JSON object/],
    ["refuse", "{}", errorCodes.INVALID_REQUEST, /^region: give one$/],
    ["later", "{}", errorCodes.COORDINATOR_NOT_AVAILABLE, /^ask again$/]
  ] as const)("%s %s is refused with what is wrong", ([command, args, code, text]) =>
    Effect.gen(function* () {
      const { errorCode, errorMessage, result } = yield* ask(command, args)
      assert.strictEqual(errorCode, code)
      assert.match(errorMessage!, text)
      assert.strictEqual(result.length, 0)
    })
  )

  it.effect("that needs Alter is audited with its caller, without nested arguments", () =>
    Effect.gen(function* () {
      const logs = new LogCollector()
      const drain = { action: "drain", region: "west", topics: ["a"] }
      for (const args of [{ action: "watch" }, { ...drain, login: { password: "x" }, users: [{ key: "x" }] }]) {
        yield* Effect.provide(ask("region", JSON.stringify(args)), logs.layer)
      }
      assert.deepStrictEqual(logs.fieldsOf("audit.cluster_command"), [
        { audit: true, principal: "User:ops", peer: "test", command: "region", arguments: drain }
      ])
    })
  )

  it.effect("that does not end is given up", () =>
    Effect.gen(function* () {
      const asked = yield* Effect.forkChild(ask("hang", "{}"), { startImmediately: true })
      yield* TestClock.adjust(agentLimits.clusterCommandMs)
      const { errorCode, errorMessage } = yield* Fiber.join(asked)
      assert.strictEqual(errorCode, errorCodes.COORDINATOR_NOT_AVAILABLE)
      assert.match(errorMessage!, /^hang did not finish within/)
    })
  )

  it.effect.each([
    ["apply", mirrorLimits.mirrorSurveyMs],
    ["promote", mirrorLimits.mirrorSurveyMs],
    ["rollback", mirrorLimits.mirrorSurveyMs],
    ["uncopied", mirrorLimits.mirrorSurveyMs],
    ["pause", mirrorLimits.mirrorCommandMs]
  ] as const)("mirror %s has as much time at the agent as the program waits for it", ([action, timeoutMs]) =>
    Effect.gen(function* () {
      const hang = () => Effect.never
      const table = clusterCommandsOf(() => ({ mirror: hang, region: hang, storage: hang, status: hang }))
      const asked = yield* Effect.forkChild(ask("mirror", JSON.stringify({ action }), table), {
        startImmediately: true
      })
      yield* TestClock.adjust(timeoutMs)
      assert.strictEqual((yield* Fiber.join(asked)).errorMessage, `mirror did not finish within ${timeoutMs} ms`)
    })
  )
})
