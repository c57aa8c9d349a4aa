/** A producer on a raw connection that repeats one request, and keeps its window of requests in flight full. */
import { checkProduced, RawConnection } from "../raw-connection.ts"

export interface Flood {
  /** Returns the size of the requests that have been acknowledged so far. */
  readonly bytes: () => number
  /** Waits for the outstanding responses, and returns the number of requests. Fails if any request has failed. */
  readonly stop: () => Promise<number>
}

/** `waitForTurn` is called before each request, and can limit the rate. */
export async function startFlood(
  bootstrap: string,
  frame: Buffer,
  window: number,
  waitForTurn?: () => Promise<void>
): Promise<Flood> {
  const connection = await RawConnection.open(bootstrap)
  const state = { isStopped: false, requests: 0 }
  const keepSending = async (): Promise<void> => {
    for (; !state.isStopped; state.requests++) {
      await waitForTurn?.()
      checkProduced(await connection.request(frame))
    }
  }
  const sending = Promise.all(Array.from({ length: window }, keepSending))
  // A failure is reported when the flood is stopped.
  sending.catch(() => {})
  return {
    bytes: () => state.requests * frame.length,
    stop: async () => {
      state.isStopped = true
      await sending
      connection.close()
      return state.requests
    }
  }
}
