/** A TCP proxy on loopback that delays both directions, and so makes a server distant. */
import { once } from "node:events"
import { type AddressInfo, connect, createServer } from "node:net"

const HOST = "127.0.0.1"

/**
 * Returns the proxy's port. The proxy accepts connections until the stack is disposed. As with a TCP window, at most
 * `windowBytes` are unacknowledged in each direction.
 */
export async function startDelayProxy(
  port: number,
  oneWayMs: () => number,
  stack: AsyncDisposableStack,
  windowBytes = Infinity
): Promise<number> {
  const proxy = createServer({ noDelay: true }, (near) => {
    const far = connect({ port, host: HOST, noDelay: true })
    for (const [from, to] of [[near, far] as const, [far, near] as const]) {
      let unacknowledged = 0
      from.on("data", (piece: Buffer) => {
        if ((unacknowledged += piece.length) >= windowBytes) from.pause()
        const acknowledge = (): void => void ((unacknowledged -= piece.length) < windowBytes && from.resume())
        const wait = (): void => void setTimeout(acknowledge, oneWayMs())
        setTimeout(() => to.write(piece, windowBytes === Infinity ? undefined : wait), oneWayMs())
      })
      from.on("close", () => setTimeout(() => to.end(), oneWayMs())).on("error", () => to.destroy())
    }
  })
  await once(proxy.listen(0, HOST), "listening")
  stack.defer(() => void proxy.close())
  return (proxy.address() as AddressInfo).port
}
