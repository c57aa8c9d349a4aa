/**
 * Builds the plan of a mirror from the log state and the agents' reports [pure]. It has the same inputs as the status
 * (mirror-status.ts), so it needs no request to the source.
 */
import { copiedAtSeqOf } from "#core/model/copied-offset.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { type Shortened } from "#core/model/collections/shortened.ts"
import { type LogState, type TopicState } from "#core/log/state/log-state.ts"
import { reservationsOf } from "#core/log/features/ownership/reserved-names.ts"
import {
  holdOf,
  isHeldForPromotion,
  isMirrored,
  termOf,
  unconfirmedMirrorOf
} from "#core/log/features/ownership/topic-ownership.ts"
import {
  type MirrorPlan,
  type MovedProducer,
  type SourceGroup,
  type SourceProducer,
  type Stage,
  STEPS,
  type SyncProgress,
  type TopicPlan
} from "./plan-document.ts"
import { commandOf } from "./plan-words.ts"
import { isoTime } from "#core/model/text/formatting.ts"
import { concerning } from "../differences/difference.ts"
import { mirrorLimits } from "../limits.ts"
import { type CollectedReports } from "../status/collected-reports.ts"
import { type ActiveGroup, type DirectProducer, type ForwardedWriter } from "../status/mirror-report.ts"
import { buildStatus, type TopicStatus } from "../status/mirror-status.ts"
import { type Mirror, topicsOfMirror } from "../mirrors-in-log.ts"
import { claimsOn } from "../ownership/name-claims.ts"
import { recordRefusals } from "../ownership/promotion-records.ts"
import { unconfirmedTopicsOf } from "../ownership/confirm-owner.ts"
import { groupProblemsOf } from "../status/problems.ts"
import { type PromotedTopic, promotedOf } from "../promotion/promoted-topics.ts"
import { type FedTopicStatus } from "../reverse/feed-status.ts"
import { isIncluded, isSelected, namesBeforeRenaming } from "../document/topic-patterns.ts"
import {
  conclude,
  differenceFindings,
  type Finding,
  promotedFindings,
  promotionFindings,
  rollbackFindings,
  type Situation
} from "./next-step.ts"
import { findSwitched } from "../forward/switched-producers.ts"
import { withoutSwitched } from "./direct-producers.ts"
import { namesText } from "../mirrored-topic.ts"

export interface PlanOptions {
  /** Topic patterns. An empty list selects all topics of the mirror. */
  readonly patterns: ReadonlyArray<string>
  readonly topicsMax: number
  /** The maximum length of each of a topic's lists of clients. */
  readonly clientsMax: number
  readonly showsPrincipals: boolean
}

export const buildPlan = (mirror: Mirror, input: CollectedReports, options: PlanOptions): MirrorPlan => {
  const facts = gatherFacts(mirror, input, options)
  const { name, isPaused, topics, fedBack, warnings = [] } = facts.status
  const isChosen = ({ topic }: { readonly topic: string }): boolean => isSelected(options.patterns, topic)
  const fed = new Set(fedBack.map(({ topic }) => topic))
  const mirrored = new Set(topics.map(({ topic }) => topic))
  const promoted = [...facts.promoted.values()].filter(
    ({ topic }) => !fed.has(topic) && !mirrored.has(topic) && input.state.topicByName(topic) !== undefined
  )
  const unconfirmed = unconfirmedTopicsOf(input.state, name)
  // A recovery of 0.4.0 holds a topic that the mirror created after the backup, without a note of a promotion.
  const noted = new Set(promoted.map(({ topic }) => topic))
  const unnoted = unconfirmed.flatMap(({ name: topic }) => {
    if (noted.has(topic)) return []
    const { topics: patterns } = mirror.document
    const sourceTopic = namesBeforeRenaming(patterns.rename, topic).findLast((each) => isIncluded(patterns, each))
    return [{ topic, sourceTopic: sourceTopic ?? topic }]
  })
  const hasTopics = fed.size + mirrored.size + unconfirmed.length > 0
  const awaited = hasTopics ? [] : awaitedTopicProblemsOf(facts)
  const isMirrorDone = !hasTopics && awaited.length === 0
  const plans = [
    ...topics.filter(isChosen).map((each) => planMirrored(facts, each)),
    ...fedBack.filter(isChosen).map((each) => planFedBack(facts, each)),
    ...[...promoted, ...unnoted].filter(isChosen).map((each) => planPromoted(facts, each, isMirrorDone))
  ].toSorted(
    (left, right) => STEPS.indexOf(left.step) - STEPS.indexOf(right.step) || (left.topic < right.topic ? -1 : 1)
  )
  const sync = syncOf(facts, topics.filter(isChosen))
  const byStage = Map.groupBy(plans, (each) => each.stage)
  return {
    name,
    isPaused,
    time: isoTime(input.atMs),
    stages: Object.fromEntries(Array.from(byStage, ([stage, some]) => [stage, some.length])),
    ...(sync && { sync }),
    ...(facts.status.schemas && { schemas: facts.status.schemas }),
    problems: [...mirrorProblemsOf(facts, mirrored), ...awaited],
    ...(warnings.length > 0 && { warnings }),
    ...(options.showsPrincipals && { differences: differencesOf(facts, topics.filter(isChosen)) }),
    topics: shortenedTo(plans, options.topicsMax)
  }
}

