/** Implements core/ports/network.ts (TCP and TLS listeners) with node:net. */
import * as net from "node:net"
import { Effect, Layer } from "effect"
import { type AcceptedTransport, type ListenError, Network, type ServerTls } from "#core/ports/network.ts"
import type { ThreadPool } from "../threads/thread-pool.ts"
import { Threads } from "../threads/threads.ts"
import { makeAcceptedTransport } from "./accepted-transport.ts"
import { HandshakeTurns, makeHandshake } from "./tls-server.ts"
import { networkLimits } from "./limits.ts"
import { listenErrorOf } from "./listen-error.ts"
import { withThreadHandshake } from "./thread-transport.ts"

/** Returns the transport for a new connection, or undefined if the connection must be dropped. */
const accept = (
  socket: net.Socket,
  { tls, turns, pool }: { tls: ServerTls | undefined; turns: HandshakeTurns; pool: ThreadPool | undefined }
): AcceptedTransport | undefined => {
  // Resets and broken pipes are normal. Each of them is followed by "close".
  socket.on("error", () => socket.destroy())
  // If the peer resets the connection early, its address is unknown but its requests can still be read. The connection
  // is dropped, because those requests would bypass an ACL that denies the peer's host.
  if (socket.remoteAddress === undefined) return void socket.destroy()
  socket.setNoDelay(true)
  // Without keepalive, the connections of clients that a network partition has cut off would stay open for hours. Those
  // stale connections would keep the clients from reconnecting.
  socket.setKeepAlive(true, networkLimits.keepAliveIdleMs)
  const transport = makeAcceptedTransport(socket)
  if (tls === undefined) return transport
  const local = { ...transport, handshake: makeHandshake(socket, tls, turns) }
  return pool === undefined ? local : withThreadHandshake(local, { socket, tls, pool })
}

const listen: Network["Service"]["listen"] = Effect.fn("Network.listen")(function* (options) {
  const { host, port, tls } = options
  const transports = new Set<AcceptedTransport>()
  const turns = new HandshakeTurns()
  const pool = options.tlsOnThreads === true ? yield* Threads : undefined
  const socketOptions = { pauseOnConnect: true, highWaterMark: networkLimits.pausedReadBytes }
  const server = net.createServer(socketOptions, (accepted) => {
    // Node's own `maxConnections` cannot be used, because it does not count the sockets that have moved to threads.
    if (transports.size >= options.connectionsMax) {
      accepted.destroy()
      return options.onRefused?.()
    }
    const transport = accept(accepted, { tls, turns, pool })
    if (transport === undefined) return
    transports.add(transport)
    transport.onClose(() => transports.delete(transport))
    options.onConnection(transport)
  })
  const close = Effect.sync(() => {
    server.close()
    for (const transport of transports) transport.destroy()
  })
  yield* Effect.acquireRelease(
    Effect.callback<void, ListenError>((resume) => {
      const failed = (cause: NodeJS.ErrnoException) => resume(Effect.fail(listenErrorOf(options, cause)))
      server.once("error", failed)
      server.listen({ host, port, backlog: networkLimits.listenBacklog }, () => {
        server.off("error", failed)
        // After an error in accept, such as EMFILE, Node keeps listening. An error event without a listener would crash
        // the process.
        server.on("error", () => {})
        resume(Effect.void)
      })
    }),
    () => close
  )
  return (server.address() as net.AddressInfo).port
})

export const layer = Layer.succeed(Network, Network.of({ listen }))
