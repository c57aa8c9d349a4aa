/**
 * Goal: the list of clients names every refused client, and never shows a guessed library as a fact.
 * Method: frames go through a dispatcher into a table of clients, from which the command's text is built.
 */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect, Schema } from "effect"
import { onTestFinished } from "vitest"
import { ClientTable } from "#core/agent/client-table.ts"
import { type AgentServices } from "#core/agent/handler.ts"
import { makeKafkaDispatcher } from "#core/agent/kafka-dispatcher.ts"
import { type Client, clientOfRequest, OTHER_CLIENT, UNKNOWN_CLIENT } from "#core/model/client-libraries.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { ConnectionHistory } from "#core/server/connection-history.ts"
import { type ConnectionInfo, type RequestHandles } from "#core/server/request.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { listOf, ownPartOf } from "#reports/clients/client-command.ts"
import { ClientsCommand } from "#reports/clients/client-requests.ts"
import { clientsText } from "../../../../bin/commands/clients/clients.ts"
import { unpublishedMetrics } from "../../../fakes/stand-in-layers.ts"
import { changeLimits } from "../../../support/limits.ts"

const HOUR_MS = 3_600_000

const listFrom = (table: ClientTable, nowMs: number, args: object = { needsAttention: true }) => {
  const filter = Schema.decodeUnknownSync(ClientsCommand.actions.list.arguments)(args)
  const responses = [{ agent: { name: "a", region: "home" }, result: ownPartOf(table.read(nowMs), filter) }]
  const list = listOf({ responses, missing: [] }, filter)
  return { ...list, rows: list.applications.shown, text: clientsText(list, { verbose: false }) }
}

const frameOf = (apiKey: number, version: number, clientId: string, bodyBytes = 0): Buffer =>
  Buffer.from([
    0,
    apiKey,
    0,
    version,
    0,
    0,
    0,
    1,
    0,
    clientId.length,
    ...Buffer.from(clientId),
    ...Buffer.alloc(bodyBytes)
  ])

const makeAgent = Effect.gen(function* () {
  const clients = new ClientTable(() => "home")
  const dispatcher = makeKafkaDispatcher({
    clients,
    drill: { intercept: (_api, handle) => handle },
    archive: {},
    metrics: yield* Metrics,
    clock: yield* Clock.Clock,
    log: { state: {} },
    lastOutageMs: () => -Infinity
  } as AgentServices)
  let port = 0
  /** Each frame has its own connection. */
  const send = (frame: Buffer, atMs = 0, more: object = {}) => {
    const connection = { peer: `10.0.0.7:${++port}`, listener: "", principal: "User:shop" } as ConnectionInfo
    const handles = { history: new ConnectionHistory({ seq: 0, atMs }), ...more } as RequestHandles
    return Effect.as(dispatcher.dispatch(frame, connection, handles), handles.history)
  }
  return { clients, send }
}).pipe(Effect.provide(unpublishedMetrics))

