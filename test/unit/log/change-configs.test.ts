/** Goal: the audit log shows what a change has really replaced. Method: another change overtakes the first attempt. */
import { Effect } from "effect"
import { assert, it } from "vitest"
import { changeConfigs } from "#core/log/change-configs.ts"
import { settle } from "./log-builders.ts"
import { stateWithTransactions } from "./features/transactions/transaction-driver.ts"

it("announces a change again if it is computed again", async () => {
  const [state, resource, announced] = [stateWithTransactions(), { type: "broker", name: "1" }, []]
  const rivals = [{ kind: "configure", resource, before: [], after: [["key", "rival"]] }]
  const log = { state, submit: (command) => Effect.sync(() => settle(state, [...rivals.splice(0), command]).at(-1)) }
  const announce = (before) => Effect.sync(() => announced.push(before.get("key")))
  await Effect.runPromise(changeConfigs({ log }, resource, () => new Map([["key", "own"]]), announce))
  assert.deepEqual([announced, state.configsOf(resource).get("key")], [[undefined, "rival"], "own"])
})
