/** A producer on a raw connection that sends records of 1 KiB at random times, and measures their latency. */
import { setTimeout as pause } from "node:timers/promises"
import { randomBatch } from "./benchmark.ts"
import { checkProduced, produceFrame, RawConnection } from "./raw-connection.ts"

export interface SmallProducer {
  /** The latency of each acknowledged record, in the order of the acknowledgements. */
  readonly latenciesMs: readonly number[]
  /** Waits for the outstanding responses. Fails if any record has failed. */
  readonly stop: () => Promise<void>
}

/** Returns the time until the next event of a Poisson process. */
export const randomPauseMs = (meanMs: number): number => -Math.log(1 - Math.random()) * meanMs

export async function startSmallProducer(options: {
  readonly bootstrap: string
  readonly topic: string
  /** The client id. */
  readonly name: string
  /** The mean time between the starts of two bursts. */
  readonly pauseMs: number
  /** Each record of a burst is sent when the previous one is acknowledged. The default is 1. */
  readonly burstRecords?: number
}): Promise<SmallProducer> {
  const { bootstrap, topic, name, pauseMs, burstRecords = 1 } = options
  const connection = await RawConnection.open(bootstrap)
  const frame = produceFrame(topic, [{ partition: 0, batch: randomBatch(1) }], name)
  const latenciesMs: number[] = []
  const bursts: Array<Promise<void>> = []
  const failures: unknown[] = []
  const stopping = new AbortController()
  const sendBurst = async (): Promise<void> => {
    for (let index = 0; index < burstRecords; index++) {
      const sentAtMs = performance.now()
      checkProduced(await connection.request(frame))
      latenciesMs.push(performance.now() - sentAtMs)
    }
  }
  const keepSending = async (): Promise<void> => {
    while (await pause(randomPauseMs(pauseMs), true, { signal: stopping.signal }).catch(() => false)) {
      bursts.push(sendBurst().catch((error: unknown) => void failures.push(error)))
    }
  }
  const sending = keepSending()
  return {
    latenciesMs,
    stop: async () => {
      stopping.abort()
      await sending
      await Promise.all(bursts)
      connection.close()
      if (failures.length > 0) throw new Error(`the producer ${name} failed: ${String(failures[0])}`)
    }
  }
}
