// Goal: accepted connections read into the memory that their owner names, also through pauses, resets and the bound on
// connections. Method: real sockets on loopback.
import { execFileSync } from "node:child_process"
import { existsSync, readFileSync } from "node:fs"
import * as net from "node:net"
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import * as tcp from "#backends/network/tcp.ts"
import { networkLimits } from "#backends/network/limits.ts"
import { type AcceptedTransport, ListenError, Network } from "#core/ports/network.ts"
import { untilEffect } from "../../support/until.ts"

const ROOM_BYTES = 10_000

/** A sink whose rooms are the test's own, and what came into them. */
const collector = () => {
  const rooms: Array<Buffer> = []
  let bytes = Buffer.alloc(0)
  return {
    sink: {
      nextBuffer: () => {
        const room = Buffer.alloc(ROOM_BYTES)
        rooms.push(room)
        return room
      },
      received: (count: number) => {
        bytes = Buffer.concat([bytes, rooms.at(-1)!.subarray(0, count)])
      }
    },
    received: () => bytes,
    receives: (count: number) => untilEffect(`${count} bytes have arrived`, () => bytes.length >= count)
  }
}

const listen = (connectionsMax = 100) =>
  Effect.gen(function* () {
    const accepted: Array<AcceptedTransport> = []
    let refused = 0
    let wake = () => {}
    const network = yield* Network
    const port = yield* network.listen({
      host: "127.0.0.1",
      port: 0,
      connectionsMax,
      onConnection: (transport) => {
        accepted.push(transport)
        wake()
      },
      onRefused: () => {
        refused += 1
      }
    })
    const connect = Effect.promise(async () => {
      const client = net.connect({ host: "127.0.0.1", port })
      client.on("error", () => {})
      const isAccepted = new Promise<void>((resolve) => (wake = resolve))
      await Promise.race([isAccepted, new Promise<void>((resolve) => client.once("close", () => resolve()))])
      return client
    })
    return { accepted, connect, port, refused: () => refused }
  })

const closed = (client: net.Socket) =>
  Effect.promise(
    () => new Promise<void>((resolve) => (client.closed ? resolve() : client.once("close", () => resolve())))
  )

