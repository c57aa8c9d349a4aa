/** Runs HTTP exchanges (exchange.ts) on a worker thread. Each exchange has its own channel. */
import type { ThreadService } from "#backends/threads/serve.ts"
import { Exchange, type ExchangeEvent, type ExchangeRequest } from "./exchange.ts"
import { SocketPool, type SocketPoolOptions } from "./socket-pool.ts"

export const EXCHANGE_SERVICE = "http-exchange"

export interface ExchangeOrder {
  /** Identifies the bucket. Buckets never share sockets, so that a bucket that hangs cannot delay another. */
  readonly poolId: number
  readonly poolOptions: SocketPoolOptions
  readonly request: ExchangeRequest
}

export const makeExchangeService = (): ThreadService<ExchangeOrder, never, ExchangeEvent> => {
  const pools = new Map<number, SocketPool>()
  const openPool = ({ poolId, poolOptions }: ExchangeOrder): SocketPool => {
    // The thread is not told when a bucket closes. The bucket's sockets time out, and its pool is removed here.
    for (const [id, pool] of pools) if (pool.isEmpty) pools.delete(id)
    const pool = new SocketPool(poolOptions)
    pools.set(poolId, pool)
    return pool
  }
  return (order, channel) => {
    const exchange = new Exchange(pools.get(order.poolId) ?? openPool(order), order.request, (event) => {
      const hasBuffer = event.kind === "response" && typeof event.body !== "number" && event.body.length > 0
      channel.send(event, hasBuffer ? [event.body.buffer as ArrayBuffer] : [])
      if (event.kind !== "announcement") channel.end()
    })
    return {
      onClose: () => {
        exchange.abort()
        channel.end()
      }
    }
  }
}
