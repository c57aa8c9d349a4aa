/** Goal: the status reports whether commits complete and are replicated. Method: statuses assembled from given reports. */
import { assert, it } from "@effect/vitest"
import { acting, EAST, REGIONS, report, statusOf } from "./reported-cluster.ts"
import { AppendHealth } from "#core/log/sequencer/append-health.ts"

/** The other agents report `others`. */
const statusWith = (own: object, others = own) =>
  statusOf(
    Object.fromEntries(
      REGIONS.map((region) => {
        const database = { silentForMs: 100, ...(region === EAST ? own : others) }
        return [region, { kind: "report", report: (region === EAST ? acting : report)({ database }) }]
      })
    )
  )

it("the cluster is unavailable only if the writes of all agents are overdue", () => {
  assert.strictEqual(statusWith({ writeOverdueMs: 6_000 }).state, "unavailable")
  assert.isTrue(statusWith({ writeOverdueMs: 6_000 }, { writeOverdueMs: 0 }).database.isCommitting)
  assert.isTrue(statusWith({ writeOverdueMs: 6_000, silentForMs: 6_000 }, {}).database.isCommitting)
  assert.isFalse(
    statusWith({ writeOverdueMs: 6_000 }, {}).database.isCommitting,
    "an agent without a report of its writes does not count"
  )
})

it("the cluster is unavailable if appends fail, although renewals succeed", () => {
  const failing = acting({ sequencer: { epoch: 3, isActing: true, isFailing: true } })
  assert.strictEqual(statusOf({ [EAST]: { kind: "report", report: failing } }).state, "unavailable")
})

it("a failed append is reported only until an append succeeds, or the sequencer has been idle for a while", () => {
  const health = new AppendHealth()
  health.failed(0, 1_000, { isRetryable: false })
  assert.deepEqual([health.isFailing(1_000), health.isFailing(11_000)], [true, false])
  health.appended(2_000, 10)
  assert.isFalse(health.isFailing(6_000))
})

it("writes have stopped while agents refuse the database", () => {
  assert.isFalse(statusWith({ refusedWhy: "no standby" }).database.isCommitting)
})

it.for([
  { needsStandby: true, hasStandby: true, expected: ["healthy", "synchronous"] },
  { needsStandby: true, hasStandby: false, expected: ["degraded", "missing"] },
  { needsStandby: true, hasStandby: undefined, expected: ["degraded", "unknown"] },
  { needsStandby: false, hasStandby: false, expected: ["healthy", null] }
])("the state and the standby are $expected", ({ expected, ...facts }) => {
  const { state, database } = statusWith(facts)
  assert.deepEqual([state, database.standby], expected)
})