describe("refused requests", () => {
  it.effect("are listed by client, API and version for a day, however often the client reconnects", () =>
    Effect.gen(function* () {
      const { clients, send } = yield* makeAgent
      for (let second = 0; second <= 20; second++) yield* send(frameOf(0, 2, "old-billing"), second * 1_000)
      yield* send(frameOf(1, 3, "old-billing"), 25_000)
      yield* send(frameOf(38, 1, "tokens"))
      yield* send(frameOf(8, 0, "zookeeper", 6))
      yield* send(frameOf(9, 0, "zookeeper", 6))
      const { rows, text, gaps } = listFrom(clients, 30_000)
      assert.deepEqual(rows.find(({ clientId }) => clientId === "old-billing")?.refusals, [
        { api: "Fetch", version: 3, agoMs: 5_000 },
        { api: "Produce", version: 2, agoMs: 10_000 }
      ])
      assert.match(text, /old-billing \(home, 10\.0\.0\.7\): Fetch v3 \(5.* ago\), Produce v2/)
      assert.match(text, /tokens .*: API key 38 v1/)
      assert.match(text, /zookeeper .*: OffsetCommit v0 .*, OffsetFetch v0/)
      assert.isEmpty(gaps)
      assert.lengthOf(listFrom(clients, 23 * HOUR_MS).rows, 3)
      assert.isEmpty(listFrom(clients, 25 * HOUR_MS).rows)
    })
  )

  it.effect("exclude negotiation, clients that have not authenticated, and bytes that are no request", () =>
    Effect.gen(function* () {
      const { clients, send } = yield* makeAgent
      yield* send(frameOf(ApiVersions.key, 99, "newer"))
      yield* send(frameOf(17, 9, "stranger"), 0, { login: { isPending: true } })
      yield* send(Buffer.from("\0charlie\0\x06secret"))
      yield* send(frameOf(0, 2, "cut").subarray(0, -1))
      assert.isEmpty(clients.read(0).connections)
    })
  )

  it.effect("are bounded, and the list reports that it has dropped a recent one", () =>
    Effect.gen(function* () {
      onTestFinished(changeLimits({ refusalsMax: 20 }))
      const { clients, send } = yield* makeAgent
      for (let version = 20; version < 50; version++) yield* send(frameOf(0, version, "many"))
      assert.lengthOf(clients.read(0).connections, 20)
      const { rows, gaps } = listFrom(clients, 0)
      assert.lengthOf(rows[0]!.refusals!, 10)
      assert.lengthOf(gaps, 1)
    })
  )
})

describe("a library that reports no name", () => {
  const LIKE_KAFKAJS = clientOfRequest("Produce", 7)
  const senderOf = (client: Client, history: ConnectionHistory, clientId: string | null = "shop") => {
    return { history, client, clientId, principal: "User:shop", peer: "h:1", listener: "" }
  }
  const listAfter = (clientId: string, ...requests: ReadonlyArray<Client>) => {
    const [table, history] = [new ClientTable(() => "home"), new ConnectionHistory({ seq: 0, atMs: 0 })]
    for (const client of requests) table.rowOf(senderOf(client, history, clientId))
    return listFrom(table, 0, {})
  }

  it("is shown as a guess, and so are its bugs", () => {
    const { rows, text } = listAfter("shop", UNKNOWN_CLIENT, LIKE_KAFKAJS, UNKNOWN_CLIENT)
    assert.include(rows[0], { library: "kafkajs", isLibraryGuessed: true })
    assert.match(text, /kafkajs \(guessed\) .* possible bugs/)
    assert.include(text, "kafkajs-frozen-agent: shop (if it uses kafkajs)")
  })

  it("is guessed from a default client id rather than from request versions", () => {
    assert.include(listAfter("sarama", LIKE_KAFKAJS).text, "sarama (guessed)")
  })

  it("is unknown after a request has ruled the guess out", () => {
    assert.deepInclude(listAfter("shop", LIKE_KAFKAJS, OTHER_CLIENT).rows[0], { library: "", defects: [] })
  })

  it.effect("is not kafkajs if it produces right after ApiVersions, as Java 2.3 does", () =>
    Effect.gen(function* () {
      const { clients, send } = yield* makeAgent
      const history = yield* send(frameOf(ApiVersions.key, 2, "shop"))
      const sender = senderOf(LIKE_KAFKAJS, history)
      assert.equal(clients.rowOf(sender)!.client.library, "")
      clients.noteOpening(sender, Metadata.key)
      assert.equal(clients.rowOf(sender)!.client.library, "kafkajs")
      // The sockets that the manual recommends for kafkajs send ApiVersions without a client id.
      const other = new ConnectionHistory({ seq: 0, atMs: 0 })
      clients.noteOpening(senderOf(UNKNOWN_CLIENT, other, null), ApiVersions.key)
      assert.equal(clients.rowOf(senderOf(LIKE_KAFKAJS, other))!.client.library, "kafkajs")
    })
  )
})
