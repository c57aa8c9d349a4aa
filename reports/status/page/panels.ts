/** The panels beside the map: the effects of losing one more region, the current problems, and a suggested command. */
import { agoText } from "#core/model/text/formatting.ts"
import { type Overview, type RegionLoss, type StatusProblem } from "../overview/overview.ts"
import {
  clientsText,
  isDown,
  lossTone,
  pauseText,
  problemText,
  quorumText,
  sequencerText,
  strandedText,
  writesVerdict
} from "../overview/words.ts"
import { isPlanned } from "./conditions.ts"
import { type Markup, tag } from "./markup.ts"
import { isHarmless } from "./headline.ts"

/** The region whose loss the map previews. Hovering over a forecast selects its region, and a click keeps it selected. */
export interface Preview {
  readonly hovered?: string | undefined
  readonly pressed?: string | undefined
}

export const renderLoss = (loss: RegionLoss, { pressed }: Preview, change: (preview: Preview) => void): Markup => {
  const { region } = loss
  const [enter, leave] = [() => change({ hovered: region }), () => change({ hovered: undefined })]
  const { tone, verdict, details } = isDown(loss) ? outageOf(loss) : forecastOf(loss)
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
    tag("i", { class: "mark" }),
    tag("span", { class: "without-name" }, `Without ${region}`),
    tag("span", { class: "verdict" }, verdict),
    tag("span", { class: "details" }, details)
  )
  return tag("li", { key: region }, button)
}

const READS = { all: "reads continue", some: "some reads fail", none: "reads stop" } as const

interface Forecast {
  readonly tone: ReturnType<typeof lossTone> | "gone"
  readonly verdict: string
  readonly details: string
}

const forecastOf = (loss: RegionLoss): Forecast => {
  const { writes, reads } = loss
  const details =
    writes.why ??
    reads.why ??
    quorumText(loss) ??
    [clientsText(loss), sequencerText(loss)].filter(Boolean).join(", and ")
  return {
    tone: lossTone(loss),
    verdict: verdictOf(loss),
    details: [pauseText(writes), details].filter(Boolean).join("; ")
  }
}

const verdictOf = (loss: RegionLoss): string => {
  const { writes, reads } = loss
  if (isHarmless(loss)) return "writes and reads continue"
  if (writes.isByClients && reads.extent === "all") return writesVerdict(writes)
  if (reads.isUnchanged) return `${writesVerdict(writes)}, no other topic is affected`
  return `${writesVerdict(writes)}, ${reads.isByPlacement ? "some topics are affected" : READS[reads.extent]}`
}

/** The cluster may still depend on the buckets of a region whose agents are down. */
const outageOf = (loss: RegionLoss): Forecast => {
  const [verdict, stranded] = ["already down", strandedText(loss)]
  if (stranded !== undefined) return { tone: "bad", verdict, details: stranded }
  if (loss.isLost) return { tone: "gone", verdict, details: "missing copies are repaired when it is back" }
  const tone = lossTone(loss) === "bad" ? "bad" : "gone"
  return { tone, verdict, details: `its buckets still work. Without them: ${verdictOf(loss)}` }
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
 * Suggests a command on a playground. A drill is suggested only while nothing has failed. It spares the region that
 * serves the page, so that the user can watch it.
 */
export const suggestionOf = (status: Overview): { readonly advice: string; readonly command: string } | undefined => {
  const other = status.regions.find(({ agents }) => agents.every(({ name }) => name !== status.answeredBy))
  if (status.cluster !== PLAYGROUND || other === undefined) return undefined
  return status.state === "healthy"
    ? {
        advice: "Take a region down for a minute. Adjust --dir if your playground is in another directory.",
        command: `npx meridian drill --dir .meridian/playground --kill-region ${other.name}`
      }
    : { advice: "Follow the recovery in a terminal.", command: "npx meridian status --watch" }
}
