/** Previews what a mirror would do, without changing anything: which topics match, which do not, and why. */
import { Effect } from "effect"
import { chunksOf } from "effect/Array"
import { requestPartitions } from "#core/client/admin/topics.ts"
import { type ClusterError } from "#core/client/cluster.ts"
import { reservationsOf, retiredNamesOf } from "#core/log/features/ownership/reserved-names.ts"
import { fedBackTopicsOf } from "#core/log/features/ownership/topic-ownership.ts"
import { fetchOnce } from "#core/client/reading/fetch-once.ts"
import { listOffsetsAt } from "#core/client/admin/list-offsets.ts"
import { type Problem } from "#core/config/problem.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { hasTransactions } from "../copy/copied-batches.ts"
import { compareClusters } from "../differences/compare.ts"
import { type Difference } from "../differences/difference-document.ts"
import { mirrorLimits } from "../limits.ts"
import {
  acceptsUnknownProducers,
  checkGroupPermissions,
  findMissingWritePermissions
} from "../source/write-permission.ts"
import { surveyAcls } from "../sync/mirror-acls.ts"
import { quotaEntityText, surveyQuotas } from "../sync/mirror-quotas.ts"
import { type Failure } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { type TopicPlan } from "../sync/topic-plan.ts"
import { isTransactional, namesText, placesOf } from "../mirrored-topic.ts"
import { storedDocumentOf, topicsOfMirror } from "../mirrors-in-log.ts"
import { newTopicForecastOf, type OffsetForecast, offsetForecastOf } from "../offsets/forecast.ts"
import { findAccessProblem } from "../source/source-access.ts"
import { NO_GROUPS, readSourceGroups } from "../source/source-groups.ts"
import { exclusionOf, unmatchedPatterns, isIncluded, type Patterns } from "./topic-patterns.ts"
import { type PlannedTopic, surveyTopics } from "../sync/topic-sync.ts"

export interface PlacementChange {
  /** Undefined for the topics that the mirror creates from now on, unless they inherit a placement. */
  readonly topic?: string
  /** Undefined for the future topics of a new mirror. */
  readonly from: string | undefined
  readonly to: string
}

export interface SourcePreview {
  readonly topics: ReadonlyArray<{
    readonly sourceTopic: string
    readonly topic: string
    readonly partitions: number
    /** The released JSON format calls a refusal `trouble`. */
    readonly plan: Exclude<TopicPlan["kind"], "refuse"> | "trouble"
    readonly why: string | undefined
    readonly isTransactional: boolean
  }>
  readonly others: ReadonlyArray<{ readonly sourceTopic: string; readonly why: string }>
  readonly groups: {
    readonly matched: number
    readonly all: number
    /** The matched groups that have offsets in the matched topics. */
    readonly copied?: ReadonlyArray<string>
  }
  readonly warnings?: ReadonlyArray<string>
  /** With `reverse`, whether the offsets of each topic will stay the same as the source's after its promotion. */
  readonly forecasts?: ReadonlyArray<OffsetForecast>
  readonly placements?: ReadonlyArray<PlacementChange>
  readonly acls: { readonly here: number; readonly all: number } | undefined
  /** It is absent if the agent is older than the comparison. */
  readonly differences?: ReadonlyArray<Difference>
  readonly skipped: ReadonlyArray<string>
  readonly troubles: ReadonlyArray<string>
  /** The reasons why the document cannot be applied. */
  readonly problems: ReadonlyArray<Problem>
}

