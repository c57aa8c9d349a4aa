/**
 * Decides what blocks the promotion or the rollback of a topic, and what to do next [pure].
 *
 * The rules predict the dry runs (drain.ts, ownership/rollback.ts) from what the agents have reported. Each finding names
 * the step that resolves it, and the most urgent of those steps is the next one.
 */
import { type TopicState } from "#core/log/state/log-state.ts"
import { type SourceGroup, type SourceProducer, type Stage, type Step, STEPS } from "./plan-document.ts"
import { durationText, isoTime } from "#core/model/text/formatting.ts"
import { type Difference } from "../differences/difference-document.ts"
import { blockerOf } from "../differences/difference.ts"
import { mirrorLimits } from "../limits.ts"
import { type AbandonedCopy } from "../ownership/abandoned-copies.ts"
import { type MirrorDocument } from "../document/mirror-document.ts"
import { type TopicStatus } from "../status/mirror-status.ts"
import { divergedOf, namesText } from "../mirrored-topic.ts"
import { isUnverified } from "../copy/missed-tombstones.ts"
import { hasOpenTransactions } from "../promotion/open-transactions.ts"
import { contactText } from "../status/problems.ts"
import { type FedTopicStatus } from "../reverse/feed-status.ts"

type Lines = ReadonlyArray<string>

export interface Finding {
  readonly step: Step
  /** A finding without a blocker only suggests its step. */
  readonly blocker?: string
}

export interface Situation {
  readonly document: Pick<MirrorDocument, "forward" | "reverse" | "start">
  readonly atMs: number
  readonly stage: Stage
  /** Null if unknown. */
  readonly sourceProducers: ReadonlyArray<SourceProducer> | null
  readonly sourceGroups: ReadonlyArray<SourceGroup> | null
  /** Present if the topic lacks abandoned records that the source may still have. */
  readonly abandoned: AbandonedCopy | undefined
}

export const conclude = (findings: ReadonlyArray<Finding>): { readonly blockers: Lines; readonly step: Step } => ({
  blockers: [...new Set(findings.flatMap(({ blocker }) => blocker ?? []))],
  step: STEPS.find((step) => findings.some((finding) => finding.step === step)) ?? "none"
})

const blocking = (step: Step, blockers: Lines): ReadonlyArray<Finding> => blockers.map((blocker) => ({ step, blocker }))

/** `problems` are those that the controller reports for the topic. */
export const promotionFindings = (
  situation: Situation,
  { topic, status, problems }: { readonly topic: TopicState; readonly status: TopicStatus; readonly problems: Lines }
): ReadonlyArray<Finding> => {
  // A restart deletes the intact records too, so the mirror must be able to copy them again.
  const recovers =
    situation.abandoned?.isReplaceable === true && status.lag !== undefined && situation.document.start !== "latest"
  const fix = divergedOf(topic).length > 0 || recovers ? "restart" : isUnverified(topic) ? "verify" : "inspect"
  const allProblems = [...problems, ...status.partitions.flatMap(({ trouble }) => trouble ?? [])]
  return [
    ...blocking(fix, allProblems),
    ...(allProblems.length === 0 ? lagFindings(situation, status) : []),
    ...producerFindings(situation),
    ...groupFindings(situation),
    ...(hasOpenTransactions(topic) ? blocking("stop-producers", ["a transaction is open at the source"]) : []),
    { step: situation.stage === "promoting" ? "finish-promotion" : "promote" }
  ]
}

export const differenceFindings = (differences: ReadonlyArray<Difference> | null): ReadonlyArray<Finding> => {
  if (differences === null) return blocking("wait", ["the clusters have not been compared yet"])
  const blocker = blockerOf(differences)
  return blocker === undefined ? [] : blocking("inspect", [blocker])
}

