/**
 * The status page that an agent serves at `/`. It polls the cluster's status once per second and displays it.
 *
 * A hidden tab does not poll. While the agent does not respond, the page keeps the last status and marks it as stale.
 */
import { type ClusterStatus, isLive } from "#replication/status/cluster-status.ts"
import { bytesText, countText, plural } from "#core/model/text/formatting.ts"
import { survivalText } from "#regions/status/words.ts"
import { drillCommandOf } from "./drill-command.ts"
import { byId, make, setClass, setText } from "./dom.ts"
import { type Headline, headlineOf } from "./headline.ts"
import { RegionMap } from "./map.ts"
import { MirrorPanel } from "./mirrors.ts"
import { LossPanel, ProblemPanel } from "./panels.ts"
import { Spark } from "./spark.ts"
import { Tables } from "./tables.ts"

const INTERVAL_MS = 1_000
const TIMEOUT_MS = 5_000

const figure = (name: string, className: string, isCharted: boolean) => {
  const [value, unit, note] = [make("b"), make("span", "unit"), make("span", "note")]
  const spark = isCharted ? new Spark() : undefined
  const element = make("div", `figure ${className}`, make("dt", "", name), make("dd", "", value, unit, note))
  if (spark !== undefined) element.append(spark.element)
  byId("figures").append(element)
  return { value, unit, note, spark }
}

const written = figure("Written", "written", true)
const read = figure("Read", "read", true)
const clients = figure("Clients", "", false)
const database = figure("Database", "", false)
const map = new RegionMap(byId("stage"))
const losses = new LossPanel((region) => map.without(region))
const problems = new ProblemPanel()
const tables = new Tables()
const mirrors = new MirrorPanel()

/** Prevents line breaks at the hyphens in region names. */
const unbroken = (text: string): string => text.replaceAll("-", "-\u2060")

const showHeadline = ({ tone, problem, title, lead }: Headline): void => {
  setClass(byId("headline"), tone)
  setText(byId("problem"), unbroken(problem))
  setText(byId("title"), unbroken(title))
  setText(byId("lead"), lead)
  // Screen readers announce the headline when it changes, but not the figures.
  setText(byId("announcement"), `${problem} ${title} ${lead}`)
  const cluster = byId("cluster").textContent
  document.title = `${tone === "good" || tone === "planned" ? "" : "⚠ "}${cluster ? `${cluster} – ` : ""}Meridian`
}

const show = (status: ClusterStatus): void => {
  setText(byId("cluster"), status.cluster)
  showHeadline(headlineOf(status))
  setClass(document.documentElement, "current")
  const drillCommand = drillCommandOf(status)
  byId("drill").hidden = drillCommand === undefined
  setText(byId("drill-command"), drillCommand ?? "")
  const { traffic } = status
  setText(written.value, countText(traffic.recordsWrittenPerSecond))
  setText(written.unit, "records/s")
  setText(written.note, `${bytesText(traffic.bytesWrittenPerSecond)}/s`)
  written.spark!.add(traffic.recordsWrittenPerSecond)
  setText(read.value, countText(traffic.recordsReadPerSecond))
  setText(read.unit, "records/s")
  setText(read.note, `${bytesText(traffic.bytesReadPerSecond)}/s`)
  read.spark!.add(traffic.recordsReadPerSecond)
  setText(clients.value, String(status.connections))
  setText(clients.unit, "connections")
  const agents = [...status.regions, ...(status.agentGroups ?? [])].flatMap((each) => each.agents).filter(isLive).length
  setText(clients.note, `to ${plural(agents, "agent")}`)
  const { latencyMs, kind, server, survival } = status.database
  setText(database.value, latencyMs === null ? "–" : String(latencyMs))
  setText(database.unit, latencyMs === null ? "no response" : "ms")
  setText(database.note, survival ? survivalText(survival.goal) : (server ?? kind))
  map.update(status)
  losses.update(status)
  problems.update(status)
  tables.update(status)
  mirrors.update(status)
  setText(byId("source"), `Reported by ${status.answeredBy}. Every agent serves this page for the whole cluster.`)
}

const pulse = (className: string, text: string): void => {
  setClass(byId("pulse"), `pulse ${className}`)
  setText(byId("pulse"), text)
}

/** The time of the last status that was received. */
let shownAt: string | undefined

/** Replaces the headline and dims the rest, because an old status must not look current. */
const showStale = (state: string, title: string, advice: string): void => {
  const age = shownAt === undefined ? "" : ` The status below is from ${new Date(shownAt).toLocaleTimeString()}.`
  showHeadline({ tone: "unknown", problem: "", title, lead: advice + age })
  if (shownAt !== undefined) setClass(document.documentElement, "stale")
  pulse("late", state)
}

const poll = async (): Promise<void> => {
  try {
    // The page's address may contain a user name and password, which fetch rejects, so the URL is rebuilt without them.
    const url = new URL("status", location.origin + location.pathname)
    const response = await fetch(url, { signal: AbortSignal.timeout(TIMEOUT_MS), cache: "no-store" })
    if (response.status === 401) return showStale("signed out", "The token has changed.", "Reload the page to sign in.")
    const body: unknown = await response.json()
    if (!response.ok) {
      const { reasons = [] } = body as { readonly reasons?: ReadonlyArray<string> }
      return showStale("starting", "This agent is starting.", reasons.map((reason) => `${reason}.`).join(" "))
    }
    const status = body as ClusterStatus
    show(status)
    shownAt = status.time
    pulse("live", "live")
  } catch {
    showStale("reconnecting", "This agent is not responding.", "Try the status page of another agent.")
  }
}

const wait = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

const visible = (): Promise<void> =>
  new Promise((resolve) => {
    const check = (): void => {
      if (document.hidden) return
      document.removeEventListener("visibilitychange", check)
      resolve()
    }
    document.addEventListener("visibilitychange", check)
    check()
  })

const run = async (): Promise<never> => {
  while (true) {
    await visible()
    const startedMs = performance.now()
    await poll()
    await wait(Math.max(100, INTERVAL_MS - (performance.now() - startedMs)))
  }
}

void run()
