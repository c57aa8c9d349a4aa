// The status reports each placement separately, and never says that all records survive a region if some topics have
// chosen otherwise. The tests assemble it from written reports.
import { assert, describe, it } from "@effect/vitest"
import { logLimits } from "#core/log/limits.ts"
import { statusText } from "../../../../../bin/commands/status/text.ts"
import { headlineOf } from "#reports/status/page/headline.ts"
import {
  acting,
  away,
  bucketReport,
  EAST,
  EUROPE,
  logWith,
  NO_TRAFFIC,
  problemsOf,
  report,
  reporting,
  statusOf,
  WEST
} from "./reported-cluster.ts"

const topic = (name, placement, isInline = false) => ({ name, partitions: 1, records: 1, placement, isInline })
const PINNED = [topic("payments", "quorum", true), topic("people", `local:${EUROPE}`)]
const TOPICS = [...PINNED, topic("logs", "async")]

const placed = ({
  answers = {},
  topics = TOPICS,
  risks = [],
  atRisk = [],
  moves = [],
  unmoved = [],
  leasedRegions = []
} = {}) =>
  statusOf(answers, {
    log: logWith({ topics }),
    placement: { risks, findTopicsAtRisk: () => atRisk, moves, unmoved, leasedRegions, blockedForwarding: [] }
  })
