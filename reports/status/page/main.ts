/**
 * The status page that an agent serves at `/`. It polls the cluster's status once per second and displays it.
 *
 * A hidden tab does not poll. While the agent does not respond, the page keeps the last status and marks it as stale.
 */
import { type ClusterStatus, noticesOf, SECTIONS } from "../cluster-status.ts"
import { forecastTitle } from "../overview/forecast-words.ts"
import { isLive, ownAddressOf } from "../overview/overview.ts"
import { sentence } from "../overview/words.ts"
import { type Block, blocksFor } from "../view.ts"
import { choicesOf, renderBlocks, renderFigure } from "./blocks.ts"
import { byId, patch } from "./dom.ts"
import { type Headline, headlineOf } from "./headline.ts"
import { drawMap } from "./map.ts"
import { type Child, tag } from "./markup.ts"
import { type Preview, renderLoss, renderProblems, suggestionOf } from "./panels.ts"

const INTERVAL_MS = 1_000
const TIMEOUT_MS = 5_000

/** The last status that was received, and the view of each section. */
let shown: { readonly status: ClusterStatus; readonly views: ReadonlyArray<ReadonlyArray<Block>> } | undefined
let preview: Preview = {}

/** Draws everything that the user can interact with. */
const redraw = (): void => {
  if (shown === undefined) return
  const { status, views } = shown
  patch(
    byId("losses"),
    status.ifRegionLost.map((loss) => renderLoss(loss, preview, changePreview))
  )
  patch(byId("sections"), views.map(renderPanel))
  drawMap(status, preview.hovered ?? preview.pressed)
}

const changePreview = (changes: Preview): void => {
  preview = { ...preview, ...changes }
  redraw()
}

const renderPanel = (blocks: ReadonlyArray<Block>, index: number): Child => {
  const { title, isWide } = SECTIONS[index]!
  const contents = renderBlocks(blocks, { title, path: title, redraw })
  const total = blocksFor("page", blocks).find((block) => block.kind === "table")?.rows.total
  const head = tag("header", {}, tag("h2", {}, title), tag("p", { class: "count" }, String(total ?? "")))
  const id = title.toLowerCase().replaceAll(" ", "-")
  return (
    contents.length > 0 &&
    tag("section", { id, class: isWide ? "panel wide" : "panel", "aria-label": title }, head, ...contents)
  )
}

const setText = (id: string, text: string): void => patch(byId(id), [text])

/** Prevents line breaks at the hyphens in region names. */
const unbroken = (text: string): string => text.replaceAll("-", "-\u2060")

const showHeadline = ({ tone, problem, title, lead }: Headline, links: ReadonlyArray<Child> = []): void => {
  byId("headline").className = tone
  setText("problem", unbroken(problem))
  setText("title", unbroken(title))
  patch(byId("lead"), [lead, ...links])
  // Screen readers announce the headline when it changes, but not the figures.
  setText("announcement", `${problem} ${title} ${lead}`)
  const cluster = byId("cluster").textContent
  document.title = `${tone === "good" || tone === "planned" ? "" : "⚠ "}${cluster ? `${cluster} – ` : ""}Meridian`
}

const show = (status: ClusterStatus): void => {
  shown = { status, views: SECTIONS.map(({ view }) => view(status)) }
  document.documentElement.className = "current"
  setText("cluster", status.cluster)
  showHeadline(headlineOf(status))
  const figures = shown.views.flat().filter((block) => block.kind === "figure")
  patch(byId("figures"), figures.map(renderFigure))
  const notices = noticesOf(status)
  patch(byId("problems"), renderProblems(status, notices))
  setText("problems-count", String(status.problems.length + notices.length || ""))
  setText("loss-title", forecastTitle(status.ifRegionLost))
  patch(byId("suggestion"), suggestionOf(status))
  setText("command", `meridian status --watch --bootstrap-server ${ownAddressOf(status)}`)
  setText("source", `Reported by ${status.answeredBy}. Every agent serves this page for the whole cluster.`)
  redraw()
}

const pulse = (className: string, text: string): void => {
  byId("pulse").className = `pulse ${className}`
  setText("pulse", text)
}

/** Replaces the headline and dims the rest, because an old status must not look current. */
const showStale = (state: string, title: string, advice: string, links?: ReadonlyArray<Child>): void => {
  const age =
    shown === undefined ? "" : `The status below is from ${new Date(shown.status.time).toLocaleTimeString()}. `
  showHeadline({ tone: "unknown", problem: "", title, lead: age + advice }, links)
  if (shown !== undefined) document.documentElement.className = "stale"
  pulse("late", state)
}

/** Links to the page of one other agent in each region. */
const otherPages = ({ regions, answeredBy }: ClusterStatus): ReadonlyArray<Child> =>
  regions.flatMap(({ agents }) => {
    const other = agents.find((agent) => agent.name !== answeredBy && isLive(agent) && agent.httpAddress)
    return other === undefined
      ? []
      : [
          " ",
          tag("a", { href: `${other.needsHttps ? "https" : "http"}://${other.httpAddress}/` }, unbroken(other.name))
        ]
  })

const poll = async (): Promise<void> => {
  try {
    // The page's address may contain a user name and password, which fetch rejects, so the URL is rebuilt without them.
    const url = new URL("status", location.origin + location.pathname)
    const { selected } = choicesOf("Topics", "topic")
    if (selected !== undefined) url.searchParams.set("topic", selected)
    const response = await fetch(url, { signal: AbortSignal.timeout(TIMEOUT_MS), cache: "no-store" })
    if (response.status === 401) return showStale("signed out", "The token has changed.", "Reload the page to sign in.")
    const body: unknown = await response.json()
    if (!response.ok) {
      const { reasons = [] } = body as { readonly reasons?: ReadonlyArray<string> }
      return showStale("not ready", "This agent is not ready.", reasons.map(sentence).join(" "))
    }
    show(body as ClusterStatus)
    pulse("live", "live")
  } catch {
    const links = shown === undefined ? [] : otherPages(shown.status)
    showStale(
      "reconnecting",
      "This agent is not responding.",
      `Try another agent${links.length > 0 ? ":" : "."}`,
      links
    )
  }
}

const run = async (): Promise<never> => {
  while (true) {
    // Browsers suspend animation frames while a tab is hidden.
    if (document.hidden) await new Promise(requestAnimationFrame)
    const startedMs = performance.now()
    await poll()
    await new Promise((resolve) => setTimeout(resolve, Math.max(100, INTERVAL_MS - (performance.now() - startedMs))))
  }
}

new ResizeObserver(redraw).observe(byId("stage"))
void run()
