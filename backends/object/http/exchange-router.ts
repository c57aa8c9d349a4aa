/**
 * Starts each of a bucket's HTTP exchanges on the main thread or on a worker thread.
 *
 * Each thread has its own sockets, and a new socket to a distant region costs several round trips. The router therefore
 * uses as few threads as the load allows:
 * - A small transfer stays on the main thread. So does an isolated large one, unless it is background work.
 * - A large transfer goes to the thread of the previous one. It goes to the least loaded thread only if that thread
 *   already has `exchangesPerThread` exchanges.
 *
 * Only pooled buffers count towards the size of a transfer, because any other buffer would be copied to the thread.
 */
import type { WorkPriority } from "#core/ports/workers.ts"
import { objectStoreLimits } from "#backends/object/limits.ts"
import type { WorkerThread } from "#backends/threads/worker-thread.ts"
import { type BucketCall, isWorthAThread } from "./call.ts"
import { Exchange, type ExchangeEvent, type ExchangeRequest, type RunningExchange } from "./exchange.ts"
import { EXCHANGE_SERVICE, type ExchangeOrder } from "./exchange-service.ts"
import { SocketPool, type SocketPoolOptions } from "./socket-pool.ts"

let nextPoolId = 0

export class ExchangeRouter {
  readonly #poolId = nextPoolId++
  readonly #sockets: SocketPool
  readonly #lastThread: Partial<Record<WorkPriority, WorkerThread | undefined>> = {}
  /** The time of the last large transfer in the foreground. */
  #largeAtMs = Number.NEGATIVE_INFINITY

  constructor(options: SocketPoolOptions) {
    this.#sockets = new SocketPool(options)
  }

  /** `onEvent` is never called synchronously. */
  start(request: ExchangeRequest, call: BucketCall, onEvent: (event: ExchangeEvent) => void): RunningExchange {
    const { body = [], into } = request
    const thread = isWorthAThread(into === undefined ? body : [into]) ? this.#pickThread(call) : undefined
    if (thread === undefined) return new Exchange(this.#sockets, request, onEvent)
    return startOnThread(thread, { poolId: this.#poolId, poolOptions: this.#sockets.options, request }, onEvent)
  }

  /** Closes the main thread's sockets. The idle sockets of worker threads close when they time out. */
  close(): void {
    this.#sockets.agent.destroy()
  }

  #pickThread({ threads, priority = "foreground" }: BucketCall): WorkerThread | undefined {
    if (threads === undefined || (priority === "foreground" && this.#isIsolated())) return undefined
    const last = this.#lastThread[priority]
    const hasRoom = last?.isResponsive && last.channelCount(EXCHANGE_SERVICE) < objectStoreLimits.exchangesPerThread
    const thread = hasRoom ? last : threads.pick(EXCHANGE_SERVICE, priority)
    this.#lastThread[priority] = thread
    return thread
  }

  /** Records a large transfer, and returns whether the socket of the previous one has timed out. */
  #isIsolated(): boolean {
    const previousAtMs = this.#largeAtMs
    this.#largeAtMs = performance.now()
    return this.#largeAtMs - previousAtMs >= this.#sockets.options.idleMs
  }
}

/** The thread's channel retains the pooled buffers until the thread has ended the exchange or has exited. */
const startOnThread = (
  thread: WorkerThread,
  order: ExchangeOrder,
  onEvent: (event: ExchangeEvent) => void
): RunningExchange => {
  let isEnded = false
  const deliver = (event: ExchangeEvent): void => {
    if (isEnded) return
    isEnded = event.kind !== "announcement"
    onEvent(event)
  }
  const channel = thread.open<never, ExchangeEvent>(
    { service: EXCHANGE_SERVICE, body: order },
    {
      onMessage: deliver,
      onEnd: (loss) => {
        if (loss !== undefined)
          deliver({ kind: "failure", failure: { kind: "thread-lost", isSent: true, detail: loss } })
      }
    }
  )
  return {
    // The main thread cannot know how far the worker thread has got.
    isSent: true,
    abort: () => {
      isEnded = true
      channel.close()
    }
  }
}
