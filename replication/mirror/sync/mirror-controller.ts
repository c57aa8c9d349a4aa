/**
 * Keeps a mirror's topics, configs, committed offsets, ACLs and quotas in sync with the source, and watches the source for
 * writes to promoted topics. One agent is the controller of each mirror. If two agents both act as the controller, they
 * only send duplicate requests.
 *
 * Each task has its own loop, so a task that is slow or that the source refuses does not delay the others.
 */
import { Effect } from "effect"
import { agentsForRole } from "#core/model/agent-profile.ts"
import { isOwner } from "#core/model/rendezvous.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type LogEffect } from "#core/log/format/effect.ts"
import { isReservationResource } from "#core/log/state/resource-configs.ts"
import { runUntilDefect } from "#core/runtime/background-task.ts"
import { pageOffsetMaps } from "../offsets/translation.ts"
import { observeAbandoned } from "../ownership/abandoned-copies.ts"
import { watchEffects } from "../config-watch.ts"
import { findLateWrites, isLoss, remainingLossesOf, type WatchedPartition } from "../carry-over/late-writes.ts"
import { mirrorLimits } from "../limits.ts"
import { syncAcls } from "./mirror-acls.ts"
import { type Failure, failureText } from "../mirror-error.ts"
import { groupWarningsOf, syncGroups } from "./mirror-groups.ts"
import { syncQuotas } from "./mirror-quotas.ts"
import { type ControlReport, type GroupSync, type Observed } from "../status/mirror-report.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { isSealed, namesText } from "../mirrored-topic.ts"
import { type CommitOrder } from "../offsets/commit-order.ts"
import { feedGroups } from "../offsets/group-feed.ts"
import { reconcileHomes, undoDelayedCommits } from "../offsets/group-homes.ts"
import { isTwoWay, sourceTopicOf, syncedTopicsOf } from "../offsets/two-way-topics.ts"
import { mirrorConfigs, mirrorResource, topicsOfMirror } from "../mirrors-in-log.ts"
import { changeConfigsWhile, isRunning } from "../precondition.ts"
import { findAccessProblem } from "../source/source-access.ts"
import { shortenNames } from "../ownership/local-topics.ts"
import { makeDifferenceObserver, makeGroupObserver, observeWayBack } from "../plan/observations.ts"
import { promotedOf } from "../promotion/promoted-topics.ts"
import { release } from "../promotion/promotion.ts"
import { makeSchemaTask } from "../schemas/schema-task.ts"
import { deleteObsoleteNotes } from "../shares/group-note.ts"
import { syncShareGroups } from "../shares/share-sync.ts"
import { type SourceTopic, findSourceTopics } from "../source/source-cluster.ts"
import { NO_GROUPS, readSourceGroups } from "../source/source-groups.ts"
import { confirmSource } from "../source/source-identity.ts"
import { surveyTopics, syncTopics, takenNamesOf } from "./topic-sync.ts"
import { checkFeedPermissions } from "../source/write-permission.ts"
import { clearStaleNotes } from "../copy/missed-notes.ts"

type Findings = Partial<
  Pick<ControlReport, "skipped" | "warnings" | "observed"> & { readonly problems: ReadonlyArray<string> }
>

interface Controller extends OpenMirror {
  /** The findings of the last execution of each task. */
  readonly findings: Map<string, Findings>
  /** The topics of the source. Undefined until they have been read once. */
  sourceTopics?: ReadonlyArray<SourceTopic>
  groups: ReadonlyArray<GroupSync>
  /** The groups whose offsets are fed to the source. */
  fedGroups: ReadonlyArray<GroupSync>
  fedShareGroups: ReadonlyArray<GroupSync>
  readonly order: CommitOrder
  readonly observeGroups: ReturnType<typeof makeGroupObserver>
  lateWrites: ReadonlyArray<WatchedPartition>
}

interface Task {
  readonly name: string
  /** The default is `mirrorSourceCheckMs`. */
  readonly everyMs?: number | ((roundMs: number) => number)
  /** Selects the effects that start the next round at once. */
  readonly isUrgent?: (effect: LogEffect) => boolean
  readonly round: (controller: Controller) => Effect.Effect<Findings | void, Failure>
}