type Facts = ReturnType<typeof gatherFacts>

/** Indexes the reports by topic, and drops the observations that are too old to describe the source. */
const gatherFacts = (mirror: Mirror, input: CollectedReports, options: PlanOptions) => {
  const reports = mirror.isPaused ? [] : [...input.reports.values()]
  const observed = reports.find(({ control }) => control !== undefined)?.control?.observed
  const ifFresh = <A extends { readonly atMs: number }>(observation: A | undefined): A | undefined =>
    input.atMs - (observation?.atMs ?? -Infinity) <= mirrorLimits.mirrorObservedKnownMs ? observation : undefined
  const activeGroups = ifFresh(observed?.groups)?.active
  const status = buildStatus(mirror, input, mirror.isPaused ? new Map() : input.reports)
  const byTopic = <A extends { readonly topic: string }>(items: ReadonlyArray<A>) =>
    Map.groupBy(items, (each) => each.topic)
  return {
    ...input,
    document: mirror.document,
    isPaused: mirror.isPaused,
    options,
    status,
    partitions: byTopic(reports.flatMap(({ partitions }) => partitions)),
    writers: byTopic([...input.reports.values()].flatMap(({ forwarded }) => forwarded?.writers ?? [])),
    isSwitched: findSwitched(input.reports),
    promoted: promotedOf(input.state, mirror.document.name),
    abandoned: byTopic(status.abandonedCopies ?? []),
    readers: readersByTopic(input.state),
    activeGroups: activeGroups && new Map(activeGroups.map((each) => [each.group, each])),
    shareReaders: byTopic(ifFresh(observed?.shares)?.readers ?? []),
    wayBack: byTopic(ifFresh(observed?.wayBack)?.topics ?? []),
    lateWrites: ifFresh(observed?.lateWrites) && byTopic(status.lateWrites),
    problemsByTopic: Map.groupBy(status.troubles, (line) => TOPIC_PREFIX.exec(line)?.[1])
  }
}

const differencesOf = ({ status: { differences } }: Facts, topics: ReadonlyArray<TopicStatus>) =>
  topics.length === 0 ? [] : differences ? concerning(differences, topics) : null

/** The controller starts the problems of a topic with these words. */
const TOPIC_PREFIX = /^topic (\S+): /

const mirrorProblemsOf = ({ state, document, status, problemsByTopic }: Facts, mirrored: ReadonlySet<string>) => {
  const topics = topicsOfMirror(state, document.name)
  return [
    ...[...problemsByTopic].flatMap(([topic, lines]) => (topic !== undefined && mirrored.has(topic) ? [] : lines)),
    ...groupProblemsOf(status),
    ...recordRefusals(state, document, topics)
  ].slice(0, mirrorLimits.mirrorProblemsShown)
}

/** During a restart, a mirror topic is only a reserved name. The mirror may recreate it under another name. */
const awaitedTopicProblemsOf = ({ state, document, promoted }: Facts): ReadonlyArray<string> => {
  const awaited = reservationsOf(state, document.name).filter(({ name, sourceTopic }) =>
    sourceTopic === undefined
      ? claimsOn(state, name).some((claim) => claim.document.name === document.name)
      : isIncluded(document.topics, sourceTopic) && !promoted.has(sourceTopic)
  )
  if (awaited.length === 0) return []
  const names = namesText(awaited.map(({ name, sourceTopic = name }) => sourceTopic))
  return [`the mirror has yet to copy ${names}: if the source no longer has a topic, add it to topics.exclude`]
}

