/**
 * Goal: a listener with TLS serves exactly the clients that it should, under their names, and says why it refuses others.
 * Method: real sockets on loopback, into a set of connections that answers each frame with the principal and the frame.
 * Each test runs with the connections on the main thread, and again with them on a worker thread.
 */
import { generateKeyPairSync, randomBytes } from "node:crypto"
import * as net from "node:net"
import * as tls from "node:tls"
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { afterAll, beforeEach } from "vitest"
import * as tcp from "#backends/network/tcp.ts"
import type { ThreadPool } from "#backends/threads/thread-pool.ts"
import { Threads } from "#backends/threads/threads.ts"
import { subjectPrincipals } from "#core/security/requests/authentication.ts"
import { defaultSettings } from "#core/config/settings.ts"
import { Network } from "#core/ports/network.ts"
import { makeConnectionSet } from "#core/server/connection-set.ts"
import { serverLimits } from "#core/server/limits.ts"
import { RequestBudget } from "#core/server/request-budget.ts"
import { TlsHandshakes } from "#core/server/tls-handshakes.ts"
import { layer as loggerLayer } from "#core/telemetry/log.ts"
import { TEST_AUTHORITY, TestAuthority } from "../../samples/certificates.ts"
import { untilEffect } from "../../support/until.ts"
import { makePool } from "./test-pool.ts"

const HOST = "127.0.0.1"
const IDENTITY = TEST_AUTHORITY.identity()
const ALICE = TEST_AUTHORITY.sign("Alice")
const NAME_BYTES = 32
const THREADS = ["the main thread", "a worker thread"]

const pool = makePool()
afterAll(() => pool.close())
let threads: ThreadPool | undefined
const runOn = (thread: string) => beforeEach(() => void (threads = thread === "a worker thread" ? pool : undefined))
const withNetwork = (effect) => Effect.provide(Effect.provideService(effect, Threads, threads), tcp.layer)

const listen = Effect.fnUntraced(function* ({ rules = "DEFAULT", ...settings } = {}) {
  const seen = { log: "", ended: 0 }
  const connections = yield* makeConnectionSet({
    listener: "secure",
    idleMs: 600_000,
    requestBudget: new RequestBudget(1 << 24),
    counters: { connectionsAccepted: 0, connectionsFailed: 0, socketsPaused: 0 }
  }).pipe(Effect.provide(loggerLayer({ format: "json", fields: {}, write: (line) => void (seen.log += line) })))
  const policy = {
    dispatcher: {
      traitsOf: () => ({ overlaps: false }),
      dispatch: (frame, info) => {
        const name = info.tls === undefined ? "plaintext" : info.principal
        const chunks = [Buffer.from(name.padEnd(NAME_BYTES)), Buffer.alloc(0), Buffer.from(frame)]
        return Effect.as(Effect.yieldNow, { chunks })
      }
    },
    principalOfSubject: subjectPrincipals({ ...defaultSettings, sslPrincipalMappingRules: rules }),
    frameBytesMax: 1 << 23,
    requestsInFlightMax: 2,
    onEnd: () => seen.ended++
  }
  const port = yield* (yield* Network).listen({
    host: HOST,
    port: 0,
    connectionsMax: 100,
    tlsOnThreads: true,
    tls: { identity: () => IDENTITY, clientAuth: "none", ...settings },
    onConnection: (transport) => connections.accept(transport, policy)
  })
  const plain = () => net.connect(port, HOST).on("error", () => {})
  const secure = (options = {}) => tls.connect({ host: HOST, port, ca: IDENTITY.ca, ...options }).on("error", () => {})
  return { ...connections, seen, plain, secure }
}, withNetwork)

/** All answers; undefined where the connection ends before. */
const exchange = (socket: net.Socket, frames: ReadonlyArray<Buffer>) =>
  Effect.callback<Buffer | undefined>((resume) => {
    const chunks: Array<Buffer> = []
    let missing = frames.reduce((sum, { length }) => sum + NAME_BYTES + length, 0)
    socket.on("data", (chunk: Buffer) => {
      chunks.push(chunk)
      if ((missing -= chunk.length) === 0) resume(Effect.succeed(Buffer.concat(chunks)))
    })
    socket.once("close", () => resume(Effect.undefined))
    for (const frame of frames)
      socket.write(Buffer.concat([Buffer.from(Uint32Array.of(frame.length).buffer).swap32(), frame]))
  })

const nameAt = (socket: net.Socket) =>
  Effect.map(exchange(socket, [Buffer.alloc(8)]), (answer) => answer?.toString("utf8", 0, NAME_BYTES).trim())

const VERSIONS = THREADS.flatMap((thread) => ["TLSv1.2", "TLSv1.3"].map((version) => [version, thread]))

