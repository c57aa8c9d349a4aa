/**
 * Compares the source's topics with the local ones (`surveyTopics`), and updates the local ones to match
 * (`syncTopics`).
 */
import { isDeepStrictEqual } from "node:util"
import { NO_ROOM_FOR_TOPICS } from "#core/log/state/state-size.ts"
import { Effect } from "effect"
import { auditConfigs } from "#core/agent/topics/alter-configs.ts"
import { type ClusterError } from "#core/client/cluster.ts"
import { type TopicConfig } from "#core/client/admin/topic-configs.ts"
import { sizeProblem } from "#core/log/change-configs.ts"
import { type Precondition, submitWhile } from "#core/log/submit-while.ts"
import { type LogState, type TopicState } from "#core/log/state/log-state.ts"
import {
  buildVacancyChange,
  inheritedPlacementOf,
  reservationOf,
  reservationResource,
  vacanciesOf,
  vacanciesOfTopic,
  vacancyOf
} from "#core/log/features/ownership/reserved-names.ts"
import { mirrorNameOf, ownershipOf } from "#core/log/features/ownership/topic-ownership.ts"
import { isMirrorConfig, withOwnership } from "#core/model/mirror-config.ts"
import { topicIdOf } from "#core/model/topic-id.ts"
import { collisionKey, isTopicName } from "#core/model/topic-name.ts"
import { INLINE_CONFIG, isClusterSpecific, pinIn, PLACEMENT_CONFIG, placementOf } from "#core/model/topic-placement.ts"
import { UUID_ZERO, uuidToBase64 } from "#core/model/uuid.ts"
import { newLink, type Reservation } from "#core/model/ownership.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure, MirrorError } from "../mirror-error.ts"
import { type TopicProblem } from "../status/mirror-report.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { requiredRestrictions, RESTRICTION_CONFIGS, unfollowedPinProblem } from "./source-restrictions.ts"
import { followedSettings, planTopic, sameNameText, type TopicFacts, type TopicPlan } from "./topic-plan.ts"
import { divergedOf, divergedText, goneText, isSealed, placesOf, sourceNameOf } from "../mirrored-topic.ts"
import { mirrorTopicsBySource } from "../mirrors-in-log.ts"
import { awaitedPinProblem, makePlacementLookup, pinConflictProblem } from "../ownership/awaited-pins.ts"
import { reservedNamesProblem } from "../ownership/retired-names.ts"
import { claimsOn } from "../ownership/name-claims.ts"
import { allOf, isMirrorTopic, isRunning, storeConfigsWhile } from "../precondition.ts"
import { isNotPromoted, promotedOf } from "../promotion/promoted-topics.ts"
import {
  readSourceConfigs,
  type SourceTopic,
  findSourceTopics,
  listSourceTopics,
  withSourceOffsets
} from "../source/source-cluster.ts"
import { updateLinks } from "../ownership/topic-changes.ts"
import { isIncluded, renamed } from "../document/topic-patterns.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"

type Configs = TopicState["configs"]

export interface PlannedTopic {
  readonly source: SourceTopic
  /** The name of the mirror topic. */
  readonly name: string
  readonly plan: TopicPlan
  /** The name's reservation at the time of the plan. */
  readonly reservation?: Reservation | undefined
  /** The placement config of the existing topic, or the placement of the vacant name, at the time of the plan. */
  readonly placement?: string | undefined
  /** The placements that a new topic would inherit, at the time of the plan. */
  readonly inherited?: ReadonlyArray<string>
}

export interface Survey {
  /** The source's topics that concern the mirror, and a limited number of others. */
  readonly all: ReadonlyArray<SourceTopic>
  /**
   * The topics that match the document, and those that already have a mirror topic. An existing mirror topic keeps its
   * name and is still mirrored, even if the document changes.
   */
  readonly planned: ReadonlyArray<PlannedTopic>
  /** Mirror topics whose source topic no longer exists. */
  readonly orphans: ReadonlyArray<TopicState>
}

/** A routine survey does not make the source list all its topics if the document names each topic. */
const listTopics = ({ document: { name, topics }, source, log: { state } }: OpenMirror, isRoutine: boolean) => {
  const known = new Set([...mirrorTopicsBySource(state, name).keys(), ...promotedOf(state, name).keys()])
  if (!isRoutine || topics.include?.every(isTopicName) !== true) return listSourceTopics(source, topics, known)
  const named = findSourceTopics(source, [...topics.include, ...known])
  return Effect.map(named, (found) => ({ topics: [...found.values()] }))
}

