/**
 * The worker thread's side of the channels (messages.ts). An exception in a service crashes the thread, and the pool
 * replaces it. This file and all services must not import Effect.
 */
import { parentPort, type Transferable, workerData } from "node:worker_threads"
import { assert } from "#core/model/assert.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { lowerPriority } from "./background-priority.ts"
import { threadLimits } from "./limits.ts"
import { type FromThread, Outbox, restoreBuffers, type ThreadData, type ToThread } from "./messages.ts"

export interface ServedChannel<Sent> {
  /** The memory in `transfer` moves to the main thread. A message must not contain views of pooled buffers. */
  readonly send: (body: Sent, transfer?: ReadonlyArray<Transferable>) => void
  /** Ends the channel. Call it when nothing on this thread uses the channel's buffers any more. It is idempotent. */
  readonly end: () => void
}

export interface ChannelHandler<Received> {
  readonly onMessage?: (body: Received) => void
  /** Called if the main thread closes the channel. The service must stop its work, and then call `end`. */
  readonly onClose: () => void
}

/** Handles a new channel. `First` is the body that opens it, and `Later` is the type of the bodies that follow. */
export type ThreadService<First, Later, Sent> = (first: First, channel: ServedChannel<Sent>) => ChannelHandler<Later>

export const serveThread = (services: Readonly<Record<string, ThreadService<never, never, unknown>>>): void => {
  assert(parentPort !== null, "this program must run in a worker thread")
  const port = parentPort
  bufferPool.bytesMax = 0
  if ((workerData as ThreadData).priority === "background") lowerPriority()
  const outbox = new Outbox<FromThread>((messages, transfer) => port.postMessage(messages, [...transfer]))
  const handlers = new Map<number, ChannelHandler<never>>()

  const open = (id: number, service: string, body: unknown): void => {
    let isEnded = false
    const handler = services[service]!(body as never, {
      send: (sent, transfer) => {
        if (!isEnded) outbox.add({ kind: "message", id, body: sent }, transfer)
      },
      end: () => {
        if (!isEnded) outbox.add({ kind: "end", id })
        isEnded = true
        handlers.delete(id)
      }
    })
    if (!isEnded) handlers.set(id, handler)
  }

  const handle = (message: ToThread): void => {
    if (message.kind === "ping") outbox.add({ kind: "alive" })
    else if (message.kind === "open") open(message.id, message.service, message.body)
    else if (message.kind === "close") handlers.get(message.id)?.onClose()
    else handlers.get(message.id)?.onMessage?.(message.body as never)
  }

  port.on("message", (messages: ReadonlyArray<ToThread>) => {
    let flushedAtMs = performance.now()
    for (const message of messages) {
      handle(restoreBuffers(message))
      if (performance.now() - flushedAtMs < threadLimits.messagesHeldMs) continue
      outbox.flush()
      flushedAtMs = performance.now()
    }
  })
  outbox.add({ kind: "alive" })
}
