/**
 * Tests the status page in a real browser, on a cluster with PostgreSQL, at desktop and phone widths. It must show new
 * topics, groups and lost regions without a reload, say what to do about them, and never interpret names as markup. It
 * must work by keyboard, log no errors, and send no requests to other hosts.
 */
import { strict as assert } from "node:assert"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { Admin } from "@platformatic/kafka"
import { topologyText } from "../../../bin/commands/playground/plan.ts"
import { run, type Running, start } from "../../peers/child-process.ts"
import { type Page, startChromium } from "../../peers/chromium.ts"
import { commitOffset } from "../../integration/commit-offset.ts"
import { startDatabase } from "../database/database-cluster.ts"
import { type Cluster, createTopic } from "../harness.ts"
import { type Context, type SystemTest } from "../system-test.ts"
import { assertFits, click, isTrue, search, shows } from "./page-checks.ts"

const topic = "orders"
/** Kafka accepts any text as a group's name. */
const group = '<img src=x onerror="document.title=1">'
const TOKEN = "http-token-of-the-test-0123456789abcdef"

export const statusPage: SystemTest = {
  name: "status page: shows topics, groups and lost regions in a real browser",
  needs: ["chromium", "postgresql", "kcat", "meridian"],
  deadlineMs: 300_000,
  run: async (context) => {
    const { dir, say, onEnd } = context
    const [browser, cluster] = await Promise.all([
      startChromium(dir).then((started) => (onEnd(started.close), started)),
      startClusterWithToken(context)
    ])
    const [url, westUrl] = [0, 100].map((offset) => `http://127.0.0.1:${cluster.httpPort + offset}/`) as [
      string,
      string
    ]
    const signedIn = (address: string): string => address.replace("//", `//operator:${TOKEN}@`)
    const desktop = await browser.open(signedIn(url), { width: 1280, height: 900, scheme: "light" })
    const phone = await browser.open(signedIn(url), { width: 390, height: 4_000, scheme: "dark", isStill: true })
    const pages = [desktop, phone]
    const checkLayout = async (name: string): Promise<void> => {
      for (const [device, page] of Object.entries({ desktop, phone })) {
        writeFileSync(join(dir, `${name}-${device}.png`), await page.screenshot())
        await assertFits(page, `${name} on a ${device}`)
      }
    }

    await desktop.evaluate(watchShifts)
    await shows(desktop, "#headline", "All three regions are serving.")
    await shows(desktop, "#loss-title", "If a region fails")
    await shows(desktop, "#topics", "no topics yet")
    await shows(desktop, "footer", `meridian status --watch --bootstrap-server ${cluster.bootstrap[0]}`)
    await checkKeyboard(desktop)
    await fill(cluster)
    const stuck = joinGroup(context, cluster, "shipper-3")
    await Promise.all(pages.map(checkTables))
    await Promise.all(pages.map(checkLaggingGroup))
    await checkLayout("serving")
    // A frozen member never rejoins, so the rebalance lasts.
    stuck.kill("SIGSTOP")
    joinGroup(context, cluster, "shipper-4")
    for (const page of pages) await shows(page, "#consumer-groups tbody tr", "shipping rebalancing")
    await checkLayout("rebalancing")
    const west = await browser.open(signedIn(westUrl), { width: 375, height: 800, scheme: "light", isStill: true })
    await shows(west, "#source", "Reported by us-west-2-1")

    await cluster.killRegion(1)
    for (const page of pages) await shows(page, "#headline", "us-west-2 is down. Writes continue.")
    await shows(desktop, "#recent-events", "agent us-west-2-1 left the cluster")
    await shows(desktop, "#loss-title", "If one more region fails")
    await shows(desktop, "#losses li:nth-child(2)", "us-west-2 is already down")
    await shows(west, "#lead", "Try another agent: us-east-1-1 eu-west-1-1")
    assert.equal(await west.evaluate("document.querySelector('#lead a').href"), url)
    await checkLayout("one-down")
    const shift = Number(await desktop.evaluate("window.shifted"))
    assert(shift < 0.1, `the layout moved by ${shift}: ${String(await desktop.evaluate("window.shifts.join('; ')"))}`)

    await cluster.killRegion(2)
    await Promise.all(pages.map(checkLostPinnedTopic))
    await checkLayout("two-down")
    for (const page of pages) assert.equal(await page.evaluate(movedByLongTexts), 0, "long texts move nothing")
    assert.equal(await phone.evaluate("document.getAnimations().length"), 0, "nothing moves for who wants that")
    await Promise.all(pages.map(checkLinks))
    for (const { complaints, asked } of pages) {
      assert.deepEqual(
        complaints.filter((text) => !text.includes("favicon.ico")),
        []
      )
      assert.deepEqual(
        asked.filter((address) => ![url, signedIn(url), "data:"].some((own) => address.startsWith(own))),
        []
      )
    }
    say(`the layout moved by ${shift.toFixed(4)} in all`)
  }
}

/** The page shows client ids only to those who have the token. */
async function startClusterWithToken(context: Context): Promise<Cluster> {
  const metadata = (await startDatabase(context)).url()
  const file = join(context.dir, "http-token")
  writeFileSync(file, TOKEN, { mode: 0o600 })
  const topology = () => `${topologyText(metadata)}security:\n  http: { token: "\${file:${file}}" }\n`
  return await context.startCluster({ restart: "never", metadata, topology })
}

/** Starts a member of the group `shipping` that never commits. */
function joinGroup({ dir, onEnd }: Context, { bootstrap }: Cluster, clientId: string): Running {
  const settings = [`client.id=${clientId}`, "enable.auto.offset.store=false", "session.timeout.ms=120000"]
  const flags = ["-b", bootstrap[0]!, "-G", "shipping", ...settings.flatMap((each) => ["-X", each]), topic]
  const member = start("kcat", flags, { logFile: join(dir, `${clientId}.log`) })
  onEnd(async () => member.kill("SIGKILL"))
  return member
}

