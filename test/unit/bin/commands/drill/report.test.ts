/** Goal: a report says what happened, whatever texts it gets, and a drill passes only with a proof. Method: reports of small drills. */
import { assert, describe, it } from "@effect/vitest"
import { abortedPage, reportPage } from "../../../../../bin/commands/drill/report-page.ts"
import {
  placementProblemsOf,
  problemsOf,
  shareGroupProblemsOf,
  transactionProblemsOf,
  verdictText
} from "../../../../../bin/commands/drill/report.ts"
import { eventOf } from "../../../../../bin/commands/drill/playground.ts"
import { CLIENT, DELIVERY, REPORT, SHARE_GROUP, TRANSACTIONS } from "../../../../drill/sample-report.ts"

const HEALED = { isWatched: true, hasHealed: true }

describe("a drill", () => {
  it("passes where nothing is wrong", () => {
    assert.deepStrictEqual(problemsOf(DELIVERY, [CLIENT], HEALED), [])
    assert.deepStrictEqual(problemsOf(DELIVERY, [CLIENT], { isWatched: false, hasHealed: false }), [])
  })

  const failures: ReadonlyArray<readonly [string, ReadonlyArray<string>]> = [
    ["1 record lost", problemsOf({ ...DELIVERY, lost: 1 }, [], HEALED)],
    ["2 records duplicated", problemsOf({ ...DELIVERY, doubled: 2 }, [], HEALED)],
    ["1,234 records out of order", problemsOf({ ...DELIVERY, outOfOrder: 1_234 }, [], HEALED)],
    ["1 record read that no producer sent", problemsOf({ ...DELIVERY, unknown: 1 }, [], HEALED)],
    ["no record was acknowledged, so nothing is proven", problemsOf({ ...DELIVERY, acknowledged: 0 }, [], HEALED)],
    [
      "producer west: it stopped with an error",
      problemsOf(DELIVERY, [{ ...CLIENT, problem: "it stopped with an error" }], HEALED)
    ],
    ["the region did not recover in time", problemsOf(DELIVERY, [], { ...HEALED, hasHealed: false })]
  ]
  it.each(failures)("fails with: %s", (expected, problems) => assert.deepStrictEqual(problems, [expected]))
})

it("the text has the figures, and why it failed", () => {
  const text = verdictText(REPORT)
  assert.match(text, /producer west +1,000 +12 s/)
  assert.match(text, /acknowledged +1,000 \(and 1 unacknowledged\)/)
  assert.match(text, /recovered +3\.0 s after the region was back/)
  assert.match(
    verdictText({ ...REPORT, isRepairWatched: false }),
    /recovered +3\.0 s \(clients only\) after the region was back/
  )
  assert.match(text, /^PASSED: region west was down for 10 s, and nothing was lost$/m)
  assert.match(verdictText({ ...REPORT, verdict: "failed", problems: ["1 record lost"] }), /^FAILED: 1 record lost$/m)
})

