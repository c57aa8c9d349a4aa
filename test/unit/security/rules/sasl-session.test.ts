/**
 * Goal: nothing runs before a login, behind a failed one or after a session, however the requests are pipelined; and strangers cost little.
 * Method: bytes into a connection in memory (login-world.ts).
 */
import { assert, describe, it } from "vitest"
import { SaslHandshake } from "#core/protocol/api/17-sasl-handshake.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { saslLimits } from "#core/security/rules/sasl/limits.ts"
import { serverLimits } from "#core/server/limits.ts"
import { LoginBudget } from "#core/server/login-budget.ts"
import { until } from "../../../support/until.ts"
import { framed } from "../../server/memory-transport.ts"
import {
  bearer,
  FAILURE_DELAY_MS,
  handshake,
  LOGIN_BYTES_MAX,
  loginWorld,
  token,
  TOKEN_LIFETIME_MS,
  versions,
  work
} from "./login-world.ts"

const byToken = (value) => [handshake("OAUTHBEARER"), token(bearer(value))]
const bare = (text) => framed(Buffer.from(text))

describe("before the login", () => {
  it.for([
    ["a request", [work()]],
    ["a request behind the handshake", [handshake("PLAIN"), work()]],
    ["a request within SCRAM", [handshake("SCRAM-SHA-256"), token("n,,n=alice,r=1"), work()]],
    ["a request behind a refused bearer token", [...byToken("forged"), work()]],
    ["a token without a handshake", [token("\0alice\0hunter2"), work()]],
    ["one byte", [bare("x")]],
    ["a large frame", [work("x".repeat(LOGIN_BYTES_MAX)).subarray(0, 4)]],
    ["endless ApiVersions", Array.from({ length: 3_000 }, () => versions)]
  ])("%s ends the connection", async ([, frames]) => {
    const { connect, ranAs, budget, logs } = loginWorld()
    const { ends } = connect(Buffer.concat(frames))
    await until("the connection ends", () => ends.length > 0)
    assert.match(ends[0], /^refused/)
    assert.deepEqual([ranAs, budget.heldBytes, logs.entries.length], [[], 0, 1])
  })

  it("half a frame holds no memory that others need, and ends at the deadline, unlike a client that has logged in", () => {
    const { connect, budget, pass } = loginWorld()
    const slow = connect(handshake("PLAIN"), token("x".repeat(LOGIN_BYTES_MAX - 100)).subarray(0, -1))
    const quick = connect(...byToken("of-bob"))
    assert.strictEqual(budget.heldBytes, 0)
    pass(serverLimits.loginMs)
    assert.deepEqual([slow.ends, quick.ends], [["refused: no login within 15000 ms"], []])
  })

  it("what is sent behind a password waits in the socket, and then runs as its user, however large", async () => {
    const { connect, ranAs, budget } = loginWorld()
    const { transport } = connect(
      versions,
      handshake("PLAIN"),
      token("\0alice\0hunter2"),
      work(),
      work("x".repeat(LOGIN_BYTES_MAX))
    )
    assert.deepEqual([ranAs, transport.paused, budget.heldBytes], [[], true, 0])
    await until("both requests run", () => ranAs.length === 2)
    assert.deepEqual([ranAs, transport.paused], [["User:alice", "User:alice"], false])
  })

  it("tokens are bare frames after version 0 of the handshake", async () => {
    const { connect, ranAs, pass } = loginWorld()
    const wrong = connect(handshake("OAUTHBEARER", 0), bare(bearer("forged")), bare("\u0001"), work())
    const right = connect(handshake("PLAIN", 0), bare("\0alice\0hunter2"), work())
    await until("the request runs", () => ranAs.length > 0)
    pass(FAILURE_DELAY_MS)
    assert.deepEqual([ranAs, right.transport.written[1]], [["User:alice"], bare("")])
    assert.deepEqual(
      [wrong.transport.written.slice(1), wrong.ends],
      [[bare('{"status":"invalid_token"}')], ["refused: not good"]]
    )
  })

  it("a client that is to go elsewhere is not cut off within a login, first or later", () => {
    const { connection, send, ends } = loginWorld().connect(versions)
    const [first, second] = byToken("of-bob")
    for (const frames of [[first], [second, first], [second]]) {
      connection.endBetweenRequests()
      assert.isEmpty(ends)
      send(...frames)
    }
    connection.endBetweenRequests()
    assert.lengthOf(ends, 1)
  })

  it("the principal is admitted once, and released at the end", async () => {
    const calls = []
    const admitPrincipal = (principal) => (calls.push(principal) === 1 ? () => calls.push("released") : undefined)
    const { connect, ranAs, pass } = loginWorld({ admitPrincipal })
    const first = connect(...byToken("of-bob"), ...byToken("of-bob"))
    const second = connect(...byToken("of-eve"), work())
    pass(FAILURE_DELAY_MS)
    first.transport.hangUp()
    assert.deepEqual([calls, ranAs, second.ends.length], [["User:bob", "User:eve", "released"], [], 1])
  })
})

