/** Goal: the feed reads no record of a topic that is pinned to another region. Method: a reader that must not be called. */
import { Effect } from "effect"
import { assert, it } from "vitest"
import { sortedConfigs } from "#core/log/state/resource-configs.ts"
import { Budget } from "#core/model/budget.ts"
import { readCommitted } from "#replication/mirror/reverse/committed-reads.ts"
import { batchOf, commitOf, runOf, settle, TOPIC } from "../../../log/log-builders.ts"
import { stateWithTransactions } from "../../../log/features/transactions/transaction-driver.ts"

it("refuses a partition that was pinned to another region after its check had started", async () => {
  const state = stateWithTransactions()
  settle(state, [commitOf(1, [runOf([batchOf({ offsetCount: 5 })])])])
  const before = sortedConfigs(state.topicById(TOPIC).configs)
  const after = [["meridian.placement", "local:east"]]
  settle(state, [{ kind: "configure", resource: { type: "topic", name: TOPIC }, before, after }])
  const reading = {
    log: { state },
    directory: { self: { region: "west" } },
    runs: { fetchSpanBytes: () => Infinity, read: () => assert.fail("a pinned run is read") },
    fetchBudget: new Budget(1_000_000)
  }
  const starts = [{ state: state.topicById(TOPIC).partitions[0], offset: 0 }]
  const [read] = await Effect.runPromise(readCommitted(reading, starts, 1_000_000, (reads) => reads))
  assert.include(read.problem, "is pinned to east")
})
