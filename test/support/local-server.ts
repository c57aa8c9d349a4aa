/** Runs servers for the duration of a test or of a scope. */
import { once } from "node:events"
import { type AddressInfo, type Server, type Socket } from "node:net"
import { Effect, type Scope } from "effect"
import { onTestFinished } from "vitest"

/** Listens on a free loopback port until the test has finished, and returns the port. */
export const listenInTest = async (server: Server): Promise<number> => {
  const { port, stop } = await listen(server)
  onTestFinished(stop)
  return port
}

/** Listens on a free loopback port until the scope closes, and returns the port. */
export const listenInScope = (server: Server): Effect.Effect<number, never, Scope.Scope> =>
  Effect.map(
    scopedServer(() => listen(server)),
    ({ port }) => port
  )

type Stoppable = { readonly stop: () => unknown } | { readonly close: () => unknown }

/** Starts a server, such as a database or a proxy, and stops it when the scope closes. */
export const scopedServer = <A extends Stoppable>(start: () => Promise<A>): Effect.Effect<A, never, Scope.Scope> =>
  Effect.acquireRelease(Effect.promise(start), (server) =>
    Effect.promise(async () => await ("stop" in server ? server.stop() : server.close()))
  )

/** The server ignores the errors of its connections, and closes the connections when it stops. */
const listen = async (server: Server) => {
  const sockets: Array<Socket> = []
  server.on("connection", (socket) => sockets.push(socket.on("error", () => {})))
  await once(server.listen(0, "127.0.0.1"), "listening")
  const stop = (): void => {
    server.close()
    for (const socket of sockets) socket.destroy()
  }
  return { port: (server.address() as AddressInfo).port, stop }
}
