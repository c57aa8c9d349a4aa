/** Formats the plan of a mirror for the terminal and the status page [pure]. */
import { type Shortened } from "#core/model/collections/shortened.ts"
import {
  isOwnedHere,
  type MirrorPlan,
  type MovedProducer,
  type ShareGroupPlan,
  type SourceGroup,
  type SourceProducer,
  STAGES,
  type Step,
  type SyncProgress,
  type TopicPlan
} from "./plan-document.ts"
import { agoText, countText, durationText, firstItemsText, plural } from "#core/model/text/formatting.ts"

interface StepWords {
  /** A few words for a table cell. */
  readonly title: string
  /** What to do before running the command, or what the command does. */
  readonly advice: string
  readonly subcommand?: string
  /** Whether the subcommand accepts `--topic`. */
  readonly takesTopics?: true
}

const forTopics = (title: string, subcommand: string, advice: string): StepWords => ({
  title,
  advice,
  subcommand,
  takesTopics: true
})

export const STEP_WORDS: Readonly<Record<Step, StepWords>> = {
  resume: { title: "resume", subcommand: "resume", advice: "resume the mirror" },
  "confirm-owner": forTopics(
    "confirm the owner",
    "confirm-owner",
    "find out whether the last change was a promotion or a rollback, and add `--owner meridian` or `--owner source`"
  ),
  inspect: { title: "see the status", subcommand: "status", advice: "fix what blocks it, or see the status" },
  restart: forTopics("restart", "restart", "discard the mirror topic, and copy it again"),
  verify: forTopics("verify", "verify", "check whether deleted keys still have a value here"),
  "carry-over": forTopics("carry over", "carry-over", "move the late producers here, then carry their records over"),
  "give-up-feed": forTopics("end the feed", "end-feed", "there is no way back, so end the reverse feed"),
  "finish-rollback": forTopics("finish the rollback", "rollback", "if no rollback is running, repeat it"),
  "finish-promotion": forTopics("finish the promotion", "promote", "if no promotion is running, repeat it"),
  wait: { title: "wait", subcommand: "status", advice: "wait until the mirror has caught up" },
  "move-producers": forTopics("move producers", "plan", "move the producers to this cluster, then check again"),
  "move-groups": forTopics("move groups", "plan", "move the groups to this cluster, then check again"),
  "stop-producers": forTopics(
    "stop producers, promote",
    "promote",
    "stop the producers at the source, promote all of their topics together, then start them here"
  ),
  "confirm-producers": forTopics(
    "check producers, promote",
    "promote",
    "make sure that the recent producers have left the source, then promote"
  ),
  promote: forTopics("promote", "promote", "nothing blocks the promotion"),
  "end-feed": forTopics("end the feed", "end-feed", "when you no longer need the way back, end the reverse feed"),
  delete: { title: "delete the mirror", subcommand: "delete", advice: "all topics are promoted, so delete the mirror" },
  none: { title: "done", advice: "nothing remains to be done" }
}

/** Returns the command of a step for these topics. Names of mirrors and topics need no quotes in a shell. */
export const commandOf = (step: Step, mirror: string, topics: ReadonlyArray<string>): string | null => {
  const { subcommand, takesTopics } = STEP_WORDS[step]
  if (subcommand === undefined) return null
  const flags = takesTopics ? topics.map((topic) => ` --topic${topic.startsWith("-") ? "=" : " "}${topic}`) : []
  return `meridian mirror ${subcommand} ${mirror}${flags.join("")}`
}

/** Returns the copied part, from 0 to 1. */
export const syncRatioOf = ({ copiedRecords, totalRecords }: SyncProgress): number =>
  copiedRecords / Math.max(1, totalRecords)

/** The percentage is rounded down, so that an unfinished sync never shows 100 %. */
const syncPercentText = (sync: SyncProgress): string => `${Math.floor(syncRatioOf(sync) * 100)} %`

export const syncText = (sync: SyncProgress): string => {
  const { copiedRecords, totalRecords, secondsLeft } = sync
  const left = secondsLeft === null ? "time left unknown" : `${durationText(secondsLeft * 1_000)} left`
  const [atMost, atLeast] = sync.isTotalLowerBound ? ["at most ", "at least "] : ["", ""]
  return `${atMost}${syncPercentText(sync)}, ${countText(copiedRecords)} of ${atLeast}${countText(totalRecords)} records, ${left}`
}

export const stageText = ({ stage, sync }: Pick<TopicPlan, "stage" | "sync">): string =>
  stage.replace("-", " ") + (sync === undefined ? "" : ` ${syncPercentText(sync)}`)

export const planSummaryText = ({ name, isPaused, stages, topics }: MirrorPlan): string => {
  const counts = STAGES.flatMap((stage) => (stages[stage] ? [`${stages[stage]} ${stageText({ stage })}`] : []))
  const parts = [`mirror ${name}${isPaused ? " (paused)" : ""}`, plural(topics.total, "topic"), counts.join(", ")]
  return parts.filter((part) => part !== "").join(": ")
}

const totalText = (list: Shortened<unknown> | null): string => (list === null ? "unknown" : String(list.total))

/** The columns that count a topic's clients. */
export const CLIENT_COLUMNS: ReadonlyArray<{ readonly head: string; readonly textOf: (plan: TopicPlan) => string }> = [
  { head: "producers: at source", textOf: ({ sourceProducers }) => totalText(sourceProducers) },
  { head: "moved", textOf: ({ stage, movedProducers }) => (isOwnedHere(stage) ? "-" : totalText(movedProducers)) },
  { head: "groups: at source", textOf: ({ sourceGroups }) => totalText(sourceGroups) },
  { head: "moved", textOf: ({ movedGroups }) => totalText(movedGroups) }
]

export const blockersHeading = ({ stage }: Pick<TopicPlan, "stage">): string =>
  `what blocks the ${isOwnedHere(stage) ? "rollback" : "promotion"}`

export const listText = <Item>({ total, shown }: Shortened<Item>, textOf: (item: Item) => string): string =>
  firstItemsText(shown.map(textOf), total)

export const sourceProducerText = (
  { producerId, isTransactional, lastWriteAt }: SourceProducer,
  now: string
): string => {
  if (producerId === null) return "a late producer"
  const name = producerId < 0 ? "a producer without an id" : `producer id ${producerId}`
  const when = lastWriteAt === null ? "after the promotion" : `${agoText(lastWriteAt, now)} ago`
  return `${name} (${isTransactional === true ? "transactional, " : ""}${when})`
}

export const sourceGroupText = ({ group, hasMembers, lastCommitAt }: SourceGroup, now: string): string =>
  hasMembers || lastCommitAt === null ? group : `${group} (no members, committed ${agoText(lastCommitAt, now)} ago)`

export const REPEATED_JOBS = "jobs that a share group gets again if it moves now"

const repeatedText = (count: number | null): string =>
  count === null ? "an unknown number" : count === 0 ? "none" : `up to ${countText(count)}`

export const shareGroupText = ({ group, repeatedHere, repeatedAtSource }: ShareGroupPlan): string =>
  `${group} (${repeatedText(repeatedHere)} here, ${repeatedText(repeatedAtSource)} at the source)`

export const movedProducerName = ({ clientId, principal }: MovedProducer): string =>
  (clientId === "" ? "a client without an id" : clientId) + (principal === undefined ? "" : ` of ${principal}`)
