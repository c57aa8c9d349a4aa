/**
 * The metadata store contract on the in-memory adapter and its decorator. Method: metadata-store.contract.ts. SQLite is
 * tested in sqlite-contract.slow.test.ts, and PostgreSQL in test/postgres.
 */
import { Effect } from "effect"
import * as faulty from "../../fakes/faulty-metadata-store.ts"
import * as memory from "#backends/metadata/memory.ts"
import { metadataStoreContract } from "./metadata-store.contract.ts"

metadataStoreContract({ name: "memory", make: memory.make })
metadataStoreContract({
  name: "faulty memory without faults",
  make: Effect.map(memory.make, (store) => faulty.make(store, () => undefined))
})
