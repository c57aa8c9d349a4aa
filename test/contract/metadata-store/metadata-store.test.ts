/**
 * The metadata store contract on the in-memory adapter and its decorator. Method: metadata-store.contract.ts. SQLite is
 * tested in sqlite-contract.slow.test.ts, and PostgreSQL in test/postgres.
 */
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import * as faulty from "../../fakes/faulty-metadata-store.ts"
import * as memory from "#backends/metadata/memory.ts"
import { clockContract } from "./clock.contract.ts"
import { metadataStoreContract } from "./metadata-store.contract.ts"

metadataStoreContract({ name: "memory", make: memory.make })
metadataStoreContract({
  name: "faulty memory without faults",
  make: Effect.map(memory.make, (store) => faulty.make(store, () => undefined))
})
clockContract(
  "memory",
  Effect.gen(function* () {
    yield* TestClock.setTime(100_000)
    return { store: yield* memory.make, setClockBack: TestClock.setTime(40_000) }
  })
)
