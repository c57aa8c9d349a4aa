/** What a connection keeps for a request, from its start until its response is written. */
import { type Fiber } from "effect"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { type ProduceOrder } from "./produce-order.ts"
import { type RequestKind } from "./request-budget.ts"
import { type Hangup, type ResponseFrame } from "./request.ts"

export interface Slot {
  readonly frameBytes: number
  readonly kind: RequestKind
  /** Undefined once the request has parked or ended. */
  frame: Buffer | undefined
  readonly order: ProduceOrder
  /** See `RequestHandles.takeBudget`. */
  isBudgetTaken: boolean
  response: ResponseFrame | Hangup | undefined
  fiber: Fiber.Fiber<ResponseFrame | Hangup> | undefined
  /** See `RequestHandles.onEndLongPolls`. */
  endWait: (() => void) | undefined
  /** The release functions that the request has registered (see `Hold`). */
  readonly held: Array<() => void>
}

/** Responses hold no views of request frames, so a frame is released before its response is written. */
export const releaseFrame = (slot: Slot): void => {
  if (slot.frame !== undefined) bufferPool.release(slot.frame)
  slot.frame = undefined
}

export const releaseAll = (held: ReadonlyArray<() => void>): void => {
  for (const release of held) release()
}
