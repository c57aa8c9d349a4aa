/**
 * Sockets must keep pooled buffers for as long as they may read or write them, and no longer. The tests release their
 * own references early. The pool overwrites released memory, so a missing reference changes the bytes.
 */
import { randomBytes } from "node:crypto"
import * as net from "node:net"
import * as tls from "node:tls"
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { afterAll } from "vitest"
import * as tcp from "#backends/network/tcp.ts"
import { Threads } from "#backends/threads/threads.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { type AcceptedTransport, Network } from "#core/ports/network.ts"
import { TEST_AUTHORITY } from "../../samples/certificates.ts"
import { untilEffect } from "../../support/until.ts"
import { watchBuffers } from "../../support/watch-buffers.ts"
import { makePool } from "./test-pool.ts"

const HOST = "127.0.0.1"
const IDENTITY = TEST_AUTHORITY.identity()
const SCRATCH = Buffer.alloc(1_000)

const pool = makePool()
afterAll(() => pool.close())

/** Returns both ends of a connection. The server reads into `frame` once the test has set it. */
const connect = Effect.fnUntraced(
  function* (kind: string) {
    const allocatedBytes = watchBuffers()
    const state = {
      server: undefined as AcceptedTransport | undefined,
      frame: undefined as Buffer | undefined,
      bytes: 0
    }
    const serve = (server: AcceptedTransport): void => {
      server.readInto({
        nextBuffer: () => state.frame?.subarray(state.bytes) ?? SCRATCH,
        received: (bytes) => (state.bytes += bytes)
      })
      state.server = server
    }
    const port = yield* (yield* Network).listen({
      host: HOST,
      port: 0,
      connectionsMax: 1,
      tlsOnThreads: kind === "TLS on a worker thread",
      tls: kind === "plaintext" ? undefined : { identity: () => IDENTITY, clientAuth: "none" },
      onConnection: (transport) => (transport.handshake ? transport.handshake(serve) : serve(transport))
    })
    const client = kind === "plaintext" ? net.connect(port, HOST) : tls.connect({ host: HOST, port, ca: IDENTITY.ca })
    client.on("error", () => {})
    yield* untilEffect("the server accepts the connection", () => state.server !== undefined)
    const allReleased = untilEffect("all pooled buffers are released", () => allocatedBytes() === 0)
    return { client, server: state.server!, state, allocatedBytes, allReleased }
  },
  Effect.provide(tcp.layer),
  Effect.provideService(Threads, pool)
)

describe.each(["plaintext", "TLS", "TLS on a worker thread"])("a connection with %s", (kind) => {
  it.live("sends pooled chunks that the caller released right after the write", () =>
    Effect.gen(function* () {
      const { client, server, allReleased } = yield* connect(kind)
      const bytes = randomBytes(3_000_000)
      for (const part of [bytes.subarray(0, 2_000_000), bytes.subarray(2_000_000)]) {
        const chunk = bufferPool.allocate(part.length).fill(part)
        server.write([Buffer.alloc(0), chunk], () => {})
        bufferPool.release(chunk)
      }
      server.write([Buffer.from("!")], () => server.halfClose!())
      const received = Buffer.concat(yield* Effect.promise(() => client.toArray()))
      assert.isTrue(received.equals(Buffer.concat([bytes, Buffer.from("!")])))
      yield* allReleased
    })
  )

  it.live("releases the chunks that it could not send when it is destroyed", () =>
    Effect.gen(function* () {
      const { server, allocatedBytes, allReleased } = yield* connect(kind)
      const chunk = bufferPool.allocate(1 << 20)
      server.write(Array<Buffer>(50).fill(chunk), () => {})
      bufferPool.release(chunk)
      assert.equal(allocatedBytes(), 1 << 20)
      server.destroy()
      yield* allReleased
    })
  )

  it.live("does not call its sink after destroy, and keeps the frame only while a thread may write to it", () =>
    Effect.gen(function* () {
      const { client, server, state, allocatedBytes, allReleased } = yield* connect(kind)
      state.frame = bufferPool.allocate(1 << 20)
      client.write(Buffer.alloc(100_000))
      yield* untilEffect("the start of the frame arrives", () => state.bytes === 100_000)
      client.write(Buffer.alloc(100_000))
      server.destroy()
      bufferPool.release(state.frame)
      assert.equal(allocatedBytes(), kind === "TLS on a worker thread" ? 1 << 20 : 0)
      yield* untilEffect("the client is disconnected", () => client.resume().closed)
      yield* allReleased
      assert.equal(state.bytes, 100_000)
    })
  )
})
