/**
 * Tests that the page is one self-contained file, that its headline states the condition of the cluster, and how its
 * tables are paged. The tests use the page as it is served, and its pure parts.
 */
import { createHash } from "node:crypto"
import { assert, describe, it } from "vitest"
import { agentCondition } from "#reports/status/sections/overview/agents.ts"
import { bucketCondition } from "#reports/status/sections/overview/regions.ts"
import { section as groupsView } from "#reports/status/sections/groups/view.ts"
import { section as topicsView } from "#reports/status/sections/topics/view.ts"
import { section as clientsView } from "#reports/status/sections/clients/view.ts"
import { renderAdvice } from "#reports/status/page/advice.ts"
import { regionCondition } from "#reports/status/page/conditions.ts"
import { pageOf, shortened } from "#reports/status/page/paging.ts"
import { renderProblems, suggestionOf } from "#reports/status/page/panels.ts"
import { headlineOf } from "#reports/status/page/headline.ts"
import { statusPage } from "../../../bin/agent/status-page.ts"
import { agoText, bytesText, countText } from "#core/model/text/formatting.ts"
import {
  BUCKET_DOWN,
  DRAINED,
  drainStatus,
  outageStatus,
  sampleStatus,
  sampleTopics
} from "../../samples/status-documents.ts"