export const surveyTopics = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  { isRoutine = false } = {}
): Effect.fn.Return<Survey, ClusterError | MirrorError> {
  const { document, source, checkPlacement } = mirror
  const { state } = mirror.log
  const { topics: all } = yield* listTopics(mirror, isRoutine)
  // A cluster must not mirror itself. Each mirror topic would appear at the source, and be renamed and copied again.
  if (source.view()?.clusterId === uuidToBase64(state.clusterId ?? UUID_ZERO)) {
    return yield* new MirrorError({ message: OWN_CLUSTER })
  }
  const mirrorTopics = mirrorTopicsBySource(state, document.name)
  const chosen = all.filter(
    ({ name, isInternal }) => mirrorTopics.has(name) || (!isInternal && isIncluded(document.topics, name))
  )
  // A mirror that follows no configs still follows the restrictions, if it may read them.
  const isOptional = document.followSettings?.include?.length === 0
  const names = chosen.map(({ name }) => name)
  const described = yield* readSourceConfigs(source, names, isOptional ? RESTRICTION_CONFIGS : undefined)
  const defaults = state.configsOf(ALL_BROKERS)
  const promoted = promotedOf(state, document.name)
  const vacancies = vacanciesOf(state)
  const placementsOf = makePlacementLookup(state, document.name, vacancies)
  const optedOut = new Set(vacancies.flatMap(({ inline, sourceTopic }) => (inline && sourceTopic) ?? []))
  const claimed = new Map<string, string>()
  const planned = chosen.map((topic): PlannedTopic => {
    const name =
      mirrorTopics.get(topic.name)?.name ??
      promoted.get(topic.name)?.topic ??
      renamed(document.topics.rename, topic.name)
    const rival = claimed.get(name)
    if (rival !== undefined) return { source: topic, name, plan: { kind: "refuse", why: sameNameText(name, rival) } }
    const found = described?.get(topic.name) ?? []
    const configs = isOptional && "_tag" in found && found.reason === "Refused" ? [] : found
    const [existing, reservation] = [state.topicByCollisionKey(collisionKey(name)), reservationOf(state, name)]
    const placement = existing ? existing.configs.get(PLACEMENT_CONFIG) : inheritedPlacementOf(state, name)
    const inherited = existing ? [] : placementsOf(topic.name, name)
    const hasOptedOut = optedOut.has(topic.name) || vacancyOf(state, name).inline !== undefined
    const previous = existing?.configs ?? inheritedConfigs(inherited[0])
    const settingsOf = (followed: ReadonlyArray<TopicConfig>): TopicFacts["settings"] =>
      unfollowedPinProblem(requiredRestrictions(document, followed), previous ?? new Map(), checkPlacement) ??
      followedSettings(document, !existing && hasOptedOut ? [...followed, OPT_OUT] : followed, defaults, previous)
    const plan = planTopic(document.name, {
      source: topic,
      name,
      settings: "_tag" in configs ? undescribedText(configs) : settingsOf(configs),
      topic: existing,
      reservedFor: rivalMirrorOf(state, document.name, reservation),
      pinProblem:
        awaitedPinProblem(state, name, { document, sourceTopic: topic.name }) ??
        pinConflictProblem(document, inherited),
      wasPromoted: promoted.has(topic.name)
    })
    if (plan.kind === "create") claimed.set(name, topic.name)
    return { source: topic, name, plan, reservation, placement, inherited }
  })
  const there = new Set(all.map(({ name }) => name))
  const orphans = [...mirrorTopics.values()].filter((topic) => !there.has(sourceNameOf(topic)) && !isSealed(topic))
  return { all, planned, orphans }
})

/** A new topic follows the opt-out of a deleted one as if the source had it. */
const OPT_OUT: TopicConfig = { name: INLINE_CONFIG, value: "false", from: "topic" }

/** An inherited `quorum` overrides this cluster's default. */
const inheritedConfigs = (placement: string | undefined): Configs | undefined =>
  placement === undefined ? undefined : new Map(placement === "quorum" ? [] : [[PLACEMENT_CONFIG, placement]])

/** Returns the mirror of the reservation if it is another one, and still matches the name. */
const rivalMirrorOf = (state: LogState, mirror: string, reservation: Reservation | undefined): string | undefined =>
  reservation === undefined || reservation.mirror === mirror
    ? undefined
    : claimsOn(state, reservation.name).find(({ document }) => document.name === reservation.mirror)?.document.name