const isSyncing = ({ partitions }: Facts, { topic, lag }: TopicStatus): boolean =>
  lag !== undefined && partitions.get(topic)!.some(({ backlog = 0 }) => backlog > 0)

/** Returns the progress of the topics together, or undefined if none of them is syncing. */
const syncOf = (facts: Facts, topics: ReadonlyArray<TopicStatus>): SyncProgress | undefined => {
  const syncing = topics.filter((topic) => isSyncing(facts, topic))
  if (syncing.length === 0) return undefined
  const partitions = topics.flatMap(({ topic }) => facts.partitions.get(topic) ?? [])
  const copiedRecords = partitions.reduce((sum, { copied = 0 }) => sum + copied, 0)
  const lagRecords = partitions.reduce((sum, { lag }) => sum + (lag?.records ?? 0), 0)
  const seconds = syncing.reduce((most, { secondsLeft = Infinity }) => Math.max(most, secondsLeft), 0)
  const progress = { copiedRecords, totalRecords: copiedRecords + lagRecords }
  if (topics.some(({ lag }) => lag === undefined)) return { ...progress, secondsLeft: null, isTotalLowerBound: true }
  return { ...progress, secondsLeft: seconds === Infinity ? null : seconds }
}

const stageOfMirrored = (facts: Facts, topic: TopicState, status: TopicStatus): Stage => {
  if (status.isBeingPromoted || isHeldForPromotion(topic)) return "promoting"
  if (termOf(topic) > 0) return "rolled-back"
  if (isSyncing(facts, status)) return "syncing"
  return facts.document.forward === true ? "forwarded" : "mirrored"
}

const planMirrored = (facts: Facts, status: TopicStatus): TopicPlan => {
  const topic = facts.state.topicByName(status.topic)!
  const stage = stageOfMirrored(facts, topic, status)
  const partitions = facts.partitions.get(topic.name) ?? []
  // The mirror finds producers in the records that it copies, so it must have reached the newest records.
  const areProducersKnown =
    status.lag !== undefined && partitions.every(({ direct, backlog }) => direct !== undefined && backlog === 0)
  const producers = areProducersKnown ? withoutSwitched(partitions, status.sourceTopic, facts.isSwitched) : undefined
  const problems = facts.problemsByTopic.get(topic.name)?.map((line) => line.replace(TOPIC_PREFIX, "")) ?? []
  if (facts.status.schemas && facts.status.schemas.state !== "synced")
    problems.push("the schemas are not known to be copied")
  const ofDifferences = differenceFindings(differencesOf(facts, [status]))
  const plan = planTopic(facts, {
    topic,
    sourceTopic: status.sourceTopic,
    stage,
    sourceProducers: producers === undefined ? null : sourceProducersOf(producers),
    movedProducers: movedProducersOf(facts.writers.get(topic.name) ?? [], facts.options),
    findingsOf: (situation) => [...promotionFindings(situation, { topic, status, problems }), ...ofDifferences]
  })
  return stage === "syncing" ? { ...plan, sync: syncOf(facts, [status])! } : plan
}

const lateProducer = (producerId: number | null): SourceProducer => ({
  producerId,
  isTransactional: null,
  lastWriteAt: null
})

/** Returns the late writers of the partitions that no feed watches, or null if they are unknown. */
const lateProducersOf = ({ lateWrites }: Facts, sourceTopic: string): ReadonlyArray<SourceProducer> | null => {
  if (lateWrites === undefined) return null
  const late = lateWrites.get(sourceTopic) ?? []
  const producerIds = late.flatMap<number | null>((each) => (each.producerIds.length === 0 ? [null] : each.producerIds))
  return Array.from(new Set(producerIds), lateProducer)
}

