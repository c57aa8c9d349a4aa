/** Runs single exchanges against a TCP server that sends scripted bytes, so that malformed responses are covered too. */
import { once } from "node:events"
import { type AddressInfo, createServer, type Socket } from "node:net"
import { assert, describe, it, onTestFinished } from "vitest"
import { Exchange, type ExchangeEvent, type ExchangeRequest } from "#backends/object/http/exchange.ts"
import { SocketPool } from "#backends/object/http/socket-pool.ts"
import { objectStoreLimits } from "#backends/object/limits.ts"
import { MiB } from "#core/model/byte-units.ts"
import { until } from "../../../support/until.ts"

/** Starts a server that calls `respond` for the first bytes of each request, and returns a client for it. */
const connect = async (respond: (socket: Socket) => unknown) => {
  const accepted: Array<Socket> = []
  const server = createServer((socket) => {
    accepted.push(socket.on("error", () => {}).on("data", () => void respond(socket)))
  })
  await once(server.listen(0, "127.0.0.1"), "listening")
  const port = String((server.address() as AddressInfo).port)
  const address = { protocol: "http:", hostname: "127.0.0.1", port, proxy: undefined, isIpv6First: false }
  const pool = new SocketPool({ ...address, connectMs: 60_000, idleMs: 60_000 })
  onTestFinished(() => {
    pool.agent.destroy()
    for (const socket of accepted) socket.destroy()
    server.close()
  })
  const events: Array<ExchangeEvent> = []
  return {
    accepted,
    events,
    /** Returns the socket of the exchange that is running. */
    socket: () => Object.values(pool.agent.sockets)[0]![0]!,
    /** Resolves with the exchange's last event. */
    send: (request: Partial<ExchangeRequest>) =>
      new Promise<ExchangeEvent>((resolve) => {
        const whole = { method: "GET", path: "/", headers: {}, responseBytesMax: MiB, ...request }
        void new Exchange(pool, whole, (event) => {
          events.push(event)
          if (event.kind !== "announcement") resolve(event)
        })
      })
  }
}

const headOf = (status: number, ...headers: ReadonlyArray<string>): string =>
  [`HTTP/1.1 ${status} Text`, ...headers, "", ""].join("\r\n")

describe("a response with a target", () => {
  it("bypasses the parser, keeps its headers, and leaves the connection reusable", async () => {
    const body = Buffer.alloc(300_000, "0123456")
    const head = headOf(206, "X-Content-Length: 1", "Content-Length: 300000", "ETag: a")
    const client = await connect((socket) => socket.write(Buffer.concat([Buffer.from(head), body])))
    for (let round = 0; round < 2; round++) {
      const into = Buffer.alloc(body.length + 1)
      const sent = client.send({ into })
      let parsedBytes = 0
      client.socket().on("data", (data: Buffer) => (parsedBytes += data.length))
      await sent
      const headers = { "x-content-length": "1", "content-length": "300000", etag: "a" }
      assert.deepEqual(client.events.splice(0), [
        { kind: "announcement", bytes: body.length },
        { kind: "response", status: 206, headers, body: body.length }
      ])
      assert.isTrue(into.equals(Buffer.concat([body, Buffer.alloc(1)])))
      assert.isBelow(parsedBytes, head.length)
    }
    assert.lengthOf(client.accepted, 1)
  })

  it("reaches the target through the parser if its head arrives in pieces", async () => {
    const client = await connect(async (socket) => {
      socket.write("HTTP/1.1 200 OK\r\ncontent-length: 3\r\n")
      await until("the client has read the first piece", () => client.socket().bytesRead > 0)
      socket.write("\r\nabc")
    })
    const into = Buffer.alloc(3)
    assert.include(await client.send({ into }), { kind: "response", body: 3 })
    assert.equal(into.toString(), "abc")
  })

  it.each([
    ["is an error", `${headOf(404, "content-length: 3")}abc`, 3],
    ["does not fit", `${headOf(200, "content-length: 3")}abc`, 2],
    ["has no length", `${headOf(200, "transfer-encoding: chunked")}3\r\nabc\r\n0\r\n\r\n`, 3]
  ])("gets its own buffer if it %s", async (_, response, intoBytes) => {
    const client = await connect((socket) => socket.write(response))
    const into = Buffer.alloc(intoBytes)
    assert.deepInclude(await client.send({ into }), { kind: "response", body: Buffer.from("abc") })
    assert.deepEqual(into, Buffer.alloc(intoBytes))
  })

  it.each([
    ["ends early", `${headOf(200, "content-length: 4")}abc`, "truncated", /ended after 3 bytes/],
    ["exceeds the limit", `${headOf(200, "content-length: 6")}abcdef`, "too-long", /has 6 bytes, but the limit/],
    ["has two lengths", `${headOf(200, "content-length: 3", "content-length: 2")}abc`, "socket", /Parse Error/],
    ["has an invalid header", `${headOf(200, "content-length: 3", "a b: c")}abc`, "socket", /Parse Error/],
    ["is longer than it announced", `${headOf(200, "content-length: 3")}abcd`, "socket", /Parse Error/]
  ])("fails if it %s", async (_, response, kind, detail) => {
    const client = await connect((socket) => socket.end(response))
    const event = await client.send({ into: Buffer.alloc(8), responseBytesMax: 5 })
    assert(event.kind === "failure")
    assert.include(event.failure, { kind, isSent: true })
    assert.match(event.failure.detail, detail)
  })
})

describe("a request", () => {
  it("queues one slice at a time, and stops reading its body before an early response is reported", async () => {
    const client = await connect((socket) => socket.pause().write(headOf(412, "content-length: 0")))
    const sent = client.send({
      method: "PUT",
      body: Array.from({ length: 64 }).fill(Buffer.alloc(MiB)) as Array<Buffer>
    })
    const socket = client.socket()
    let queuedBytes = 0
    socket.prependListener("data", () => (queuedBytes = socket.writableLength))
    assert.include(await sent, { kind: "response", status: 412 })
    assert.isTrue(socket.destroyed)
    assert.isAtMost(queuedBytes, objectStoreLimits.httpSliceBytes + 100)
  })

  it("fails without being sent if Node rejects one of its headers", async () => {
    const event = await (await connect(() => {})).send({ headers: { authorization: "secret\n" } })
    assert(event.kind === "failure")
    assert.include(event.failure, { kind: "socket", isSent: false, code: "ERR_INVALID_CHAR" })
    assert.notInclude(event.failure.detail, "secret")
  })
})