export const buildPreview = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  sourceWarnings: ReadonlyArray<string>
): Effect.fn.Return<SourcePreview, Failure> {
  const { topics, groups, acls, quotas } = mirror.document
  const { all, planned } = yield* surveyTopics(mirror)
  const copied = planned.filter(({ plan }) => plan.kind === "create" || plan.kind === "follow")
  const listed = yield* readSourceGroups(mirror, new Set(copied.map(({ source }) => source.name)))
  const created = planned.filter(({ plan }) => plan.kind === "create")
  const sampled = yield* Effect.result(findTransactional(mirror, created))
  const transactional = sampled._tag === "Success" ? sampled.success : new Set<string>()
  const newTopics = created.map(({ source, name }) => [source.name, name] as const)
  const found = acls === undefined ? undefined : yield* surveyAcls(mirror, newTopics)
  const entities = quotas && (yield* surveyQuotas(mirror)).map(({ entity }) => quotaEntityText(entity))
  const feed = yield* previewFeed(mirror, planned)
  const exposure = yield* findAccessProblem(mirror)
  const localNames = new Map(copied.map(({ source, name }) => [source.name, name]))
  const names = all.map(({ name }) => name)
  const chosen = new Set(planned.map(({ source }) => source.name))
  const forecastOf = ({ source, name, plan }: PlannedTopic): OffsetForecast =>
    plan.kind === "follow"
      ? offsetForecastOf(mirror.log.state, plan.topic)
      : newTopicForecastOf(name, transactional.has(source.name))
  return {
    topics: planned.map(({ source, name, plan }) => ({
      sourceTopic: source.name,
      topic: name,
      partitions: source.partitions,
      plan: plan.kind === "refuse" ? "trouble" : plan.kind,
      why: plan.kind === "refuse" ? plan.why : undefined,
      isTransactional: plan.kind === "follow" ? isTransactional(plan.topic) : transactional.has(source.name)
    })),
    others: all
      .filter(({ name }) => !chosen.has(name))
      .map(({ name, isInternal }) => ({
        sourceTopic: name,
        why: isInternal ? "internal to the source" : exclusionOf(topics, name)
      })),
    groups: {
      matched: listed.all.filter((group) => isIncluded(groups, group)).length,
      all: listed.all.length,
      copied: listed.groups.map(({ groupId }) => groupId)
    },
    warnings: [...sourceWarnings, ...feed.warnings].slice(0, mirrorLimits.mirrorProblemsShown),
    ...(mirror.document.reverse === true && { forecasts: copied.map(forecastOf) }),
    acls: found && { here: found.wanted.length, all: found.all.length },
    differences: yield* compareClusters({ ...mirror, state: mirror.log.state, topics: localNames }),
    skipped: [...(listed.areListed ? [] : [NO_GROUPS]), ...(found?.skipped ?? [])],
    troubles: sampled._tag === "Failure" ? [`not all topics can be read now: ${sampled.failure.message}`] : [],
    problems: [
      ...(exposure === undefined ? [] : [{ path: "source", message: exposure }]),
      ...nothingToCopy(mirror, planned),
      ...feed.problems,
      ...(yield* checkSourceWrites(mirror, copied)),
      ...(yield* checkGroupPermissions(mirror, listed, planned[0]?.source.name)),
      ...unmatched("topics.include", topics.include, names),
      ...unmatchedNew(mirror, "topics", "exclude", [...names, ...awaitedTopicsOf(mirror)]),
      ...unmatched("topics.rename", Object.keys(topics.rename ?? {}), [...chosen]),
      ...unmatchedOptional(mirror, "groups", listed.all),
      ...unmatchedOptional(mirror, "quotas", entities ?? []),
      ...unmatchedOptional(mirror, "acls", found?.all.map(({ principal }) => principal) ?? [])
    ]
  }
})

type Section = "topics" | "groups" | "quotas" | "acls"

/** A stored pattern stays valid after the source has deleted what it matched. Including `*` may match nothing. */
const unmatchedNew = (mirror: OpenMirror, section: Section, field: keyof Patterns, names: ReadonlyArray<string>) => {
  const stored = storedDocumentOf(mirror.log.state, mirror.document.name)?.[section]?.[field] ?? []
  const valid = field === "include" ? ["*", ...stored] : stored
  const patterns = mirror.document[section]?.[field]?.filter((pattern) => !valid.includes(pattern))
  return unmatched(`${section}.${field}`, patterns, names)
}

/** A topic that the mirror waits for can be excluded even if the source no longer has it. */
const awaitedTopicsOf = ({ log, document }: OpenMirror): ReadonlyArray<string> => [
  ...reservationsOf(log.state, document.name).map(({ name, sourceTopic = name }) => sourceTopic),
  ...retiredNamesOf(log.state).flatMap(({ sourceTopic }) => sourceTopic ?? [])
]

/**
 * Rejects a document under which no topic can be copied. The check does not apply to a mirror that already has topics,
 * because the new document may fix the problems of those topics.
 */
const nothingToCopy = ({ log, document }: OpenMirror, planned: ReadonlyArray<PlannedTopic>): ReadonlyArray<Problem> =>
  planned.length > 0 &&
  planned.every(({ plan }) => plan.kind === "refuse") &&
  topicsOfMirror(log.state, document.name).length === 0
    ? [{ path: "topics", message: "none of the matched topics can be copied: the table gives the fix for each" }]
    : []