const planFedBack = (facts: Facts, status: FedTopicStatus): TopicPlan => {
  const topic = facts.state.topicByName(status.topic)!
  const refusals = facts.wayBack.get(topic.name)?.[0]!.refusals
  const hasLateRecords = status.partitions.some(({ foreign }) => foreign.length > 0)
  // The source may have more partitions than this cluster feeds.
  const unfed = lateProducersOf(facts, status.sourceTopic)
  const late = [...(hasLateRecords ? [lateProducer(null)] : []), ...(unfed ?? [])]
  const isWatched =
    unfed !== null &&
    refusals !== undefined &&
    status.partitions.every(({ agent, problem }) => agent !== undefined && problem === undefined)
  return planTopic(facts, {
    topic,
    sourceTopic: status.sourceTopic,
    stage: holdOf(topic) === undefined ? "fed-back" : "rolling-back",
    sourceProducers: late.length > 0 || isWatched ? late : null,
    findingsOf: (situation) => rollbackFindings(situation, status, refusals)
  })
}

const planPromoted = (
  facts: Facts,
  { topic, sourceTopic }: Pick<PromotedTopic, "topic" | "sourceTopic">,
  isMirrorDone: boolean
): TopicPlan => {
  const state = facts.state.topicByName(topic)!
  const isWatched = facts.promoted.has(sourceTopic)
  return planTopic(facts, {
    topic: state,
    sourceTopic,
    stage: unconfirmedMirrorOf(state) === undefined ? "promoted" : "unconfirmed",
    sourceProducers: isWatched ? lateProducersOf(facts, sourceTopic) : null,
    findingsOf: (situation) => [
      ...promotedFindings(situation, isMirrorDone),
      // The migration is not complete while the source has a topic that the mirror cannot copy.
      ...(isMirrorDone && facts.status.troubles.length > 0 ? [{ step: "inspect" } as const] : []),
      // Deleting the mirror would interrupt the last pass of the schemas.
      ...(isMirrorDone && (facts.status.schemas?.state ?? "ended") !== "ended" ? [{ step: "wait" } as const] : [])
    ]
  })
}

interface TopicFacts extends Pick<Situation, "stage" | "sourceProducers"> {
  readonly topic: TopicState
  readonly sourceTopic: string
  readonly movedProducers?: ReadonlyArray<MovedProducer>
  readonly findingsOf: (situation: Situation) => ReadonlyArray<Finding>
}

const PAUSED: Finding = { step: "resume", blocker: "the mirror is paused" }

const planTopic = (facts: Facts, given: TopicFacts): TopicPlan => {
  const { document, atMs, activeGroups, groupsWithMembers } = facts
  const { topic, sourceTopic, stage, sourceProducers } = given
  const readers = facts.readers.get(topic.topicId) ?? []
  const shares = facts.shareReaders.get(topic.name) ?? []
  const sharesThere = shares.flatMap(({ group, hasMembersAtSource: hasMembers }) =>
    hasMembers ? [{ group, hasMembers, lastCommitAt: null }] : []
  )
  const sharesHere = shares.filter((each) => each.hasMembersHere).map(({ group }) => group)
  const shareGroups = shares.map(({ group, repeatedHere, repeatedAtSource }) => ({
    group,
    repeatedHere,
    repeatedAtSource
  }))
  // The controller no longer reads the source's groups for a topic that is neither mirrored nor fed back.
  const sourceGroups =
    activeGroups === undefined || stage === "promoted" || stage === "unconfirmed"
      ? null
      : [...sourceGroupsOf(readers, activeGroups, groupsWithMembers), ...sharesThere]
  const movedGroups =
    groupsWithMembers === undefined ? null : [...movedGroupsOf(topic, readers, groupsWithMembers), ...sharesHere]
  const abandoned = facts.abandoned.get(topic.name)?.[0]
  const situation = { document, atMs, stage, sourceProducers, sourceGroups, abandoned }
  const { blockers, step } = conclude(facts.isPaused ? [PAUSED] : given.findingsOf(situation))
  const shortened = <Item>(items: ReadonlyArray<Item> | null) => items && shortenedTo(items, facts.options.clientsMax)
  return {
    topic: topic.name,
    sourceTopic,
    stage,
    sourceProducers: shortened(sourceProducers),
    sourceGroups: shortened(sourceGroups),
    movedProducers: shortenedTo(given.movedProducers ?? [], facts.options.clientsMax),
    movedGroups: shortened(movedGroups),
    ...(shares.length > 0 && { shareGroups: shortenedTo(shareGroups, facts.options.clientsMax) }),
    blockers: blockers.slice(0, mirrorLimits.mirrorNamesShown),
    step,
    command: commandOf(step, document.name, [topic.name])
  }
}

