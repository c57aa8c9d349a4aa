/**
 * Checks what is special about TLS connections on worker threads: where they run, how they close, and what a lost thread
 * does. The tests use real threads and sockets on loopback. tls-server.slow.test.ts has the behavior of all TLS connections.
 */
import { execFileSync } from "node:child_process"
import { randomBytes } from "node:crypto"
import * as net from "node:net"
import * as tls from "node:tls"
import { Worker } from "node:worker_threads"
import { assert, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { afterAll, onTestFinished, vi } from "vitest"
import { CONNECTION_SERVICE } from "#backends/network/connection-messages.ts"
import { readAheadLimits } from "#backends/network/limits.ts"
import * as tcp from "#backends/network/tcp.ts"
import { JOB_SERVICE } from "#backends/threads/job-service.ts"
import { threadLimits } from "#backends/threads/limits.ts"
import type { ThreadPool } from "#backends/threads/thread-pool.ts"
import { Threads } from "#backends/threads/threads.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { type AcceptedTransport, Network } from "#core/ports/network.ts"
import { FrameReader } from "#core/server/frame-reader.ts"
import { TEST_AUTHORITY } from "../../samples/certificates.ts"
import { untilEffect } from "../../support/until.ts"
import { watchBuffers } from "../../support/watch-buffers.ts"
import { makePool } from "./test-pool.ts"

const HOST = "127.0.0.1"
const IDENTITY = TEST_AUTHORITY.identity()

const sharedPool = makePool()
afterAll(() => sharedPool.close())

const makeOwnPool = (threadsMax = 1): ThreadPool => {
  const pool = makePool(threadsMax)
  onTestFinished(() => pool.close())
  return pool
}

const makeFrame = (bytes: number): Buffer => {
  const frame = randomBytes(4 + bytes)
  frame.writeUInt32BE(bytes)
  return frame
}

/** Serves a connection by sending each frame back from its pooled buffer. */
const echo = (transport: AcceptedTransport) => {
  const served = { transport, frames: 0, copiedBytes: 0, untaken: 0, closes: [] as Array<string | undefined> }
  const reader = new FrameReader({
    frameBytesMax: 1 << 24,
    isPooled: () => true,
    admit: () => true,
    onInvalid: () => assert.fail("the stream is corrupt"),
    onFrame: (frame) => {
      served.frames++
      served.untaken++
      transport.write([frame], () => served.untaken--)
      bufferPool.release(frame)
    }
  })
  transport.readInto({
    nextBuffer: () => reader.nextBuffer(),
    received: (bytes) => {
      if (reader.gatheredBytes === 0) served.copiedBytes += bytes
      reader.received(bytes)
    }
  })
  transport.onClose((why) => {
    reader.close()
    served.closes.push(why)
  })
  return Object.assign(served, { reader })
}

const listen = Effect.fnUntraced(function* (pool: ThreadPool, options = {}) {
  const allocatedBytes = watchBuffers()
  const accepted: Array<AcceptedTransport> = []
  const served: Array<ReturnType<typeof echo>> = []
  const problems: Array<string | undefined> = []
  const listening = (yield* Network).listen({
    host: HOST,
    port: 0,
    connectionsMax: 10,
    tls: { identity: () => IDENTITY, clientAuth: "none" },
    tlsOnThreads: true,
    onConnection: (transport) => {
      accepted.push(transport)
      transport.handshake!((outcome) =>
        "problem" in outcome ? problems.push(outcome.problem) : served.push(echo(outcome))
      )
    },
    ...options
  })
  const port = yield* Effect.provideService(listening, Threads, pool)
  const dial = () => tls.connect({ host: HOST, port, ca: IDENTITY.ca }).on("error", () => {})
  const connect = Effect.gen(function* () {
    const [index, client] = [served.length, dial()]
    return { client, server: yield* untilEffect("the handshake completes", () => served[index]) }
  })
  const allReleased = untilEffect("all pooled buffers are released", () => allocatedBytes() === 0)
  return { port, accepted, problems, dial, connect, allocatedBytes, allReleased }
}, Effect.provide(tcp.layer))

const assertEchoes = Effect.fnUntraced(function* (client: net.Socket, frames: ReadonlyArray<Buffer>) {
  const expected = Buffer.concat(frames.map((frame) => frame.subarray(4)))
  const chunks: Array<Buffer> = []
  let bytes = 0
  client.on("data", (chunk: Buffer) => (bytes += chunks[chunks.push(chunk) - 1]!.length))
  for (const frame of frames) client.write(frame)
  yield* untilEffect("all frames come back", () => bytes >= expected.length)
  assert.isTrue(Buffer.concat(chunks).equals(expected))
})

const untilClosed = (client: net.Socket) => untilEffect("the client is disconnected", () => client.resume().closed)

const runJob = (pool: ThreadPool, name: string, input: Buffer): void =>
  void pool.threads[0]!.open({ service: JOB_SERVICE, body: { name, input } }, { onMessage: () => {}, onEnd: () => {} })

it.live("decrypts large frames into their own buffers, and leaves no pooled buffer behind", () =>
  Effect.gen(function* () {
    const { connect, allReleased } = yield* listen(sharedPool)
    const { client, server } = yield* connect
    assert.equal(sharedPool.threads[0]!.channelCount(CONNECTION_SERVICE), 1)
    yield* assertEchoes(client, [4_000_000, 8, 200_000, 4_000_000].map(makeFrame))
    assert.isBelow(server.copiedBytes, 3 * readAheadLimits.connectionBytesMax)
    yield* allReleased
  })
)

it.live("spreads clients that connect at the same time over the threads", () =>
  Effect.gen(function* () {
    const pool = makeOwnPool(2)
    const { dial, accepted } = yield* listen(pool)
    for (let count = 0; count < 4; count++) dial()
    yield* untilEffect("all clients are accepted", () => accepted.length === 4)
    assert.deepEqual(
      pool.threads.map((thread) => thread.channelCount(CONNECTION_SERVICE)),
      [2, 2]
    )
  })
)

it.live("stays on the main thread if the listener does not ask for threads, or the pool has none", () =>
  Effect.gen(function* () {
    for (const [pool, tlsOnThreads] of [
      [makeOwnPool(), false],
      [makeOwnPool(0), true]
    ] as const) {
      const { client } = yield* (yield* listen(pool, { tlsOnThreads })).connect
      yield* assertEchoes(client, [makeFrame(100)])
      assert.isEmpty(pool.threads)
    }
  })
)

it("leaves a socket usable if it cannot move because the process has no file descriptor left", () => {
  const script = `
    const { postSocket } = await import("#backends/network/thread-transport.ts")
    const server = net.createServer({ pauseOnConnect: true }, (socket) => {
      try { for (;;) fs.openSync("/dev/null") } catch {}
      socket.end(String(postSocket(socket)))
    })
    server.listen(0, "${HOST}", () => net.connect(server.address().port, "${HOST}").on("data", (data) => {
      fs.writeSync(1, data)
      process.exit()
    }))`
  const args = ["-c", 'ulimit -n 100 && exec "$0" --eval "$1"', process.execPath, script]
  assert.equal(execFileSync("sh", args, { cwd: import.meta.dirname, encoding: "utf8", timeout: 30_000 }), "undefined")
})

it.live("counts a connection that has moved until it closes, and closes it with the listener's scope", () =>
  Effect.gen(function* () {
    const last = yield* Effect.scoped(
      Effect.gen(function* () {
        const { connect, dial } = yield* listen(sharedPool, { connectionsMax: 1 })
        const { client, server } = yield* connect
        yield* untilClosed(dial())
        client.destroy()
        yield* untilEffect("the connection closes", () => server.closes.length > 0)
        return yield* connect
      })
    )
    yield* untilClosed(last.client)
    yield* untilEffect("the connection closes", () => last.server.closes.length > 0)
  })
)

it.live("stops reading while it is paused", () =>
  Effect.gen(function* () {
    const { connect } = yield* listen(sharedPool)
    const [{ client, server }, other] = [yield* connect, yield* connect]
    server.transport.pause()
    const frames = [makeFrame(2_000_000)]
    const echoed = yield* Effect.forkChild(assertEchoes(client, frames))
    yield* untilEffect("the head of the frame arrives", () => server.reader.isWithinFrame)
    yield* assertEchoes(other.client, [makeFrame(4_000_000)])
    assert.equal(server.frames, 0)
    assert.isBelow(server.reader.gatheredBytes, readAheadLimits.connectionBytesMax)
    server.transport.resume()
    yield* Fiber.join(echoed)
  })
)

it.live("reports that the client has left only after it is resumed, so that waiting requests are not dropped", () =>
  Effect.gen(function* () {
    const pool = makeOwnPool()
    const { client, server } = yield* (yield* listen(pool)).connect
    server.transport.pause()
    client.resume().end(makeFrame(100))
    yield* untilEffect("the thread closes the socket", () => pool.threads[0]!.channelCount() === 0)
    yield* Effect.promise(() => new Promise((resolve) => setImmediate(resolve)))
    assert.deepEqual([server.frames, server.closes], [1, []])
    server.transport.resume()
    yield* untilEffect("the connection closes", () => server.closes.length === 1)
  })
)

it.live("closes its connections when the thread crashes under traffic, and serves clients that reconnect", () =>
  Effect.gen(function* () {
    const pool = makeOwnPool()
    const { port, connect, accepted, problems, allReleased } = yield* listen(pool)
    const { client, server } = yield* connect
    const silent = net.connect(port, HOST).on("error", () => {})
    // The client does not read, so responses pile up. Its last frame is incomplete.
    const frame = makeFrame(4_000_000)
    for (const bytes of [frame, frame, frame, frame, frame.subarray(0, 1_000_000)]) client.write(bytes)
    yield* untilEffect(
      "the last frame is half read",
      () => server.frames === 4 && server.reader.gatheredBytes > 900_000
    )
    yield* untilEffect("the silent client is accepted", () => accepted.length === 2)
    assert.isAbove(server.untaken, 0)
    server.transport.pause()
    runJob(pool, "crash", Buffer.alloc(0))
    yield* Effect.all([untilClosed(client), untilClosed(silent), allReleased])
    assert.deepEqual([server.untaken, server.closes.length, problems.length], [0, 1, 1])
    for (const why of [server.closes[0], problems[0]]) assert.include(why, "a worker thread was lost")
    pool.check()
    yield* assertEchoes((yield* connect).client, [frame])
    assert.equal(pool.threads[0]!.channelCount(CONNECTION_SERVICE), 1)
  })
)

it.live("closes the connections of a hung thread, and keeps their buffers until that thread has exited", () =>
  Effect.gen(function* () {
    const pool = makeOwnPool()
    const { connect, allocatedBytes, allReleased } = yield* listen(pool)
    const { client, server } = yield* connect
    client.write(makeFrame(1 << 20).subarray(0, 500_000))
    yield* untilEffect("the frame is half read", () => server.reader.gatheredBytes > 490_000)
    runJob(pool, "block", Buffer.alloc(1))
    const response = bufferPool.allocate(1 << 20)
    server.transport.write([response], () => bufferPool.release(response))
    // A thread that hangs in a native call ignores `terminate`.
    using terminate = vi.spyOn(Worker.prototype, "terminate").mockResolvedValue(0)
    for (let count = 0; count <= threadLimits.hungChecks.foreground; count++) pool.check()
    yield* untilEffect("the connection closes", () => server.closes.length === 1)
    assert.equal(allocatedBytes(), 2 << 20)
    const [worker] = terminate.mock.contexts
    terminate.mockRestore()
    void worker.terminate()
    yield* Effect.all([untilClosed(client), allReleased])
  })
)

it.live("closes a socket whose thread is lost before it has started", () =>
  Effect.gen(function* () {
    const pool = makeOwnPool()
    const problems: Array<unknown> = []
    const onConnection = ({ handshake }: AcceptedTransport): void => {
      handshake!((outcome) => problems.push(outcome))
      pool.close()
    }
    yield* untilClosed((yield* listen(pool, { onConnection })).dial())
    assert.deepEqual(problems, [{ problem: "a worker thread was lost: the agent is stopping" }])
  })
)
