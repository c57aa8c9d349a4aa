/** test/integration/records/reused-sequences.slow.test.ts covers the comparison itself. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { clientOfRequest } from "#core/model/client-libraries.ts"
import { start } from "../agent/transaction-requests.ts"

it.effect("a request whose batches were retained for a comparison releases its budget once", () =>
  Effect.gen(function* () {
    const { agent, use, connect, init, addPartitions, write } = yield* start()
    use(connect(clientOfRequest("Produce", 7)))
    assert.deepEqual(yield* Effect.all([init(), addPartitions(), write(7)]), ["NONE", "NONE", "NONE"])
    assert.equal(agent.heldBudgets, 0)
  })
)
