/**
 * The status page in a real browser, with status documents that the test serves itself: many topics, many problems, a
 * drain, and an agent that stops responding.
 */
import { strict as assert } from "node:assert"
import { once } from "node:events"
import { writeFileSync } from "node:fs"
import { createServer } from "node:http"
import { type AddressInfo } from "node:net"
import { join } from "node:path"
import { type ClusterStatus } from "#reports/status/cluster-status.ts"
import { statusPage } from "../../../bin/agent/status-page.ts"
import { type Page, startChromium } from "../../peers/chromium.ts"
import {
  BUCKET_DOWN,
  drainStatus,
  BUSY_SECTIONS,
  outageStatus,
  samplePlan,
  sampleStatus,
  sampleTopics,
  sampleTransactions
} from "../../samples/status-documents.ts"
import { assertFits, click, isTrue, openEverywhere, rectOf, search, shows } from "./page-checks.ts"
import { type SystemTest } from "../system-test.ts"

const MARKUP = "<img src=x>"
const lagging = { topic: MARKUP, partition: 4, committedOffset: 1_000, endOffset: 2_500, lag: 1_500 }
const SIMILAR = ["x-payments-settlement-reconciler-blue", "x-payments-settlement-reconciler-green"] as const
const LONG = `${"z".repeat(290)}-of-300-ch`
const groups = [
  { name: MARKUP, state: "Stable", members: 2, lag: 1_500, lagMs: 300_000, partitions: { total: 3, shown: [lagging] } },
  { name: "without-coordinator", state: null, members: null, lag: 7 },
  ...[...SIMILAR, LONG].map((name) => ({
    name,
    state: "PreparingRebalance",
    condition: "rebalancing",
    members: 3,
    lag: 5,
    lagMs: 1_200_000,
    isLagMsLowerBound: true
  }))
]

const unfinished = { topic: MARKUP, partition: 6, startOffset: 1_000, endOffset: 4_000, lag: 2_500, locked: 40 }
const shareGroup = {
  name: "workers",
  members: 12,
  lag: 2_500,
  locked: 40,
  partitions: { total: 1, shown: [unfinished] }
}

/** Without a token, a row has all clients of a library. */
const application = {
  ...sampleStatus().traffic,
  clientId: null,
  library: "librdkafka",
  version: "2.0.2",
  region: "us-west-2",
  connections: 17,
  produceRequestsPerSecond: 4,
  produceLatencyMs: 76,
  limit: null,
  hasUnknownZone: true,
  defects: ["a-defect"],
  avoidedDefects: [],
  inlineBytesPerSecond: 0,
  refusals: []
}

export const statusPageStates: SystemTest = {
  name: "status page: search, paging, lag by partition, drains and stale states",
  needs: ["chromium"],
  deadlineMs: 120_000,
  run: async ({ dir, onEnd }) => {
    const tables = {
      topics: sampleTopics(35, MARKUP),
      groups: { total: groups.length, shown: groups },
      ...BUSY_SECTIONS
    }
    let status: ClusterStatus = sampleStatus(
      {},
      {
        ...tables,
        clients: { applications: { total: 1, shown: [application] }, defects: [], gaps: [] },
        mirrors: [samplePlan(12)],
        transactions: sampleTransactions([MARKUP]),
        shareGroups: { total: 1, shown: [shareGroup] }
      }
    )
    const { body: html, policy } = await statusPage()
    const server = createServer(({ url }, response) => {
      if (url!.startsWith("/status")) response.end(JSON.stringify(status))
      else response.writeHead(200, { "content-type": "text/html", "content-security-policy": policy }).end(html)
    }).listen(0, "127.0.0.1")
    const stopServer = (): void => server.close().closeAllConnections()
    onEnd(async () => stopServer())
    await once(server, "listening")
    const browser = await startChromium(dir)
    onEnd(browser.close)
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
    const pages = await openEverywhere(browser, url)
    const { desktop, phone } = pages
    const showsEverywhere = async (name: string, headline: string): Promise<void> => {
      for (const [device, page] of Object.entries(pages)) {
        await shows(page, "#headline", headline)
        writeFileSync(join(dir, `${name}-${device}.png`), await page.screenshot())
        await assertFits(page, `${name} on a ${device}`)
      }
    }

    await shows(desktop, "#suggestion", "meridian drill --dir .meridian/playground --kill-region us-west-2")
    await shows(desktop, "#transactions tbody", `${MARKUP} 40 s`)
    await shows(desktop, "#transactions", "1 open")
    await checkPaging(desktop)
    for (const page of Object.values(pages)) {
      for (const check of [checkNames, checkTopic, checkShareGroup, checkPartitions, checkMirror, checkSections])
        await check(page)
    }
    await showsEverywhere("healthy", "All three regions are serving.")

    status = drainStatus()
    await showsEverywhere("drain", "us-west-2 is drained.")
    assert.equal(
      await desktop.evaluate("document.querySelectorAll('.bad, .warning').length"),
      0,
      "a drain is no outage"
    )
    assert.equal(await desktop.evaluate("document.querySelectorAll('#share-groups').length"), 0)

    const outage = outageStatus()
    const more = Array.from({ length: 6 }, (_, index) => ({ ...BUCKET_DOWN, name: `extra-${index}` }))
    const reads = { extent: "some", why: `topics ${"customer-profiles, ".repeat(5)}would be unavailable` } as const
    const ifRegionLost = outage.ifRegionLost.with(2, { ...sampleStatus().ifRegionLost[2]!, reads })
    status = { ...outage, ...tables, ifRegionLost, problems: [...outage.problems, ...more] }
    await showsEverywhere("outage", "us-west-2 is down.")
    await shows(desktop, "#agents", "down (40 s)")
    await shows(phone, "#problems", "Run meridian buckets check --config topology.yaml on an agent's machine")
    const [list, last] = [rectOf("#problems"), rectOf("#problems li:nth-child(9)")]
    assert.equal(await desktop.evaluate(`${last}.bottom <= ${list}.bottom`), true, "all problems are visible")

    const europe = { ...outage.regions[1]!, name: "eu-west-1" }
    const problems = [
      ...outage.problems,
      { ...outage.problems[0]!, name: europe.name },
      { ...BUCKET_DOWN, kind: "records" as const }
    ]
    status = { ...outage, regions: outage.regions.with(2, europe), problems }
    await showsEverywhere("two-down", "us-west-2 and eu-west-1 are down. Topics are affected.")

    const regions = Array.from({ length: 7 }, (_, index) => ({ ...outage.regions[0]!, name: `ap-southeast-${index}` }))
    status = sampleStatus({}, { regions })
    await showsEverywhere("seven-regions", "All seven regions are serving.")
    for (const page of Object.values(pages)) {
      await isTrue(page, CARDS_ARE_APART, "no card hides another")
      assert.deepEqual(page.complaints, [])
    }

    stopServer()
    await showsEverywhere("stale", "This agent is not responding.")
  }
}

