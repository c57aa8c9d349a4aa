/** The disasters of `swarm`, and the steps that docs/disasters.md and docs/reference/recovery.md prescribe after them. */
import { Effect } from "effect"
import { vacanciesOf } from "#core/log/features/ownership/reserved-names.ts"
import { MiB } from "#core/model/byte-units.ts"
import { pinnedRegionOf, PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { drainedRegions } from "#regions/drained-regions.ts"
import { archiveLimits } from "#replication/archive/limits.ts"
import { type ClusterStatus } from "#reports/status/cluster-status.ts"
import { type AbandonResponse } from "#replication/buckets/region-requests.ts"
import { mirrorsOf } from "#replication/mirror/mirrors-in-log.ts"
import { unconfirmedTopicsOf } from "#replication/mirror/ownership/confirm-owner.ts"
import { FREE_SETTINGS } from "../checkers/freed.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type Injector } from "../faults/inject.ts"
import { MIRROR_NAME } from "../migration/operator.ts"
import { type Side } from "../migration/partition-pair.ts"
import { type Command, runRecovery } from "../workload/recoverer.ts"
import { applyFile } from "./mirror-actions.ts"
import { setDefaultPlacement, setPlacement } from "./operator.ts"
import { insist, releaseName, send, sendMirror } from "./requests.ts"
import { type Swarm, type SwarmUser } from "./swarm.ts"

export interface Backup {
  readonly seq: number
  readonly timeline: number
  readonly putBack: () => void
}

/** Requests that hang have ended by then, and the leases of the agents have expired. */
const OUTAGE_MS = 65_000
/** Without faults, the archive has every entry after this time. */
const LAG_MS_MAX = 10_500
const RESCUE_MS_MAX = 5_000
const QUORUM = { [PLACEMENT_CONFIG]: "quorum" }

export const takeBackup = ({ world, cluster, model }: Swarm): Backup => {
  world.trace.add("database", () => `is backed up with ${model.state.seq} rows`)
  return { seq: model.state.seq, timeline: model.state.archive.timeline, putBack: cluster.database.snapshot() }
}

/** The region fails for good, right after the operator has read what the status predicts for that case. */
export const loseRegion = (swarm: Swarm): void => {
  const { cluster, model, losses, random } = swarm
  const { region } = swarm.plan
  // Async segments then have only one copy.
  for (const bucket of swarm.has("async") ? cluster.buckets : []) {
    if (bucket.region !== region) cluster.links.cut({ from: { region }, to: { place: bucket.name } })
  }
  // These clients miss the region's last responses, so they retry writes that it has committed.
  const unanswered = swarm.processes.filter(() => random.chance(0.5))
  const cuts = unanswered.map(({ name: place }) => cluster.links.cut({ from: { region }, to: { place } }))
  swarm.pass(random.between(0, 1_000))
  const seq = model.configuredSeq
  // The forecast is about the topics that exist. An operator can still undelete a pinned topic afterwards.
  const records = model.stored().flatMap(({ record, topicId }) => (model.state.topicById(topicId) ? [record] : []))
  const isCurrent = model.isAppliedEverywhere(seq)
  swarm.complete(
    "the forecast",
    Effect.fnUntraced(function* (user) {
      const forecast = (yield* send<ClusterStatus>(user, "status"))?.ifRegionLost.find((each) => each.region === region)
      if (forecast?.reads.extent !== "all" || !isCurrent || model.configuredSeq !== seq) return
      losses.declaredSafe = new Set(records)
      swarm.count("claims that all records survive a region")
    })
  )
  for (const process of unanswered) cluster.network.resetConnections(process, (peer) => peer.region === region)
  cluster.loseRegion(region, "refuse")
  for (const heal of cuts) heal()
  losses.regionLost()
  swarm.coverage.observe("region-loss")
}

/** A backup from before a rebuild belongs to another history, so only the archive can continue it. */
export const restoreDatabase = (swarm: Swarm, backup: Backup): ReadonlyMap<string, Side> => {
  const isOfThisHistory = backup.timeline === swarm.model.state.archive.timeline
  const method = swarm.random.pick(["rebuild", "recover", isOfThisHistory ? "without archive" : "recover"] as const)
  const owners = replaceDatabase(swarm, { method, backup })
  swarm.coverage.observe("restore")
  return owners
}

interface Replacement {
  readonly method: "rebuild" | "recover" | "without archive"
  readonly backup?: Backup
}

/** Loses the database, recovers the log and starts the agents. Returns the owners that the audit log shows. */
export const replaceDatabase = (
  swarm: Swarm,
  { method, backup }: Replacement,
  injector?: Injector
): ReadonlyMap<string, Side> => {
  const { world, cluster, model, random } = swarm
  const { database } = cluster
  world.trace.add("database", () => `is lost with ${model.state.seq} rows`)
  swarm.stopUsers(0)
  const isCalm = (): boolean => injector?.injected === 0
  let dueSeq = isCalm() ? model.seqAt(world.nowMs - LAG_MS_MAX) : 0
  database.breakConnections()
  const endOutage = database.away(random.pick(["refuse", "hang"]))
  const survivors = random.pick(["none", "none", "briefly all", "all but the sequencer"] as const)
  if (survivors === "briefly all") swarm.pass(random.between(0, 3_000))
  if (survivors === "all but the sequencer") {
    const appliedSeq = outliveSequencer(swarm)
    if (isCalm() && archiveLimits.recentRowBytesMax >= MiB) dueSeq = Math.max(dueSeq, appliedSeq)
  }
  const releases = cluster.agents.map((agent) => agent.kill("reset"))
  const owners = new Map(model.owners)
  const topicIds = model.state.topics().map(({ topicId }) => topicId)
  database.breakConnections()
  endOutage()
  injector?.healAll()
  swarm.pass(OUTAGE_MS)
  const away = cluster.lostRegion === undefined && random.chance(0.5) ? swarm.plan.region : undefined
  if (method === "without archive") rewind(swarm, backup!.seq, away, false)
  else rewindAtFirstRow(swarm, dueSeq, away)
  if (method === "rebuild") database.drop()
  else backup!.putBack()
  const withoutArchive = method === "without archive"
  recover(swarm, { command: method === "rebuild" ? "rebuild" : "recover", withoutArchive, away })
  if (away !== undefined) recover(swarm, { command: "recover", searchAgain: true })
  if (swarm.has("garbage-collection") && (backup !== undefined || !swarm.has("restore")))
    Object.assign(cluster.settings, FREE_SETTINGS)
  for (const release of releases) release()
  swarm.awaitAgents()
  swarm.complete("the repetition of undeletes", (user) => undeleteAgain(user, topicIds))
  return owners
}

/** Kills the sequencer, and gives the other agents time to complete the archive. Returns the last row that they have applied. */
const outliveSequencer = (swarm: Swarm): number => {
  const { agents } = swarm.cluster
  const releases = agents.flatMap((agent) => (agent.running?.sequencer.isActing() ? [agent.kill("reset")] : []))
  const appliedSeq = Math.max(0, ...agents.map(({ running }) => running?.log.state.seq ?? 0))
  swarm.pass(RESCUE_MS_MAX)
  for (const release of releases) release()
  return appliedSeq
}

const rewind = ({ losses, model, jobs }: Swarm, seq: number, away: string | undefined, isArchived: boolean): void => {
  losses.databaseLost(seq, away, isArchived)
  model.rewind(seq)
  jobs.rewind()
  losses.namesInBackup = new Map(model.state.storedTopics().map(({ topicId, name }) => [topicId, name]))
}

/** The first row that the recovery appends shows where the archive has ended. It must have the rows up to `dueSeq`. */
const rewindAtFirstRow = (swarm: Swarm, dueSeq: number, away: string | undefined): void => {
  const { cluster, model } = swarm
  const { watcher } = cluster.database
  const appended: typeof watcher.appended = (row, caller) => {
    const seq = row.seq - 1
    if (seq < dueSeq) throw new CheckFailed("archived", "the archive is too far behind", { seq, dueSeq })
    if (model.rows[seq - 1]?.nonce !== row.prevNonce)
      throw new CheckFailed("archived", "the archive ends with a row that is not in the log", { seq })
    rewind(swarm, seq, away, true)
    cluster.database.watcher = watcher
    watcher.appended(row, caller)
  }
  cluster.database.watcher = { ...watcher, appended }
}

/** A recovery repeats an undelete only if records were written to the topic afterwards. */
const undeleteAgain = Effect.fnUntraced(function* (user: SwarmUser, topicIds: ReadonlyArray<string>) {
  const { state } = user.swarm.model
  for (const id of topicIds) {
    const topic = state.storedTopicById(id)?.name
    if (topic !== undefined && state.topicById(id) === undefined)
      yield* insist(send(user, "storage undelete", { topic, id, as: `undeleted-${id}` }))
  }
})

/** Runs the dry run, and then the command that it prints. */
const recover = (swarm: Swarm, flags: Omit<Command, "accept">): void => {
  let [dryRun, printed] = ["", ""]
  runRecovery(swarm, { ...flags, accept: false, acceptGaps: false }, (text) => (dryRun += text))
  const failure = runRecovery(
    swarm,
    { ...flags, accept: true, acceptGaps: dryRun.includes("--accept-gaps") },
    (text) => (printed += text)
  )
  if (failure !== undefined) throw new CheckFailed("restored", "the recovery fails", { failure })
  const [promised, back] = [dryRun, printed].map((text) => /^(\d+) records (can come|are) back$/m.exec(text)?.[1])
  if (promised !== back) swarm.model.violate("claimed", "the dry run differs from the recovery", "", { promised, back })
  // The operator has accepted only what the dry run listed.
  const accepted = [...new Set(printed.split("\n")).intersection(new Set(dryRun.split("\n")))].join("\n")
  swarm.losses.gapsAccepted(accepted, flags.away)
  swarm.losses.movedLossesAccepted(accepted)
  swarm.losses.abortsAccepted(accepted)
  swarm.losses.repetitionsAccepted(accepted)
  swarm.coverage.used.add(`metadata ${flags.command}`)
}

export const confirmOwners = Effect.fnUntraced(function* (user: SwarmUser, owners: ReadonlyMap<string, Side>) {
  const { model, losses } = user.swarm
  for (const { name, topicId } of unconfirmedTopicsOf(model.state, MIRROR_NAME)) {
    const owner = owners.get(model.names.get(topicId)!)!
    // The operator takes a failed rollback for a successful one, and relies on the command to refuse.
    if (owner === "meridian" && losses.lastCopiesIn(topicId).length > 0) yield* tryDiscard(user, name, topicId)
    // The command refuses to discard a topic that is in a snapshot.
    for (const snapshot of owner === "source" ? [...model.state.snapshots.taken] : [])
      yield* insist(send(user, "snapshot delete", { name: snapshot.name }))
    model.owners.set(name, owner)
    if (owner === "source") yield* tryDiscard(user, name, topicId)
    if (model.state.topicById(topicId) === undefined) continue
    yield* insist(tryConfirmOwner(user, name, owner))
  }
})

/** Sends the command once, and removes the mirror file's placement if the refusal asks for that. */
const tryConfirmOwner = Effect.fnUntraced(function* (user: SwarmUser, name: string, owner: Side) {
  let refusal = ""
  const args = { name: MIRROR_NAME, topics: [name], owner, isWithoutSource: owner === "source" }
  const response = yield* send(user, "mirror confirm-owner", args, (message) => (refusal = message))
  if (refusal.includes(`remove settings.${PLACEMENT_CONFIG}`)) {
    user.swarm.mirrorSettings = {}
    yield* applyFile(user)
  }
  return response
})

/** States that the source is the owner, without accepting any loss. */
const tryDiscard = Effect.fnUntraced(function* (user: SwarmUser, name: string, topicId: string) {
  let refusal = ""
  const args = { name: MIRROR_NAME, topics: [name], owner: "source" }
  yield* send(user, "mirror confirm-owner", args, (message) => (refusal = message))
  user.swarm.losses.checkDiscard(topicId, refusal)
})

export const restoreRegions = Effect.fnUntraced(function* (user: SwarmUser) {
  const { model, cluster } = user.swarm
  for (const region of drainedRegions(model.state))
    if (region !== cluster.lostRegion) yield* insist(send(user, "region restore", { region }))
})

/** Sends the command once, and undeletes the deleted topics that its refusal lists. */
const tryAbandon = Effect.fnUntraced(function* (user: SwarmUser) {
  let refusal = ""
  const { cluster, losses } = user.swarm
  losses.withUnusableCopies.clear()
  const response = yield* send<AbandonResponse>(
    user,
    "region abandon",
    { region: cluster.lostRegion },
    (message) => (refusal = message)
  )
  if (response !== undefined) losses.checkUnusableCopies(response)
  for (const [, topic, id] of refusal.matchAll(/(\S+) \(id (\w+)\)/g))
    yield* send(user, "storage undelete", { topic, id, as: `undeleted-${id}` })
  return response
})

/** Unpins the topics of the lost region, and gives up its data. */
export const abandonRegion = Effect.fnUntraced(function* (user: SwarmUser) {
  const { model, cluster, plan } = user.swarm
  const region = cluster.lostRegion
  yield* restoreRegions(user)
  if (plan.defaultPlacement !== undefined) yield* insist(setDefaultPlacement(user, "quorum"))
  // The next copy of a deleted mirror topic would inherit its pin.
  const inherited = vacanciesOf(model.state).map((each) => each.placement)
  if ([user.swarm.mirrorSettings[PLACEMENT_CONFIG], ...inherited].includes(`local:${region}`))
    user.swarm.mirrorSettings = QUORUM
  if (model.hasMirror) yield* applyFile(user)
  if (mirrorsOf(model.state).some(({ isPaused }) => isPaused)) yield* sendMirror(user, "resume")
  // A promotion can overtake the mirror file. The command then refuses, and asks for the placement to be changed again.
  const unpinAll = Effect.gen(function* () {
    for (const { name, configs } of model.state.topics()) {
      if (pinnedRegionOf(configs) === region) yield* setPlacement(user, name, QUORUM)
    }
    for (const { kind, name, placement } of vacanciesOf(model.state)) {
      if (kind === "free" && placement === `local:${region}`) yield* releaseName(user, name!)
    }
  })
  // An evacuation that the lost region has submitted can still take effect, and the command then asks for a restore.
  return yield* insist(Effect.andThen(Effect.all([restoreRegions(user), unpinAll]), tryAbandon(user)))
})