describe("tcp", () => {
  it.live("reads into the memory that its owner names, whatever came before it was named", () =>
    Effect.gen(function* () {
      const { accepted, connect } = yield* listen()
      const client = yield* connect
      client.write("early ")
      const { sink, received, receives } = collector()
      accepted[0]!.readInto(sink)
      const large = Buffer.alloc(1_000_000, "x")
      client.write(large)
      yield* receives(6 + large.length)
      assert.isTrue(received().equals(Buffer.concat([Buffer.from("early "), large])))
      client.destroy()
    }).pipe(Effect.provide(tcp.layer), Effect.scoped)
  )

  it.live("serves no connection whose address is lost, which no ACL for a host would match", () =>
    Effect.gen(function* () {
      const { accepted, connect, port } = yield* listen()
      // This process stands still meanwhile, so the reset comes before the connection is accepted.
      const script = `const socket = net.connect(${port}, "127.0.0.1", () => socket.write("x", () => socket.resetAndDestroy()))`
      execFileSync(process.execPath, ["--eval", script])
      const client = yield* connect
      assert.match(accepted[0]!.peer, /^127\.0\.0\.1:/)
      client.destroy()
    }).pipe(Effect.provide(tcp.layer), Effect.scoped)
  )

  it.live("reads nothing while paused, and everything in order afterwards", () =>
    Effect.gen(function* () {
      const { accepted, connect } = yield* listen()
      const client = yield* connect
      const { sink, received, receives } = collector()
      accepted[0]!.readInto(sink)
      client.write("a")
      yield* receives(1)
      accepted[0]!.pause()
      client.write(Buffer.alloc(3_000_000, "b"))
      // When a later write on another connection has arrived, the event loop has had its chance to read this one.
      const [later, other] = [yield* connect, collector()]
      accepted[1]!.readInto(other.sink)
      later.end("c")
      yield* other.receives(1)
      assert.lengthOf(received(), 1)
      accepted[0]!.resume()
      yield* receives(3_000_001)
      client.destroy()
    }).pipe(Effect.provide(tcp.layer), Effect.scoped)
  )

  it.live("does not call a sink again that has destroyed its connection in the middle of a chunk", () =>
    Effect.gen(function* () {
      const { accepted, connect } = yield* listen()
      const client = yield* connect
      let calls = 0
      const received = (): void => {
        calls++
        accepted[0]!.destroy()
      }
      accepted[0]!.readInto({ nextBuffer: () => Buffer.alloc(1), received })
      client.write("abc")
      yield* closed(client.resume())
      assert.strictEqual(calls, 1)
    }).pipe(Effect.provide(tcp.layer), Effect.scoped)
  )

  it.live("sends the responses that were written just before it was destroyed", () =>
    Effect.gen(function* () {
      const { accepted, connect } = yield* listen()
      const client = yield* connect
      for (const bytes of [100, 70_000]) accepted[0]!.write([Buffer.alloc(bytes)], () => {})
      accepted[0]!.destroy()
      yield* closed(client.resume())
      assert.strictEqual(client.bytesRead, 70_100)
    }).pipe(Effect.provide(tcp.layer), Effect.scoped)
  )

  it.live("stays open while it is paused, so that the last requests of a client that has left are not dropped", () =>
    Effect.gen(function* () {
      const { accepted, connect } = yield* listen()
      const [client, later] = [yield* connect, yield* connect]
      const [own, other] = [collector(), collector()]
      let isClosed = false
      accepted[0]!.onClose(() => (isClosed = true))
      accepted[0]!.readInto(own.sink)
      client.write("a")
      yield* own.receives(1)
      accepted[0]!.pause()
      client.end()
      // Each byte on the other connection gives the event loop a chance to close this one.
      accepted[1]!.readInto(other.sink)
      for (let bytes = 1; bytes <= 5; bytes++) {
        later.write("b")
        yield* other.receives(bytes)
      }
      assert.isFalse(isClosed)
      accepted[0]!.resume()
      yield* untilEffect("the connection closes", () => isClosed)
    }).pipe(Effect.provide(tcp.layer), Effect.scoped)
  )

  it.live("reports progress within a large write, and completes it before it closes its output", () =>
    Effect.gen(function* () {
      const { accepted, connect } = yield* listen()
      const client = yield* connect
      const bytes = 64 << 20
      accepted[0]!.readInto(collector().sink)
      accepted[0]!.write([Buffer.alloc(bytes)], () => {})
      accepted[0]!.halfClose!()
      yield* untilEffect("some bytes are sent", () => accepted[0]!.unsentBytes() < bytes)
      assert.isAbove(accepted[0]!.unsentBytes(), 0)
      yield* closed(client.resume())
      assert.strictEqual(client.bytesRead, bytes)
    }).pipe(Effect.provide(tcp.layer), Effect.scoped)
  )

  it.live("writes chunks in order and says when they were taken", () =>
    Effect.gen(function* () {
      const { accepted, connect } = yield* listen()
      const client = yield* connect
      accepted[0]!.readInto(collector().sink)
      let echoed = ""
      client.on("data", (chunk) => (echoed += chunk.toString()))
      yield* Effect.promise(
        () => new Promise<void>((resolve) => accepted[0]!.write([Buffer.from("one "), Buffer.from("two")], resolve))
      )
      yield* Effect.promise(
        () => new Promise<void>((resolve) => (echoed === "one two" ? resolve() : client.once("data", () => resolve())))
      )
      assert.strictEqual(echoed, "one two")
      client.destroy()
    }).pipe(Effect.provide(tcp.layer), Effect.scoped)
  )

  it.live("tells of the end once, by the peer's close and by its reset, and lets go of what was not taken", () =>
    Effect.gen(function* () {
      const { accepted, connect } = yield* listen()
      for (const end of ["end", "resetAndDestroy"] as const) {
        const client = yield* connect
        const transport = accepted.at(-1)!
        let ends = 0
        const ended = new Promise<void>((resolve) =>
          transport.onClose(() => {
            ends++
            resolve()
          })
        )
        transport.readInto(collector().sink)
        let taken = 0
        client.pause()
        for (let index = 0; index < 20; index++) transport.write([Buffer.alloc(1_000_000)], () => taken++)
        client[end]()
        if (end === "end") client.destroy()
        yield* Effect.promise(() => ended)
        yield* Effect.promise(() => new Promise<void>((resolve) => setImmediate(resolve)))
        assert.strictEqual(ends, 1)
        assert.strictEqual(taken, 20, "memory of all writes is given back")
      }
    }).pipe(Effect.provide(tcp.layer), Effect.scoped)
  )

  it.live("closes connections beyond the bound and accepts again when one has gone", () =>
    Effect.gen(function* () {
      const { accepted, connect, refused } = yield* listen(2)
      const clients = [yield* connect, yield* connect]
      for (const transport of accepted) transport.readInto(collector().sink)
      const third = yield* connect
      yield* closed(third)
      assert.strictEqual(accepted.length, 2)
      assert.strictEqual(refused(), 1)
      const gone = new Promise<void>((resolve) => accepted[0]!.onClose(resolve))
      clients[0]!.destroy()
      yield* Effect.promise(() => gone)
      yield* connect
      assert.strictEqual(accepted.length, 3)
      assert.strictEqual(refused(), 1)
    }).pipe(Effect.provide(tcp.layer), Effect.scoped)
  )

  it.live("destroys its connections and frees the port at the end of its scope", () =>
    Effect.gen(function* () {
      const { client, port } = yield* Effect.scoped(
        Effect.gen(function* () {
          const { accepted, connect, port } = yield* listen()
          const client = yield* connect
          accepted[0]!.readInto(collector().sink)
          return { client, port }
        })
      )
      yield* closed(client)
      const network = yield* Network
      const again = yield* network.listen({ host: "127.0.0.1", port, connectionsMax: 1, onConnection: () => {} })
      assert.strictEqual(again, port)
    }).pipe(Effect.provide(tcp.layer), Effect.scoped)
  )

  it.live("says that a port is in use", () =>
    Effect.gen(function* () {
      const network = yield* Network
      const options = { host: "127.0.0.1", connectionsMax: 1, onConnection: () => {} }
      const port = yield* network.listen({ ...options, port: 0 })
      const error = yield* Effect.flip(network.listen({ ...options, port }))
      assert.instanceOf(error, ListenError)
      assert.strictEqual(error.reason, "AddressInUse")
    }).pipe(Effect.provide(tcp.layer), Effect.scoped)
  )

  it.live.skipIf(!existsSync("/proc/net/tcp"))("are asked for their peer soon after they fell silent", () =>
    Effect.gen(function* () {
      const { connect, port } = yield* listen()
      const client = yield* connect
      const hex = (port: number): string => port.toString(16).toUpperCase().padStart(4, "0")
      const ends = `:${hex(port)} 0100007F:${hex(client.localPort!)} `
      const row = readFileSync("/proc/net/tcp", "utf8")
        .split("\n")
        .find((line) => line.includes(ends))!
      // The timer: its kind (2 is that of keepalive), and hundredths of a second until it goes off.
      const [, kind, left] = / (\d\d):([\dA-F]{8}) /.exec(row)!
      assert.strictEqual(kind, "02")
      assert.isAtMost(parseInt(left!, 16) * 10, networkLimits.keepAliveIdleMs)
      client.destroy()
    }).pipe(Effect.scoped, Effect.provide(tcp.layer))
  )
})
