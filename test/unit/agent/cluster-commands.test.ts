/**
 * Goal: a cluster command responds with its result, or names the problem and the fix, and clients do not see its API.
 * Method: an agent's dispatcher, which gets whole frames, with a command that the test declares.
 */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect, Fiber, Schema } from "effect"
import { TestClock } from "effect/testing"
import { ClusterCommand } from "#core/agent/api/20000-cluster-command.ts"
import {
  declareCommand,
  implement,
  invalid,
  makeHandlerLookup,
  NO_ARGUMENTS,
  unavailable,
  withDefault
} from "#core/server/cluster-commands.ts"
import { type AgentServices } from "#core/agent/handler.ts"
import { advertisedVersions, makeKafkaDispatcher } from "#core/agent/kafka-dispatcher.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { decodeResponse, encodeRequest, LENGTH_PREFIX_BYTES } from "#core/protocol/frame.ts"
import { type ResponseFrame, type RequestHandles } from "#core/server/request.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { LogCollector } from "../../support/log-collector.ts"
import { ConnectionHistory } from "#core/server/connection-history.ts"
import { unpublishedMetrics } from "../../fakes/stand-in-layers.ts"

const plain = { arguments: NO_ARGUMENTS, result: Schema.Unknown, permission: "Alter" } as const
const Echoed = Schema.Struct({ region: Schema.String, counts: withDefault(Schema.Array(Schema.Int), []) })

const handlers = implement(
  declareCommand("test", {
    echo: { ...plain, arguments: Echoed, permission: "Describe" },
    refuse: plain,
    later: { ...plain, audit: false },
    hang: { ...plain, timeoutMs: 180_000, releasedAs: "hang" }
  }),
  {
    echo: (args) => Effect.succeed({ args, long: "ü".repeat(40_000) }),
    refuse: () => invalid("region: give one"),
    later: () => unavailable("ask again"),
    hang: () => Effect.never
  }
)

const ask = Effect.fnUntraced(function* (command: string, args: string, findHandler = makeHandlerLookup(handlers)) {
  const metrics = yield* Metrics
  const clock = yield* Clock.Clock
  const dispatcher = makeKafkaDispatcher({
    metrics,
    clock,
    findHandler,
    clients: { noteOpening: () => {} },
    drill: { intercept: (_api, handle) => handle },
    archive: { forChanges: Effect.void },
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

  it.effect("ignores unknown arguments, applies defaults, and may return more than a protocol string holds", () =>
    Effect.gen(function* () {
      const { errorCode, result } = yield* ask("test", '{"action":"echo","region":"west","newer":1}')
      assert.strictEqual(errorCode, errorCodes.NONE)
      assert.deepStrictEqual(JSON.parse(result.toString()), {
        args: { region: "west", counts: [] },
        long: "ü".repeat(40_000)
      })
    })
  )

  it.effect.each([
    ["drain", "{}", errorCodes.INVALID_REQUEST, /no command "drain": it has test, hang$/],
    ["toString", "{}", errorCodes.INVALID_REQUEST, /no command "toString"/],
    ["", "{}", errorCodes.INVALID_REQUEST, /no command ""/],
    ["test", "{", errorCodes.INVALID_REQUEST, /^arguments: must be a JSON object/],
    ["test", "[1]", errorCodes.INVALID_REQUEST, /^arguments: must be a JSON object/],
    ["test", "{}", errorCodes.INVALID_REQUEST, /^action: must be one of echo, refuse, later$/],
    ["test", '{"action":"echo"}', errorCodes.INVALID_REQUEST, /^region: is missing: add it$/],
    [
      "test",
      '{"action":"echo","region":"r","counts":["secret"]}',
      errorCodes.INVALID_REQUEST,
      /^counts.0: must be number$/
    ],
    ["test", '{"action":"refuse"}', errorCodes.INVALID_REQUEST, /^region: give one$/],
    ["test", '{"action":"later"}', errorCodes.COORDINATOR_NOT_AVAILABLE, /^ask again$/]
  ] as const)("%s %s is refused with the reason", ([command, args, code, text]) =>
    Effect.gen(function* () {
      const { errorCode, errorMessage, result } = yield* ask(command, args)
      assert.strictEqual(errorCode, code)
      assert.match(errorMessage!, text)
      assert.strictEqual(result.length, 0)
    })
  )

  it.effect("that needs Alter is audited with its caller, without nested arguments, unless it declares otherwise", () =>
    Effect.gen(function* () {
      const logs = new LogCollector()
      const drain = { action: "refuse", region: "west", topics: ["a"] }
      for (const args of [
        { action: "echo" },
        { action: "later" },
        { ...drain, login: { password: "x" }, users: [{ key: "x" }] }
      ]) {
        yield* Effect.provide(ask("test", JSON.stringify(args)), logs.layer)
      }
      assert.deepStrictEqual(logs.fieldsOf("audit.cluster_command"), [
        { audit: true, principal: "User:ops", peer: "test", command: "test", arguments: drain }
      ])
    })
  )

  it.effect("is unavailable, and not unknown, while the agent is starting", () =>
    Effect.map(
      ask(
        "test",
        "{}",
        makeHandlerLookup([], () => "the agent is starting: try again soon")
      ),
      ({ errorCode }) => assert.strictEqual(errorCode, errorCodes.COORDINATOR_NOT_AVAILABLE)
    )
  )

  it.effect("that does not end fails after its declared timeout", () =>
    Effect.gen(function* () {
      const asked = yield* Effect.forkChild(ask("hang", "{}"), { startImmediately: true })
      yield* TestClock.adjust(180_000)
      const errorMessage = "hang did not finish within 180000 ms"
      assert.include(yield* Fiber.join(asked), { errorCode: errorCodes.REQUEST_TIMED_OUT, errorMessage })
    })
  )
})