const writable = ({ placements }) => placements.map(({ placement, writes }) => [placement, writes.goOn])
const statesOf = ({ topics }) => topics.shown.map(({ name, state }) => `${name} ${state}`)
const claimsAllReads = ({ ifRegionLost }) => ifRegionLost.some(({ reads }) => reads.extent === "all")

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
      [null, null, "topic people would be unavailable"]
    )
    assert.include(headlineOf(status).lead, `Losing ${EUROPE} would affect async or local topics.`)
    assert.strictEqual(placed().ifRegionLost[0].reads.why, "the newest records of async topics would be unavailable")
  })

  it("reports the local topics of a region that is down, and does not claim that every record can be read", () => {
    const status = placed({ answers: { [EUROPE]: { kind: "gone", forMs: 5_000 } }, topics: PINNED })
    assert.include(
      problemsOf(status),
      `placement local:${EUROPE} topic people with the placement local:${EUROPE} cannot be written or read`
    )
    assert.isTrue(status.ifRegionLost.every(({ reads }) => reads.extent === "some"))
    assert.notInclude(headlineOf(status).lead, "Every acknowledged record")
    assert.include(headlineOf(status), { problem: `${EUROPE} is down.`, title: "Topics are affected." })
    assert.include(headlineOf(status).lead, "Topic people ")
    assert.deepEqual(statesOf(status), ["people unavailable", "payments available"])
  })

  it("does not blame other regions for a topic that is already unavailable", () => {
    const topics = [...PINNED, topic("claims", `local:${WEST}`)]
    const status = placed({ answers: { [EUROPE]: { kind: "gone", forMs: 5_000 } }, topics })
    assert.deepEqual(
      status.ifRegionLost.map(({ reads }) => [reads.why, reads.isUnchanged]),
      [
        ["already unavailable: topic people; all other records can be read", true],
        [
          "topic claims would be unavailable; already unavailable: topic people; all other records can be read",
          undefined
        ],
        ["already unavailable: topic people; all other records can be read", true]
      ]
    )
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
    assert.match(statusText(withoutQuorum(risks)), /\nasync .* not writable, /)
    assert.deepInclude(writable(placed({ risks })), ["async", true])
  })

  it("shows that without a quorum, async and local topics continue only in the regions whose buckets work", () => {
    const status = withoutQuorum()
    assert.deepEqual(statesOf(status), ["logs partly-writable", "payments not-writable", "people available"])
    assert.include(statusText(status), `topic logs with the placement async cannot be written from ${EAST}, ${WEST}`)
  })

  it("reports the clients that have no guest listener in a pinned topic's region", () => {
    const missingListeners = [{ clientsOf: EAST, protocol: "SSL" }]
    const status = placed({ answers: { [EUROPE]: reporting(report({ missingListeners })) } })
    assert.strictEqual(status.state, "degraded")
    assert.deepEqual(status.problems[0].topics, { total: 1, shown: ["people"] })
    assert.include(status.problems[0].why, `a guest listener for ${EAST} (SSL)`)
    assert.include(statusText(status), `not writable from ${EAST}\n`)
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

describe("the status of records that only one region has", () => {
  const QUORUM = [topic("payments", "quorum")]
  const unmoved = [{ topic: "payments", region: EUROPE }]
  const withoutEurope = {
    [EAST]: reporting(acting({ buckets: away(EUROPE) })),
    [WEST]: reporting(report({ buckets: away(EUROPE) })),
    [EUROPE]: { kind: "gone", forMs: 5_000 }
  }
  const inEurope = (bucket, lostRecords = [], topics = PINNED) =>
    placed({
      topics,
      answers: { [EUROPE]: reporting(report({ buckets: [bucketReport(EUROPE, bucket)], lostRecords })) }
    })

  it("predicts that a quorum topic needs its former region until it has moved", () => {
    const status = placed({ topics: QUORUM, unmoved })
    assert.strictEqual(status.state, "healthy")
    assert.strictEqual(status.ifRegionLost[2].reads.why, "the older records of topic payments would be unavailable")
    assert.strictEqual(headlineOf(status).lead, `Losing ${EUROPE} now would leave some records unreadable.`)
  })

  it("names that topic while the region is down", () => {
    const status = placed({ topics: QUORUM, unmoved, answers: withoutEurope })
    assert.include(problemsOf(status), `records ${EUROPE} records of topic payments cannot be read`)
    assert.isFalse(claimsAllReads(status))
  })

  it("names that topic if the region has left the topology", () => {
    const status = placed({ topics: QUORUM, unmoved: [{ topic: "payments", region: "removed" }] })
    assert.deepEqual(problemsOf(status), ["records removed records of topic payments cannot be read"])
    assert.isFalse(claimsAllReads(status))
  })

  it("reports unreadable pinned topics and unwritable async topics while there is no sequencer", () => {
    const risks = [{ region: EUROPE, segments: 1, bytes: 10, oldestAgeMs: 900 }]
    const status = placed({ risks, answers: { ...withoutEurope, [EAST]: withoutEurope[WEST] } })
    assert.deepEqual(statesOf(status), ["logs not-writable", "payments not-writable", "people records-unreachable"])
  })

  it("calls no topic available that may have records in a lost segment", () => {
    assert.deepEqual(statesOf(inEurope({}, [{ region: EUROPE }])), ["people unknown", "payments available"])
    assert.deepEqual(statesOf(inEurope({}, [{ topics: ["people"] }, {}])), ["payments unknown", "people records-lost"])
  })

  it("reports the segments at risk of a failed region at once, even if no topic is async any more", () => {
    const risks = [{ region: EUROPE, segments: 1, bytes: 10, oldestAgeMs: 900 }]
    assert.isFalse(claimsAllReads(placed({ topics: QUORUM, risks, answers: withoutEurope })))
    assert.include(statesOf(placed({ risks, answers: withoutEurope })), "logs at-risk")
    const changed = placed({ topics: QUORUM, risks, atRisk: ["payments"], answers: withoutEurope })
    assert.deepEqual(statesOf(changed), ["payments at-risk"])
  })

  it("doubts the records of a pinned topic while its bucket is being filled", () => {
    const status = inEurope({ isFilling: true })
    assert.include(problemsOf(status), `records ${EUROPE} records of topic people may be lost`)
    assert.isFalse(claimsAllReads(status))
    assert.deepEqual(statesOf(inEurope({ isFilling: true }, [], [{ ...PINNED[1], records: 0 }])), ["people available"])
  })

  it("reports a segment without a copy as lost records, and not as a repair", () => {
    const status = inEurope({ copiesToRepair: 1, copiesLost: 1 }, [{ region: EUROPE, topics: ["people"] }])
    assert.deepEqual(problemsOf(status), [
      `records ${EUROPE} records of topic people are lost`,
      `copies ${EUROPE} lacks 1 copy, of which 1 cannot be repaired`
    ])
    assert.include(status.problems[0].advice, `meridian region abandon ${EUROPE} --dry-run`)
    assert.isFalse(claimsAllReads(status))
  })

  it("reports a lost segment before its topics are known, but not if it has no live records", () => {
    assert.isFalse(claimsAllReads(inEurope({}, [{}])))
    assert.isEmpty(inEurope({}, [{ topics: [] }]).problems)
  })
})