describe("the page", () => {
  it("shows verdict, figures, timeline, each client's gap, and what was cut", () => {
    const page = reportPage(REPORT)
    for (const part of [
      "<strong>Passed</strong>",
      "1,000",
      "takes region west down",
      "1 agent killed",
      "the database"
    ]) {
      assert.include(page, part)
    }
    assert.match(page, /<span class="gap" style="left:13.79%;width:41.38%"[^>]*><b>12 s</)
    assert.match(
      reportPage({ ...REPORT, verdict: "failed", problems: ["1 record lost"] }),
      /Failed<\/strong> 1 record lost\./
    )
  })

  it("of a drill that broke off says so, and claims nothing", () => {
    const { format, startedAt, endedAt, region, place, notCut, versions, settings, timeline } = REPORT
    const known = { format, startedAt, endedAt, region, place, notCut, versions, settings, timeline }
    const page = abortedPage({ ...known, verdict: "broken off", problems: ["the <command> failed"] })
    assert.include(page, "<strong>Aborted</strong> the &lt;command&gt; failed. This report proves nothing.")
    assert.include(page, "takes region west down")
    assert.notMatch(page, /acknowledged|Passed|undefined/)
  })

  it("needs nothing from elsewhere, and takes any text as text", () => {
    const evil = `<script>alert("1")</script>&'`
    const page = reportPage({
      ...REPORT,
      verdict: "failed",
      problems: [evil],
      region: evil,
      place: evil,
      topic: evil,
      clients: [{ ...CLIENT, region: evil, problem: evil }],
      cut: [evil],
      notCut: [evil],
      versions: { [evil]: evil },
      settings: { [evil]: evil },
      timeline: [{ atMs: 1, who: evil, what: evil }],
      delivery: {
        ...DELIVERY,
        examples: [{ problem: "lost", consumer: evil, producer: evil, partition: 1, number: 1 }]
      }
    })
    assert.notInclude(page, "<script")
    assert.notInclude(page, `"1"`)
    assert.notMatch(page, /&(?!amp;|lt;|gt;|quot;|#39;)/)
    assert.notMatch(page, /https?:|src=|@import|url\(/)
  })

  it("is drawn where the region never healed, and for a long drill", () => {
    const endMs = 5_000_000
    const page = reportPage({ ...REPORT, phases: { ...REPORT.phases, healedMs: null, endMs } })
    assert.include(page, "not observed")
    assert.notMatch(page, /NaN|Infinity|undefined/)
    assert.isBelow(page.match(/class="tick"/g)!.length, 12)
  })
})

it("the playground's log says what agents do about buckets, and why it ended", () => {
  const line = (fields: object): string => JSON.stringify({ level: "warn", agent: "a", ...fields })
  assert.strictEqual(
    eventOf(line({ eventName: "bucket.suspended", bucket: "b" })).timelineText,
    "stops waiting for bucket b"
  )
  assert.isUndefined(eventOf(line({ eventName: "agent.starting" })).timelineText)
  assert.include(eventOf(line({ level: "error", eventName: "process.failed", error: "port 1 is in use" })), {
    level: "error",
    text: "port 1 is in use"
  })
  assert.strictEqual(eventOf("node: warning").text, "node: warning")
})

describe("the transactions of a drill", () => {
  it("fail the drill for each kind of wrong output", () => {
    assert.deepStrictEqual(transactionProblemsOf(TRANSACTIONS), [])
    const delivery = { ...DELIVERY, lost: 1, doubled: 2, outOfOrder: 3, unknown: 4 }
    const clients = [{ ...TRANSACTIONS.clients[0], problem: "it is stuck" }]
    assert.deepStrictEqual(transactionProblemsOf({ ...TRANSACTIONS, delivery, clients, isReadToEnd: false }), [
      "transactions: 1 record lost",
      "transactions: 2 records duplicated",
      "transactions: 3 records out of order",
      "transactions: 4 records read although they were aborted",
      "transactions: the consumer did not reach the end of the output in time",
      "processor west: it is stuck"
    ])
  })

  it("are reported on the screen and on the page, also if they were not run", () => {
    const skipped = { ...REPORT, transactions: { wasRun: false, why: "of <b>" } } as const
    assert.include(verdictText(skipped), "transactions  NOT TESTED, because of <b>")
    assert.include(reportPage(skipped), "Transactions were not tested.")
    assert.notInclude(reportPage(skipped), "of <b>")
    for (const text of [verdictText(REPORT), reportPage(REPORT)]) {
      assert.include(text, "80 committed, 20 aborted on purpose, 1,000 records processed exactly once")
      assert.include(text, "processor west")
    }
  })
})

describe("the share group of a drill", () => {
  it("fails the drill for each kind of problem, and the page lists the incorrect jobs", () => {
    assert.deepStrictEqual(shareGroupProblemsOf(SHARE_GROUP), [])
    const examples = [{ problem: "lost", partition: 2, offset: 77 }]
    const jobs = { ...SHARE_GROUP.jobs, accepted: 0, lost: 1, deliveredAfterAcceptance: 2, examples }
    const clients = [{ ...SHARE_GROUP.clients[0], problem: "it is stuck" }]
    const shareGroup = { ...SHARE_GROUP, jobs, clients, isFinished: false }
    assert.deepStrictEqual(shareGroupProblemsOf(shareGroup), [
      "share group: 1 job lost",
      "share group: 2 jobs delivered after a confirmed acceptance",
      "share group: no acceptance was confirmed, so nothing is proven",
      "share group: its start offsets did not reach the end of the topic in time",
      "worker west: it is stuck"
    ])
    assert.match(reportPage({ ...REPORT, shareGroup }), /<td>lost<.*>2<.*>77</)
  })

  it("is reported on the screen and on the page, also if it was not run", () => {
    const skipped = { ...REPORT, shareGroup: { wasRun: false, why: "of <b>" } } as const
    assert.isEmpty(shareGroupProblemsOf(skipped.shareGroup))
    assert.include(verdictText(skipped), "share group   NOT TESTED, because of <b>")
    assert.match(reportPage(skipped), /Share groups were not tested\.[^]*because of &lt;b&gt;/)
    for (const text of [verdictText(REPORT), reportPage(REPORT)]) {
      assert.include(text, "998 jobs accepted (and 2 unconfirmed), 0 lost, 0 delivered after a confirmed acceptance")
      assert.include(text, "worker west")
    }
  })
})

describe("the placements of a drill", () => {
  it("fail the drill if one of them loses a record", () => {
    assert.deepStrictEqual(placementProblemsOf(REPORT.placements), [])
    const lossy = { ...REPORT.placements[0], delivery: { ...DELIVERY, lost: 2 } }
    assert.deepStrictEqual(placementProblemsOf([lossy]), ["async: 2 records lost"])
  })

  it("are listed, with the reason why one was not tested", () => {
    assert.match(verdictText(REPORT), /\n {2}quorum +[\d,]+ +0 .*\n {2}async +[\d,]+ +0 .*\n {2}local:west +NOT TESTED/)
    assert.include(reportPage(REPORT), "local:west was not tested: west has no &lt;bucket&gt;")
  })
})
