/** The panels beside the map: the effects of losing one more region, the current problems, and the suggested drill. */
import { agoText } from "#core/model/text/formatting.ts"
import { type Overview, type RegionLoss, type StatusProblem } from "#regions/status/overview.ts"
import { lossTone, problemText, quorumText, sequencerText, writesVerdict } from "#regions/status/words.ts"
import { isPlanned } from "./conditions.ts"
import { type Markup, tag } from "./dom.ts"
import { isHarmless } from "./headline.ts"

/** The region whose loss the map previews. Hovering over a forecast selects its region, and a click keeps it selected. */
export interface Preview {
  readonly hovered?: string | undefined
  readonly pressed?: string | undefined
}

export const renderLoss = (loss: RegionLoss, { pressed }: Preview, change: (preview: Preview) => void): Markup => {
  const { region, isLost } = loss
  const [enter, leave] = [() => change({ hovered: region }), () => change({ hovered: undefined })]
  const [verdict, details] = isLost ? ["already down", "missing copies are repaired when it is back"] : forecastOf(loss)
  const button = tag(
    "button",
    {
      class: `loss ${isLost ? "gone" : lossTone(loss)}`,
      "aria-pressed": String(pressed === region),
      onpointerenter: enter,
      onpointerleave: leave,
      onfocus: enter,
      onblur: leave,
      onclick: () => change({ pressed: pressed === region ? undefined : region, hovered: undefined })
    },
    tag("i", { class: "mark" }),
    tag("span", { class: "without-name" }, `Without ${region}`),
    tag("span", { class: "verdict" }, verdict),
    tag("span", { class: "details" }, details)
  )
  return tag("li", { key: region }, button)
}

const READS = { all: "reads continue", some: "some reads fail", none: "reads stop" } as const

const forecastOf = (loss: RegionLoss): readonly [verdict: string, details: string] => {
  const { writes, reads } = loss
  const readsVerdict = reads.isByPlacement ? "some topics are affected" : READS[reads.extent]
  return [
    isHarmless(loss) ? "writes and reads continue" : `${writesVerdict(writes)}, ${readsVerdict}`,
    writes.why ?? reads.why ?? quorumText(loss) ?? sequencerText(loss)
  ]
}

export const renderProblems = (status: Overview): ReadonlyArray<Markup> => {
  if (status.problems.length === 0) return [tag("li", { class: "unknown" }, "No problems are reported.")]
  return status.problems.map((problem) =>
    tag(
      "li",
      { key: problemKey(problem) },
      tag("span", { class: isPlanned(problem, status) ? "planned" : "bad" }, problemText(problem)),
      problem.since !== null && tag("span", { class: "since" }, agoText(problem.since, status.time)),
      // A cause can be a long error message. It takes one line until the user expands it.
      problem.why !== null && tag("details", { class: "why" }, tag("summary", {}, problem.why))
    )
  )
}

/** The text of a problem about missing copies contains a changing count, which must not close its expanded cause. */
const problemKey = ({ kind, name, text }: StatusProblem): string => `${kind} ${name} ${kind === "copies" ? "" : text}`

/** The cluster name in the topology that `meridian playground` generates. */
const PLAYGROUND = "playground"

/**
 * Returns a command that takes a region of a playground down, unless something has already failed. The command spares
 * the region that serves the page, so that the user can watch the drill.
 */
export const drillCommandOf = ({ cluster, state, regions, answeredBy }: Overview): string | undefined => {
  if (cluster !== PLAYGROUND || state !== "healthy") return undefined
  const other = regions.find(({ agents }) => agents.every(({ name }) => name !== answeredBy))
  return other === undefined ? undefined : `npx meridian drill --dir .meridian/playground --kill-region ${other.name}`
}
