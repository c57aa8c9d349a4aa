/** The phases of one seed of `swarm`: setup, work under faults, disasters, cleanup, the test of claims, the audit, and a rebuild. */
import { Effect } from "effect"
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import { limits } from "#core/model/limits.ts"
import { changeLimits } from "../../support/limits.ts"
import { checkArchive, checkRebuild } from "../checkers/archived.ts"
import { PooledBuffers } from "../checkers/pooled-buffers.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { World } from "../engine/world.ts"
import { Injector } from "../faults/inject.ts"
import { type Side } from "../migration/partition-pair.ts"
import { initialize } from "../migration/transactional.ts"
import type { RunOptions, RunResult } from "../simulation.ts"
import { startApplications, TRANSACTIONAL_ID } from "./applications.ts"
import { audit } from "./audit.ts"
import { testClaims } from "./claims.ts"
import { applyFile, createSourceTopic, followAdvice, MIRROR_ACTIONS } from "./mirror-actions.ts"
import { configureInline, createTopics, setDefaultPlacement, startOperators } from "./operator.ts"
import { makeSwarmPlan } from "./plan.ts"
import { insist, sendMirror } from "./requests.ts"
import {
  abandonRegion,
  type Backup,
  confirmOwners,
  loseRegion,
  replaceDatabase,
  restoreDatabase,
  restoreRegions,
  takeBackup
} from "./runbooks.ts"
import { allowShortLocks, configureShareGroup, drainJobs, startWorkers } from "./share-workers.ts"
import { Swarm, type SwarmUser } from "./swarm.ts"

const AFTERMATH_MS = 2_000
const GRACE_MS = 4_000
const QUIET_MS = 8_000
/** The last request of a killed operator can wait for a hung database call, and must not take effect after the cleanup. */
const LAST_REQUEST_MS = limits.metadataTimeoutMs + 2_000

export const runSwarm = (options: RunOptions): RunResult => {
  const plan = makeSwarmPlan(options.seed)
  const [restoreLimits, restoreLocks] = [changeLimits(plan.knobs), allowShortLocks()]
  try {
    const swarm = new Swarm(new World(options), plan)
    const injector = new Injector(swarm.cluster, { holder: () => swarm.model.state.holder?.name, source: swarm.source })
    new PooledBuffers(swarm.world).watch(() => runPhases(swarm, injector))
    return resultOf(swarm, injector)
  } finally {
    restoreLimits()
    restoreLocks()
  }
}

const runPhases = (swarm: Swarm, injector: Injector): void => {
  try {
    setUp(swarm)
    strike(swarm, injector, work(swarm, injector))
    swarm.pass(AFTERMATH_MS)
    if (swarm.stopUsers(GRACE_MS).some((name) => name.includes("operator"))) swarm.pass(LAST_REQUEST_MS)
    swarm.complete("the cleanup", cleanUp)
    swarm.complete("the test of claims", testClaims)
    if (swarm.has("share-groups")) swarm.complete("the work on the remaining jobs", drainJobs)
    // Restarted agents have no records in memory, so the audit reads the buckets.
    for (const agent of swarm.cluster.agents) agent.kill("reset")()
    swarm.awaitAgents()
    swarm.complete("the audit", audit)
    for (const rebuild of swarm.rebuilds) rebuild.checkKept(swarm.model.timeline)
    compareArchive(swarm)
  } catch (error) {
    if (!(error instanceof CheckFailed)) throw error
    const { check, message, facts } = swarm.world.failure ?? error
    swarm.model.violate(check, message, "", facts)
  }
}

const compareArchive = (swarm: Swarm): void => {
  const { cluster, random, model, coverage } = swarm
  checkArchive(swarm)
  coverage.used.add("metadata check")
  checkRebuild(swarm, model.rows, cluster.lostRegion ?? random.pick([undefined, ...cluster.regions]))
  swarm.pass(0)
}

const setUp = (swarm: Swarm): void => {
  const { world, cluster, plan, model } = swarm
  world.trace.add("plan", () =>
    JSON.stringify(plan, (_, value) => (value instanceof Set || value instanceof Map ? [...value] : value))
  )
  cluster.start()
  swarm.source.start()
  swarm.staging.start()
  for (const topic of plan.sourceTopics) createSourceTopic(swarm, topic)
  swarm.topics.push(...plan.topics.map(({ name }) => name))
  swarm.awaitAgents()
  swarm.await("the format upgrade", () =>
    cluster.agents.every(({ running }) => running!.log.state.formatLevel === FORMAT_LEVEL)
  )
  const exists = (name: string): boolean => model.state.topicByName(name) !== undefined
  swarm.complete(
    "the setup",
    Effect.fnUntraced(function* (user) {
      if (plan.defaultPlacement !== undefined) yield* insist(setDefaultPlacement(user, plan.defaultPlacement))
      if (swarm.has("auto-inline")) yield* insist(configureInline(user, true))
      if (swarm.has("share-groups")) yield* configureShareGroup(user)
      yield* insist(Effect.map(createTopics(user), () => plan.topics.every(({ name }) => exists(name))))
      if (swarm.has("mirror")) yield* insist(applyFile(user))
    })
  )
  swarm.await("the creation of the mirror topics", () => swarm.topics.every(exists))
  // Nobody creates this topic, so its first producer does.
  if (swarm.has("auto-create") && !swarm.has("mirror")) swarm.topics.push("own-new")
}

