/**
 * The status page in a real browser, with status documents that the test serves itself: many topics, many problems, a
 * drain, an agent of an older version, and an agent that stops responding.
 */
import { strict as assert } from "node:assert"
import { once } from "node:events"
import { writeFileSync } from "node:fs"
import { createServer } from "node:http"
import { type AddressInfo } from "node:net"
import { join } from "node:path"
import { type ClusterStatus } from "#replication/status/cluster-status.ts"
import { statusPage } from "../../../bin/status/status-page.ts"
import { type Page, startChromium } from "../../peers/chromium.ts"
import {
  BUCKET_DOWN,
  drainStatus,
  outageStatus,
  samplePlan,
  sampleStatus,
  sampleTopics,
  sampleTransactions
} from "../../samples/status-documents.ts"
import { shows } from "./status-page.ts"
import { type SystemTest } from "../system-test.ts"

const MARKUP = "<img src=x>"
const lagging = { topic: MARKUP, partition: 4, committedOffset: 1_000, endOffset: 2_500, lag: 1_500 }
const groups = [
  { name: MARKUP, state: "Stable", members: 2, lag: 1_500, partitions: { total: 3, shown: [lagging] } },
  { name: "from-an-older-agent", state: null, members: null, lag: 7 }
]

export const statusPageStates: SystemTest = {
  name: "status page: search, paging, lag by partition, drains and stale states",
  needs: ["chromium"],
  deadlineMs: 120_000,
  run: async ({ dir, onEnd }) => {
    const tables = { topics: sampleTopics(35), groups: { total: 2, shown: groups }, mirrors: [samplePlan(12)] }
    let status: ClusterStatus = sampleStatus({}, { ...tables, transactions: sampleTransactions([MARKUP]) })
    const { html, policy } = await statusPage()
    const server = createServer(({ url }, response) => {
      if (url === "/status") response.end(JSON.stringify(status))
      else response.writeHead(200, { "content-type": "text/html", "content-security-policy": policy }).end(html)
    }).listen(0, "127.0.0.1")
    const stopServer = (): void => server.close().closeAllConnections()
    onEnd(async () => stopServer())
    await once(server, "listening")
    const browser = await startChromium(dir)
    onEnd(browser.close)
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
    const desktop = await browser.open(url, { width: 1280, height: 1700, scheme: "light", isStill: true })
    const phone = await browser.open(url, { width: 390, height: 3000, scheme: "dark", isStill: true })
    const showsEverywhere = async (name: string, headline: string): Promise<void> => {
      for (const [device, page] of Object.entries({ desktop, phone })) {
        await shows(page, "#headline", headline)
        writeFileSync(join(dir, `${name}-${device}.png`), await page.screenshot())
        assert.equal(await page.evaluate("document.documentElement.scrollWidth <= innerWidth"), true, `${name} fits`)
      }
      const texts = "[...document.querySelectorAll('.name, .select, .details')]"
      const cutOff = `${texts}.filter((text) => text.scrollWidth > text.clientWidth + 1).map((text) => text.textContent)`
      assert.deepEqual(await phone.evaluate(cutOff), [], "names and forecasts wrap on a phone")
    }

    await shows(desktop, "#drill-command", "meridian drill --dir .meridian/playground --kill-region us-west-2")
    await shows(desktop, "#transactions tbody", `${MARKUP} 40 s`)
    await shows(desktop, "#transactions-summary", "1 open")
    await checkPaging(desktop)
    for (const page of [desktop, phone]) await checkPartitions(page)
    for (const page of [desktop, phone]) await checkMirror(page)
    await showsEverywhere("healthy", "All three regions are serving.")

    status = drainStatus()
    await showsEverywhere("drain", "us-west-2 is drained.")
    assert.equal(
      await desktop.evaluate("document.querySelectorAll('.bad, .warning').length"),
      0,
      "a drain is no outage"
    )

    const outage = outageStatus()
    const more = Array.from({ length: 6 }, (_, index) => ({ ...BUCKET_DOWN, name: `extra-${index}` }))
    status = { ...outage, problems: [...outage.problems, ...more] }
    await showsEverywhere("outage", "us-west-2 is down.")
    const [list, last] = [rectOf("#problems"), rectOf("#problems li:nth-child(9)")]
    assert.equal(await desktop.evaluate(`${last}.bottom <= ${list}.bottom`), true, "all problems are visible")
    assert.deepEqual([...desktop.complaints, ...phone.complaints], [])

    stopServer()
    await showsEverywhere("stale", "This agent is not responding.")
  }
}

const rectOf = (selector: string): string => `document.querySelector("${selector}").getBoundingClientRect()`

const click = (page: Page, selector: string) => page.evaluate(`document.querySelector("${selector}").click()`)

const searchTopics = (page: Page, text: string) =>
  page.evaluate(`{
    const field = document.querySelector("[aria-label='Search topics']")
    field.value = ${JSON.stringify(text)}
    field.dispatchEvent(new Event("input"))
  }`)

async function checkPaging(page: Page): Promise<void> {
  await shows(page, "#topics .pager", "1–8 of 35")
  assert(Number(await page.evaluate(`${rectOf("#agents")}.top`)) < 2_300, "the topics do not push the agents far down")
  await click(page, "#topics .turn:last-child")
  await shows(page, "#topics tbody th", "topic-9")
  await searchTopics(page, "IC-3")
  await shows(page, "#topics .pager", "1–7 of 7")
  await searchTopics(page, "absent")
  await shows(page, "#topics .pager", "No matches")
  await searchTopics(page, "")
}

async function checkMirror(page: Page): Promise<void> {
  await shows(page, "#mirror-summaries", "mirror old: 12 topics: 12 forwarded initial sync: 42 %")
  assert.equal(await page.evaluate("document.querySelector('#mirror-summaries progress').position"), 0.42)
  await click(page, "#mirrors .select")
  await shows(page, "#mirror-topic", "producers at the source producer id 7 (40 s ago)")
  await shows(page, "#mirror-topic", "moved groups unknown")
  await shows(page, "#mirror-topic", "meridian mirror plan old --topic topic-1")
  await page.evaluate("scrollTo(0, 0)")
}

async function checkPartitions(page: Page): Promise<void> {
  await shows(page, "#groups tbody", "from-an-older-agent unknown")
  await click(page, "#groups tr:nth-child(2) .select")
  await shows(page, "#partitions", "does not report lag by partition")
  await click(page, "#groups .select")
  await shows(page, "#partitions-title", `Lag of ${MARKUP}`)
  await shows(page, "#partitions tbody", `${MARKUP} 4`)
  await shows(page, "#partitions .pager", "2 more are not listed")
  assert.equal(await page.evaluate("document.images.length"), 0, "names are not interpreted as markup")
}
