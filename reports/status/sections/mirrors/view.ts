/** The plans of the mirrors: the progress of each initial sync, and the stage and next step of each topic [pure]. */
import { type Shortened } from "#core/model/collections/shortened.ts"
import { type MirrorPlan, type Step, type TopicPlan } from "#replication/mirror/plan/plan-document.ts"
import {
  blockersHeading,
  CLIENT_COLUMNS,
  listText,
  movedProducerName,
  planSummaryText,
  REPEATED_JOBS,
  shareGroupText,
  sourceGroupText,
  sourceProducerText,
  stageText,
  STEP_WORDS,
  syncRatioOf,
  syncText
} from "#replication/mirror/plan/plan-words.ts"
import { type Column, type Tone } from "../../cell.ts"
import { type Block, facts, note, onPage, type SectionView, sortedBy, table } from "../../view.ts"

export interface MirrorsFields {
  /** The plan of each mirror, which may be a few seconds old. */
  readonly mirrors: ReadonlyArray<MirrorPlan>
}

/** In a terminal, `meridian mirror plan` shows the same information. */
export const section: SectionView<MirrorsFields> = {
  title: "Mirrored topics",
  position: 50,
  isWide: true,
  view: ({ mirrors }) => {
    const shown = mirrors.flatMap(({ topics, time }) => topics.shown.map((each): Row => ({ ...each, time })))
    const total = mirrors.reduce((sum, { topics }) => sum + topics.total, 0)
    const topics = table(sortedBy({ shown, total }, topicOf), { nameOf: topicOf, columns: COLUMNS, details: detailsOf })
    return [...mirrors.flatMap(summaryOf), topics].map(onPage)
  }
}

interface Row extends TopicPlan {
  /** The time of the plan. */
  readonly time: string
}

const topicOf = ({ topic }: Row): string => topic

const summaryOf = (plan: MirrorPlan): ReadonlyArray<Block> => {
  const { sync, problems } = plan
  const more = problems.length > 1 ? ` (and ${problems.length - 1} more)` : ""
  const summary = note(
    undefined,
    planSummaryText(plan),
    ...problems.slice(0, 1).map((text) => ({ text: text + more, tone: "bad" as const }))
  )
  if (sync === undefined) return [summary]
  return [summary, { kind: "progress", text: `initial sync: ${syncText(sync)}`, ratio: syncRatioOf(sync) }]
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

const COLUMNS: ReadonlyArray<Column<Row>> = [
  { head: "topic", kind: "name", cell: topicOf },
  { head: "stage", cell: stageText },
  ...CLIENT_COLUMNS.map(({ head, textOf }): Column<Row> => ({ head, kind: "number", isOptional: true, cell: textOf })),
  { head: "next step", cell: ({ step }) => ({ text: STEP_WORDS[step].title, tone: STEP_TONES[step] }) }
]

const detailsOf = (row: Row): ReadonlyArray<Block> => {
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
    [REPEATED_JOBS, row.shareGroups && listText(row.shareGroups, shareGroupText)],
    [blockersHeading(row), blockers.join("\n") || (stage === "promoted" ? "the topic is not fed back" : "nothing")],
    ["next step", STEP_WORDS[step].advice],
    ["command", command && { text: command, tone: "command" as const }]
  ] as const
  const known = entries.flatMap(([term, value]) => (value ? [[term, value] as const] : []))
  return [facts(undefined, known)]
}