const lagFindings = ({ stage, atMs }: Situation, { lag, lastContactAtMs }: TopicStatus): ReadonlyArray<Finding> => {
  if (lag === undefined) return blocking("inspect", [`the lag is unknown: ${contactText(lastContactAtMs, atMs)}`])
  if (stage === "syncing") return blocking("wait", ["the initial sync has not finished"])
  const lagMs = lag.seconds * 1_000
  return lagMs > mirrorLimits.mirrorCatchUpMs ? blocking("wait", [`the mirror is ${durationText(lagMs)} behind`]) : []
}

const isWithin = (time: string | null, periodMs: number, atMs: number): boolean =>
  time !== null && time >= isoTime(atMs - periodMs)

const producerFindings = ({ document, stage, sourceProducers, atMs }: Situation): ReadonlyArray<Finding> => {
  if (sourceProducers === null) return stage === "syncing" ? [] : [{ step: "inspect" }]
  const active = sourceProducers.filter(({ lastWriteAt }) => isWithin(lastWriteAt, mirrorLimits.mirrorQuietMs, atMs))
  if (active.length === 0) return sourceProducers.length === 0 ? [] : [{ step: "confirm-producers" }]
  const canMove = document.forward === true && active.some(({ isTransactional }) => isTransactional !== true)
  return blocking(canMove ? "move-producers" : "stop-producers", ["it is written directly at the source"])
}

/** With `reverse`, groups may keep reading at the source after the promotion. */
const groupFindings = ({ document, sourceGroups, atMs }: Situation): ReadonlyArray<Finding> => {
  if (document.reverse === true) return []
  if (sourceGroups === null) return blocking("inspect", ["it is unknown which groups read at the source"])
  // The controller notices a commit up to one check later.
  const periodMs = mirrorLimits.mirrorQuietMs + mirrorLimits.mirrorSourceCheckMs
  const active = sourceGroups.filter((each) => each.hasMembers || isWithin(each.lastCommitAt, periodMs, atMs))
  const names = namesText(active.map(({ group }) => group))
  return active.length === 0 ? [] : blocking("move-groups", [`it is read at the source by ${names}`])
}

const UNCHECKED_SOURCE =
  "it is unknown whether the source can take the topic back (this is normal for a few seconds after a promotion)"

const FEED_FIXES = { foreign: "carry-over", diverged: "give-up-feed", refused: "inspect" } as const

const lateWriterFindings = (producers: Situation["sourceProducers"]): ReadonlyArray<Finding> => {
  if (producers === null) return [{ step: "inspect" }]
  return producers.length > 0 ? [{ step: "carry-over" }] : []
}

/** `refusals` is the result of the controller's check of the source, or undefined if there is no recent result. */
export const rollbackFindings = (
  { stage, sourceProducers, sourceGroups, abandoned }: Situation,
  { partitions }: FedTopicStatus,
  refusals: Lines | undefined
): ReadonlyArray<Finding> => [
  ...partitions.flatMap(({ stop, problem }) =>
    problem === undefined ? [] : blocking(stop === undefined ? "inspect" : FEED_FIXES[stop], [problem])
  ),
  ...blocking("inspect", refusals ?? [UNCHECKED_SOURCE]),
  ...(stage === "rolling-back" ? [{ step: "finish-rollback" } as const] : []),
  ...(partitions.some(({ stop }) => stop === "diverged") ? [] : lateWriterFindings(sourceProducers)),
  // The status describes the recovery, and `end-feed` would refuse the topic.
  ...(abandoned?.fix === "rollback" ? [{ step: "inspect" } as const] : []),
  // Ending the feed would leave these groups without new records.
  { step: sourceGroups === null ? "inspect" : sourceGroups.length > 0 ? "move-groups" : "end-feed" }
]

/** Returns the findings for a promoted topic that is not fed back. */
export const promotedFindings = (
  { stage, sourceProducers }: Situation,
  isMirrorDone: boolean
): ReadonlyArray<Finding> => {
  if (stage === "unconfirmed") return [{ step: "confirm-owner" }]
  return [...lateWriterFindings(sourceProducers), { step: isMirrorDone ? "delete" : "none" }]
}
