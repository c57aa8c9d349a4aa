/** Adapts Node's sockets to the transports in core/ports/network.ts. */
import type * as net from "node:net"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import type { Transport } from "#core/ports/network.ts"

/** Returns the parts of a transport that incoming and outgoing connections have in common. */
export const makeBaseTransport = (socket: net.Socket) => ({
  peer: `${socket.remoteAddress ?? "unknown"}:${socket.remotePort ?? 0}`,
  onClose: (listener: () => void) => void socket.once("close", () => listener()),
  onDrain: (listener: () => void) => void socket.on("drain", listener),
  write: (chunks: ReadonlyArray<Uint8Array>, taken: () => void): "more" | "full" => {
    if (socket.destroyed || chunks.length === 0) {
      queueMicrotask(taken)
      return "more"
    }
    const release = bufferPool.hold(chunks)
    // All chunks go out in one writev call, so they do not have to be concatenated.
    socket.cork()
    for (let index = 0; index < chunks.length - 1; index++) socket.write(chunks[index]!)
    const more = socket.write(chunks[chunks.length - 1]!, () => {
      release()
      taken()
    })
    socket.uncork()
    return more ? "more" : "full"
  },
  pause: () => void socket.pause(),
  resume: () => void socket.resume(),
  destroy: () => void socket.destroy()
})

export const makeTransport = (socket: net.Socket): Transport => ({
  ...makeBaseTransport(socket),
  onData: (listener) => void socket.on("data", listener)
})
