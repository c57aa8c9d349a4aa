/**
 * Starts all worker threads of the program, and detects their loss. The owner of a thread decides when it needs one, and
 * what the messages mean. Directory buckets and the SQLite store use a `Supervisor`, which also delays the replacement of
 * a lost thread. The agent's pool calls `startThread`, and replaces a lost thread after its next periodic check.
 *
 * A thread is lost if it crashes, if it exits without having been stopped, or if a message to or from it cannot be
 * delivered. It then counts as stopped, but it may run until a blocking call returns. Memory that it shares may be
 * reused only after it has exited.
 */
import { Worker, type WorkerOptions } from "node:worker_threads"
import { type Backoff, pauseAfter } from "#core/model/backoff.ts"
import { watchThread } from "../running-threads.ts"
import { Outbox } from "./messages.ts"

interface ThreadProgram extends Pick<WorkerOptions, "name" | "workerData" | "resourceLimits"> {
  readonly url: URL
  /** Tells operators what the thread does and where, if it blocks the exit of the process. */
  readonly title: string
}

/** `loss` is undefined if the thread was stopped on purpose. */
interface ThreadListener<Received> {
  readonly onMessage: (message: Received) => void
  /** Called once, as soon as the thread is lost or stopped. */
  readonly onStop: (loss: string | undefined) => void
  /** Called once, after `onStop` and after the last message. */
  readonly onExit: (loss: string | undefined) => void
}

export interface SupervisedThread<Sent> {
  readonly worker: Worker
  /** Posts the messages of one tick of the event loop as one array. */
  readonly outbox: Outbox<Sent>
  /** Terminates the thread. With a `loss`, the thread counts as lost. */
  readonly stop: (loss?: string) => void
}

/** Throws if the system cannot create another thread. */
export const startThread = <Sent, Received>(
  { url, title, ...options }: ThreadProgram,
  listener: ThreadListener<Received>
): SupervisedThread<Sent> => {
  const worker = new Worker(url, options)
  watchThread(worker, title)
  let stopped: { readonly loss: string | undefined } | undefined
  const stop = (loss?: string): void => {
    if (stopped !== undefined) return
    stopped = { loss }
    void worker.terminate()
    listener.onStop(loss)
  }
  worker.on("message", listener.onMessage)
  worker.on("messageerror", (error) => stop(`its message could not be read: ${error.message}`))
  worker.on("error", (error: unknown) => stop(`it crashed: ${String(error)}`))
  worker.once("exit", (code) => {
    stop(`it exited with code ${code}`)
    listener.onExit(stopped?.loss)
  })
  const outbox = new Outbox<Sent>((messages, transfer) => {
    try {
      worker.postMessage(messages, transfer)
    } catch (error) {
      // The batch takes the messages of other callers with it, so the whole thread is replaced.
      stop(`a message could not be sent to it: ${String(error)}`)
    }
  })
  return { worker, outbox, stop }
}

/** Starts threads, and pauses after each loss, so that a thread that cannot run costs little. */
export class Supervisor {
  readonly #restart: Backoff
  #losses = 0
  #startAtMs = 0

  constructor(restart: Backoff) {
    this.#restart = restart
  }

  get isPaused(): boolean {
    return performance.now() < this.#startAtMs
  }

  /** Throws if the system cannot create another thread, which counts as a loss. */
  start<Sent, Received>(
    program: ThreadProgram,
    listener: Omit<ThreadListener<Received>, "onStop">
  ): SupervisedThread<Sent> {
    const onStop = (loss: string | undefined): void => {
      if (loss !== undefined) this.#pause()
    }
    try {
      return startThread(program, { ...listener, onStop })
    } catch (error) {
      this.#pause()
      throw error
    }
  }

  /** A thread has done useful work, so the next loss gets the shortest pause. */
  noteProgress(): void {
    this.#losses = 0
  }

  #pause(): void {
    this.#startAtMs = performance.now() + pauseAfter(++this.#losses, this.#restart)
  }
}