/** The group and the partition that lag are the last by name, but the first on the page. */
async function checkLaggingGroup(page: Page): Promise<void> {
  await shows(page, "#consumer-groups tbody th", "shipping")
  await shows(page, "#consumer-groups tbody tr", "shipping no offset yet")
  await click(page, "#consumer-groups .select")
  await shows(page, "#consumer-groups .opened tbody tr", `${topic} 5 none 3 up to 3`)
  await shows(page, "#consumer-groups .opened tbody tr", "shipper-3 (127.0.0.1)")
}

/** With 300 topics, the status has room for only three partitions of each. */
async function fill(cluster: Cluster): Promise<void> {
  const admin = new Admin({ clientId: "system-test", bootstrapBrokers: [cluster.bootstrap[0]!] })
  const topics = Array.from({ length: 298 }, (_, index) => `svc-${index}`)
  await admin.createTopics({ topics, partitions: 1, replicas: 1 }).finally(() => admin.close())
  await cluster.createTopic(topic, 6)
  await createTopic(cluster.bootstrap[0]!, "patients", 1, 1, { "meridian.placement": "local:eu-west-1" })
  const flags = ["-P", "-b", cluster.bootstrap[1]!, "-t", topic, "-p", "5"]
  await run("kcat", flags, { input: "a\nb\nc\n", deadlineMs: 30_000 })
  await commitOffset(cluster.bootstrap[0]!, { groupId: group, topic: "svc-0", offset: 0 })
}

/** The first tab stops of a healthy cluster are the buttons that preview the loss of each region. */
async function checkKeyboard(page: Page): Promise<void> {
  await page.press("Tab")
  assert.match(String(await page.evaluate("document.activeElement.textContent")), /^Without us-east-1/)
  assert.equal(await page.evaluate("document.querySelector('.region.without h3').textContent"), "us-east-1")
  await page.press("Enter")
  assert.equal(await page.evaluate("document.activeElement.getAttribute('aria-pressed')"), "true")
  await page.press("Enter")
}

async function checkTables(page: Page): Promise<void> {
  await shows(page, "#topics .pager", "of 300")
  await shows(page, "#consumer-groups tbody", group)
  assert.equal(await page.evaluate("document.images.length"), 0, "a name is no markup")
  await shows(page, "#recent-events", "created")

  await click(page, "#topics .select")
  await shows(page, "#topics tbody tr", `${topic} available quorum 7 days`)
  await shows(page, "#topics .opened .listing:last-of-type tr:nth-child(6) th", "5")

  await shows(page, "#clients tbody", "shipper-3")
  await click(page, "#clients .select")
  const heads = await page.evaluate(`[...document.querySelector("#clients tbody tr").children]
    .filter((cell) => cell.checkVisibility()).map((cell) => cell.dataset.head)`)
  assert.deepEqual(heads, ["client id", "library", "region", "connections", "written", "latency", "read", "findings"])
}

async function checkLostPinnedTopic(page: Page): Promise<void> {
  await shows(page, "#headline", "us-west-2 and eu-west-1 are down.")
  await shows(page, "#problems", "Start an agent there: meridian agent --config /")
  await shows(page, "#problems", "topology.yaml --region eu-west-1.")
  await shows(page, "#problems", "patients with the placement local:eu-west-1 cannot be written or read")
  await isTrue(
    page,
    `document.querySelectorAll("#problems li:not(:has(.advice a))").length === 0`,
    "all have a runbook"
  )
  await shows(page, "#losses li:nth-child(3)", "already unavailable: topic patients")
  await search(page, "topics", "patients")
  await click(page, "#topics .select")
  await shows(page, "#topics .opened", "Start an agent in eu-west-1")
}

/** The runbook opens at its heading, and the page is as the user left it after a visit to the runbook or to the JSON. */
async function checkLinks(page: Page): Promise<void> {
  const visits = [
    ["#problems a", ":target", "A region is temporarily down"],
    ["footer a", "pre", '"cluster":"playground"']
  ] as const
  for (const [link, selector, text] of visits) {
    await click(page, link)
    await shows(page, selector, text)
    await page.evaluate("history.back()")
    await shows(page, "#topics .pager", "1–1 of 1")
    assert.equal(await page.evaluate("document.querySelector('#topics .search').value"), "patients")
  }
}

/** Sums the layout shifts that no user input caused, since the page loaded. A total below 0.1 is rated as good. */
const watchShifts = `window.shifted = 0; window.shifts = []; new PerformanceObserver((list) => {
  for (const { value, sources } of list.getEntries().filter((entry) => !entry.hadRecentInput)) {
    window.shifted += value
    const moved = sources.map(({ node }) => node?.id || node?.className || node?.nodeName)
    if (value > 0.01) window.shifts.push(moved + " at: " + document.getElementById("headline").innerText)
  }
}).observe({ type: "layout-shift", buffered: true })`

/** Inserts long texts and measures the layout shift, because real long headlines appear only by chance. */
const movedByLongTexts = `(() => {
  const top = () => document.getElementById("figures").getBoundingClientRect().top
  const texts = ["problem", "lead"].map((id) => document.getElementById(id).firstChild)
  const [before, shown] = [top(), texts.map(({ data }) => data)]
  for (const text of texts) text.data = "Agent us-west-2-1 does not answer. ".repeat(10)
  const moved = top() - before
  texts.forEach((text, index) => (text.data = shown[index]))
  return moved
})()`