/** The controller's `run` never ends, unless it hits a defect. It has no report while another agent is the controller. */
export const makeController = (mirror: OpenMirror, order: CommitOrder) => {
  const controller: Controller = {
    ...mirror,
    order,
    findings: new Map(),
    groups: [],
    fedGroups: [],
    fedShareGroups: [],
    observeGroups: makeGroupObserver(mirror),
    lateWrites: []
  }
  const tasks = tasksOf(controller)
  return {
    run: Effect.acquireUseRelease(
      Effect.sync(() => mirror.log.onApplied(({ groupCommits }) => order.follow(mirror.log.state, groupCommits))),
      () => Effect.forEach(tasks, (task) => repeat(controller, task), { concurrency: "unbounded" }),
      (stop) => Effect.sync(stop)
    ),
    report: (): ControlReport | undefined => {
      if (!isMine(mirror)) return undefined
      const { findings, groups, lateWrites } = controller
      const fedGroups = [...controller.fedGroups, ...controller.fedShareGroups]
      const all = (kind: Exclude<keyof Findings, "observed">) =>
        [...findings.values()].flatMap((each) => each[kind] ?? [])
      const unchecked = tasks.filter(({ name }) => !findings.has(name)).map(({ name }) => name)
      const starting = unchecked.length === 0 ? [] : [`the first check has not finished yet: ${unchecked.join(", ")}`]
      return {
        troubles: [...starting, ...all("problems")],
        skipped: all("skipped"),
        warnings: all("warnings"),
        groups: groups.map(withShortName),
        ...(fedGroups.length > 0 && { fedGroups: fedGroups.map(withShortName) }),
        observed: [...findings.values()].reduce<Observed>((merged, { observed }) => ({ ...merged, ...observed }), {}),
        lateWrites: remainingLossesOf(mirror, lateWrites)
      }
    }
  }
}

const tasksOf = (controller: Controller): ReadonlyArray<Task> => {
  const { mirrorLateCheckMs, mirrorGroupFeedMs } = mirrorLimits
  const { name, quotas, schemas, reverse } = controller.document
  const observeDifferences = makeDifferenceObserver(controller)
  const feedTasks: ReadonlyArray<Task> = [
    { name: "feeding committed offsets", everyMs: mirrorGroupFeedMs, round: feedCommittedOffsets },
    { name: "storing offset maps", everyMs: mirrorGroupFeedMs, round: () => pageOffsetMaps(controller, name) },
    { name: "checking the way back", round: checkWayBack }
  ]
  return [
    { name: "following topics", isUrgent: reservesName, round: followTopics },
    { name: "following groups", round: followGroups },
    { name: "following ACLs", round: () => Effect.map(syncAcls(controller), (skipped) => ({ skipped })) },
    ...(quotas ? [{ name: "following quotas", round: syncQuotas }] : []),
    { name: "comparing the clusters", round: () => asFindings(observeDifferences) },
    { name: "checking access", round: pauseIfExposed },
    { name: "finishing a promotion", round: finishPromotion },
    { name: "watching promoted topics", everyMs: mirrorLateCheckMs, round: watchPromoted },
    { name: "watching stale writes", round: clearStaleNotes },
    { name: "watching abandoned records", round: () => asFindings(observeAbandoned(controller)) },
    ...(schemas ? [makeSchemaTask(controller, schemas)] : []),
    ...(reverse === true ? feedTasks : [])
  ]
}

const asFindings = Effect.map((observed: Observed): Findings => ({ observed }))

const withShortName = (each: GroupSync): GroupSync => ({ ...each, group: truncate(each.group) })

/** A group that is not synced now keeps the time of its last sync. */
const withLastSync = (groups: ReadonlyArray<GroupSync>, known: ReadonlyArray<GroupSync>): ReadonlyArray<GroupSync> => {
  const before = new Map(known.map(({ group, syncedAtMs }) => [group, syncedAtMs]))
  return groups.map((each) => ({ syncedAtMs: before.get(each.group), ...each }))
}

const isMine = ({ directory, document }: OpenMirror): boolean =>
  isOwner(directory.self, agentsForRole("mirror", directory.members()), `mirror ${document.name}`)

const repeat = Effect.fnUntraced(function* (controller: Controller, { name, everyMs, isUrgent, round }: Task) {
  const { findings } = controller
  const urged = isUrgent && (yield* watchEffects(controller.log, isUrgent))
  const work = Effect.gen(function* () {
    urged?.closeUnsafe()
    if (!isMine(controller)) {
      // Another agent is the controller now. These findings would be outdated when this agent becomes the controller
      // again.
      findings.delete(name)
      controller.order.clear()
      return
    }
    const done = yield* Effect.result(round(controller))
    if (done._tag === "Success") return void findings.set(name, done.success ?? {})
    const message = failureText(done.failure)
    findings.set(name, { problems: [`${name} failed and will be retried: ${message}`] })
    return yield* Effect.fail({ message })
  })
  return yield* runUntilDefect({
    work,
    pauseMs: everyMs ?? mirrorLimits.mirrorSourceCheckMs,
    wakeOn: urged?.await,
    failureEvent: "mirror.task_failed",
    recoveryEvent: "mirror.task_recovered",
    fields: { mirror: controller.document.name, task: name }
  })
}, Effect.scoped)

/** Clients are waiting for the topic of a reserved name. */
const reservesName = (effect: LogEffect): boolean =>
  effect.kind === "configured" && effect.configs.length > 0 && isReservationResource(effect.resource)