describe("a failed login", () => {
  it("is answered after the delay, closes when the answer has left, and allows no second attempt", async () => {
    const { connect, ranAs, logs, pass } = loginWorld()
    const { transport, answer, ends } = connect(
      handshake("PLAIN"),
      token("\0alice\0hunter3"),
      ...byToken("of-bob"),
      work()
    )
    await until("the failure is logged", () => logs.entries.length > 0)
    transport.stalled = true
    pass(FAILURE_DELAY_MS - 1)
    assert.lengthOf(transport.written, 1)
    pass(1)
    assert.strictEqual((await answer(1)).errorCode, errorCodes.SASL_AUTHENTICATION_FAILED)
    assert.isEmpty(ends)
    transport.drain()
    assert.deepEqual([ends, ranAs, transport.written.length], [["refused: wrong password"], [], 2])
    assert.include(logs.entries[0].fields, { user: "alice", mechanism: "PLAIN", result: "refused" })
    assert.notInclude(logs.lines().join(), "hunter")
  })

  it("is not followed by a reset: the client may close first, for a bounded time", () => {
    const { connect, pass } = loginWorld()
    const [closing, staying] = [connect(handshake("NONE")), connect(handshake("NONE"))]
    let halfClosed = 0
    for (const { transport } of [closing, staying]) transport.halfClose = () => halfClosed++
    pass(FAILURE_DELAY_MS)
    assert.deepEqual([halfClosed, closing.ends, staying.ends], [2, [], []])
    closing.transport.hangUp()
    assert.match(closing.ends[0], /^refused: /)
    pass(serverLimits.lingerMs)
    assert.deepEqual(staying.ends, closing.ends)
  })

  it("by an unknown mechanism names those that there are, and makes no metric of its own", async () => {
    const { connect, pass, log } = loginWorld()
    const { answer, ends } = connect(handshake("GSSAPI"))
    pass(FAILURE_DELAY_MS)
    assert.deepEqual(await answer(0, SaslHandshake), {
      errorCode: errorCodes.UNSUPPORTED_SASL_MECHANISM,
      mechanisms: ["PLAIN", "SCRAM-SHA-256", "OAUTHBEARER"]
    })
    assert.lengthOf(ends, 1)
    assert.deepEqual(log.counts, [{ value: 1, attributes: { mechanism: "none", result: "refused" } }])
  })

  it("that could not be checked gets no error, after which the client would give up", () => {
    const { connect, pass } = loginWorld()
    const { transport } = connect(...byToken("unknown-key"))
    pass(FAILURE_DELAY_MS)
    assert.deepEqual([transport.written.length, transport.destroyed], [1, true])
  })

  it("is logged within bounds, for one host and for many", () => {
    const { log, logs, pass } = loginWorld()
    const fail = (peer) => log.failed({ result: "refused", mechanism: "PLAIN", peer, reason: "wrong password" })
    for (let port = 0; port < 500; port++) fail(`host:${port}`)
    assert.lengthOf(logs.entries, 1)
    for (let host = 0; host < 499; host++) fail(`host${host}:1`)
    assert.lengthOf(logs.entries, saslLimits.failuresLogged)
    pass(saslLimits.failureLogMs)
    fail("host:1")
    assert.deepEqual([logs.entries.at(-1).fields.othersSinceLast, log.counts[0].value], [400, 1_000])
  })
})

describe("a session", () => {
  it.for([
    [0, TOKEN_LIFETIME_MS],
    [5_000, 5_000],
    [2 * TOKEN_LIFETIME_MS, TOKEN_LIFETIME_MS]
  ])("with connections.max.reauth.ms %i lasts %i ms from the last login", async ([sessionMsMax, lifetimeMs]) => {
    const { connect, pass, ranAs, log } = loginWorld({ sessionMsMax })
    const { send, answer, ends } = connect(...byToken("of-bob"))
    assert.strictEqual((await answer(1)).sessionLifetimeMs, lifetimeMs)
    pass(lifetimeMs + 1)
    send(...byToken("of-bob"))
    pass(lifetimeMs)
    send(work())
    pass(1)
    send(handshake("OAUTHBEARER"), work())
    assert.deepEqual([ranAs, ends.length], [["User:bob"], 1])
    assert.deepEqual(
      log.counts.map(({ attributes }) => attributes.result),
      ["accepted", "renewed", "expired"]
    )
  })

  it.for([
    ["as another user", byToken("of-admin")],
    ["with a bad token", byToken("forged")],
    ["by another mechanism", [handshake("PLAIN")]]
  ])("ends when the client logs in again %s", ([, frames]) => {
    const { connect, pass, ranAs, budget } = loginWorld()
    const { ends } = connect(...byToken("of-bob"), work(), Buffer.concat(frames), work())
    pass(FAILURE_DELAY_MS)
    assert.deepEqual([ranAs, ends.length, budget.heldBytes], [["User:bob"], 1, 0])
  })
})

describe("the memory of connections that have not authenticated", () => {
  const CHARGED_BYTES = 10_000
  const unfinished = token("x".repeat(LOGIN_BYTES_MAX - 100)).subarray(0, serverLimits.loginBytesFree + CHARGED_BYTES)
  const areEnded = (clients) => clients.map(({ connection }) => connection.isEnded)

  it("is limited by closing the oldest large one, and never a small one", () => {
    const { connect } = loginWorld({ loginBudget: new LoginBudget(2 * CHARGED_BYTES) })
    const clients = [connect(handshake("PLAIN")), connect(unfinished), connect(unfinished), connect(unfinished)]
    assert.deepStrictEqual(areEnded(clients), [false, true, false, false])
    clients[2].transport.destroy()
    clients.push(connect(unfinished))
    assert.deepStrictEqual(areEnded(clients), [false, true, true, false, false])
  })

  it("does not block a login with a large token, or count it afterwards", async () => {
    const { connect } = loginWorld({ loginBudget: new LoginBudget(2 * CHARGED_BYTES) })
    for (let count = 0; count < 3; count++) connect(unfinished)
    const client = connect(...byToken(`of-${"x".repeat(CHARGED_BYTES)}`))
    assert.strictEqual((await client.answer(1)).errorCode, errorCodes.NONE)
    client.send(work("x".repeat(LOGIN_BYTES_MAX)), work("x".repeat(LOGIN_BYTES_MAX)))
    for (let count = 0; count < 3; count++) connect(unfinished)
    assert.isFalse(client.connection.isEnded)
  })
})