const shortenedTo = <Item>(items: ReadonlyArray<Item>, countMax: number): Shortened<Item> => ({
  total: items.length,
  shown: items.slice(0, countMax)
})

/** A group that has committed offsets for a topic in this cluster. */
interface Reader {
  readonly group: string
  /** Whether the mirror has copied one of those offsets, and no client in this cluster has replaced it. */
  readonly isCopied: boolean
}

/** Returns the readers of each topic, by topic id. A group that reads at the source has copied offsets here. */
const readersByTopic = (state: Pick<LogState, "groups">): ReadonlyMap<string, ReadonlyArray<Reader>> => {
  const readers = new Map<string, Array<Reader>>()
  for (const { groupId, offsets } of state.groups()) {
    const copied = new Map<string, boolean>()
    offsets.forEach((topicId, partition) => {
      if (copied.get(topicId) !== true)
        copied.set(topicId, copiedAtSeqOf(offsets.get(topicId, partition)!) !== undefined)
    })
    const group = truncate(groupId)
    for (const [topicId, isCopied] of copied) readers.getOrInsert(topicId, []).push({ group, isCopied })
  }
  for (const some of readers.values()) some.sort((left, right) => (left.group < right.group ? -1 : 1))
  return readers
}

/** A group's last commit at the source is obsolete if the group has since gained members or committed offsets here. */
const sourceGroupsOf = (
  readers: ReadonlyArray<Reader>,
  active: ReadonlyMap<string, ActiveGroup>,
  withMembers: ReadonlySet<string> | undefined
): ReadonlyArray<SourceGroup> =>
  readers.flatMap(({ group, isCopied }) => {
    const { hasMembers = false, committedAtMs } = active.get(group) ?? {}
    const hasMoved = !isCopied || withMembers?.has(group) === true
    const lastCommitAt = !hasMoved && committedAtMs !== undefined ? isoTime(committedAtMs) : null
    return hasMembers || lastCommitAt !== null ? [{ group, hasMembers, lastCommitAt }] : []
  })

/**
 * A group has moved if it has members in this cluster, or if it has replaced the offsets that the mirror had copied. A
 * promotion replaces those offsets too, so the second sign applies only before it.
 */
const movedGroupsOf = (
  topic: TopicState,
  readers: ReadonlyArray<Reader>,
  withMembers: ReadonlySet<string>
): ReadonlyArray<string> => {
  const wasPromoted = !isMirrored(topic) || termOf(topic) > 0
  return readers.flatMap(({ group, isCopied }) => (withMembers.has(group) || !(isCopied || wasPromoted) ? [group] : []))
}

/** Merges the producers of a topic's partitions. The most recent comes first. */
const sourceProducersOf = (producers: ReadonlyArray<DirectProducer>): ReadonlyArray<SourceProducer> =>
  latestOfEach(producers, ({ producerId }) => String(producerId)).map(({ producerId, isTransactional, lastAtMs }) => ({
    producerId,
    isTransactional,
    lastWriteAt: isoTime(lastAtMs)
  }))

/** Merges the writers that the agents report for a topic. The most recent comes first. */
const movedProducersOf = (
  writers: ReadonlyArray<ForwardedWriter>,
  { showsPrincipals }: { readonly showsPrincipals: boolean }
): ReadonlyArray<MovedProducer> =>
  latestOfEach(writers, ({ principal, clientId }) => `${principal}\n${clientId}`).map((writer) => ({
    clientId: writer.clientId,
    ...(showsPrincipals && { principal: writer.principal }),
    lastWriteAt: isoTime(writer.lastAtMs)
  }))

const latestOfEach = <Item extends { readonly lastAtMs: number }>(
  items: ReadonlyArray<Item>,
  keyOf: (item: Item) => string
): ReadonlyArray<Item> => {
  const newestFirst = items.toSorted((left, right) => right.lastAtMs - left.lastAtMs)
  return Array.from(Map.groupBy(newestFirst, keyOf).values(), ([latest]) => latest!)
}
