// The status reports each placement separately, and never says that all records survive a region if some topics have
// chosen otherwise. The tests assemble it from written reports.
import { assert, describe, it } from "@effect/vitest"
import { logLimits } from "#core/log/limits.ts"
import { statusText } from "../../../../bin/commands/status/text.ts"
import { headlineOf } from "../../../../bin/status/page/headline.ts"
import { acting, away, EAST, EUROPE, NO_TRAFFIC, problemsOf, report, statusOf, WEST } from "./reported-cluster.ts"

const topic = (name, placement, isInline = false) => ({ name, partitions: 1, records: 0, placement, isInline })
const PINNED = [topic("payments", "quorum", true), topic("people", `local:${EUROPE}`)]
const TOPICS = [...PINNED, topic("logs", "async")]

const placed = ({ answers = {}, topics = TOPICS, risks = [], moves = [], leasedRegions = [] } = {}) =>
  statusOf(answers, {
    log: { topics, groups: [], drained: new Set(), members: new Map() },
    placement: { risks, moves, leasedRegions }
  })
const reporting = (given) => ({ kind: "report", report: given })
const writable = ({ placements }) => placements.map(({ placement, writes }) => [placement, writes.goOn])

describe("the status by placement", () => {
  it("shows nothing new for a cluster with only quorum topics", () => {
    const status = placed({ topics: [topic("payments", "quorum")] })
    assert.notInclude(statusText(status), "placement")
    assert.isTrue(status.ifRegionLost.every(({ reads }) => reads.extent === "all"))
  })

  it("counts topics, traffic and bytes at risk", () => {
    const topics = [{ name: "logs", ...NO_TRAFFIC, recordsWrittenPerSecond: 5, bytesWrittenPerSecond: 100 }]
    const risks = [{ region: WEST, segments: 1, bytes: 2_048, oldestAgeMs: 900 }]
    const status = placed({ answers: { [WEST]: reporting(report({ topics })) }, risks })
    assert.strictEqual(status.state, "healthy")
    assert.match(statusText(status), /\nquorum +1 \(1 inline\) +- +- +writable\n/)
    assert.match(statusText(status), /\nasync +1 +5\/s, 100 B\/s +- +writable, 2 KiB at risk\n/)
  })

  it("predicts which topics the loss of each region would affect", () => {
    const status = placed({ topics: PINNED })
    assert.deepEqual(
      status.ifRegionLost.map(({ reads }) => reads.why),
      [null, null, "1 local topic would be unavailable"]
    )
    assert.include(headlineOf(status).lead, `Losing ${EUROPE} would affect async or local topics.`)
    assert.strictEqual(placed().ifRegionLost[0].reads.why, "the newest records of async topics would be unavailable")
  })

  it("reports the local topics of a region that is down, and does not claim that every record can be read", () => {
    const status = placed({ answers: { [EUROPE]: { kind: "gone", forMs: 5_000 } }, topics: PINNED })
    assert.include(
      problemsOf(status),
      `placement local:${EUROPE} 1 topic with the placement local:${EUROPE} cannot be written`
    )
    assert.isTrue(status.ifRegionLost.every(({ reads }) => reads.extent === "some"))
    assert.notInclude(headlineOf(status).lead, "Every acknowledged record")
  })

  it("shows that a drained region serves its local topics, although its agents are no longer members", () => {
    const status = placed({ answers: { [EUROPE]: { kind: "gone", forMs: 5_000 } }, leasedRegions: [EUROPE] })
    assert.deepInclude(writable(status), [`local:${EUROPE}`, true])
  })

  it("judges a local topic by what the agents of its own region see", () => {
    const [own, others] = [reporting(report({ buckets: away(EUROPE) })), reporting(acting({ buckets: away(EUROPE) }))]
    assert.deepInclude(writable(placed({ answers: { [EUROPE]: own } })), [`local:${EUROPE}`, false])
    assert.deepInclude(writable(placed({ answers: { [EAST]: others, [WEST]: own } })), [`local:${EUROPE}`, true])
  })

  const withoutQuorum = (risks = []) => {
    const buckets = away(EAST).map((bucket) => (bucket.name === WEST ? { ...bucket, takesWrites: false } : bucket))
    const [east, other] = [reporting(acting({ buckets })), reporting(report({ buckets }))]
    return placed({ answers: { [EAST]: east, [WEST]: other, [EUROPE]: other }, risks })
  }

  it("shows that async topics need a quorum at the limit of segments at risk", () => {
    const risks = [{ region: EUROPE, segments: logLimits.segmentsAtRiskMax, bytes: 10, oldestAgeMs: 900 }]
    assert.deepInclude(writable(withoutQuorum(risks)), ["async", false])
    assert.deepInclude(writable(placed({ risks })), ["async", true])
  })

  it("shows that async and local topics continue without a quorum of buckets", () => {
    assert.deepEqual(writable(withoutQuorum()), [
      ["quorum", false],
      ["async", true],
      [`local:${EUROPE}`, true]
    ])
  })

  it("reports records that stay at risk as a problem", () => {
    const status = placed({ risks: [{ region: WEST, segments: 1, bytes: 10, oldestAgeMs: 30_000 }] })
    assert.deepEqual(problemsOf(status), [`placement async records of async topics are stored only in ${WEST}`])
  })

  it("shows the progress of a move", () => {
    const move = { topic: "people", placement: `local:${EUROPE}`, remainingBytes: 1_024, totalBytes: 4_096 }
    const textOf = (phase) => statusText(placed({ moves: [{ ...move, phase }] }))
    assert.include(textOf("copying"), `people is moving to local:${EUROPE}: 3 KiB of 4 KiB copied\n`)
    assert.include(textOf("cleaning"), "its old copies are not deleted yet")
  })
})
