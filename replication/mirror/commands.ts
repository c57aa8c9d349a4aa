/**
 * Handles the cluster command `mirror` (mirror-requests.ts).
 *
 * Its decisions are stored in the log (mirrors-in-log.ts), so a request can go to any agent, and can be repeated.
 */
import { Effect, type Scope } from "effect"
import {
  type ActionOf,
  type ArgumentsOf,
  CommandRefused,
  implement,
  invalid,
  unavailable
} from "#core/server/cluster-commands.ts"
import { problemText } from "#core/config/problem.ts"
import { inSnapshotText } from "#core/agent/topics/snapshot-holds.ts"
import { submitWhile } from "#core/log/submit-while.ts"
import {
  fedBackTopicsOf,
  holdOf,
  lastPromotionsOf,
  promotionResourceOf,
  termOf,
  unconfirmedProblem
} from "#core/log/features/ownership/topic-ownership.ts"
import { PeerLinks } from "#core/peer/peer-links.ts"
import { plural } from "#core/model/text/formatting.ts"
import { type ConfigResource } from "#core/log/format/resource.ts"
import { foreignReadProblem, isForeignTopic } from "#core/model/topic-placement.ts"
import { type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { endFeedRefusals } from "./ownership/abandoned-copies.ts"
import { acceptedNamesProblem } from "./differences/difference.ts"
import { collectFedGroups, collectReports } from "./status/collected-reports.ts"
import { noteFormerSource } from "./forward/shared-ids.ts"
import { findSwitched } from "./forward/switched-producers.ts"
import { readKeys } from "./verify/deleted-keys.ts"
import { mirrorLimits } from "./limits.ts"
import { releaseAcls } from "./sync/mirror-acls.ts"
import { releaseQuotas } from "./sync/mirror-quotas.ts"
import { checkedMirrorDocument, isMirrorDocument, type MirrorDocument } from "./document/mirror-document.ts"
import { type Failure, failureText } from "./mirror-error.ts"
import { type MirrorServices, type OpenMirror } from "./mirror-services.ts"
import { buildStatus } from "./status/mirror-status.ts"
import { isSealed, sourceNameOf } from "./mirrored-topic.ts"
import {
  type Mirror,
  mirrorConfigs,
  mirrorIn,
  mirrorResource,
  mirrorsOf,
  notesOf,
  pauseIn,
  storedDocumentOf,
  topicsOfMirror
} from "./mirrors-in-log.ts"
import { Mirrors } from "./mirrors.ts"
import { isUnverified, recordKeyCheck, unverifiedEndOf } from "./copy/missed-tombstones.ts"
import { syncedTopicsOf } from "./offsets/two-way-topics.ts"
import { carryOver } from "./carry-over/carry-over.ts"
import { findLatePartitions, promotedTopicsOf } from "./carry-over/late-ranges.ts"
import { renamedPinProblem } from "./ownership/awaited-pins.ts"
import { checkSourceCopies, confirmOwner, unconfirmedTopicsOf } from "./ownership/confirm-owner.ts"
import {
  checkSourceChange,
  prepareForwarding,
  removesForward,
  storeDocument,
  withForwardRemoval
} from "./document/apply.ts"
import { retiredNamesProblem, retireNames } from "./ownership/retired-names.ts"
import { rollBack } from "./ownership/rollback.ts"
import { refuseIfStalled } from "./ownership/stalled-topics.ts"
import { documentPlacementProblem, placementIn, withPlacementChanges } from "./document/placement-changes.ts"
import { buildPlan } from "./plan/mirror-plan.ts"
import { isMirrorTopic, isStillPaused, storeConfigs, storeConfigsWhile } from "./precondition.ts"
import { buildPreview } from "./document/preview.ts"
import { forgetPromotions, promotedOf } from "./promotion/promoted-topics.ts"
import { isInProgress, promote } from "./promotion/promotion.ts"
import { afterSchemaPass, schemasProblem } from "./schemas/command-checks.ts"
import { requireLastPass } from "./schemas/schema-task.ts"
import { findAccessProblem, settingProblemsOf } from "./source/source-access.ts"
import { brokersOfOneCluster, confirmSource } from "./source/source-identity.ts"
import { unmatchedPatterns, isSelected, withoutExcluding } from "./document/topic-patterns.ts"
import { surveyTopics, uncopiedOf } from "./sync/topic-sync.ts"
import { type Forecaster, makeForecaster } from "./throughput/forecaster.ts"
import { verifyPartition } from "./verify/verify.ts"
import { MirrorCommand, type MirrorResponses, type MirrorSummary } from "./mirror-requests.ts"
import { abandonedCopyLines } from "./status/problems.ts"
import { unsealedOf } from "./promotion/drain.ts"
import { endFeeds } from "./ownership/promotion-records.ts"

export const mirrorHandlers = Effect.gen(function* () {
  const { services, open, reports } = yield* Mirrors
  const cluster = { ...services, open, reports, links: yield* PeerLinks, forecaster: yield* makeForecaster }
  // Each request reads the log to its end first, because another agent may have handled the previous one.
  const serve =
    <Args, Result>(act: (cluster: Cluster, args: Args) => Outcome<Result>) =>
    (args: Args) =>
      Effect.flatMap(cluster.log.barrier, () => act(cluster, args)).pipe(
        Effect.scoped,
        Effect.mapError((error) => (error instanceof CommandRefused ? error : unavailable(failureText(error))))
      )
  const onMirror = <Args extends OfMirror, Result>(act: (mirror: FoundMirror, args: Args) => Outcome<Result>) =>
    serve((_, args: Args) =>
      Effect.flatMap(findMirror(cluster, args), (mirror) => act({ ...cluster, ...mirror }, args))
    )
  return implement(MirrorCommand, {
    apply: serve(apply),
    list: serve(({ log }) => Effect.sync(() => mirrorsOf(log.state).map((mirror) => summaryOf(cluster, mirror)))),
    status: onMirror(status),
    plan: onMirror(plan),
    observations: (args) => Effect.sync(() => cluster.forecaster.observe(args)),
    topics: onMirror(topics),
    pause: onMirror((mirror) => setPaused(mirror, true)),
    resume: onMirror(resume),
    promote: onMirror(promoteWithForecast),
    rollback: onMirror(rollBackTopics),
    "end-feed": onMirror(endingFeeds({ isDryRun: false })),
    "end-feed-preview": onMirror(endingFeeds({ isDryRun: true })),
    "confirm-owner": onMirror(confirmingOwners({ isDryRun: false })),
    "confirm-owner-preview": onMirror(confirmingOwners({ isDryRun: true })),
    "carry-over": onMirror(carryOverPartition),
    "record-key-check": onMirror(recordKeys),
    restart: onMirror(restart),
    delete: onMirror(remove),
    "delete-preview": onMirror(previewRemoval),
    "late-partitions": onMirror(latePartitions),
    uncopied: onMirror(uncopied),
    verify: onMirror(verify),
    keys: onMirror(keys)
  })
})

interface Cluster extends MirrorServices, Pick<Mirrors["Service"], "open" | "reports"> {
  readonly links: PeerLinks["Service"]
  readonly forecaster: Forecaster
}

/** The mirror that a request refers to, as it was at the start of the request. */
interface FoundMirror extends Cluster, Mirror {}

type Outcome<Result> = Effect.Effect<Result, Failure, Scope.Scope>

type Act<Action extends ActionOf<MirrorCommand>, Target = FoundMirror> = (
  target: Target,
  args: ArgumentsOf<MirrorCommand, Action>
) => Outcome<MirrorResponses[Action]>

type OfMirror = ArgumentsOf<MirrorCommand, "status">
type OfTopics = ArgumentsOf<MirrorCommand, "plan">
type OfPartition = Omit<ArgumentsOf<MirrorCommand, "verify">, "range">
type DryRun = { readonly isDryRun: boolean }

const asInvalid = (error: Failure): CommandRefused => invalid(failureText(error))

const apply: Act<"apply", Cluster> = Effect.fnUntraced(function* (cluster, args) {
  const { document: written, isDryRun, replacement, allowsActiveClients, allowsUnpin } = args
  const document = checkedMirrorDocument(written)
  if (!isMirrorDocument(document)) return yield* invalid(document.map(problemText).join("\n"))
  const { log } = cluster
  const others = mirrorsOf(log.state).filter((mirror) => mirror.document.name !== document.name)
  if (others.length >= mirrorLimits.mirrorsMax)
    return yield* invalid(`there are ${mirrorLimits.mirrorsMax} mirrors already: delete one first`)
  const problem =
    documentPlacementProblem(cluster, document) ??
    renamedPinProblem(log.state, document) ??
    retiredNamesProblem(log.state, document.name) ??
    acceptedNamesProblem(log.state, document.accept) ??
    schemasProblem(cluster, document)
  if (problem !== undefined) return yield* invalid(problem)
  yield* requireSettings(cluster, document)
  // A failure to open a client for the source is reported as `invalid`, so that the command does not try another agent.
  // Success on another agent would not help, because every agent must be able to open the client.
  const mirror = yield* Effect.mapError(cluster.open(document, "preview", brokersOfOneCluster()), asInvalid)
  const source = yield* Effect.mapError(checkSourceChange(mirror, replacement), asInvalid)
  const surveyed = yield* Effect.mapError(buildPreview(mirror, source.warnings), asInvalid)
  const checked = removesForward(log.state, document)
    ? withForwardRemoval(surveyed, yield* collectReports(cluster, document.name), { allowsActiveClients })
    : surveyed
  const preview = withPlacementChanges(checked, log.state, document, { allowsUnpin })
  const placement = placementIn(storedDocumentOf(log.state, document.name))
  if (preview.problems.length > 0) return { preview, applied: undefined }
  if (isDryRun) return { preview, applied: undefined, throughput: yield* cluster.forecaster.preview(mirror, preview) }
  if (document.forward === true) yield* prepareForwarding(cluster, document.name)
  yield* storeDocument(cluster, document, source, placement)
  return { preview, applied: summaryOf(cluster, yield* findMirror(cluster, document)) }
})

const status: Act<"status"> = (mirror, { name }) =>
  Effect.map(collectReports(mirror, name), (collected) => buildStatus(mirror, collected, collected.reports))

const plan: Act<"plan"> = Effect.fnUntraced(function* (mirror, args) {
  const { name } = args
  const patterns = yield* patternsOf(args, topicNamesOf(mirror))
  const options = {
    patterns,
    topicsMax: Infinity,
    clientsMax: mirrorLimits.mirrorPlanClientsMax,
    showsPrincipals: true
  }
  const [reports, throughput] = yield* Effect.all(
    [collectReports(mirror, name), mirror.forecaster.forecast({ name, topics: patterns })],
    { concurrency: 2 }
  )
  return { ...buildPlan(mirror, reports, options), throughput }
})

/** It looks up the mirror again, because its callers may have waited since the request started. */
const setPaused = Effect.fnUntraced(function* (mirror: FoundMirror, isPaused: boolean) {
  const { document } = yield* findMirror(mirror, mirror.document)
  yield* storeConfigs(mirror, mirrorResource(document.name), (current) => {
    const stored = mirrorIn(current)
    const pause = isPaused ? (pauseIn(current) ?? mirror.entropy.uuid()) : undefined
    return stored === undefined ? current : mirrorConfigs(stored.document, pause, current)
  })
  return summaryOf(mirror, { document, isPaused })
})

const requireSettings = ({ settings }: Cluster, document: MirrorDocument) => {
  const unset = settingProblemsOf(document, settings)
  return unset.length === 0 ? Effect.void : Effect.fail(invalid(unset.join("\n")))
}

/** A source that cannot be queried now does not prevent it. The controller pauses the mirror again if necessary. */
const resume: Act<"resume"> = Effect.fnUntraced(function* (mirror) {
  yield* requireSettings(mirror, mirror.document)
  const problem = yield* Effect.flatMap(open(mirror, "resume"), findAccessProblem).pipe(
    Effect.timeout(mirrorLimits.mirrorNameLookupMs),
    Effect.orElseSucceed(() => undefined)
  )
  return yield* problem === undefined ? setPaused(mirror, false) : invalid(problem)
})

const open = (mirror: FoundMirror, purpose: string) => mirror.open(mirror.document, purpose)

const pausedText = (name: string, aim: string): string => `mirror ${name} is paused: resume it, so that ${aim}`

const promoteWithForecast: Act<"promote"> = Effect.fnUntraced(function* (mirror, args) {
  const promotion = yield* promoteTopics(mirror, args)
  if (!args.isDryRun || isInProgress(promotion, args.isDryRun)) return promotion
  return { ...promotion, throughput: yield* mirror.forecaster.forecast(args) }
})

const promoteTopics: Act<"promote"> = Effect.fnUntraced(function* (mirror, args) {
  const options = {
    ...args,
    topics: yield* patternsOf(args, topicNamesOf(mirror)),
    since: args.since,
    querySwitched: Effect.map(collectReports(mirror, args.name), ({ reports }) => findSwitched(reports))
  }
  if (args.isWithoutSource) return yield* promote(mirror, options)
  const paused = pausedText(args.name, "the last records are copied")
  if (mirror.isPaused && !args.isDryRun) return yield* invalid(paused)
  const promoting = Effect.mapError(promote(yield* open(mirror, "promote"), options), (error) =>
    unavailable(`${failureText(error)} (try again; if the source is lost, add --without-source)`)
  )
  const promotion = yield* mirror.isPaused ? promoting : afterSchemaPass(mirror, options, promoting)
  if (mirror.isPaused) return { ...promotion, refusals: [paused, ...promotion.refusals] }
  return yield* refuseIfStalled(mirror, args, promotion)
})

const rollBackTopics: Act<"rollback"> = Effect.fnUntraced(function* (mirror, args) {
  yield* patternsOf(args, topicNamesOf(mirror))
  if (mirror.isPaused) return yield* invalid(pausedText(args.name, "the source gets the last records"))
  const reportedGroups = yield* collectFedGroups(mirror, args.name)
  const rollback = yield* rollBack({ ...(yield* open(mirror, "rollback")), reportedGroups }, args)
  return yield* refuseIfStalled(mirror, args, rollback)
})

const topicNamesOf = ({ log: { state }, document }: FoundMirror): ReadonlyArray<string> => [
  ...topicsOfMirror(state, document.name).map(({ name }) => name),
  ...Array.from(promotedOf(state, document.name).values(), ({ topic }) => topic)
]

const endingFeeds = (dryRun: DryRun): Act<"end-feed"> =>
  Effect.fnUntraced(function* (mirror, args) {
    const patterns = yield* patternsOf(args, topicNamesOf(mirror))
    const last = yield* status(mirror, args)
    const refusals = args.allowsAbandoned ? [] : endFeedRefusals(mirror.document, last, patterns)
    if (refusals.length > 0) return yield* invalid(refusals.join("\n"))
    const fed = fedBackTopicsOf(mirror.log.state, args.name).map(({ topic }) => topic)
    const chosen = fed.filter((topic) => isSelected(patterns, topic.name))
    yield* endFeeds(mirror.log, chosen, dryRun)
    const names = chosen.map((topic) => topic.name).toSorted()
    const isAffected = (topic: string): boolean => last.promoted.includes(topic) && isSelected(patterns, topic)
    return { topics: names, warnings: abandonedCopyLines(last, isAffected) }
  })

const confirmingOwners = (dryRun: DryRun): Act<"confirm-owner"> =>
  Effect.fnUntraced(function* (mirror, args) {
    const { name, owner } = args
    const unconfirmed = unconfirmedTopicsOf(mirror.log.state, name).map((each) => each.name)
    const patterns = yield* patternsOf(args, [...topicNamesOf(mirror), ...unconfirmed])
    if (owner === "source" && !args.isWithoutSource)
      yield* requireSource(mirror, (opened) => checkSourceCopies(opened, patterns))
    return yield* confirmOwner(mirror.log, { mirror: name, owner, patterns, ...dryRun })
  })

const topics: Act<"topics"> = Effect.fnUntraced(function* (mirror, args) {
  const { state } = mirror.log
  const all = args.includesFedBack ? comparableTopicsOf(mirror) : unsealedOf(mirror)
  const kind = args.includesFedBack
    ? "topic that the mirror copies or feeds back"
    : "topic of the mirror that is not promoted"
  const names = all.map(({ name }) => name)
  const patterns = yield* patternsOf(args, names, kind)
  const chosen = all.filter(({ name }) => isSelected(patterns, name))
  const inSnapshot = args.isForDeletion && chosen.find(({ topicId }) => state.snapshots.includes(topicId))
  if (inSnapshot) return yield* invalid(inSnapshotText(state, inSnapshot))
  return chosen.map((topic) => {
    const { name, topicId, partitions } = topic
    const isPinnedElsewhere = isForeignTopic(topic, mirror.directory.self.region)
    return { name, topicId, partitions: partitions.length, isUnverified: isUnverified(topic), isPinnedElsewhere }
  })
})

const uncopied: Act<"uncopied"> = Effect.fnUntraced(function* (mirror, args) {
  const survey = yield* surveyTopics(yield* open(mirror, "verify"))
  return uncopiedOf(args.name, survey).filter(({ topic }) => isSelected(args.topics, topic))
})

/** The refusal is `unavailable`, so that the command tries its other bootstrap addresses. */
const openToRead = (mirror: FoundMirror, { topic }: PartitionState, purpose: string): Outcome<OpenMirror> => {
  const problem = foreignReadProblem(topic, mirror.directory.self.region)
  return problem === undefined ? open(mirror, purpose) : unavailable(problem)
}

const partitionOf = (mirror: FoundMirror, args: OfPartition): Outcome<PartitionState> => {
  const state = comparableTopicsOf(mirror).find(({ name }) => name === args.topic)?.partitions[args.partition]
  if (state === undefined) return invalid(`mirror ${args.name} does not copy ${args.topic}/${args.partition}`)
  if ((args.topicId ?? state.topic.topicId) === state.topic.topicId) return Effect.succeed(state)
  return invalid(`topic ${args.topic} was restarted meanwhile: verify it again`)
}

const latePartitions: Act<"late-partitions"> = Effect.fnUntraced(function* (mirror, args) {
  const patterns = yield* patternsOf(args, topicNamesOf(mirror))
  if (mirror.isPaused) return yield* invalid(pausedText(args.name, "it may read the source"))
  return yield* findLatePartitions(yield* open(mirror, "carry-over"), patterns)
})

const carryOverPartition: Act<"carry-over"> = Effect.fnUntraced(function* (mirror, args) {
  const found = promotedTopicsOf(mirror.log.state, args.name).find(({ topic }) => topic.name === args.topic)
  const state = found?.topic.partitions[args.partition]
  if (found === undefined || state === undefined || (args.topicId ?? found.topic.topicId) !== found.topic.topicId) {
    return yield* invalid(`${args.topic}/${args.partition} is not a promoted partition of mirror ${args.name}`)
  }
  return yield* carryOver(yield* openToRead(mirror, state, "carry-over"), { promoted: found.promoted, state }, args)
})

const verify: Act<"verify"> = Effect.fnUntraced(function* (mirror, args) {
  const state = yield* partitionOf(mirror, args)
  return yield* verifyPartition(yield* openToRead(mirror, state, "verify"), state, args.range)
})

const keys: Act<"keys"> = Effect.fnUntraced(function* (mirror, args) {
  const state = yield* partitionOf(mirror, args)
  return yield* readKeys(yield* openToRead(mirror, state, "verify"), state, args.offset)
})

const recordKeys: Act<"record-key-check"> = Effect.fnUntraced(function* (mirror, args) {
  const state = yield* partitionOf(mirror, args)
  yield* recordKeyCheck(mirror, state, args)
  return { isUnverified: unverifiedEndOf(state) > 0 }
})

/**
 * Deletes mirror topics, so that the mirror recreates them. It selects them by id, so that a repeated request does not
 * delete the recreated topics. The sequencer reserves their names meanwhile (core/log/features/ownership/reserved-names.ts).
 */
const restart: Act<"restart"> = Effect.fnUntraced(function* (mirror, { name, topicIds, isWithoutSource }) {
  const { log } = mirror
  if (!isWithoutSource) yield* requireSource(mirror)
  // The mirror may have been deleted while the source was queried.
  yield* findMirror(mirror, { name })
  const ids = new Set(topicIds)
  const chosen = unsealedOf(mirror).filter(({ topicId }) => ids.has(topicId))
  const rolledBack = chosen
    .filter((topic) => termOf(topic) > 0)
    .map((topic) => ({ topicId: topic.topicId, sourceTopic: sourceNameOf(topic), isDue: isMirrorTopic(topic.topicId) }))
  yield* forgetPromotions(log, name, rolledBack)
  const results = yield* Effect.forEach(
    chosen,
    ({ topicId }) => submitWhile(log, isMirrorTopic(topicId), { kind: "delete-topic", topicId, mayBeDone: true }),
    { concurrency: mirrorLimits.mirrorRecordsAtOnce }
  )
  const inSnapshot = chosen.find((_, index) => results[index]?.result === "in-snapshot")
  if (inSnapshot !== undefined) return yield* invalid(inSnapshotText(log.state, inSnapshot))
  for (const [index, { topicId }] of chosen.entries()) if (results[index] !== undefined) ids.delete(topicId)
  const [kept] = [...ids].flatMap((topicId) => log.state.topicById(topicId) ?? [])
  if (kept === undefined) return
  return yield* invalid(
    `topic ${kept.name} was promoted meanwhile, so it was not restarted: see \`meridian mirror status\` for the others`
  )
})

/**
 * Deletes a mirror. A paused mirror creates no mirror topics. The deletion therefore pauses the mirror, and then checks
 * that it has no mirror topics. Each step of the deletion has the precondition that the mirror was not resumed.
 */
const remove: Act<"delete"> = Effect.fnUntraced(function* (mirror, { name }) {
  const { log } = mirror
  const own = mirrorResource(name)
  yield* requireNoMirrorTopics(mirror, name)
  yield* requireLastPass(log.state, mirror)
  yield* setPaused(mirror, true)
  const pause = pauseIn(log.state.configsOf(own))
  yield* requireNoMirrorTopics(mirror, name)
  const endedFeeds = fedBackTopicsOf(log.state, name).map(({ topic }) => topic.name)
  if (pause !== undefined) {
    const precondition = isStillPaused({ mirror: name, pause })
    const clear = (resource: ConfigResource) => storeConfigsWhile(log, precondition, resource, () => new Map())
    yield* releaseAcls(log, name, precondition)
    yield* releaseQuotas(log, name, precondition)
    const records = lastPromotionsOf(log.state, name).map(({ topicId }) => promotionResourceOf(topicId))
    yield* Effect.forEach([...notesOf(log.state, name), ...records], clear, {
      concurrency: mirrorLimits.mirrorRecordsAtOnce
    })
    yield* retireNames(log, name, precondition)
    yield* noteFormerSource(mirror)
    yield* clear(own)
  }
  yield* log.barrier
  if (log.state.configsOf(own).size === 0) return { endedFeeds }
  return yield* invalid(`mirror ${name} was resumed or recreated meanwhile: run the command again to delete it`)
})

const previewRemoval: Act<"delete-preview"> = Effect.fnUntraced(function* (mirror, { name, deletesTopics }) {
  yield* requireNoMirrorTopics(mirror, name, deletesTopics ? unsealedOf(mirror).length : 0)
  yield* requireLastPass(mirror.log.state, mirror)
  return { endedFeeds: fedBackTopicsOf(mirror.log.state, name).map(({ topic }) => topic.name) }
})

/** `deletedCount` is the number of mirror topics that a dry run treats as deleted. */
const requireNoMirrorTopics = Effect.fnUntraced(function* ({ log }: Cluster, name: string, deletedCount: number = 0) {
  // A rollback holds its topics before it checks that the mirror is running, so one of the two commands sees the other.
  if (fedBackTopicsOf(log.state, name).some(({ topic }) => holdOf(topic) !== undefined)) {
    return yield* invalid(`a rollback of mirror ${name} is in progress: run the command again when it has ended`)
  }
  const [unconfirmed] = unconfirmedTopicsOf(log.state, name)
  if (unconfirmed !== undefined) return yield* invalid(unconfirmedProblem(unconfirmed)!)
  const following = topicsOfMirror(log.state, name).length - deletedCount
  if (following === 0) return
  return yield* invalid(
    `mirror ${name} still copies ${plural(following, "topic")}: run \`meridian mirror promote ${name}\` first, or add --delete-topics`
  )
})

const summaryOf = ({ log }: Cluster, { document: { name }, isPaused }: Mirror): MirrorSummary => ({
  name,
  isPaused,
  topics: topicsOfMirror(log.state, name).length,
  promoted: promotedOf(log.state, name).size
})

const findMirror = ({ log }: Cluster, { name }: OfMirror): Effect.Effect<Mirror, CommandRefused> => {
  const mirrors = mirrorsOf(log.state)
  const mirror = mirrors.find(({ document }) => document.name === name)
  if (mirror !== undefined) return Effect.succeed(mirror)
  const names = mirrors.map(({ document }) => document.name).join(", ")
  return Effect.fail(
    invalid(`there is no mirror ${JSON.stringify(name)}${names === "" ? "" : `; the mirrors are ${names}`}`)
  )
}

/** Returns the topics that `verify` compares with the source. */
const comparableTopicsOf = ({ log, document }: FoundMirror): ReadonlyArray<TopicState> =>
  syncedTopicsOf(log.state, document.name).filter((topic) => !isSealed(topic))

/** Returns the patterns of `--topic`. Each must match at least one of the names. */
const patternsOf = (
  { topics: patterns }: OfTopics,
  names: ReadonlyArray<string>,
  kind: string = "topic of the mirror"
): Effect.Effect<ReadonlyArray<string>, CommandRefused> => {
  const [unmatched] = unmatchedPatterns(patterns.map(withoutExcluding), names)
  if (unmatched !== undefined) {
    const flag = patterns.includes(unmatched.pattern) ? "--topic" : "--exclude-topic"
    return Effect.fail(invalid(`${flag}: ${JSON.stringify(unmatched.pattern)} matches no ${kind}: ${unmatched.hint}`))
  }
  return patterns.length === 0 || names.some((name) => isSelected(patterns, name))
    ? Effect.succeed(patterns)
    : Effect.fail(invalid("--exclude-topic: all selected topics are excluded"))
}

/**
 * Guards the commands that delete topics so that the mirror copies them again. Such a topic may be the last copy.
 *
 * Fails unless the source responds and passes `check`.
 */
const requireSource = (
  mirror: FoundMirror,
  check: (mirror: OpenMirror) => Effect.Effect<void, Failure> = () => Effect.void
): Effect.Effect<void, CommandRefused, Scope.Scope> =>
  open(mirror, "restart").pipe(Effect.tap(confirmSource), Effect.flatMap(check), Effect.mapError(refusalOf))

const refusalOf = (error: Failure): CommandRefused =>
  unavailable(
    `this cluster may have the last copy of the topics (${failureText(error)}): to delete them anyway, add --without-source`
  )