const startUsers = (swarm: Swarm): void => {
  // They may have outlived the database.
  if (swarm.processes.length === 0) startApplications(swarm)
  startOperators(swarm)
  if (swarm.has("share-groups")) startWorkers(swarm)
}

const work = (swarm: Swarm, injector: Injector): Backup | undefined => {
  const { plan, world, coverage } = swarm
  startUsers(swarm)
  for (const { feature, schedule } of plan.faults) {
    injector.schedule(schedule)
    world.after(schedule[0]!.atMs, undefined, () => coverage.observe(feature))
  }
  let backup: Backup | undefined
  const events = [
    { atMs: plan.backupAtMs, run: () => (backup = swarm.has("restore") ? takeBackup(swarm) : undefined) },
    { atMs: plan.activeMs, run: () => injector.healAll() },
    ...(plan.lossAtMs === undefined ? [] : [{ atMs: plan.lossAtMs, run: () => loseDatabase(swarm, injector) }])
  ].sort((left, right) => left.atMs - right.atMs)
  for (const [index, { atMs, run }] of events.entries()) {
    swarm.pass(atMs - (events[index - 1]?.atMs ?? 0))
    run()
  }
  return backup
}

const loseDatabase = (swarm: Swarm, injector: Injector): void => {
  resume(swarm, replaceDatabase(swarm, injector, swarm.plan.loss))
  swarm.coverage.observe("database-loss")
}

const resume = (swarm: Swarm, owners: ReadonlyMap<string, Side>): void => {
  const { isQuiet } = swarm
  swarm.isQuiet = true
  startUsers(swarm)
  swarm.complete("the confirmation of owners", (user) => confirmOwners(user, owners))
  swarm.isQuiet = isQuiet
}

/** A seed that has drawn both disasters loses its database together with the region. */
const strike = (swarm: Swarm, injector: Injector, backup: Backup | undefined): void => {
  // Background work, such as a move, may complete before the disaster or be in progress.
  swarm.isQuiet = swarm.random.chance(0.5)
  if (swarm.isQuiet) swarm.pass(QUIET_MS)
  if (swarm.has("region-loss")) loseRegion(swarm)
  swarm.isQuiet = true
  if (backup !== undefined) resume(swarm, restoreDatabase(swarm, injector, backup))
  if (swarm.has("region-loss")) swarm.complete("the abandonment", abandonRegion)
  swarm.isQuiet = false
}

/** Undoes what the stopped operators and applications have left unfinished. */
const cleanUp = Effect.fnUntraced(function* (user: SwarmUser) {
  const { swarm } = user
  // The last request of a stopped operator can still pin a topic. The command lists it, and the runbook is repeated.
  if (swarm.has("region-loss")) yield* insist(Effect.map(abandonRegion(user), (done) => done.pinnedTopics.length === 0))
  else yield* restoreRegions(user)
  if (swarm.has("transactions")) yield* initialize({ ...user, name: TRANSACTIONAL_ID })
  if (!swarm.model.hasMirror) return
  yield* applyFile(user)
  yield* sendMirror(user, "resume")
  // Late records would prevent the rollback that the test of claims tries.
  if (swarm.has("carry-over"))
    for (const topic of swarm.source.topics.keys()) yield* MIRROR_ACTIONS["carry-over"](user, topic)
  if (swarm.has("advice")) yield* followAdvice(user)
})

const resultOf = ({ world, model, coverage, recordsRead, counters }: Swarm, { injected }: Injector): RunResult => {
  const violations = [...model.violations.values()]
  return {
    seed: world.seed,
    scenario: "swarm",
    failure: violations[0],
    simulatedMs: world.nowMs,
    lines: world.trace.lines,
    counts: {
      ...UNCOUNTED,
      events: world.eventCount,
      tasks: world.taskCount,
      faults: injected,
      rows: model.rows.length,
      acknowledged: [...model.records.values()].filter(({ acknowledgedBy }) => acknowledgedBy === "meridian").length,
      recordsRead,
      paths: counters
    },
    swarm: {
      pairs: coverage.pairs(),
      used: [...coverage.used],
      violations: violations.map(({ check, message, facts }) => ({
        kind: `${check}: ${message}`,
        facts: JSON.stringify(facts)
      }))
    }
  }
}

/** Only the checkers of the other scenarios measure these. */
const UNCOUNTED = {
  workerDeaths: 0,
  voidRows: 0,
  withoutOffset: 0,
  recoveryMs: 0,
  forScrub: 0,
  orphansDeleted: 0,
  damageMended: 0,
  wrongBytesMended: 0
}
