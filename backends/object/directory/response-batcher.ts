/**
 * Batches the responses of a bucket's thread, so that several reach the agent in one message.
 *
 * Each message may wake the agent, so the thread holds responses back while it has more work. It limits both the number
 * of held responses and their delay. The thread checks these limits before it starts each call. So if a call hangs, the
 * only responses that are stuck behind it are those that became ready just before it started.
 */
import { objectStoreLimits } from "#backends/object/limits.ts"
import type { FromThread, ThreadResponse } from "./messages.ts"

export class ResponseBatcher {
  readonly #send: (responses: FromThread, transferred: ReadonlyArray<ArrayBuffer>) => void
  #responses: Array<ThreadResponse> = []
  #transferred: Array<ArrayBuffer> = []
  #heldSinceMs = 0

  constructor(send: (responses: FromThread, transferred: ReadonlyArray<ArrayBuffer>) => void) {
    this.#send = send
  }

  add(response: ThreadResponse, nowMs: number): void {
    if (this.#responses.length === 0) this.#heldSinceMs = nowMs
    this.#responses.push(response)
    if (response.kind === "got" && typeof response.bytes !== "number") this.#transferred.push(response.bytes)
  }

  /** Must be called before anything that may block. */
  sendIfDue(nowMs: number): void {
    const isDue =
      this.#responses.length >= objectStoreLimits.directoryResponsesHeld ||
      nowMs - this.#heldSinceMs >= objectStoreLimits.directoryResponsesHeldMs
    if (isDue) this.send()
  }

  send(): void {
    if (this.#responses.length === 0) return
    const responses = this.#responses
    const transferred = this.#transferred
    this.#responses = []
    this.#transferred = []
    this.#send(responses, transferred)
  }
}
