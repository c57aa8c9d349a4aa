/**
 * The object store contract on the in-memory adapter and its decorators. Method: object-store.contract.ts. The other
 * adapters have slow tests in this folder.
 */
import { Effect } from "effect"
import * as faulty from "../../fakes/faulty-object-store.ts"
import * as instrumented from "#backends/object/instrumented.ts"
import * as memory from "#backends/object/memory.ts"
import { objectStoreContract } from "./object-store.contract.ts"

const makeMemory = Effect.sync(() => memory.make({ bucket: "test" }))

objectStoreContract({ name: "memory", make: makeMemory })
objectStoreContract({
  name: "instrumented memory",
  make: Effect.map(makeMemory, (inner) => instrumented.make(inner).store)
})
objectStoreContract({
  name: "faulty memory without faults",
  make: Effect.map(makeMemory, (inner) => faulty.make(inner, new faulty.FaultPlan()))
})