const OWN_CLUSTER =
  "source.bootstrap: these brokers belong to this cluster, and a cluster cannot mirror itself: enter the addresses of the other cluster"

const undescribedText = ({ message }: ClusterError): string =>
  `its settings are not known (${message}): grant the mirror's user the DescribeConfigs permission, or write \`followSettings: { include: [] }\`, which gives up a pin or an inline opt-out that the topic may have`

/** Creates and updates the mirror topics. Returns the topics that could not be brought in sync with the source. */
export const syncTopics = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  survey: Survey
): Effect.fn.Return<ReadonlyArray<TopicProblem>> {
  // One request finds the leaders of all new topics.
  mirror.source.follow(survey.planned.flatMap(({ source, plan }) => (plan.kind === "create" ? [source.name] : [])))
  const failed = yield* Effect.forEach(
    survey.planned,
    (planned) =>
      Effect.match(applyPlan(mirror, planned), {
        onFailure: ({ message }) => [{ topic: planned.name, why: message }],
        onSuccess: () => []
      }),
    { concurrency: mirrorLimits.mirrorCommandsAtOnce }
  )
  const problems = topicProblemsOf(mirror.document.name, survey)
  // These topics are reported anyway, and the next sync tries again.
  for (const { topic } of problems) yield* Effect.ignore(syncPlacement(mirror, topic))
  return [...problems, ...failed.flat()]
})

/** A topic that cannot follow its source still gets the document's placement. It could otherwise not leave a lost region. */
const syncPlacement = (mirror: OpenMirror, name: string): Effect.Effect<void, Failure> => {
  const { document, log } = mirror
  const topic = log.state.topicByName(name)
  if (topic === undefined || mirrorNameOf(topic) !== document.name || isSealed(topic)) return Effect.void
  const wanted = followedSettings(document, [], log.state.configsOf(ALL_BROKERS), topic.configs)
  const kept = topic.configs.entries().filter(([key]) => !isClusterSpecific(key) && !isMirrorConfig(key))
  const settings = new Map([...kept, ...wanted.entries().filter(([key]) => isClusterSpecific(key))])
  return replaceSettings(mirror, topic, { settings, placement: topic.configs.get(PLACEMENT_CONFIG) })
}

/**
 * Replaces all settings of a mirror topic, unless the document or the placement from which they were derived has changed.
 * A delayed agent could otherwise unpin the topic. A change of the placement is audited, as if a client had requested it.
 */
const replaceSettings = (
  { document, log }: OpenMirror,
  { topicId, name, configs }: TopicState,
  { settings, placement }: { readonly settings: Configs; readonly placement: string | undefined }
): Effect.Effect<void, Failure> => {
  const replaced = (current: Configs): Configs =>
    new Map([...settings, ...current.entries().filter(([key]) => isMirrorConfig(key))])
  if (isDeepStrictEqual(replaced(configs), configs)) return Effect.void
  const resource = { type: "topic", name: topicId } as const
  const isAsPlanned: Precondition = (state) =>
    state.configsOf(resource).get(PLACEMENT_CONFIG) === placement ? isMirrorTopic(topicId)(state) : undefined
  const audit = (before: Configs, after: Configs): Effect.Effect<void> =>
    isDeepStrictEqual(placementOf(before), placementOf(after))
      ? Effect.void
      : auditConfigs({ principal: `Mirror:${document.name}` }, { type: "topic", name }, before, after)
  return storeConfigsWhile(log, allOf(isRunning(document), isAsPlanned), resource, replaced, audit)
}

export const topicProblemsOf = (mirror: string, { planned, orphans }: Survey): ReadonlyArray<TopicProblem> => [
  ...planned.flatMap(({ name, plan }) => (plan.kind === "refuse" ? [{ topic: name, why: plan.why }] : [])),
  ...orphans.map(({ name }) => ({ topic: name, why: goneText(mirror, name) }))
]

/** Returns the names under which this cluster has an ordinary topic instead of the source's. */
export const takenNamesOf = (state: LogState, { planned }: Survey): ReadonlyArray<string> =>
  planned.flatMap(({ name, plan }) => {
    const topic = plan.kind === "refuse" ? state.topicByName(name) : undefined
    return topic !== undefined && ownershipOf(topic).kind === "local" ? [name] : []
  })

