/**
 * A SASL listener without a network. The connection, the dispatcher and the mechanisms are real, and the test advances
 * the clock. Heartbeat stands in for all other APIs, and records the principal that it ran as.
 */
import { randomUUID } from "node:crypto"
import { Clock, Duration, Effect } from "effect"
import { saslHandshake } from "#core/agent/handlers/17-sasl-handshake.ts"
import { saslAuthenticate } from "#core/agent/handlers/36-sasl-authenticate.ts"
import { SecurityTable } from "#core/log/features/security/security-tables.ts"
import { Heartbeat } from "#core/protocol/api/12-heartbeat.ts"
import { SaslHandshake } from "#core/protocol/api/17-sasl-handshake.ts"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { SaslAuthenticate } from "#core/protocol/api/36-sasl-authenticate.ts"
import { decodeResponse, encodeRequest } from "#core/protocol/frame.ts"
import { credentialRowOf, withDecoySecret } from "#core/security/authentication/credentials.ts"
import { bearerServer } from "#core/security/rules/sasl/bearer-server.ts"
import { CredentialLookup } from "#core/security/authentication/credential-lookup.ts"
import { LoginLog } from "#core/security/rules/sasl/login-log.ts"
import { plainServer } from "#core/security/authentication/plain-server.ts"
import { scramServer } from "#core/security/authentication/scram-server.ts"
import { Connection } from "#core/server/connection.ts"
import { makeDispatcher } from "#core/server/dispatcher.ts"
import { RequestBudget } from "#core/server/request-budget.ts"
import { SaslSession } from "#core/server/sasl-session.ts"
import { LogCollector } from "../../../support/log-collector.ts"
import { userCredentialOf } from "../../../samples/scram-users.ts"
import { until } from "../../../support/until.ts"
import { MemoryTransport } from "../../server/memory-transport.ts"

export const LOGIN_BYTES_MAX = 20_000
export const FAILURE_DELAY_MS = 100
export const TOKEN_LIFETIME_MS = 60_000

const requestOf = (api, version, body) =>
  Buffer.concat(encodeRequest({ api, version, correlationId: 1, clientId: "test", body }).chunks)

export const versions = requestOf(ApiVersions, 0, {})
export const handshake = (mechanism, version = 1) => requestOf(SaslHandshake, version, { mechanism })
export const token = (text) => requestOf(SaslAuthenticate, 1, { authBytes: Buffer.from(text) })
export const work = (groupId = "") => requestOf(Heartbeat, 0, { groupId, generationId: 0, memberId: "" })

/** Builds an OAUTHBEARER message. Tokens of the form `of-USER` are valid. */
export const bearer = (value) => `n,,\u0001auth=Bearer ${value}\u0001\u0001`
const verifyToken = (value) =>
  Effect.succeed(
    value.startsWith("of-")
      ? { kind: "valid", subject: value.slice(3), lifetimeMs: TOKEN_LIFETIME_MS }
      : { kind: value === "unknown-key" ? "unavailable" : "invalid", reason: "not good" }
  )

export const ALICE = { user: "alice", password: "hunter2" }
const FIRST_ROW = credentialRowOf(userCredentialOf(ALICE))

const manualTime = () => {
  let nowMs = 0
  const timers = new Set()
  const after = (ms, callback) => {
    const timer = { atMs: nowMs + ms, callback }
    timers.add(timer)
    return () => timers.delete(timer)
  }
  const pass = (ms) => {
    nowMs += ms
    for (const timer of timers) if (timer.atMs <= nowMs && timers.delete(timer)) timer.callback()
  }
  const clock = {
    currentTimeMillisUnsafe: () => nowMs,
    monotonicTimeNanosUnsafe: () => BigInt(nowMs) * 1_000_000n,
    sleep: (duration) =>
      Effect.callback((resume) => Effect.sync(after(Duration.toMillis(duration), () => resume(Effect.void))))
  }
  return { after, pass, clock }
}

export const loginWorld = ({ sessionMsMax = 0, admitPrincipal, barrier = Effect.void, loginBudget } = {}) => {
  const { after, pass, clock } = manualTime()
  const logs = new LogCollector()
  const run = (effect) => Effect.runFork(Effect.provideService(effect, Clock.Clock, clock))
  const table = new SecurityTable()
  table.change(withDecoySecret(table.rows, [FIRST_ROW], randomUUID))
  const credentials = new CredentialLookup({ state: { security: { credentials: table } }, barrier }, clock)
  const mechanisms = new Map([
    ["PLAIN", plainServer(credentials, randomUUID())],
    ["SCRAM-SHA-256", scramServer("SCRAM-SHA-256", credentials, randomUUID)],
    ["OAUTHBEARER", bearerServer(verifyToken)]
  ])
  const log = new LoginLog(clock, (event) => Effect.runSync(Effect.provide(event, logs.layer)))
  const options = {
    mechanisms,
    sessionMsMax,
    failureDelayMs: FAILURE_DELAY_MS,
    frameBytesMax: LOGIN_BYTES_MAX,
    log,
    clock
  }
  const ranAs = []
  const counters = { requestsDefective: 0 }
  const served = [
    ...[saslHandshake, saslAuthenticate].map(({ api, make }) => ({ api, handle: make({}), overlaps: false })),
    { api: ApiVersions, overlaps: false, handle: () => Effect.succeed({ errorCode: 0, apiKeys: [] }) },
    {
      api: Heartbeat,
      overlaps: true,
      handle: (_, { principal }) =>
        Effect.as(
          Effect.sync(() => ranAs.push(principal)),
          { errorCode: 0 }
        )
    }
  ]
  const shared = {
    dispatcher: makeDispatcher({ served, counters, clock }),
    requestBudget: new RequestBudget(1_000_000),
    frameBytesMax: 100_000,
    requestsInFlightMax: 64,
    beginLogin: (connection) => new SaslSession(options, connection),
    onPaused: () => {}
  }
  const connect = (...frames) => {
    const transport = new MemoryTransport()
    const ends = []
    const connection = new Connection(transport, "secure", {
      nowMs: () => 0,
      ...shared,
      fork: run,
      after,
      admitPrincipal,
      loginBudget,
      onEnd: (_, reason, manner) => ends.push(`${manner}: ${reason}`)
    })
    const send = (...more) => transport.receive(Buffer.concat(more))
    const answer = async (index, api = SaslAuthenticate) => {
      await until("the response is written", () => transport.written.length > index)
      return decodeResponse({ api, version: 1, frame: transport.written[index].subarray(4) }).body
    }
    send(...frames)
    return { connection, transport, ends, send, answer }
  }
  /** Runs one step of a mechanism, without a connection. */
  const take = (takeToken, text) =>
    new Promise((resolve) => run(takeToken(Buffer.from(text))).addObserver(({ value }) => resolve(value)))
  return { connect, take, run, mechanisms, pass, table, ranAs, logs, log, counters, budget: shared.requestBudget }
}