describe("the page", () => {
  it("contains its style and script, and its policy allows only their hashes", async () => {
    const { body: html, policy } = await statusPage()
    for (const element of ["style", "script"]) {
      const all = [...html.matchAll(new RegExp(`<${element}[^>]*>(.*?)</${element}>`, "gs"))]
      assert.strictEqual(all.length, 1, element)
      assert.isAbove(all[0]![1]!.length, 1_000, element)
      assert.include(policy, `'sha256-${createHash("sha256").update(all[0]![1]!).digest("base64")}'`)
    }
    assert.notInclude(policy, "unsafe")
    assert.match(policy, /^default-src 'none'/)
    assert.notMatch(html, /\b(?:src|href)="(?:https?:)?\/\//)
  })
})

describe("the headline", () => {
  it("says whether the cluster could lose another region", () => {
    assert.deepStrictEqual(headlineOf(sampleStatus()), {
      tone: "good",
      problem: "",
      title: "All three regions are serving.",
      lead: "If any one region failed now, clients would continue to write and read."
    })
    assert.deepStrictEqual(headlineOf(outageStatus()), {
      tone: "bad",
      problem: "us-west-2 is down.",
      title: "Writes continue.",
      lead: "Every acknowledged record can still be read. The cluster cannot lose another region until the failed one is back."
    })
  })

  it("shows a drain as planned, unless something fails at the same time", () => {
    assert.include(headlineOf(drainStatus()), { tone: "planned", problem: "us-west-2 is drained." })
    assert.include(headlineOf(drainStatus({ membership: "left" })), { problem: "us-west-2 is evacuated." })
    assert.include(headlineOf({ ...drainStatus({ isInAckPath: false }), problems: [DRAINED, BUCKET_DOWN] }), {
      tone: "bad",
      problem: "Bucket us-west-2 does not accept writes."
    })
  })

  it("does not claim that a region serves clients if its agents send no report", () => {
    assert.include(headlineOf(sampleStatus({ agent: { state: "unknown" } })), {
      tone: "unknown",
      lead: "No agent in us-west-2 has reported that it is ready."
    })
  })

  it("does not let a drain hide that another region sends no report", () => {
    const drained = drainStatus()
    const regions = drained.regions.with(2, {
      ...drained.regions[2]!,
      agents: [{ ...drained.regions[2]!.agents[0]!, state: "unknown" }]
    })
    assert.include(headlineOf({ ...drained, regions }), {
      tone: "unknown",
      lead: "No agent in eu-west-1 has reported that it is ready."
    })
  })
})

it.each([
  ["a healthy region", sampleStatus(), ["good", "good", "good"]],
  ["an outage", outageStatus(), ["bad", "bad", "bad"]],
  ["a drain", drainStatus(), ["planned", "planned", "good"]],
  ["a drain with a failed bucket", drainStatus({ isInAckPath: false }), ["warning", "planned", "bad"]],
  [
    "an evacuated bucket that is off",
    drainStatus({ isInAckPath: false, membership: "left" }),
    ["planned", "planned", "planned"]
  ],
  ["an agent without a report", sampleStatus({ agent: { state: "unknown" } }), ["unknown", "unknown", "good"]],
  ["a bucket that came back empty", sampleStatus({ bucket: { isFilling: true } }), ["warning", "good", "warning"]],
  ["a bucket that is joining", sampleStatus({ bucket: { membership: "joining" } }), ["good", "good", "warning"]]
])("colors the region, the agent and the bucket for %s", (_, status, expected) => {
  const region = status.regions[1]!
  const conditions = [
    regionCondition(region, status),
    agentCondition(region.agents[0]!, region),
    bucketCondition(status.buckets[1]!)
  ]
  assert.deepStrictEqual(
    conditions.map(({ tone }) => tone),
    expected
  )
})

it("suggests a drill only on a healthy playground, for a region that does not serve the page", () => {
  const commandOf = (status) => suggestionOf(status)[1]?.children[0]
  assert.match(commandOf(sampleStatus()), /^npx meridian drill .* --kill-region us-west-2$/)
  assert.match(commandOf(sampleStatus({}, { answeredBy: "us-west-2-1" })), / us-east-1$/)
  assert.isUndefined(commandOf(outageStatus()))
  assert.isUndefined(commandOf(sampleStatus({}, { cluster: "production" })))
})

describe("a table", () => {
  const summaryOf = (search: string, index: number, total = 35): string =>
    pageOf({ ...sampleTopics(35), total }, { search, index }).summary

  it("shows one page of the matches, and the last page if the list has become shorter", () => {
    assert.deepStrictEqual(
      [summaryOf("", -1), summaryOf("", 1), summaryOf("", 9), summaryOf(" TOPIC-3", 2), summaryOf(".*", 0)],
      ["1–8 of 35", "9–16 of 35", "33–35 of 35", "1–7 of 7", "No matches"]
    )
  })

  it("says if the search does not cover all items", () => {
    assert.strictEqual(summaryOf("absent", 0, 40), "No matches (5 more are not listed or searched)")
  })

  it("shortens a long name, unless another name would look the same", () => {
    const [blue, green, other] = ["blue", "green", "x".repeat(9)].map(
      (middle, index) => `${"a".repeat(40)}${middle}${(index < 2 ? "z" : "y").repeat(40)}`
    )
    const rows = [blue, green, other].map((name) => ({ cells: () => [name] }))
    assert.deepStrictEqual(
      [blue, green, other].map((text) => shortened({ text }, rows).text),
      [blue, green, `${"a".repeat(32)}…${"y".repeat(32)}`]
    )
  })

  const namesOf = ([{ rows }]) => rows.shown.map(({ name }) => name)

  it("orders topics by name, but starts with those that have a problem", () => {
    const { total, shown } = sampleTopics(11)
    const topics = { total, shown: [shown[9], { ...shown[10], state: "at-risk" }, shown[8]] }
    assert.deepStrictEqual(namesOf(topicsView.view(sampleStatus({}, { topics }))), ["topic-11", "topic-9", "topic-10"])
  })

  it("orders groups and their partitions by condition and lag, except for those that keep up, whose lag changes every second", () => {
    const shown = [
      ["a", 10, 0],
      ["a", 2, 0],
      ["a-3", 0, 7]
    ].map(([topic, partition, lag]) => ({ topic, partition, lag }))
    const groups = [
      ["idle", 0, "caught-up"],
      ["p-10", 90, "keeping-up"],
      ["p-9", 80, "keeping-up"],
      ["small", 7, "stalled"],
      ["worst", 5_000, "slow"]
    ].map(([name, lag, condition]) => ({ name, lag, condition, partitions: { total: 3, shown } }))
    const blocks = groupsView.view(sampleStatus({}, { groups: { total: 5, shown: groups } }))
    assert.deepStrictEqual(namesOf(blocks), ["small", "worst", "p-9", "p-10", "idle"])
    assert.deepStrictEqual(namesOf(blocks[0].rows.shown[0].details().slice(-1)), ["a-3 0", "a 2", "a 10"])
  })
})

describe("the panel of clients", () => {
  const row = {
    ...sampleStatus().traffic,
    clientId: null,
    library: "kafkajs",
    version: "",
    connections: 0,
    produceLatencyMs: null,
    limit: null,
    defects: ["frozen"],
    avoidedDefects: [],
    refusals: [],
    inlineBytesPerSecond: 0
  }
  const shown = ["us-east-1", "us-west-2"].map((region) => ({ ...row, region }))
  const defects = [{ id: "frozen", problem: "It hangs", advice: "Use the `socketFactory` in docs/clients.md" }]
  const blocks = clientsView.view(
    sampleStatus({}, { clients: { applications: { total: 2, shown }, defects, gaps: [] } })
  )
  const { columns, rows } = blocks.find(({ kind }) => kind === "table")

  it("tells its rows apart on a phone", () => {
    const [east, west] = rows.shown.map(({ cells }) => cells().filter((_, index) => !columns[index].isOptional))
    assert.notDeepEqual(east, west)
  })

  it("states the window of its rates", () => {
    assert.match(blocks.at(-1).lines[0], /last 30 to 60 s, and include connections that have closed .* cover 5 s/)
  })

  it("shows the settings of its advice as code, and links to the manual", () => {
    const [{ text, tone }] = rows.shown[0].details()[0].lines
    const parts = renderAdvice(text).map((part) => part.attributes?.href ?? part.name ?? part)
    assert.deepStrictEqual([tone, ...parts], ["advice", "It hangs. Use the ", "code", " in ", "docs/clients.md", "."])
  })
})

it("tells problems apart by the agent in their text, but not by their number of missing copies", () => {
  const keyCount = (kind, ...texts) => {
    const rows = renderProblems(sampleStatus({}, { problems: texts.map((text) => ({ ...BUCKET_DOWN, kind, text })) }))
    return new Set(rows.map(({ attributes }) => attributes.key)).size
  }
  assert.strictEqual(keyCount("bucket", "does not accept writes from east-1", "does not accept writes from east-2"), 2)
  assert.strictEqual(keyCount("copies", "lacks 12 copies", "lacks 7 copies"), 1)
})

describe("formatted numbers", () => {
  it("have three digits and a unit", () => {
    assert.deepStrictEqual([0, 7, 7.254, 12.34, 999, 999.6, 1_000, 12_345, 2.5e6].map(countText), [
      "0",
      "7",
      "7.25",
      "12.3",
      "999",
      "1k",
      "1k",
      "12.3k",
      "2.5M"
    ])
    assert.deepStrictEqual([0, 1_023, 1_024, 1_536, 3 * 1_024 ** 3].map(bytesText), [
      "0 B",
      "1023 B",
      "1 KiB",
      "1.5 KiB",
      "3 GiB"
    ])
    const ago = (seconds: number) => agoText(new Date(0).toISOString(), new Date(seconds * 1_000).toISOString())
    assert.deepStrictEqual([0, 119, 120, 7_200, 200_000].map(ago), ["0 s", "119 s", "2 min", "2 h", "2 days"])
  })
})