describe.each(VERSIONS)("a listener with %s on %s", (maxVersion, thread) => {
  runOn(thread)

  it.live("carries frames of all sizes for several clients, whose sockets are paused again and again", () =>
    Effect.gen(function* () {
      const { secure } = yield* listen()
      const client = Effect.gen(function* () {
        const frames = [8, 9, 10, 16_380, 3_000_000, 11, 70_000, 16_385, 12, 262_112, 13].map((bytes) =>
          randomBytes(bytes)
        )
        const name = Buffer.from("User:ANONYMOUS".padEnd(NAME_BYTES))
        const socket = secure({ maxVersion })
        const answers = yield* exchange(socket, frames)
        assert.isTrue(answers!.equals(Buffer.concat(frames.flatMap((frame) => [name, frame]))))
        assert.include(socket.getCipher().standardName, "AES_128_GCM")
      })
      yield* Effect.all([client, client, client], { concurrency: "unbounded" })
    })
  )

  const intermediate = new TestAuthority("intermediate", TEST_AUTHORITY)
  const bob = intermediate.sign("Bob")
  const trusting = (ca) => ({ clientAuth: "required", identity: () => ({ ...IDENTITY, ca }) })
  const forged = new TestAuthority().sign("Alice")
  const signedByUser = Object.assign(new TestAuthority(), { certificate: ALICE }).sign("admin")
  const [required, requested] = [{ clientAuth: "required" }, { clientAuth: "requested" }]

  for (const [who, settings, client, name] of [
    ["a trusted client", required, ALICE, "User:CN=Alice"],
    ["one under its mapped name", { ...required, rules: "RULE:CN=(.*)/$1/L" }, ALICE, "User:alice"],
    ["one with a chain", required, { ...bob, cert: bob.cert + intermediate.certificate.cert }, "User:CN=Bob"],
    ["one of a trusted intermediate authority", trusting(intermediate.certificate.cert), bob, "User:CN=Bob"],
    ["one without a requested certificate", requested, {}, "User:ANONYMOUS"],
    ["one whose certificate is not asked for", {}, ALICE, "User:ANONYMOUS"]
  ] as const) {
    it.live(`serves ${who}`, () =>
      Effect.gen(function* () {
        const { secure } = yield* listen(settings)
        assert.equal(yield* nameAt(secure({ ...client, maxVersion })), name)
      })
    )
  }

  for (const [who, settings, client, reason] of [
    ["a client without a certificate", required, {}, /presented no certificate/],
    ["one of another authority of the same name", required, forged, /CN=Alice.* is not trusted/],
    ["the same where certificates are only requested", requested, forged, /is not trusted/],
    ["one signed by a user", required, { ...signedByUser, cert: signedByUser.cert + ALICE.cert }, /CN=admin/],
    [
      "one of the root, where its intermediate is trusted",
      trusting(intermediate.certificate.cert),
      ALICE,
      /not trusted/
    ],
    ["everybody, where nobody is trusted", trusting(undefined), ALICE, /not trusted/],
    ["one that has expired", required, TEST_AUTHORITY.sign("old", "", { validToMs: Date.now() - 5_000 }), /renew it/],
    ["one that no rule maps", { ...required, rules: "RULE:CN=Bob/bob/" }, ALICE, /yields a user name for .*CN=Alice/]
  ] as const) {
    it.live(`refuses ${who}`, () =>
      Effect.gen(function* () {
        const { secure, seen, count } = yield* listen(settings)
        assert.isUndefined(yield* nameAt(secure({ ...client, maxVersion })))
        yield* untilEffect("the reason is logged", () => reason.test(seen.log))
        assert.deepStrictEqual([seen.ended, count()], [1, 0])
      })
    )
  }

  it.live("gives new connections a new certificate, and keeps the old ones", () =>
    Effect.gen(function* () {
      let identity = IDENTITY
      const { secure } = yield* listen({ identity: () => identity })
      const before = secure({ maxVersion })
      yield* nameAt(before)
      identity = TEST_AUTHORITY.identity("renewed", generateKeyPairSync("ec", { namedCurve: "P-384" }))
      const after = secure({ maxVersion })
      yield* nameAt(after)
      assert.equal(after.getPeerCertificate().subject.CN, "renewed")
      assert.isDefined(yield* nameAt(before))
    })
  )

  it.live("makes a whole handshake with a client that wants to resume its session", () =>
    Effect.gen(function* () {
      const { secure } = yield* listen(required)
      let session
      yield* nameAt(secure({ ...ALICE, maxVersion }).on("session", (given) => (session = given)))
      const again = secure({ ...ALICE, maxVersion, session })
      assert.equal(yield* nameAt(again), "User:CN=Alice")
      assert.isFalse(again.isSessionReused())
    })
  )

  it.live("ends a connection whose bytes are damaged after the handshake", () =>
    Effect.gen(function* () {
      const { secure, plain, seen } = yield* listen()
      const socket = plain()
      yield* nameAt(secure({ socket, maxVersion }))
      socket.write(Buffer.concat([Buffer.from("1703030040", "hex"), Buffer.alloc(64)]))
      yield* untilEffect("the connection ends", () => seen.ended === 1)
    })
  )
})

