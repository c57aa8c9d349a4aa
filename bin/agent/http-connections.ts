/**
 * Accepts the connections of the HTTP port. The port serves plaintext and TLS, which the first byte distinguishes,
 * so that probes need neither a second port nor a certificate authority.
 */
import { type Server } from "node:http"
import { type Socket } from "node:net"
import { TLSSocket } from "node:tls"
import { getSecureContext, HandshakeTurns, onFirstBytes } from "#backends/network/tls-server.ts"
import { type TlsIdentity } from "#core/ports/network.ts"
import { programLimits } from "../limits.ts"

/**
 * Passes each connection to the server once its protocol is known. Each handshake uses the current `identity`, and
 * without one the connection is closed. Returns a function that closes all connections.
 */
export const acceptConnections = (server: Server, identity: () => TlsIdentity | undefined): (() => void) => {
  const [serve] = server.listeners("connection") as [(socket: Socket) => void]
  const [connections, turns] = [new Connections(), new HandshakeTurns()]
  const accepted = new WeakMap<Socket, Socket>()
  server.removeListener("connection", serve)
  server.on("connection", (socket: Socket) => {
    connections.add(socket)
    // The server's own timeouts apply only after it has got the connection.
    const deadline = setTimeout(() => socket.destroy(), programLimits.httpRequestTimeoutMs)
    const close = (): void => void socket.destroy()
    socket.on("error", close).once("end", close)
    socket.once("close", () => clearTimeout(deadline))
    const pass = (stream: Socket): void => {
      clearTimeout(deadline)
      socket.off("end", close)
      accepted.set(stream, socket)
      serve.call(server, stream)
      stream.resume()
    }
    const negotiate = (): void => {
      const current = identity()
      if (current === undefined || socket.destroyed) return close()
      const secure = new TLSSocket(socket, { isServer: true, secureContext: getSecureContext(current) })
      secure.on("error", close).on("_tlsError", close)
      secure.once("secure", () => pass(secure))
    }
    onFirstBytes(socket, (isTls) => (isTls ? turns.add(negotiate) : pass(socket)))
  })
  server.prependListener("request", ({ socket }, response) => {
    const connection = accepted.get(socket)!
    connections.setBusy(connection, true)
    response.once("close", () => connections.setBusy(connection, false))
  })
  return () => connections.closeAll()
}

/**
 * Limits the number of connections. At the limit, the server closes an old connection for each new one. If it refused
 * new connections instead, anybody could block the health probes by opening connections that send nothing.
 *
 * A connection is busy from the end of a request's headers to the end of the response, and idle otherwise. The server
 * closes the oldest idle connection, or the oldest busy one if more connections are busy than idle. So a flood of idle
 * connections does not interrupt a slow metrics scrape. And clients that never read their responses do not displace a
 * probe that has just connected.
 */
class Connections {
  // Both sets keep the order of insertion.
  readonly #idle = new Set<Socket>()
  readonly #busy = new Set<Socket>()

  add(socket: Socket): void {
    const [idle, busy] = [this.#idle, this.#busy]
    if (idle.size + busy.size >= programLimits.httpConnectionsMax) {
      const oldest = (idle.size >= busy.size ? idle : busy).values().next().value!
      this.#forget(oldest)
      oldest.destroy()
    }
    idle.add(socket)
    socket.once("close", () => this.#forget(socket))
  }

  setBusy(socket: Socket, isBusy: boolean): void {
    if (this.#forget(socket)) (isBusy ? this.#busy : this.#idle).add(socket)
  }

  closeAll(): void {
    for (const socket of this.#idle.union(this.#busy)) socket.destroy()
  }

  #forget(socket: Socket): boolean {
    return this.#idle.delete(socket) || this.#busy.delete(socket)
  }
}
