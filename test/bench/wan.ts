/**
 * Emulates a wide-area network between agents and a database on one machine, by adding delays to the `Connector` and
 * `MetadataStore` services.
 *
 * A connection delivers its bytes in order, after the one-way delay between its two regions. Opening it takes a round
 * trip. The side that opened the connection applies the delay for both directions. A database call takes a round trip
 * to the home region, and a write also waits for the quorum delay before it becomes visible. Bandwidth is unlimited,
 * and nothing is lost.
 *
 * The delays are timers in this process. A busy event loop lengthens them, and they are never more than a millisecond
 * too short.
 */
import { Effect } from "effect"
import { READ_OPERATIONS } from "#backends/metadata/store-calls.ts"
import { type Connector } from "#core/ports/connector.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { type Transport } from "#core/ports/network.ts"

/** The bytes in flight in one direction at which the sender gets back-pressure. The product never has this many. */
const BYTES_UNDER_WAY = 16 * 1024 * 1024
/** Timers have a resolution of one millisecond, and can fire a fraction of one early. */
const EARLY_MS = 0.5

export interface Wan {
  readonly quorumMs: number
  /** The round trip times, keyed by "REGION REGION". A pair that is not listed has no delay. */
  readonly roundTripsMs: Readonly<Record<string, number>>
}

/** Three regions on two continents. The first one is the database's home. */
export const WAN: Wan = {
  quorumMs: 65,
  roundTripsMs: { "home west": 65, "home eu": 80, "west eu": 140 }
}

export const roundTripMs = ({ roundTripsMs }: Wan, one: string, other: string): number =>
  roundTripsMs[`${one} ${other}`] ?? roundTripsMs[`${other} ${one}`] ?? 0

/** Delivers values in order, each after a fixed delay. */
export class DelayLine<A> {
  readonly #delayMs: number
  readonly #deliver: (value: A) => void
  readonly #queue: Array<{ readonly value: A; readonly atMs: number }> = []
  #timer: NodeJS.Timeout | undefined

  constructor(delayMs: number, deliver: (value: A) => void) {
    this.#delayMs = delayMs
    this.#deliver = deliver
  }

  push(value: A): void {
    this.#queue.push({ value, atMs: performance.now() + this.#delayMs })
    this.#arm()
  }

  clear(): void {
    this.#queue.length = 0
    clearTimeout(this.#timer)
    this.#timer = undefined
  }

  #arm(): void {
    const first = this.#queue[0]
    if (first === undefined || this.#timer !== undefined) return
    this.#timer = setTimeout(() => this.#due(), Math.max(1, Math.round(first.atMs - performance.now())))
  }

  #due(): void {
    this.#timer = undefined
    while (this.#queue[0] !== undefined && this.#queue[0].atMs <= performance.now() + EARLY_MS) {
      this.#deliver(this.#queue.shift()!.value)
    }
    this.#arm()
  }
}

/** `oneWayMs` returns the one-way delay to the listener on a port. */
export const delayedConnector = (
  connector: Connector["Service"],
  oneWayMs: (port: number) => number
): Connector["Service"] => ({
  connect: (options) => {
    const delayMs = oneWayMs(options.port)
    if (delayMs === 0) return connector.connect(options)
    return Effect.exit(connector.connect(options)).pipe(
      Effect.tap(Effect.sleep(2 * delayMs)),
      Effect.flatten,
      Effect.map((transport) => delayedTransport(transport, delayMs))
    )
  }
})

export const delayedTransport = (inner: Transport, delayMs: number): Transport => {
  const drainListeners: Array<() => void> = []
  const closeListeners: Array<() => void> = []
  let onData: (chunk: Buffer) => void = () => {}
  let underWayBytes = 0
  let isFull = false
  let isInnerFull = false
  let isDestroyed = false

  const outwards = new DelayLine<{ readonly chunks: ReadonlyArray<Uint8Array>; readonly taken: () => void }>(
    delayMs,
    ({ chunks, taken }) => {
      underWayBytes -= bytesOf(chunks)
      isInnerFull = inner.write(chunks, taken) === "full"
      drained()
    }
  )
  const inwards = new DelayLine<Buffer | "closed">(delayMs, (value) => {
    if (value === "closed") for (const listener of closeListeners) listener()
    else onData(value)
  })
  const drained = (): void => {
    if (!isFull || isInnerFull || underWayBytes > BYTES_UNDER_WAY / 2) return
    isFull = false
    for (const listener of drainListeners) listener()
  }
  inner.onDrain(() => {
    isInnerFull = false
    drained()
  })
  inner.onClose(() => {
    outwards.clear()
    if (!isDestroyed) return inwards.push("closed")
    inwards.clear()
    for (const listener of closeListeners) listener()
  })
  return {
    peer: inner.peer,
    onClose: (listener) => void closeListeners.push(listener),
    onDrain: (listener) => void drainListeners.push(listener),
    onData: (listener) => {
      onData = listener
      inner.onData((chunk) => inwards.push(chunk))
    },
    write: (chunks, taken) => {
      underWayBytes += bytesOf(chunks)
      outwards.push({ chunks, taken })
      isFull = isInnerFull || underWayBytes > BYTES_UNDER_WAY
      return isFull ? "full" : "more"
    },
    pause: inner.pause,
    resume: inner.resume,
    destroy: () => {
      isDestroyed = true
      inner.destroy()
    }
  }
}

const bytesOf = (chunks: ReadonlyArray<Uint8Array>): number => chunks.reduce((sum, { length }) => sum + length, 0)

type Store = MetadataStore["Service"]

export interface StoreDelays {
  /** The one-way delay to the database's home region. */
  readonly oneWayMs: number
  /** The time to replicate a write to a majority of the database's regions. */
  readonly quorumMs: number
}

/** Delays each call by one round trip, including the few calls that run several statements. */
export const delayedStore = (store: Store, { oneWayMs, quorumMs }: StoreDelays): Store => {
  const delayed = <A>(operation: string, call: Effect.Effect<A, MetadataError>): Effect.Effect<A, MetadataError> => {
    const beforeMs = READ_OPERATIONS.has(operation) ? oneWayMs : oneWayMs + quorumMs
    return Effect.exit(Effect.andThen(pause(beforeMs), call)).pipe(Effect.tap(pause(oneWayMs)), Effect.flatten)
  }
  const operations = (Object.entries(store) as Array<[string, Call]>).map(([operation, call]) => [
    operation,
    Effect.isEffect(call) ? delayed(operation, call) : (...args: Array<unknown>) => delayed(operation, call(...args))
  ])
  return Object.fromEntries(operations) as Store
}

type Call =
  | Effect.Effect<unknown, MetadataError>
  | ((...args: ReadonlyArray<unknown>) => Effect.Effect<unknown, MetadataError>)

const pause = (ms: number): Effect.Effect<void> => (ms === 0 ? Effect.void : Effect.sleep(ms))
