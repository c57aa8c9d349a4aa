/**
 * Tests the status page at / in a real browser. It must show new topics, groups and a lost region without a reload, and
 * never interpret names as markup. It must work by keyboard and on a phone, log no errors, and send no requests to
 * other hosts.
 */
import { strict as assert } from "node:assert"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { type Page, startChromium } from "../../peers/chromium.ts"
import { kafkajsCommit, platformaticProduce } from "../../peers/javascript-clients.ts"
import { until } from "../../support/until.ts"
import { type SystemTest } from "../system-test.ts"

const topic = "orders"
/** Kafka accepts any text as a group's name. */
const group = '<img src=x onerror="document.title=1">'
const stepDeadlineMs = 60_000

export const statusPage: SystemTest = {
  name: "status page: shows topics, groups and a lost region in a real browser",
  needs: ["chromium", "meridian"],
  deadlineMs: 300_000,
  run: async ({ startCluster, dir, say, onEnd }) => {
    const cluster = await startCluster({ restart: "never" })
    const url = `http://127.0.0.1:${cluster.httpPort}/`
    const browser = await startChromium(dir)
    onEnd(browser.close)
    const page = await browser.open(url, { width: 1280, height: 900, scheme: "light" })
    const phone = await browser.open(url, { width: 390, height: 800, scheme: "dark", isStill: true })
    const saved = async (name: string, of: Page): Promise<void> =>
      writeFileSync(join(dir, `${name}.png`), await of.screenshot())

    await page.evaluate(watchShifts)
    await shows(page, "#headline", "All three regions are serving.")
    await shows(page, "#topics", "no topics yet")
    await cluster.createTopic(topic, 2)
    const records = Array.from({ length: 30 }, () => ({ key: null, value: Buffer.from("value") }))
    await platformaticProduce({ bootstrap: cluster.bootstrap[1]!, topic, records: records as never })
    await kafkajsCommit(cluster.bootstrap[0]!, group, topic, 0)
    await shows(page, "#topics tbody", topic)
    await shows(page, "#consumer-groups tbody", group)
    assert.equal(await page.evaluate("document.querySelectorAll('img').length"), 0, "a name is no markup")
    await shows(page, "#topics tbody", "available quorum 7 days")
    await shows(page, "#recent-events", `topic ${topic} was created`)
    // The playground's HTTP port has no token, so the page groups the clients by library, and hides their ids.
    await shows(page, "#clients tbody", "us-west-2")
    await shows(page, "#clients", "Client ids are hidden")
    await saved("serving", page)

    // The first tab stops are the buttons that preview the loss of each region.
    await page.press("Tab")
    assert.match(String(await page.evaluate("document.activeElement.textContent")), /^Without us-east-1/)
    assert.equal(await page.evaluate("document.querySelector('.region.without h3').textContent"), "us-east-1")
    await page.press("Enter")
    assert.equal(await page.evaluate("document.activeElement.getAttribute('aria-pressed')"), "true")
    await page.press("Enter")

    await page.evaluate("document.querySelector('#consumer-groups .select').click()")
    await shows(page, "#consumer-groups .opened tbody", `${topic} 0 0`)
    await page.evaluate("document.querySelector('#consumer-groups .select').click(); scrollTo(0, 0)")

    await cluster.killRegion(1)
    for (const each of [page, phone]) await shows(each, "#headline", "us-west-2 is down. Writes continue.")
    await shows(page, "#problems", "region us-west-2 has no live agent")
    await shows(page, "#recent-events", "agent us-west-2-1 left the cluster")
    await saved("without-us-west-2", page)
    await saved("phone", phone)

    for (const each of [page, phone]) assert.equal(await each.evaluate(movedByLongTexts), 0, "long texts move nothing")
    const shift = Number(await page.evaluate("window.shifted"))
    assert(shift < 0.1, `the layout moved by ${shift}: ${String(await page.evaluate("window.shifts.join('; ')"))}`)
    assert.equal(await phone.evaluate("document.documentElement.scrollWidth <= innerWidth"), true, "nothing is cut off")
    assert.equal(await phone.evaluate("document.getAnimations().length"), 0, "nothing moves for who wants that")
    for (const { complaints, asked } of [page, phone]) {
      assert.deepEqual(complaints, [])
      assert.deepEqual(
        asked.filter((address) => !address.startsWith(url) && !address.startsWith("data:")),
        []
      )
    }
    say(`the layout moved by ${shift.toFixed(4)} in all`)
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

export async function shows(page: Page, selector: string, text: string): Promise<void> {
  // The page inserts word joiners so that region names do not wrap.
  const expression = `document.querySelector(${JSON.stringify(selector)})?.innerText.replaceAll("\\u2060", "") ?? ""`
  await until(`${selector} shows ${text}`, stepDeadlineMs, async () =>
    String(await page.evaluate(expression))
      .replace(/\s+/g, " ")
      .includes(text)
  )
}
