/** The panel of mirrors: the progress of each initial sync, the stage of each topic, and the plan of the selected topic. */
import { type ClusterStatus } from "#replication/status/cluster-status.ts"
import { type MirrorPlan, type Shortened, type Step, type TopicPlan } from "#replication/mirror/plan/plan-document.ts"
import {
  blockersHeading,
  CLIENT_COLUMNS,
  listText,
  movedProducerName,
  planSummaryText,
  sourceGroupText,
  sourceProducerText,
  stageText,
  STEP_WORDS,
  syncRatioOf,
  syncText
} from "#replication/mirror/plan/plan-words.ts"
import { type Tone } from "./conditions.ts"
import { byId, keepList, make, setText } from "./dom.ts"
import { inNameOrder } from "./paging.ts"
import { Table } from "./table.ts"

interface Row extends TopicPlan {
  readonly name: string
  /** The time of the plan. */
  readonly time: string
}

const STEP_TONES: Readonly<Partial<Record<Step, Tone>>> = {
  resume: "warning",
  inspect: "warning",
  verify: "warning",
  restart: "bad",
  "carry-over": "bad",
  "give-up-feed": "bad",
  promote: "good",
  none: "good"
}

export class MirrorPanel {
  #status: ClusterStatus | undefined
  #selected: string | undefined
  readonly #summaries = new Map<string, Summary>()
  readonly #details = new Map<string, { readonly element: HTMLElement; readonly value: HTMLElement }>()

  readonly #table = new Table<Row>({
    id: "mirrors",
    nameOf: ({ name }) => name,
    selection: { selected: () => this.#selected, toggle: (name) => this.#toggle(name) },
    columns: [
      { head: "topic", cell: ({ name }) => ({ text: name, className: "name", title: name }) },
      { head: "stage", cell: stageText },
      ...CLIENT_COLUMNS.map(({ head, textOf }) => ({ head, isNumber: true, isOptional: true, cell: textOf })),
      { head: "next step", cell: ({ step }) => ({ text: STEP_WORDS[step].title, className: STEP_TONES[step] ?? "" }) }
    ]
  })

  update(status: ClusterStatus): void {
    this.#status = status
    const { mirrors = [] } = status
    byId("mirrors-panel").hidden = mirrors.length === 0
    keepList(byId("mirror-summaries"), this.#summaries, mirrors, {
      keyOf: ({ name }) => name,
      make: makeSummary,
      update: updateSummary
    })
    const shown = mirrors.flatMap(({ topics, time }) =>
      topics.shown.map((each) => ({ ...each, name: each.topic, time }))
    )
    const total = mirrors.reduce((sum, { topics }) => sum + topics.total, 0)
    this.#table.update(inNameOrder({ shown, total }), status.time)
    const selected = shown.find(({ name }) => name === this.#selected)
    byId("mirror-topic").hidden = selected === undefined
    keepList(byId("mirror-topic"), this.#details, selected === undefined ? [] : detailsOf(selected), {
      keyOf: ([term]) => term,
      make: ([term]) => {
        const value = make(term === COMMAND ? "code" : "span")
        return { element: make("div", "", make("dt", "", term), make("dd", "", value)), value }
      },
      update: ({ value }, [, text]) => setText(value, text)
    })
  }

  #toggle(name: string): void {
    this.#selected = this.#selected === name ? undefined : name
    this.update(this.#status!)
    byId("mirror-topic").scrollIntoView({ block: "nearest" })
  }
}

type Summary = ReturnType<typeof makeSummary>

const makeSummary = ({ name }: MirrorPlan) => {
  const [text, bar, progress, problems] = [make("p"), make("progress"), make("span"), make("p", "problem-text")]
  bar.setAttribute("aria-label", `Initial sync of mirror ${name}`)
  const sync = make("p", "sync", bar, progress)
  return { element: make("li", "", text, sync, problems), text, sync, bar, progress, problems }
}

const updateSummary = ({ text, sync, bar, progress, problems }: Summary, plan: MirrorPlan): void => {
  setText(text, planSummaryText(plan))
  const [first, ...others] = plan.problems
  setText(problems, others.length === 0 ? (first ?? "") : `${first} (and ${others.length} more)`)
  sync.hidden = plan.sync === undefined
  if (plan.sync === undefined) return
  bar.value = syncRatioOf(plan.sync)
  setText(progress, `initial sync: ${syncText(plan.sync)}`)
}

const COMMAND = "command"

const detailsOf = (row: Row): ReadonlyArray<readonly [term: string, text: string]> => {
  const { topic, sourceTopic, sync, time, stage, blockers, step, command } = row
  const clients = <Item>(list: Shortened<Item> | null, textOf: (item: Item) => string): string =>
    list === null ? "unknown" : listText(list, textOf) || "none"
  const entries = [
    ["topic", topic === sourceTopic ? topic : `${topic} (${sourceTopic} at the source)`],
    ["initial sync", sync && syncText(sync)],
    ["producers at the source", clients(row.sourceProducers, (each) => sourceProducerText(each, time))],
    ["groups at the source", clients(row.sourceGroups, (each) => sourceGroupText(each, time))],
    ["moved producers", listText(row.movedProducers, movedProducerName)],
    ["moved groups", clients(row.movedGroups, String)],
    [blockersHeading(row), blockers.join("\n") || (stage === "promoted" ? "the topic is not fed back" : "nothing")],
    ["next step", STEP_WORDS[step].advice],
    [COMMAND, command]
  ] as const
  return entries.flatMap(([term, text]) => (text ? [[term, text] as const] : []))
}
