/**
 * The main thread's handle for one worker thread and its channels (messages.ts).
 *
 * Invariants:
 * - Each channel's listener gets `onEnd` exactly once, and nothing after that.
 * - The pooled buffers in a channel's messages stay retained until the thread has ended the channel or has exited. A
 *   hung thread may wake up, so its channels fail at once, but their buffers are released only when it exits.
 */
import type { Transferable } from "node:worker_threads"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import type { WorkPriority } from "#core/ports/workers.ts"
import { threadLimits } from "./limits.ts"
import { type FromThread, restoreBuffers, type ThreadData, type ToThread } from "./messages.ts"
import { startThread, type SupervisedThread } from "./supervisor.ts"

export interface Channel<Sent> {
  /**
   * Sends a message, unless the channel has ended. Returns a function that releases the message's pooled buffers early,
   * for use once the thread has reported that it no longer needs them.
   */
  readonly send: (body: Sent, transfer?: ReadonlyArray<Transferable>) => () => void
  /** Asks the service to stop. The listener may still get messages until `onEnd`. */
  readonly close: () => void
}

export interface ChannelListener<Received> {
  readonly onMessage: (body: Received) => void
  /** `loss` is set if the thread crashed, hung or was stopped before it ended the channel. */
  readonly onEnd: (loss: string | undefined) => void
}

export interface ChannelRequest {
  readonly service: string
  readonly body: unknown
  readonly transfer?: ReadonlyArray<Transferable>
}

export interface ThreadOptions extends ThreadData {
  readonly program: URL
  /** Called once, when the thread stops accepting work. `loss` is undefined if the thread was stopped on purpose. */
  readonly onStop: (loss: string | undefined) => void
  readonly onExit: () => void
}

interface OpenChannel {
  readonly service: string
  readonly listener: ChannelListener<never>
  readonly releases: Set<() => void>
}

export class WorkerThread {
  readonly priority: WorkPriority
  readonly #thread: SupervisedThread<ToThread>
  readonly #channels = new Map<number, OpenChannel>()
  readonly #channelsByService = new Map<string, number>()
  #state: "starting" | "running" | "stopped" = "starting"
  #nextId = 0
  #silentChecks = 0
  #idleChecks = 0
  #busyMs = 0

  /** Throws if the operating system cannot create another thread. */
  constructor({ program, priority, onStop, onExit }: ThreadOptions) {
    const workerData: ThreadData = { priority }
    const title = `${priority} worker thread`
    this.priority = priority
    this.#thread = startThread(
      { url: program, title, name: priority, workerData, resourceLimits: threadLimits.heap },
      {
        onMessage: (messages: ReadonlyArray<FromThread>) => this.#receive(messages),
        onStop: (loss) => {
          this.#state = "stopped"
          onStop(loss)
          const why = `a worker thread was lost: ${loss ?? "the agent is stopping"}`
          for (const { listener } of this.#channels.values()) listener.onEnd(why)
        },
        onExit: () => {
          for (const channel of this.#channels.values()) releaseAll(channel)
          this.#channels.clear()
          onExit()
        }
      }
    )
  }

  get isStarting(): boolean {
    return this.#state === "starting"
  }

  get isResponsive(): boolean {
    return this.#state === "running" && this.#silentChecks < threadLimits.slowChecks
  }

  /** The time that the thread has spent working, as opposed to waiting for events. */
  get busyMs(): number {
    // A thread that has exited reports 0.
    return (this.#busyMs = Math.max(this.#busyMs, this.#thread.worker.performance.eventLoopUtilization().active))
  }

  /** Returns the number of open channels of one service, or of all services. */
  channelCount(service?: string): number {
    return service === undefined ? this.#channels.size : (this.#channelsByService.get(service) ?? 0)
  }

  /** The caller must have picked this thread from the pool in the same tick. The listener is never called synchronously. */
  open<Sent, Received>(request: ChannelRequest, listener: ChannelListener<Received>): Channel<Sent> {
    const { service, body, transfer } = request
    const id = this.#nextId++
    const channel: OpenChannel = { service, listener, releases: new Set() }
    const post = (message: ToThread, moved?: ReadonlyArray<Transferable>): (() => void) => {
      if (this.#state === "stopped" || !this.#channels.has(id)) return () => {}
      const release = bufferPool.hold(this.#thread.outbox.add(message, moved))
      channel.releases.add(release)
      return () => {
        // A stopped thread may still be using the buffers, whatever it reported before.
        if (this.#state !== "stopped" && channel.releases.delete(release)) release()
      }
    }
    this.#channels.set(id, channel)
    this.#channelsByService.set(service, this.channelCount(service) + 1)
    this.#idleChecks = 0
    post({ kind: "open", id, service, body }, transfer)
    return {
      send: (sent, moved) => post({ kind: "message", id, body: sent }, moved),
      close: () => post({ kind: "close", id })()
    }
  }

  /** Stops the thread if it has been silent or idle for too long. The pool calls this every `threadLimits.checkMs`. */
  check(): void {
    const checksMax = this.isStarting ? threadLimits.startChecks : threadLimits.hungChecks[this.priority]
    if (this.#silentChecks++ >= checksMax)
      return this.#thread.stop(`it did not respond for ${checksMax * threadLimits.checkMs} ms`)
    if (this.#channels.size === 0 && this.#idleChecks++ >= threadLimits.idleChecks) return this.stop()
    if (this.#silentChecks === 1) this.#thread.outbox.add({ kind: "ping" })
  }

  stop(): void {
    this.#thread.stop()
  }

  #receive(messages: ReadonlyArray<FromThread>): void {
    this.#silentChecks = 0
    if (this.isStarting) this.#state = "running"
    for (const message of messages) {
      if (this.#state === "stopped") return
      if (message.kind === "alive") continue
      const channel = this.#channels.get(message.id)!
      if (message.kind === "message") channel.listener.onMessage(restoreBuffers(message.body) as never)
      else this.#end(message.id, channel)
    }
  }

  #end(id: number, channel: OpenChannel): void {
    this.#channels.delete(id)
    this.#channelsByService.set(channel.service, this.channelCount(channel.service) - 1)
    releaseAll(channel)
    channel.listener.onEnd(undefined)
  }
}

const releaseAll = ({ releases }: OpenChannel): void => {
  for (const release of releases) release()
  releases.clear()
}
