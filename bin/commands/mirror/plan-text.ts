/**
 * Formats the output of `meridian mirror plan` [pure]. Clients and steps are listed once with all of their topics, so the
 * output stays short for thousands of topics.
 */
import { isOwnedHere, type MirrorPlan, type Step, type TopicPlan } from "#replication/mirror/plan/plan-document.ts"
import {
  blockersHeading,
  CLIENT_COLUMNS,
  commandOf,
  listText,
  movedProducerName,
  planSummaryText,
  REPEATED_JOBS,
  shareGroupText,
  sourceGroupText,
  sourceProducerText,
  stageText,
  STEP_WORDS,
  syncText
} from "#replication/mirror/plan/plan-words.ts"
import { plural } from "#core/model/text/formatting.ts"
import { programLimits } from "../../limits.ts"
import { type Lines, linesText, listed, textTable } from "../shared/output.ts"
import { type Detail, differenceLines, schemaLines, shortened } from "./text.ts"
import { throughputParagraphs } from "./throughput-text.ts"

type Topics = ReadonlyArray<TopicPlan>

export const planText = (plan: MirrorPlan, detail: Detail): string => {
  const { name, time, sync } = plan
  const topics = plan.topics.shown
  const section = (heading: string, lines: Lines): Lines => listed(heading, shortened(lines, detail))
  const clients = (heading: string, textsOf: (topic: TopicPlan) => Lines | undefined): Lines => {
    const groups = groupByTexts(topics, (topic) => textsOf(topic) ?? [])
    return section(heading, groups.map(([text, some]) => `${text}: ${topicsText(some, detail)}`).toSorted())
  }
  const writers = topics.flatMap(({ topic, sourceProducers: all }) =>
    all?.total ? [`${topic}: ${listText(all, (each) => sourceProducerText(each, time))}`] : []
  )
  const jobs = topics.flatMap(({ topic, shareGroups: all }) =>
    all ? `${topic}: ${listText(all, shareGroupText)}` : []
  )
  const isOwned = topics.every(({ stage }) => isOwnedHere(stage))
  const steps = [...Map.groupBy(topics, ({ step }) => step)].flatMap(([step, some]) =>
    stepLines(name, step, some, detail)
  )
  return linesText(
    [planSummaryText(plan), ...(sync === undefined ? [] : [`initial sync: ${syncText(sync)}`])],
    schemaLines(plan.schemas),
    tableLines(topics, detail),
    section("producers that write to the source directly", writers),
    clients("groups that read at the source", (topic) =>
      topic.sourceGroups?.shown.map((each) => sourceGroupText(each, time))
    ),
    clients("producers that have moved", ({ movedProducers }) => movedProducers?.shown.map(movedProducerName)),
    clients("groups that have moved", ({ movedGroups }) => movedGroups?.shown.map(String)),
    section(REPEATED_JOBS, jobs),
    isOwned ? [] : differenceLines(plan.differences ?? undefined, detail),
    ...Array.from(Map.groupBy(topics, blockersHeading), ([heading, some]) =>
      section(heading, blockerLines(some, detail))
    ),
    ...(isOwned ? [] : throughputParagraphs(plan.throughput, detail)),
    section("warnings", plan.warnings ?? []),
    section("problems", plan.problems),
    listed("next steps", steps)
  )
}

const tableLines = (topics: Topics, detail: Detail): Lines => {
  if (topics.length === 0) return []
  const [heading, ...rows] = textTable(
    ["topic", "stage", ...CLIENT_COLUMNS.map(({ head }) => head), "next step"],
    topics.map((each) => [
      each.topic,
      stageText(each),
      ...CLIENT_COLUMNS.map(({ textOf }) => textOf(each)),
      STEP_WORDS[each.step].title
    ])
  )
  return [heading!, ...shortened(rows, detail)]
}

const topicsText = (topics: Topics, { verbose }: Detail): string => {
  const shown = verbose ? topics : topics.slice(0, programLimits.mirrorPlanTopicsNamed)
  return listText({ total: topics.length, shown }, ({ topic }) => topic)
}

const groupByTexts = (topics: Topics, textsOf: (topic: TopicPlan) => Lines): ReadonlyArray<[string, Topics]> => {
  const pairs = topics.flatMap((topic) => textsOf(topic).map((text) => ({ text, topic })))
  const byText = Map.groupBy(pairs, ({ text }) => text)
  return Array.from(byText, ([text, some]) => [text, some.map(({ topic }) => topic)])
}

const blockerLines = (topics: Topics, detail: Detail): Lines =>
  groupByTexts(topics, ({ blockers }) => blockers).map(([text, some]) => `${topicsText(some, detail)}: ${text}`)

/** A command never names only some of a step's topics, because the topics of an application must be promoted together. */
const stepLines = (mirror: string, step: Step, topics: Topics, detail: Detail): Lines => {
  const { advice, takesTopics } = STEP_WORDS[step]
  const isTooLong = takesTopics && !detail.verbose && topics.length > programLimits.mirrorPlanTopicsNamed
  const command = commandOf(step, mirror, isTooLong ? ["TOPIC"] : topics.map(({ topic }) => topic))
  if (command === null) return []
  const note = isTooLong ? `  # --verbose names all ${plural(topics.length, "topic")}` : ""
  return [`${topicsText(topics, detail)}: ${advice}`, `    ${command}${note}`]
}