/** Checks a mirror document's field `reverse` against the promoted topics and the permissions at the source. */
const previewFeed = Effect.fnUntraced(function* (
  { document: { name, reverse }, log, source }: OpenMirror,
  planned: ReadonlyArray<PlannedTopic>
): Effect.fn.Return<Required<Pick<SourcePreview, "problems" | "warnings">>, ClusterError> {
  const fed = new Set(fedBackTopicsOf(log.state, name).map(({ topic }) => topic.name))
  if (reverse !== true) {
    const message = `must stay true while topics are fed back (${namesText([...fed].toSorted())}): \`meridian mirror end-feed ${name} --topic '*'\` gives up their way back`
    return { problems: fed.size === 0 ? [] : [{ path: "reverse", message }], warnings: [] }
  }
  const unfed = planned.filter((topic) => topic.plan.kind === "promoted" && !fed.has(topic.name))
  const covered = planned.filter((topic) => topic.plan.kind !== "refuse" && !unfed.includes(topic))
  const results = yield* Effect.forEach(chunksOf(covered, mirrorLimits.mirrorTopicsPerRequest), (some) => {
    const topics = some.map((topic) => ({ name: topic.source.name, count: topic.source.partitions + 1 }))
    return requestPartitions(source, topics, { timeoutMs: mirrorLimits.mirrorQueryMs, validateOnly: true })
  })
  const denied = results.flat().filter(({ errorCode }) => errorCode === errorCodes.TOPIC_AUTHORIZATION_FAILED)
  const warning = (topics: ReadonlyArray<{ readonly name: string }>, text: string): ReadonlyArray<string> =>
    topics.length === 0 ? [] : [`${text}: ${namesText(topics.map((topic) => topic.name))}`]
  const noWayBack = "`reverse` applies only to later promotions, so these topics have no way back"
  const noAlter =
    "the mirror's user lacks the Alter permission, so the reverse feed cannot add partitions to these topics at the source"
  return { problems: [], warnings: [...warning(unfed, noWayBack), ...warning(denied, noAlter)] }
})

const OLD_SOURCE = "the source must have Kafka 2.5 or later: upgrade it, or mirror it without `forward` and `reverse`"

/** Checks that the source accepts this cluster's writes. Promoted topics count too, because they are fed back. */
const checkSourceWrites = Effect.fnUntraced(function* (
  { log, document, source }: OpenMirror,
  copied: ReadonlyArray<PlannedTopic>
): Effect.fn.Return<ReadonlyArray<Problem>, Failure> {
  const path = (["forward", "reverse"] as const).filter((field) => document[field] === true).join(", ")
  if (path === "") return []
  if (!(yield* acceptsUnknownProducers(source))) return [{ path, message: OLD_SOURCE }]
  const fedBack = fedBackTopicsOf(log.state, document.name).map(({ promotion }) => promotion.sourceTopic)
  const messages = yield* findMissingWritePermissions(source, [...copied.map((each) => each.source.name), ...fedBack])
  return messages.map((message) => ({ path, message }))
})

const unmatchedOptional = (mirror: OpenMirror, section: Section, names: ReadonlyArray<string>) =>
  (["include", "exclude"] as const).flatMap((field) => unmatchedNew(mirror, section, field, names))

export const unmatched = (
  path: string,
  patterns: ReadonlyArray<string> | undefined,
  names: ReadonlyArray<string>
): ReadonlyArray<Problem> =>
  unmatchedPatterns(patterns ?? [], names).map(({ pattern, hint }) => {
    return { path, message: `${JSON.stringify(pattern)} matches nothing in the source: ${hint}` }
  })

/**
 * Returns the new topics that have a partition that ends with a transaction marker or inside a transaction. Other
 * transactional topics are detected later, while they are copied.
 */
const findTransactional = Effect.fnUntraced(function* ({ source }: OpenMirror, created: ReadonlyArray<PlannedTopic>) {
  const timeoutMs = mirrorLimits.mirrorRequestMs
  const places = created.flatMap(({ source: { name, partitions } }) => placesOf(name, partitions))
  const ends = yield* listOffsetsAt(source, places, "latest", timeoutMs)
  const lasts = ends.map((end) => ({ ...end, offset: Math.max(0, end.offset - 1) }))
  const found = yield* fetchOnce(source, lasts, { partitionBytes: MARKER_BYTES_MAX, timeoutMs })
  return new Set(
    found.filter((each) => each.hasOpenTransaction || hasTransactions(each.batches)).map(({ topic }) => topic)
  )
})

const MARKER_BYTES_MAX = 256
