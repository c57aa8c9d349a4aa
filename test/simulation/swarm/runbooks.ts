/** The disasters of `swarm`, and the steps that docs/disasters.md and docs/reference/recovery.md prescribe after them. */
import { Effect } from "effect"
import { type Uuid } from "#core/model/uuid.ts"
import { vacanciesOf } from "#core/log/features/ownership/reserved-names.ts"
import { pinnedRegionOf, PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { drainedRegions } from "#regions/drained-regions.ts"
import { type ClusterStatus } from "#reports/status/cluster-status.ts"
import { type AbandonResponse } from "#replication/buckets/region-requests.ts"
import { mirrorsOf } from "#replication/mirror/mirrors-in-log.ts"
import { unconfirmedTopicsOf } from "#replication/mirror/ownership/confirm-owner.ts"
import { FREE_SETTINGS } from "../checkers/freed.ts"
import { Rebuild } from "../checkers/rebuilt.ts"
import { type Ended, endDatabase, failOver, recreateBucket } from "../faults/database-loss.ts"
import { type Injector } from "../faults/inject.ts"
import { MIRROR_NAME } from "../migration/operator.ts"
import { type Side } from "../migration/partition-pair.ts"
import { applyFile } from "./mirror-actions.ts"
import { type Stored } from "./model.ts"
import { setDefaultPlacement, setPlacement } from "./operator.ts"
import { type Replacement } from "./plan.ts"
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
/** Clients have received the last responses of the agents by then. */
const LAST_RESPONSE_MS = 4_000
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
  const exists = ({ topicId }: { readonly topicId: Uuid }): boolean => model.state.topicById(topicId) !== undefined
  const stored = model.stored().filter(exists)
  const isCurrent = model.isAppliedEverywhere(seq)
  swarm.complete(
    "the forecast",
    Effect.fnUntraced(function* (user) {
      const forecast = (yield* send<ClusterStatus>(user, "status"))?.ifRegionLost.find((each) => each.region === region)
      if (forecast?.reads.extent !== "all" || !isCurrent || model.configuredSeq !== seq) return
      // A topic may have been deleted while the request was on its way.
      losses.declaredSafe = new Set(stored.filter(exists).map(({ record }) => record))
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
export const restoreDatabase = (swarm: Swarm, injector: Injector, backup: Backup): ReadonlyMap<string, Side> => {
  const { method, ending } = swarm.plan.restore
  const isOfThisHistory = backup.timeline === swarm.model.state.archive.timeline
  const usable = method === "without archive" && !isOfThisHistory ? "recover" : method
  const owners = replaceDatabase(swarm, injector, { method: usable, ending }, backup)
  swarm.coverage.observe("restore")
  return owners
}

/**
 * Loses the database, recovers the log and starts the agents. The applications may keep running. Returns the owners that
 * the audit log shows.
 */
export const replaceDatabase = (
  swarm: Swarm,
  injector: Injector,
  replacement: Replacement,
  backup?: Backup
): ReadonlyMap<string, Side> => {
  const { cluster, model, random } = swarm
  const { method } = replacement
  swarm.killUsers("operator")
  const { releases, ...ended } = endAgents(swarm, injector, replacement)
  // The faults have healed before a region is lost, and its bucket must stay away.
  if (cluster.lostRegion === undefined) injector.healAll()
  swarm.pass(LAST_RESPONSE_MS)
  swarm.killUsers(random.chance(0.7) ? "worker" : undefined)
  // The applications would only retry meanwhile, which costs CPU time.
  for (const process of swarm.processes) process.freeze()
  swarm.pass(OUTAGE_MS - LAST_RESPONSE_MS)
  const owners = new Map(model.owners)
  const topicIds = model.state.topics().map(({ topicId }) => topicId)
  if (method === "rebuild") cluster.database.drop()
  else backup?.putBack()
  recover(swarm, ended, method)
  cluster.hasLostRows = false
  if (swarm.has("garbage-collection") && (backup !== undefined || !swarm.has("restore")))
    Object.assign(cluster.settings, FREE_SETTINGS)
  for (const release of releases) release()
  swarm.awaitAgents()
  for (const process of swarm.processes) process.thaw()
  swarm.complete("the repetition of undeletes", (user) => undeleteAgain(user, topicIds))
  return owners
}

const endAgents = (swarm: Swarm, injector: Injector, { method, ending }: Replacement): Ended => {
  const { world, cluster, model, random } = swarm
  if (method === "standby") {
    const standby = takeBackup(swarm)
    swarm.pass(random.magnitude(100, 3_000))
    injector.healAll()
    return failOver(cluster, standby)
  }
  const isWell = !injector.hasActiveFaults && cluster.lostRegion === undefined
  const lagSeq = isWell && injector.injected === 0 ? model.seqAt(world.nowMs - LAG_MS_MAX) : 0
  // This cancels the faults that have not begun.
  if (isWell) injector.healAll()
  const ended = endDatabase({ cluster, random, holder: () => model.state.holder?.session, isWell }, ending)
  return { ...ended, dueSeq: Math.max(ended.dueSeq, lagSeq) }
}

const recover = (swarm: Swarm, ended: Omit<Ended, "releases">, method: Replacement["method"]): void => {
  const { world, cluster, model, losses, jobs, random, plan } = swarm
  const command = method === "rebuild" ? "rebuild" : "recover"
  // The bucket must not have the only copy of a record, now or at the next disaster.
  const isSpare = !swarm.has("local") && !swarm.has("async") && !swarm.has("region-loss") && !swarm.has("evacuate")
  const isDamaged = cluster.buckets.some(({ isStrange }) => isStrange)
  const isStruck = cluster.lostRegion === undefined && !isDamaged && random.chance(0.4)
  const hasRecreatedBucket = isStruck && isSpare
  if (hasRecreatedBucket) recreateBucket(cluster, plan.region, model.state.clusterId!)
  const rebuild = new Rebuild(
    { world, cluster, bodyOf: (key) => model.bodies.get(key), count: (path) => swarm.count(path) },
    {
      ...ended,
      lost: model.timeline,
      rows: [...model.rows],
      command,
      withoutArchive: method === "without archive",
      away: isStruck && !isSpare ? plan.region : undefined,
      hasRecreatedBucket: hasRecreatedBucket || isDamaged
    }
  )
  let lost: ReadonlyArray<Stored> = []
  rebuild.run({
    rewind: (seq, isComplete) => {
      lost = losses.rowsLost(seq, isComplete, method !== "without archive")
      if (!isComplete) jobs.rewind()
      return model.timeline
    },
    append: (row) => swarm.appended(row)
  })
  losses.salvaged(lost)
  swarm.rebuilds.push(rebuild)
  swarm.coverage.used.add(`metadata ${command}`)
}

/** A recovery does not repeat the undeletes of the lost rows. */
const undeleteAgain = Effect.fnUntraced(function* (user: SwarmUser, topicIds: ReadonlyArray<string>) {
  const { state } = user.swarm.model
  for (const id of topicIds) {
    const topic = state.storedTopicById(id)?.name
    if (topic !== undefined && state.topicById(id) === undefined)
      yield* insist(send(user, "storage undelete", { topic, id, as: `undeleted-${id}` }))
  }
})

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