/** Both ends of a connection, whose server reads into `memory`. */
const connected = Effect.fnUntraced(function* (memory = Buffer.alloc(100)) {
  const ends = { server: undefined, receivedBytes: 0, isClosed: false }
  const port = yield* (yield* Network).listen({
    host: HOST,
    port: 0,
    connectionsMax: 1,
    tlsOnThreads: true,
    tls: { identity: () => IDENTITY, clientAuth: "none" },
    onConnection: ({ handshake }) =>
      handshake((server) => {
        server.readInto({ nextBuffer: () => memory, received: (bytes) => (ends.receivedBytes += bytes) })
        server.onClose(() => (ends.isClosed = true))
        ends.server = server
      })
  })
  const client = tls.connect({ host: HOST, port, ca: IDENTITY.ca }).on("error", () => {})
  yield* untilEffect("the server accepts the connection", () => ends.server !== undefined)
  return Object.assign(ends, { client })
}, withNetwork)

describe.each(THREADS)("a TLS connection on %s", (thread) => {
  runOn(thread)

  it.live("is read into its owner's memory until the client ends it", () =>
    Effect.gen(function* () {
      const memory = Buffer.alloc(100)
      const ends = yield* connected(memory)
      ends.client.write("first")
      yield* untilEffect("five bytes arrive", () => ends.receivedBytes === 5)
      ends.client.end("second")
      yield* untilEffect("the connection closes", () => ends.isClosed)
      assert.equal(memory.toString("utf8", 0, 6), "second")
    })
  )

  it.live("delivers short answers that were written right before its end", () =>
    Effect.gen(function* () {
      const { server, client } = yield* connected()
      for (const word of ["wrong ", "password"]) server.write([Buffer.from(word)], () => {})
      server.destroy()
      assert.equal((yield* Effect.promise(() => client.toArray())).join(""), "wrong password")
    })
  )

  for (const side of ["server", "client"]) {
    it.live(`lets go of answers that are not read, when the ${side} ends it`, () =>
      Effect.gen(function* () {
        const ends = yield* connected()
        const answer = Array<Buffer>(100).fill(Buffer.alloc(1 << 20))
        let taken = 0
        for (const chunks of [answer, answer])
          assert.equal(
            ends.server.write(chunks, () => taken++),
            "full"
          )
        yield* untilEffect("some bytes are sent", () => ends.server.unsentBytes() < 200 << 20)
        assert.equal(taken, 0)
        ends[side].destroy()
        yield* untilEffect("both writes are taken and the connection closes", () => taken === 2 && ends.isClosed)
      })
    )
  }
})

describe.each(THREADS)("a client without TLS on %s", (thread) => {
  runOn(thread)

  it.live("is logged once with the fix, and a health check not at all", () =>
    Effect.gen(function* () {
      const { plain, seen } = yield* listen()
      plain().end()
      assert.isUndefined(yield* nameAt(plain()))
      assert.isUndefined(yield* nameAt(plain()))
      yield* untilEffect("three connections end", () => seen.ended === 3)
      assert.lengthOf(seen.log.match(/connection\.tls_handshake_failed/g)!, 1)
      assert.include(seen.log, "set its security.protocol to SSL")
    })
  )
})

describe.each(THREADS)("handshakes on %s", (thread) => {
  runOn(thread)

  it.effect("end in time, whether the client is silent or stops halfway", () =>
    Effect.gen(function* () {
      const { plain, secure, seen, count } = yield* listen()
      plain()
      plain().write(Buffer.from("16030102", "hex"))
      const served = secure()
      yield* nameAt(served)
      yield* untilEffect("three connections are open", () => count() === 3)
      yield* TestClock.adjust(2 * serverLimits.handshakeMs)
      yield* untilEffect("two connections end", () => seen.ended === 2)
      assert.include(seen.log, "did not finish the handshake within")
      assert.isDefined(yield* nameAt(served))
    })
  )

  it.effect("wait for their turn like other new connections", () =>
    Effect.gen(function* () {
      const { secure, count } = yield* listen()
      const atOnce = serverLimits.connectionsAtOnce / serverLimits.tlsConnectionCost
      const sockets = Array.from({ length: atOnce + 5 }, () => secure())
      const secured = () => sockets.filter(({ authorized }) => authorized)
      yield* untilEffect(
        "all are connected and the first handshakes finish",
        () => count() === sockets.length && secured().length >= atOnce
      )
      for (const socket of secured()) yield* nameAt(socket)
      assert.lengthOf(secured(), atOnce)
      yield* TestClock.adjust(1_000)
      for (const socket of sockets) assert.isDefined(yield* nameAt(socket))
    })
  )

  it("are bounded in number: the oldest makes room", () => {
    const handshakes = new TlsHandshakes({
      listener: "",
      nowMs: () => 0,
      fork: () => {},
      counters: { connectionsFailed: 0 }
    })
    const ended: Array<number> = []
    for (let index = 0; index < serverLimits.handshakesMax + 2; index++) {
      handshakes.begin(
        { peer: "host:1", destroy: () => ended.push(index) },
        () => {},
        () => {}
      )
    }
    assert.deepStrictEqual([ended, handshakes.count], [[0, 1], serverLimits.handshakesMax])
  })
})
