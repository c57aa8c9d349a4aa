/** The panels that list the current problems and the effects of losing one more region. */
import { type ClusterStatus, type RegionLoss, type StatusProblem } from "#replication/status/cluster-status.ts"
import { agoText } from "#core/model/text/formatting.ts"
import { problemText, lossTone, quorumText, sequencerText, writesVerdict } from "#regions/status/words.ts"
import { isPlanned } from "./conditions.ts"
import { byId, keepList, make, setClass, setText, setTitle } from "./dom.ts"
import { isHarmless } from "./headline.ts"
import { problemKey } from "./problem-key.ts"

interface LossRow {
  readonly element: HTMLElement
  readonly button: HTMLButtonElement
  readonly mark: HTMLElement
  readonly verdict: HTMLElement
  readonly details: HTMLElement
}

/** Hovering over a row previews the loss of its region on the map. A click pins the preview. */
export class LossPanel {
  readonly #list = byId("losses")
  readonly #rows = new Map<string, LossRow>()
  readonly #show: (region: string | undefined) => void
  #pinned: string | undefined

  constructor(show: (region: string | undefined) => void) {
    this.#show = show
  }

  update({ ifRegionLost }: ClusterStatus): void {
    keepList(this.#list, this.#rows, ifRegionLost, {
      keyOf: ({ region }) => region,
      make: ({ region }) => this.#make(region),
      update: updateLoss
    })
  }

  #make(region: string): LossRow {
    const [mark, verdict, details] = [make("i", "mark"), make("span", "verdict"), make("span", "details")]
    const button = make("button", "loss", mark, make("span", "without-name", `Without ${region}`), verdict, details)
    button.type = "button"
    button.setAttribute("aria-pressed", "false")
    const preview = (): void => this.#show(region)
    const end = (): void => this.#show(this.#pinned)
    button.addEventListener("pointerenter", preview)
    button.addEventListener("pointerleave", end)
    button.addEventListener("focus", preview)
    button.addEventListener("blur", end)
    button.addEventListener("click", () => {
      this.#pinned = this.#pinned === region ? undefined : region
      for (const [name, row] of this.#rows) row.button.setAttribute("aria-pressed", String(name === this.#pinned))
      this.#show(this.#pinned)
    })
    return { element: make("li", "", button), button, mark, verdict, details }
  }
}

const updateLoss = ({ button, verdict, details }: LossRow, loss: RegionLoss): void => {
  const isSafe = isHarmless(loss)
  setClass(button, `loss ${loss.isLost ? "gone" : lossTone(loss)}`)
  if (loss.isLost) {
    setText(verdict, "already down")
    return setText(details, "missing copies are repaired when it is back")
  }
  const { writes, reads } = loss
  const readsVerdict = reads.isByPlacement
    ? "some topics are affected"
    : { all: "reads continue", some: "some reads fail", none: "reads stop" }[reads.extent]
  setText(verdict, isSafe ? "writes and reads continue" : `${writesVerdict(writes)}, ${readsVerdict}`)
  // The details take one line, so that the rows keep their height.
  setText(details, writes.why ?? reads.why ?? quorumText(loss) ?? sequencerText(loss))
  setTitle(details, details.textContent)
}

interface ProblemRow {
  readonly element: HTMLElement
  readonly text: HTMLElement
  readonly since: HTMLElement
  readonly why: HTMLElement
  readonly details: HTMLElement
}

export class ProblemPanel {
  readonly #list = byId("problems")
  readonly #count = byId("problems-count")
  readonly #rows = new Map<string, ProblemRow>()

  update(status: ClusterStatus): void {
    const { problems, time } = status
    setText(this.#count, problems.length === 0 ? "" : String(problems.length))
    setClass(this.#list, problems.length === 0 ? "problems none" : "problems")
    const shown: ReadonlyArray<StatusProblem> = problems.length === 0 ? [NO_PROBLEM] : problems
    keepList(this.#list, this.#rows, shown, {
      keyOf: problemKey,
      make: () => {
        const [text, since, why] = [make("span", "problem-text"), make("span", "since"), make("summary")]
        // A cause can be a long error message. It takes one line until the user expands it.
        const details = make("details", "why", why)
        return { element: make("li", "", text, since, details), text, since, why, details }
      },
      update: (row, problem) => {
        setClass(row.element, isPlanned(problem, status) ? "planned" : "")
        setText(row.text, problemText(problem))
        setText(row.since, problem.since === null ? "" : agoText(problem.since, time))
        setText(row.why, problem.why ?? "")
        row.details.hidden = problem.why === null
      }
    })
  }
}

const NO_PROBLEM: StatusProblem = { kind: "note", name: "", text: "No problems are reported.", why: null, since: null }
