/** A TCP proxy on loopback that delays both directions, and so makes a server distant. */
import { once } from "node:events"
import { type AddressInfo, connect, createServer } from "node:net"

const HOST = "127.0.0.1"

/** Returns the proxy's port. The proxy accepts connections until the stack is disposed. */
export async function startDelayProxy(
  port: number,
  oneWayMs: () => number,
  stack: AsyncDisposableStack
): Promise<number> {
  const proxy = createServer({ noDelay: true }, (near) => {
    const far = connect({ port, host: HOST, noDelay: true })
    for (const [from, to] of [[near, far] as const, [far, near] as const]) {
      from.on("data", (piece) => setTimeout(() => to.write(piece), oneWayMs()))
      from.on("close", () => setTimeout(() => to.end(), oneWayMs())).on("error", () => to.destroy())
    }
  })
  await once(proxy.listen(0, HOST), "listening")
  stack.defer(() => void proxy.close())
  return (proxy.address() as AddressInfo).port
}