const CARDS_ARE_APART = `[...document.querySelectorAll(".region")].map((card) => card.getBoundingClientRect()).every(
  (one, index, all) => all.slice(index + 1).every((other) => other.left >= one.right || other.top >= one.bottom))`

const searchTopics = (page: Page, text: string) => search(page, "topics", text)

/** Similar names can be told apart, and a very long one fills its lines only while its row is open. */
async function checkNames(page: Page): Promise<void> {
  await shows(page, "#consumer-groups tbody", SIMILAR[0])
  await shows(page, "#consumer-groups tbody", SIMILAR[1])
  await shows(page, "#consumer-groups tbody", `${LONG.slice(0, 32)}…${LONG.slice(-32)}`)
  const row = `#consumer-groups tbody tr:has([title="${LONG}"])`
  await isTrue(page, `${rectOf(row)}.height < 160`, "a long name leaves its row low")
  await click(page, `${row} .select`)
  await shows(page, "#consumer-groups tbody", LONG)
  await assertFits(page, "a long name")
}

async function checkPaging(page: Page): Promise<void> {
  await shows(page, "#topics .pager", "1–8 of 35")
  await click(page, "#topics .turn:last-child")
  await shows(page, "#topics tbody th", "topic-9")
  await searchTopics(page, "IC-3")
  await shows(page, "#topics .pager", "1–7 of 7")
  await searchTopics(page, "absent")
  await shows(page, "#topics .pager", "No matches")
  await searchTopics(page, "")
}

async function checkTopic(page: Page): Promise<void> {
  await shows(page, "#topics tbody", "3 GiB")
  await click(page, "#topics tr:nth-child(2) .select")
  await shows(page, "#topics tr:nth-child(2)", "quorum compacted, 7 days")
  await shows(page, "#topics .opened", `${MARKUP} 1,500`)
  await shows(page, "#topics .opened", "600 2 GiB")
}

async function checkShareGroup(page: Page): Promise<void> {
  await click(page, "#share-groups .select")
  await shows(page, "#share-groups tbody", "workers unknown 12 2.5k 40")
  await shows(page, "#share-groups .opened tbody", `${MARKUP} 6`)
}

async function checkPartitions(page: Page): Promise<void> {
  // The three rebalancing groups come first.
  await click(page, "#consumer-groups tr:last-child .select")
  await shows(page, "#consumer-groups .opened", "does not report lag by partition")
  await click(page, "#consumer-groups tr:nth-child(4) .select")
  await shows(page, "#consumer-groups tbody", "1.5k 5 min")
  await shows(page, "#consumer-groups .opened tbody", `${MARKUP} 4`)
  await shows(page, "#consumer-groups .pager", "2 more are not listed")
  assert.equal(await page.evaluate("document.images.length"), 0, "names are not interpreted as markup")
}

async function checkMirror(page: Page): Promise<void> {
  await shows(page, "#mirrored-topics", "mirror old: 12 topics: 12 forwarded initial sync: 42 %")
  assert.equal(await page.evaluate("document.querySelector('progress').position"), 0.42)
  await click(page, "#mirrored-topics .select")
  await shows(page, "#mirrored-topics .opened", "producers at the source producer id 7 (40 s ago)")
  await shows(page, "#mirrored-topics .opened", "moved groups unknown")
  await shows(page, "#mirrored-topics .opened", "meridian mirror plan old --topic topic-1")
}

async function checkSections(page: Page): Promise<void> {
  await shows(page, "#clients", "Client ids are hidden")
  await click(page, "#clients .select")
  await shows(page, "#clients tbody", "us-west-2 17 900/s 439 KiB/s 76 ms")
  await shows(page, "#figures", "Produce latency 76 ms median p99 215 ms")
  await shows(page, "#recent-events", "agent us-west-2-2 left the cluster 40 s ago")
  await shows(page, "#snapshots", "month-end topic-1")
  await shows(page, "#log-format", "Format level: 6, and rises to 7")
}
