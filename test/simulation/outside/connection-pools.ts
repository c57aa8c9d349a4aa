/** Makes a call to the simulated database wait for a free connection of its class, as the PostgreSQL adapter does. */
import { Semaphore } from "effect"
import { type CallClass, callClassOf, POOL_SIZES } from "#backends/metadata/call-classes.ts"
import { decorated } from "#backends/metadata/store-calls.ts"
import { type Store } from "./database.ts"

export const withPools = (store: Store): Store => {
  const pools = new Map<CallClass, Semaphore.Semaphore>()
  return decorated(store, (operation, effect, args) =>
    pools
      .getOrInsertComputed(callClassOf(operation, args), (callClass) => Semaphore.makeUnsafe(POOL_SIZES[callClass]))
      .withPermit(effect)
  )
}