/** Returns the matched topics that have no complete mirror topic now: those with a problem, and those that `syncTopics` has yet to create. */
export const uncopiedOf = (mirror: string, survey: Survey): ReadonlyArray<TopicProblem> => [
  ...topicProblemsOf(mirror, survey),
  ...survey.planned.flatMap(({ source, name, plan }) => {
    if (plan.kind === "create") return [{ topic: name, why: "the mirror has not created it yet" }]
    if (plan.kind !== "follow" || isSealed(plan.topic)) return []
    if (divergedOf(plan.topic).length > 0) return [{ topic: name, why: divergedText(mirror, name) }]
    const missing = source.partitions - plan.topic.partitions.length
    return missing > 0 ? [{ topic: name, why: `the mirror has not created ${missing} of its partitions yet` }] : []
  })
]

const applyPlan = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  planned: PlannedTopic
): Effect.fn.Return<void, Failure> {
  const { source, plan } = planned
  if (plan.kind === "create") return yield* create(mirror, planned, plan.settings)
  if (plan.kind !== "follow" || isSealed(plan.topic)) return
  const { topic, settings } = plan
  yield* replaceSettings(mirror, topic, { settings, placement: planned.placement })
  // An old source has no topic ids until it is upgraded.
  if (source.topicId !== UUID_ZERO) yield* updateLinks(mirror.log, [topic], () => ({ sourceTopicId: source.topicId }))
  const [{ partitions }, { topicId }] = [source, topic]
  if (partitions <= topic.partitions.length) return
  const command = { kind: "create-partitions", topicId, partitions, mayBeDone: true } as const
  yield* failIfFull(yield* submitWhile(mirror.log, isMirrorTopic(topicId), command))
})

const failIfFull = (decided: { readonly result: string } | undefined): Effect.Effect<void, MirrorError> =>
  decided?.result === "full" ? Effect.fail(new MirrorError({ message: NO_ROOM_FOR_TOPICS })) : Effect.void

const create = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  { source, name, reservation, placement, inherited = [] }: PlannedTopic,
  settings: ReadonlyMap<string, string>
) {
  const { document, log, entropy } = mirror
  // The placement's region may have left the topology since the document was applied.
  const problem = mirror.checkPlacement(placementOf(settings))
  if (problem !== undefined) return yield* new MirrorError({ message: `${PLACEMENT_CONFIG}: ${problem}` })
  const excess = reservedNamesProblem(log.state, name)
  if (excess !== undefined) return yield* new MirrorError({ message: excess })
  const { partitions } = source
  const places = placesOf(source.name, partitions)
  const starts = yield* withSourceOffsets(mirror.source, places, document.start ?? "earliest")
  const link = newLink({
    mirror: document.name,
    sourceTopic: source.name === name ? undefined : source.name,
    sourceTopicId: source.topicId === UUID_ZERO ? undefined : source.topicId,
    createdAtMs: Math.floor(log.databaseMs()),
    startOffsets: starts.map(({ offset }) => offset)
  })
  const configs = withOwnership(settings, { kind: "mirrored", link })
  if (sizeProblem(configs) !== undefined) {
    return yield* new MirrorError({ message: "it has too many partitions for a mirror: add it to topics.exclude" })
  }
  const hasNewPin = (state: LogState): boolean => {
    const placementsOf = makePlacementLookup(state, document.name, vacanciesOfTopic(state, source.name, name))
    return placementsOf(source.name, name).some((each) => pinIn(each) !== undefined && !inherited.includes(each))
  }
  // Another agent may have created the topic since the plan was made, and a restart may have left another placement.
  const isAsPlanned: Precondition = (state) =>
    inheritedPlacementOf(state, name) === placement &&
    !hasNewPin(state) &&
    awaitedPinProblem(state, name, { document, sourceTopic: source.name }) === undefined
      ? [reservationResource(name)]
      : undefined
  const isWanted = allOf(isRunning(document), isNotPromoted(document.name, source.name), isAsPlanned)
  if (reservation !== undefined && reservation.mirror !== document.name) {
    yield* submitWhile(log, isWanted, buildVacancyChange(log.state, name, { ...reservation, mirror: document.name }))
  }
  // If another client created a topic with this name first, the next call of `surveyTopics` reports the conflict.
  const topicId = topicIdOf(entropy.uuid(), source.replicas)
  const command = { kind: "create-topic", topicId, name, partitions, configs: [...configs] } as const
  yield* failIfFull(yield* submitWhile(log, isWanted, command))
})