const followTopics: Task["round"] = Effect.fnUntraced(function* (controller) {
  const survey = yield* surveyTopics(controller, { isRoutine: true })
  yield* confirmSource(controller)
  controller.sourceTopics = survey.all
  const problems = (yield* syncTopics(controller, survey)).slice(0, mirrorLimits.mirrorProblemsShown)
  const observed = { nameConflicts: shortenNames(takenNamesOf(controller.log.state, survey)) }
  return { observed, problems: problems.map(({ topic, why }) => `topic ${topic}: ${why}`) }
})

const followGroups: Task["round"] = Effect.fnUntraced(function* (controller) {
  const { state } = controller.log
  const topics = syncedTopicsOf(state, controller.document.name)
  if (topics.length === 0) {
    controller.groups = []
    controller.fedShareGroups = []
    return {}
  }
  const sync = Effect.gen(function* () {
    const read = yield* readSourceGroups(controller, new Set(topics.map((topic) => sourceTopicOf(state, topic))))
    yield* reconcileHomes(controller, topics, read)
    const source = yield* undoDelayedCommits(controller, topics, read)
    return { ...(yield* syncGroups(controller, topics, source)), source }
  })
  const markFailed = Effect.sync(() => {
    const why = "its offsets cannot be compared with those at the source"
    controller.groups = controller.groups.map((known) => ({ ...known, state: "failed", why }))
    controller.fedShareGroups = controller.fedShareGroups.map((known) => ({ ...known, state: "failed", why }))
  })
  const { source, groups, outdated } = yield* Effect.tapError(sync, () => markFailed)
  const shares = yield* syncShareGroups(controller, topics, { listed: source.shareGroups, isDryRun: false })
  yield* deleteObsoleteNotes(controller, source.shareGroups)
  const states = groups.map((each) => source.unrestored.get(each.group) ?? each)
  controller.groups = withLastSync([...states, ...shares.groups], controller.groups)
  controller.fedShareGroups = withLastSync(shares.fedGroups, controller.fedShareGroups)
  return {
    skipped: source.areListed ? [] : [NO_GROUPS],
    warnings: [...groupWarningsOf(controller, topics, source), ...shares.warnings],
    observed: {
      ...(yield* controller.observeGroups(source, outdated)),
      ...(shares.readers.length > 0 && { shares: { atMs: source.readAtMs, readers: shares.readers } })
    }
  }
})

const feedCommittedOffsets: Task["round"] = Effect.fnUntraced(function* (controller) {
  const { log, document } = controller
  const topics = syncedTopicsOf(log.state, document.name).filter((topic) => isTwoWay(log.state, topic))
  const groups = topics.length === 0 ? [] : yield* feedGroups(controller, topics)
  controller.fedGroups = withLastSync(groups, controller.fedGroups)
})

/** `apply` has checked the access, but the source may have got an authorizer, or this cluster may have lost its own. */
const pauseIfExposed: Task["round"] = Effect.fnUntraced(function* (controller) {
  const { log, document, entropy } = controller
  const why = yield* findAccessProblem(controller)
  if (why === undefined) return {}
  yield* logEvent("mirror.paused_for_access", { mirror: document.name, why })
  yield* changeConfigsWhile(log, isRunning(document), mirrorResource(document.name), (current) =>
    mirrorConfigs(document, entropy.uuid(), current)
  )
  return { problems: [why] }
})

const checkWayBack: Task["round"] = Effect.fnUntraced(function* (controller) {
  const mirrored = topicsOfMirror(controller.log.state, controller.document.name)
  return { observed: yield* observeWayBack(controller), problems: yield* checkFeedPermissions(controller, mirrored) }
})

/** Completes the promotion of sealed topics, because the agent that started the promotion may have died. */
const finishPromotion: Task["round"] = (controller) => {
  const sealed = topicsOfMirror(controller.log.state, controller.document.name).filter(isSealed)
  return Effect.asVoid(release(controller, sealed))
}

const watchPromoted: Task["round"] = Effect.fnUntraced(function* (controller) {
  const known = new Set(controller.lateWrites.filter(isLoss).map(({ topic }) => topic))
  const promoted = promotedOf(controller.log.state, controller.document.name)
  if (promoted.size === 0) {
    // A rollback has ended the last promotion, and the mirror copies the source's records again.
    controller.lateWrites = []
    return {}
  }
  const there = controller.sourceTopics ?? [...(yield* findSourceTopics(controller.source, promoted.keys())).values()]
  const { watched, diverged } = yield* findLateWrites(controller, there, controller.lateWrites)
  controller.lateWrites = watched
  for (const late of controller.lateWrites.filter(isLoss)) {
    if (known.has(late.topic)) continue
    known.add(late.topic)
    yield* logEvent("mirror.source_still_written", { mirror: controller.document.name, ...late })
  }
  const problem = `the source has truncated or recreated these promoted topics, and may have records that \`carry-over\` cannot find: ${namesText(diverged)}: if you need those records, copy them with another mirror and topics.rename`
  return {
    observed: { lateWrites: { atMs: Math.round(controller.log.databaseMs()) } },
    problems: diverged.length === 0 ? [] : [problem]
  }
})
