/**
 * Goal: a Kafka listener says that it serves what it has handlers for, and nothing else. Method: the dispatcher of a real
 * agent, asked with whole frames; no request reaches a handler with state.
 */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { type ResponseFrame, type ConnectionInfo, type Hangup, type RequestHandles } from "#core/server/request.ts"
import { type AgentServices } from "#core/agent/handler.ts"
import { ClientTable } from "#core/agent/client-table.ts"
import { advertisedVersions, makeKafkaDispatcher, servedApis } from "#core/agent/kafka-dispatcher.ts"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { DescribeAcls } from "#core/protocol/api/29-describe-acls.ts"
import { CreateAcls } from "#core/protocol/api/30-create-acls.ts"
import { DeleteAcls } from "#core/protocol/api/31-delete-acls.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { decodeResponse, encodeRequest, LENGTH_PREFIX_BYTES } from "#core/protocol/frame.ts"
import { type Api, api } from "#core/protocol/schema.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { ConnectionHistory } from "#core/server/connection-history.ts"
import { unpublishedMetrics } from "../../fakes/stand-in-layers.ts"
import { readGoldens } from "../protocol/golden-messages.ts"

const CONNECTION: ConnectionInfo = { peer: "test:1", listener: "test", principal: "User:test", tls: undefined }
const HANDLES = { history: new ConnectionHistory({ seq: 0, atMs: 0 }) } as RequestHandles
const ACL_APIS: ReadonlySet<Api> = new Set([DescribeAcls, CreateAcls, DeleteAcls])

const makeWorld = Effect.gen(function* () {
  const metrics = yield* Metrics
  const clock = yield* Clock.Clock
  const dispatcher = makeKafkaDispatcher({
    clients: new ClientTable(() => "home"),
    drill: { intercept: (_api, handle) => handle },
    archive: { forChanges: Effect.void },
    metrics,
    clock,
    log: { state: {} },
    lastOutageMs: () => -Infinity
  } as AgentServices)
  const ask = (frame: Buffer): Effect.Effect<ResponseFrame | Hangup> => dispatcher.dispatch(frame, CONNECTION, HANDLES)
  return { counters: metrics.counters, ask }
}).pipe(Effect.provide(unpublishedMetrics))

/** A request of ApiVersions 2: no body. */
const askForVersions = Buffer.from([0, ApiVersions.key, 0, 2, 0, 0, 0, 9, 0xff, 0xff])

describe("what a Kafka listener offers", () => {
  it("is the APIs with a handler, each once, in order of their keys", () => {
    const keys = servedApis.map(({ key }) => key)
    assert.deepStrictEqual(
      keys,
      [...new Set(keys)].toSorted((left, right) => left - right)
    )
    const groups = [8, 9, 10, 11, 12, 13, 14, 15, 16, 42, 47, 68, 69, 76, 77, 78, 79, 90, 91, 92]
    const records = [0, 1, 2, 3, 21, 22, 23]
    const transactions = [24, 25, 26, 27, 28, 65, 66]
    const logins = [17, 36, 51]
    const admin = [18, 19, 20, 29, 30, 31, 32, 33, 35, 37, 43, 44, 45, 46, 48, 49, 50, 55, 57, 60, 61, 64, 74, 75]
    assert.deepStrictEqual(
      keys,
      [...groups, ...records, ...transactions, ...logins, ...admin].toSorted((left, right) => left - right)
    )
  })

  it("is advertised in all served versions, Produce from 0 on", () => {
    assert.deepStrictEqual(
      advertisedVersions,
      servedApis.map(({ key, versionMin, versionMax }) => ({
        apiKey: key,
        minVersion: key === 0 ? 0 : versionMin,
        maxVersion: versionMax
      }))
    )
  })

  it.effect("is what ApiVersions answers", () =>
    Effect.gen(function* () {
      const { ask } = yield* makeWorld
      const answer = yield* ask(askForVersions)
      assert.isTrue("chunks" in answer)
      const frame = Buffer.concat((answer as ResponseFrame).chunks).subarray(LENGTH_PREFIX_BYTES)
      const { body, correlationId } = decodeResponse({ api: ApiVersions, version: 2, frame })
      assert.equal(correlationId, 9)
      assert.equal(body.errorCode, 0)
      assert.deepStrictEqual(body.apiKeys, advertisedVersions)
    })
  )

  it.effect("has the version that tools read from the features", () =>
    Effect.gen(function* () {
      const { ask } = yield* makeWorld
      const body = { clientSoftwareName: "test", clientSoftwareVersion: "1" }
      const request = encodeRequest({ api: ApiVersions, version: 3, correlationId: 1, clientId: null, body })
      const { chunks } = (yield* ask(Buffer.concat(request.chunks).subarray(LENGTH_PREFIX_BYTES))) as ResponseFrame
      const frame = Buffer.concat(chunks).subarray(LENGTH_PREFIX_BYTES)
      const { supportedFeatures, finalizedFeatures } = decodeResponse({ api: ApiVersions, version: 3, frame }).body
      const name = "metadata.version"
      assert.deepInclude(supportedFeatures, { name, minVersion: 7, maxVersion: 30 })
      assert.deepInclude(finalizedFeatures, { name, minVersionLevel: 30, maxVersionLevel: 30 })
    })
  )

  it.effect("includes ACLs, of which it says that there is no authorizer", () =>
    Effect.gen(function* () {
      const { ask } = yield* makeWorld
      const asked = readGoldens().filter(({ direction, mode }) => direction === "request" && mode === "more")
      for (const { api, version, header, body, title } of asked) {
        if (!ACL_APIS.has(api)) continue
        const answer = (yield* ask(Buffer.concat([header, body]))) as ResponseFrame
        const frame = Buffer.concat(answer.chunks).subarray(LENGTH_PREFIX_BYTES)
        const told = decodeResponse({ api, version, frame }).body as Partial<Record<string, unknown>>
        // Creations and filters are answered one by one.
        const each = (told["results"] ?? told["filterResults"] ?? [told, told]) as ReadonlyArray<{ errorCode: number }>
        const codes = each.map(({ errorCode }) => errorCode)
        assert.deepStrictEqual(codes, [errorCodes.SECURITY_DISABLED, errorCodes.SECURITY_DISABLED], title)
      }
    })
  )

  it.effect("is all that it knows: a well-formed request of another API ends the connection", () =>
    Effect.gen(function* () {
      const { ask, counters } = yield* makeWorld
      const unknown = api({ key: 4, name: "Unknown", versions: "0", flexible: "none", request: {}, response: {} })
      const request = encodeRequest({ api: unknown, version: 0, correlationId: 1, clientId: null, body: {} })
      const answer = yield* ask(Buffer.concat(request.chunks).subarray(LENGTH_PREFIX_BYTES))
      assert.include((answer as Hangup).hangup, "no API has the key 4")
      assert.equal(counters.requestsUnsupported, 1)
      assert.equal(counters.requestsMalformed + counters.requestsDefective + counters.requests, 0)
    })
  )
})
