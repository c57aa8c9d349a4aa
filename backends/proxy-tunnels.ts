/**
 * The HTTPS agent for every request that may use a proxy. Worker threads load this file.
 *
 * Node selects the proxy (`proxyEnv`) and establishes the tunnel. This agent only closes the tunnels that fail. Until
 * the TLS handshake in a tunnel has completed, the socket to the proxy belongs to neither the agent nor the request, so
 * destroying them does not close it. If the proxy refuses the tunnel, Node leaves the socket open without an error
 * listener, and a later reset would crash the process. The handshake also has no timeout. Plain HTTP needs no tunnel.
 */
import { Agent, type RequestOptions } from "node:https"
import type { Socket } from "node:net"
import type { Duplex } from "node:stream"
import { networkLimits } from "./network/limits.ts"

export class TunnelAgent extends Agent {
  override createConnection(
    options: RequestOptions,
    onCreated?: (error: Error | null, socket: Duplex) => void
  ): Duplex {
    let timer: NodeJS.Timeout | undefined
    const onTunnel = (error: Error | null, tunnel: Duplex): void => {
      clearTimeout(timer)
      if (error) socket.on("error", () => {}).destroy()
      // Node ignores all calls after the first.
      onCreated?.(error, tunnel)
    }
    const socket = super.createConnection(options, onTunnel) as Socket
    queueMicrotask(() => {
      // An agent lists a direct connection as soon as `createConnection` has returned. It has no `onTunnel` call.
      if (socket.destroyed || isListed(this, socket)) return
      timer = setTimeout(() => onTunnel(makeTimeoutError(), socket), networkLimits.proxyTunnelMs).unref()
    })
    return socket
  }
}

const isListed = ({ sockets, freeSockets }: Agent, socket: Socket): boolean =>
  [...Object.values(sockets), ...Object.values(freeSockets)].some((list) => list?.includes(socket))

/** The error has the code of Node's own tunnel errors, so callers suggest the same fix. */
const makeTimeoutError = (): Error =>
  Object.assign(new Error(`no TLS connection through the proxy within ${networkLimits.proxyTunnelMs} ms`), {
    code: "ERR_PROXY_TUNNEL"
  })
