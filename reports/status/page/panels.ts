/** The panels beside the map: the current problems, the effects of losing a region, and a suggested drill. */
import { agoText } from "#core/model/text/formatting.ts"
import { forecastOf } from "../overview/forecast-words.ts"
import { type Overview, type RegionLoss, type StatusProblem } from "../overview/overview.ts"
import { type Remedy } from "../overview/remedies.ts"
import { type Notice } from "../view.ts"
import { capitalized, problemText } from "../overview/words.ts"
import { renderAdvice } from "./advice.ts"
import { isPlanned } from "./conditions.ts"
import { type Markup, tag } from "./markup.ts"

/** The region whose loss the map previews. Hovering over a forecast selects its region, and a click keeps it selected. */
export interface Preview {
  readonly hovered?: string | undefined
  readonly pressed?: string | undefined
}

export const renderLoss = (loss: RegionLoss, { pressed }: Preview, change: (preview: Preview) => void): Markup => {
  const { region } = loss
  const [enter, leave] = [() => change({ hovered: region }), () => change({ hovered: undefined })]
  const { tone, clauses } = forecastOf(loss)
  // If only reads would suffer, their clause is the one to highlight.
  const first = !loss.isDown && loss.writes.goOn && loss.reads.extent !== "all" ? 1 : 0
  const [verdict = "", ...cause] = clauses[first]!.split(/(?<=^[a-z ]+): /)
  const button = tag(
    "button",
    {
      class: `loss ${tone}`,
      "aria-pressed": String(pressed === region),
      onpointerenter: enter,
      onpointerleave: leave,
      onfocus: enter,
      onblur: leave,
      onclick: () => change({ pressed: pressed === region ? undefined : region, hovered: undefined })
    },
    tag("b", {}, loss.isDown ? region : `Without ${region}`),
    tag("span", { class: "verdict" }, verdict),
    tag("span", { class: "details" }, [...cause, ...clauses.toSpliced(first, 1)].join("; "))
  )
  return tag("li", { key: region }, button)
}

export const renderProblems = (status: Overview, notices: ReadonlyArray<Notice> = []): ReadonlyArray<Markup> => {
  const problems = status.problems.map((problem) =>
    tag(
      "li",
      { key: problemKey(problem) },
      tag("span", { class: isPlanned(problem, status) ? "planned" : "bad" }, capitalized(problemText(problem))),
      problem.since !== null && tag("span", { class: "since" }, agoText(problem.since, status.time)),
      // A cause can be a long error message. It takes one line until the user expands it.
      problem.why !== null && tag("details", { class: "why" }, tag("summary", {}, problem.why)),
      renderRemedy(problem)
    )
  )
  const noticed = notices.map((notice) =>
    tag("li", { key: notice.text }, tag("span", { class: "warning" }, capitalized(notice.text)), renderRemedy(notice))
  )
  const all = [...problems, ...noticed]
  return all.length > 0 ? all : [tag("li", { class: "unknown" }, "No problems are reported.")]
}

const renderRemedy = ({ advice, runbook }: Remedy): Markup =>
  tag("p", { class: "advice" }, ...renderAdvice(advice), " ", tag("a", { href: runbook }, "Runbook"))

/** The text of a problem about missing copies contains a changing count, which must not close its expanded cause. */
const problemKey = ({ kind, name, text }: StatusProblem): string => `${kind} ${name} ${kind === "copies" ? "" : text}`

/** The cluster name in the topology that `meridian playground` generates. */
const PLAYGROUND = "playground"

/** Suggests a drill on a healthy playground. It spares the region that serves the page, so that the user can watch it. */
export const suggestionOf = (status: Overview): ReadonlyArray<Markup> => {
  const other = status.regions.find(({ agents }) => agents.every(({ name }) => name !== status.answeredBy))
  if (status.cluster !== PLAYGROUND || status.state !== "healthy" || other === undefined) return []
  return [
    tag("p", {}, "Take a region down for a minute. Adjust --dir if your playground is in another directory."),
    tag("code", { class: "command" }, `npx meridian drill --dir .meridian/playground --kill-region ${other.name}`)
  ]
}
