/**
 * A decorator that gives a metadata store the timing of a distant database that replicates to another region.
 *
 * Every call takes one round trip, including the few calls that run several statements. A write also waits for the
 * standby, and readers see it only after that wait. Concurrent writes wait at the same time, each for the full
 * duration. A call occupies a connection of its class until its response arrives, as in the PostgreSQL adapter.
 *
 * On PostgreSQL, reads and writes never wait for each other. On CockroachDB, they do (latches.ts).
 */
import { Clock, Effect, Semaphore } from "effect"
import { callClassOf, POOL_SIZES } from "#backends/metadata/call-classes.ts"
import { decorated, READ_OPERATIONS } from "#backends/metadata/store-calls.ts"
import { withTimeouts } from "#backends/metadata/timeouts.ts"
import { type MetadataStore } from "#core/ports/metadata-store.ts"
import { type LatchTimes, queueForLatch } from "./latches.ts"
import { asRemoteCall } from "./remote-call.ts"

type Store = MetadataStore["Service"]

export interface DatabaseDelays {
  /** The one-way delay to the database's primary. */
  readonly oneWayMs: number
  /** The time for which a write waits for the standby. */
  readonly standbyMs: number
  /** Only CockroachDB has latches. */
  readonly latches?: LatchTimes | undefined
}

export const delayedDatabase = (store: Store, { oneWayMs, standbyMs, latches }: DatabaseDelays): Store => {
  const pools = new Map(Object.entries(POOL_SIZES).map(([name, size]) => [name, Semaphore.makeUnsafe(size)]))
  const delayed = decorated(store, (operation, call, args) => {
    const heldMs = READ_OPERATIONS.has(operation) ? 0 : standbyMs
    const awaitLatch = (times: LatchTimes): Effect.Effect<void> =>
      Effect.flatMap(Clock.currentTimeMillis, (nowMs) =>
        Effect.sleep(queueForLatch(times, { operation, args, heldMs }, nowMs) + heldMs)
      )
    const remote =
      latches === undefined
        ? asRemoteCall(call, { oneWayMs, serverMs: heldMs })
        : asRemoteCall(Effect.andThen(awaitLatch(latches), call), { oneWayMs, serverMs: 0 })
    return pools.get(callClassOf(operation, args))!.withPermit(remote)
  })
  // The deadlines of `store` do not cover the wait for a connection.
  return withTimeouts(delayed)
}
