/**
 * A decorator that gives outgoing connections the delay of a wide-area network.
 *
 * A connection delivers its bytes in order, after the one-way delay. Opening it takes a round trip, or two with TLS.
 * The side that opened the connection applies the delay for both directions. Nothing is lost, and only
 * `BYTES_IN_FLIGHT_MAX` limits the bandwidth.
 *
 * The delays are timers in this process. A busy event loop lengthens them, and they are never more than a millisecond
 * too short.
 */
import { Effect } from "effect"
import { MiB } from "#core/model/byte-units.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { bytesOf } from "#core/model/memory/copy-bytes.ts"
import { type Connector } from "#core/ports/connector.ts"
import { type Transport } from "#core/ports/network.ts"

/** The written bytes in flight at which the sender gets back-pressure, as from a full TCP window. */
const BYTES_IN_FLIGHT_MAX = 16 * MiB
/** Timers have a resolution of one millisecond, and can fire a fraction of one early. */
const EARLY_MS = 0.5

/** `findOneWayMs` returns the one-way delay to the listener on a port. */
export const delayedConnector = (
  connector: Connector["Service"],
  findOneWayMs: (port: number) => Effect.Effect<number>
): Connector["Service"] => ({
  connect: Effect.fnUntraced(function* (options) {
    const delayMs = yield* findOneWayMs(options.port)
    if (delayMs === 0) return yield* connector.connect(options)
    // The pause comes first, because the caller must add its listeners before the connection can close.
    yield* Effect.sleep((options.tls === undefined ? 2 : 4) * delayMs)
    return delayedTransport(yield* connector.connect(options), delayMs)
  })
})

export const delayedTransport = (inner: Transport, delayMs: number): Transport => {
  const drainListeners: Array<() => void> = []
  const closeListeners: Array<(why?: string) => void> = []
  const [outwards, inwards] = [new DelayLine(delayMs), new DelayLine(delayMs)]
  let inFlightBytes = 0
  let isFull = false
  let isInnerFull = false
  let isDestroyed = false

  const checkDrained = (): void => {
    if (!isFull || isInnerFull || inFlightBytes > BYTES_IN_FLIGHT_MAX / 2) return
    isFull = false
    for (const listener of drainListeners) listener()
  }
  inner.onDrain(() => {
    isInnerFull = false
    checkDrained()
  })
  inner.onClose((why) => {
    isFull = false
    // A closed transport discards the writes, and reports that they were taken.
    outwards.flush()
    inwards.push(() => closeListeners.forEach((listener) => listener(why)))
    if (isDestroyed) inwards.flush()
  })
  const ending = (end: () => void) => (): void => {
    isDestroyed = true
    end()
  }
  return {
    ...inner,
    onClose: (listener) => void closeListeners.push(listener),
    onDrain: (listener) => void drainListeners.push(listener),
    onData: (listener) => inner.onData((chunk) => inwards.push(() => isDestroyed || listener(chunk))),
    write: (chunks, taken) => {
      const bytes = bytesOf(chunks)
      const release = bufferPool.hold(chunks)
      inFlightBytes += bytes
      outwards.push(() => {
        inFlightBytes -= bytes
        isInnerFull = inner.write(chunks, taken) === "full"
        release()
        checkDrained()
      })
      isFull ||= isInnerFull || inFlightBytes > BYTES_IN_FLIGHT_MAX
      return isFull ? "full" : "more"
    },
    destroy: ending(inner.destroy),
    abort: ending(inner.abort ?? inner.destroy)
  }
}

/** Runs deliveries in order, each after a fixed delay. */
class DelayLine {
  readonly #delayMs: number
  readonly #queue: Array<{ readonly deliver: () => void; readonly atMs: number }> = []
  #timer: NodeJS.Timeout | undefined

  constructor(delayMs: number) {
    this.#delayMs = delayMs
  }

  push(deliver: () => void): void {
    this.#queue.push({ deliver, atMs: performance.now() + this.#delayMs })
    this.#arm()
  }

  /** Runs the pending deliveries at once. */
  flush(): void {
    clearTimeout(this.#timer)
    this.#deliverUntil(Infinity)
  }

  #arm(): void {
    const first = this.#queue[0]
    if (first === undefined || this.#timer !== undefined) return
    const waitMs = Math.max(1, Math.round(first.atMs - performance.now()))
    this.#timer = setTimeout(() => this.#deliverUntil(performance.now() + EARLY_MS), waitMs)
  }

  #deliverUntil(untilMs: number): void {
    while (this.#queue[0] !== undefined && this.#queue[0].atMs <= untilMs) this.#queue.shift()!.deliver()
    this.#timer = undefined
    this.#arm()
  }
}
