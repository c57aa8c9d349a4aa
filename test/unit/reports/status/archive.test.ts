/**
 * Goal: the status reports the archive's lag and unarchived changes, and never calls an archive current without evidence.
 * Method: the section's collector combines the written reports of the sequencer and of one other agent.
 */
import { assert, describe, it } from "@effect/vitest"
import { archiveLimits } from "#replication/archive/limits.ts"
import { makeCollector } from "#reports/status/sections/archive/collect.ts"
import { statusText } from "../../../../bin/commands/status/text.ts"
import { acting, EAST, problemsOf, report, reporting, statusOf, WEST } from "./overview/reported-cluster.ts"

interface Known {
  readonly archivedSeq?: number
  readonly lagMs?: number
  readonly baseLagMs?: number
  readonly repairLagMs?: number
  readonly hasLateChange?: boolean
  readonly failure?: string
  readonly markerFailure?: string
}

const collectorOf = ({ archivedSeq = 7, lagMs = 0, hasLateChange = false, ...rest }: Known) =>
  makeCollector({
    progress: { archivedSeq, lagMs, hasLateChange },
    failure: () => rest.failure,
    baseLagMs: () => rest.baseLagMs ?? 0,
    markerFailure: () => rest.markerFailure,
    repairLagMs: () => rest.repairLagMs ?? 0
  })

/** Without the first argument, the sequencer runs an older version. */
const statusWith = (ofSequencer: Known | undefined, ofOther: Known = {}) =>
  statusOf(
    {
      [EAST]: reporting(acting(ofSequencer && collectorOf(ofSequencer).report!())),
      [WEST]: reporting(report(collectorOf(ofOther).report!()))
    },
    { collector: collectorOf(ofOther) }
  )

const UNARCHIVED = ["archive a change of topics, configs or access is not archived"]

describe("the archive in the status", () => {
  it("shows the sequencer's lag, which is a problem only from the threshold on", () => {
    assert.include(statusText(statusWith({})), "archive: up to date")
    const normal = statusWith({ lagMs: 9_000 }, { lagMs: archiveLimits.lagProblemMs })
    assert.include(statusText(normal), "archive: 9 s behind")
    assert.strictEqual(normal.state, "healthy")
    const behind = statusWith({ lagMs: archiveLimits.lagProblemMs, failure: "b is full" })
    assert.strictEqual(behind.state, "degraded")
    assert.deepStrictEqual(problemsOf(behind), ["archive the archive is behind"])
    assert.match(behind.problems[0]!.why!, /exact only up to row 7\. The sequencer reports: b is full$/)
  })

  it("reports a change that any agent has given up on, unless the archive has advanced since", () => {
    assert.deepStrictEqual(problemsOf(statusWith({ lagMs: 3_000, hasLateChange: true })), UNARCHIVED)
    assert.deepStrictEqual(problemsOf(statusWith({ lagMs: 3_000 }, { hasLateChange: true })), UNARCHIVED)
    assert.deepStrictEqual(problemsOf(statusWith(undefined, { hasLateChange: true })), UNARCHIVED)
    assert.isEmpty(problemsOf(statusWith({ archivedSeq: 9 }, { hasLateChange: true })))
  })

  it("reports why no sequencer acts, if the new one reaches no bucket", () => {
    const collector = collectorOf({ markerFailure: "b is down" })
    const { problems } = statusOf({ [WEST]: reporting(report(collector.report!())) }, { collector })
    assert.match(problems.find(({ kind }) => kind === "archive")!.why!, /It reports: b is down$/)
    assert.isEmpty(problemsOf(statusWith({}, { markerFailure: "b is down" })))
  })

  it("reports a base only when it is overdue", () => {
    assert.isEmpty(problemsOf(statusWith({ baseLagMs: archiveLimits.baseIntervalMs })))
    const overdue = statusWith({ baseLagMs: archiveLimits.baseLagProblemMs })
    assert.deepStrictEqual(problemsOf(overdue), ["archive the archive's next base is overdue"])
  })

  it("reports a bucket whose copy stays outdated", () => {
    assert.isEmpty(problemsOf(statusWith({ repairLagMs: archiveLimits.maintenanceRetryMs })))
    const outdated = statusWith({ repairLagMs: archiveLimits.repairLagProblemMs })
    assert.deepStrictEqual(problemsOf(outdated), ["archive a bucket's copy of the archive cannot be updated"])
  })

  it("does not call the archive current without the sequencer's report, or without a base", () => {
    assert.include(statusText(statusWith(undefined)), "archive: the lag is unknown")
    assert.include(statusText(statusWith({ archivedSeq: 0 }, { archivedSeq: 0 })), "archive: not usable until")
  })
})
