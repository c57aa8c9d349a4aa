/**
 * The last phase of the scenario `restore`: the database is rolled back, an operator recovers it, and the cluster
 * continues under new faults. The other checkers have observed the lost log. This one compares the two histories.
 *
 * - A record in the backup is readable at its offset, unless the lost log had deleted it and the recovery reports that.
 * - A later record is committed again if any bucket has its segment, even in topics and partitions that the backup
 *   lacks. If no bucket has it and the record was still live, the recovery reports that. Mirrored records keep their
 *   offsets.
 * - Every segment is accounted for (accounted.ts).
 * - No object that the new log refers to is deleted, nor any rewrite output that only the lost log knows.
 * - At the end, merging, compaction, garbage collection and repair have completed. A garbage list whose write arrived
 *   after its task was due may need an audit (freed.ts).
 */
import { Effect } from "effect"
import { isOutputId } from "#core/log/features/rewrites/format.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { parseSegmentKey, segmentKey } from "#core/segment/segment-key.ts"
import { prefixOf, timelineOf } from "#replication/archive/layout.ts"
import { CLUSTER_KEY, encodeIdentity } from "#replication/buckets/bucket-identity.ts"
import { mergeBacklogBytes } from "#replication/rewrite/merge/merge-backlog.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { REGIONS } from "../cluster/regions.ts"
import { checkCommittedRead, READ_COMMITTED } from "../transactions/read-committed.ts"
import { checkRecoveredTransactions, countRecovered, type Recovery } from "../transactions/recovered.ts"
import { type Spans } from "../transactions/spans.ts"
import { startApplication } from "../transactions/workload.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { streamOf } from "../engine/prng.ts"
import { EPOCH_MS } from "../engine/world.ts"
import { type Schedule } from "../faults/fault.ts"
import { Injector } from "../faults/inject.ts"
import { keyOfList } from "../outside/database.ts"
import { recordKeyOf } from "../placements/residency.ts"
import { type Simulation } from "../simulation.ts"
import { type Actor, RETRY_MS_MAX } from "../workload/actor.ts"
import { sendToLeader, writeKeyed } from "../workload/keyed.ts"
import { encodePayload } from "../workload/payload.ts"
import { recoverByHandbook } from "../workload/recoverer.ts"
import { type NewTopic } from "../workload/topics.ts"
import { Accounting } from "./accounted.ts"
import { isKeyed } from "./compacted.ts"
import { FREE_SETTINGS } from "./freed.ts"
import { type Content, contentAt, textOf, Timeline } from "./timeline.ts"

export interface RestorePlan {
  /**
   * - `backup`: the agents are stopped before the database is rolled back.
   * - `standby`: the agents keep running, and connect to the rolled-back database.
   * - `hole`: only rows of the log are lost. Index pages and lists are unchanged.
   */
  readonly kind: "backup" | "standby" | "hole"
  /** The age of the backup, or the lag of the standby. */
  readonly ageMs: number
  /** A bucket that is lost with the database, and recreated empty. */
  readonly recreated: string | undefined
  /** The time from the backup until the mirror is promoted, or undefined if it is not promoted. */
  readonly promoteAfterMs: number | undefined
  /** The duration of the workload after the recovery. `schedule` has its faults. */
  readonly activeMs: number
  readonly schedule: Schedule
}

/** How long the agents keep running after a failover to a standby. */
const STANDBY_MS = 12_000
/** The time until the operator starts the recovery. All hung calls have ended by then. */
const OUTAGE_MS = 65_000
const SETTLE_MS_MAX = 900_000
const READ_MS_MAX = 180_000
const LOOK_MS = 2_000
/** A producer index above those of the plan. */
const PRODUCER_INDEX = 300

export class Restore {
  readonly #simulation: Simulation
  readonly #plan: RestorePlan
  #backup: { readonly putBack: () => void; readonly rows: number } | undefined = undefined
  /** The seq of the last entry that the rollback has left. */
  #backupSeq = 0
  #lost!: Timeline
  #now!: Timeline
  /** The high watermark of each partition in the backup. */
  readonly #highWatermarks = new Map<PartitionState, number>()
  /** The name of each topic in the backup, by topic id. */
  readonly #names = new Map<string, string>()
  /** The output of the recovery commands. */
  #said = ""

  constructor(simulation: Simulation, plan: RestorePlan) {
    this.#simulation = simulation
    this.#plan = plan
  }

  /** Schedules the backup. Call this when the workload starts. */
  awaitBackup(): void {
    const { world, cluster, truth, plan, mirroring } = this.#simulation
    world.after(plan.activeMs - this.#plan.ageMs, undefined, () => {
      world.trace.add("database", () => `is backed up with ${truth.rows.length} rows`)
      this.#backup = { putBack: cluster.database.snapshot(), rows: truth.rows.length }
      const { promoteAfterMs } = this.#plan
      if (promoteAfterMs !== undefined) world.after(promoteAfterMs, undefined, () => mirroring!.promoteAndWrite())
    })
  }

  /** Runs the rollback, the recovery and the checks. Call this while the workload and the faults are still active. */
  run(healAll: () => void): void {
    const { world, cluster } = this.#simulation
    if (world.failure !== undefined) return
    const releases = this.#goBack(healAll)
    this.#recreateBucket()
    const holders = this.#validHolders()
    const accounting = new Accounting(this.#simulation, this.#now)
    const transcript = recoverByHandbook(this.#simulation)
    this.#said = transcript.all
    const gone = this.#goneKeys(holders, transcript.away)
    if (world.failure === undefined) accounting.check(transcript)
    if (world.failure === undefined) accounting.checkDuplicates()
    if (world.failure === undefined) accounting.checkDoubles(transcript, gone)
    if (world.failure === undefined) this.#checkRecommitted(gone)
    const recovery = {
      history: this.#simulation.history,
      lost: this.#lost,
      recovered: this.#now,
      gone,
      backupSeq: this.#backupSeq,
      wereAgentsRunning: this.#plan.kind === "standby",
      wasBucketAway: transcript.away !== undefined,
      unavailable: new Set(holders.keys().filter((key) => holders.get(key)!.every((name) => name === transcript.away))),
      printed: transcript.all
    }
    this.#checkTransactions(recovery)
    if (world.failure === undefined) countRecovered(recovery)
    cluster.hasLostRows = false
    this.#simulation.freed.liveInDatabase = () => this.#now.references.living()
    // The operator restarts the agents with the short delay, so the run does not wait minutes for garbage collection.
    Object.assign(cluster.settings, FREE_SETTINGS)
    const recoveredLists = new Set(this.#simulation.listed.garbageLists().map(keyOfList))
    for (const release of releases) release()
    if (world.failure === undefined) this.#work()
    if (world.failure === undefined) this.#settle(recoveredLists)
    this.#checkTransactions(recovery)
    // Restart the agents, so that they cannot serve the reads from their caches.
    for (const agent of cluster.agents) agent.kill("reset")()
    if (world.failure === undefined) this.#readEverything()
  }

  #checkTransactions(recovery: Recovery): void {
    const { world } = this.#simulation
    world.after(0, undefined, () => checkRecoveredTransactions(recovery))
    world.runUntil(world.nowMs)
  }

  /** Rolls the database back and kills the agents. Returns the functions that let the agents restart. */
  #goBack(healAll: () => void): ReadonlyArray<() => void> {
    const simulation = this.#simulation
    const { world, cluster, truth, scrubbing } = simulation
    const { database, agents } = cluster
    const { kind } = this.#plan
    simulation.killClients()
    simulation.mirroring?.stopAsking()
    database.breakConnections()
    const rows = kind === "hole" ? this.#cutRows() : this.#backup!.rows
    if (kind !== "hole") this.#backup!.putBack()
    world.trace.add("database", () => `loses rows ${rows + 1} to ${truth.rows.length}: ${kind}`)
    cluster.hasLostRows = true
    // Until the recovery has finished, the garbage lists may belong to the lost log.
    simulation.freed.liveInDatabase = () => []
    simulation.history.isLogWatched = false
    this.#backupSeq = rows
    const bodyOf = (key: string): Buffer => scrubbing.bodyOf(key)!
    this.#lost = new Timeline(bodyOf, truth.rows)
    this.#now = new Timeline(bodyOf, truth.rows.slice(0, rows))
    for (const partition of this.#partitions()) this.#highWatermarks.set(partition, partition.highWatermark)
    for (const { topicId, name } of this.#now.state.storedTopics()) this.#names.set(topicId, name)
    database.watcher = {
      appended: (row) => this.#now.append(row),
      missingRecorded: () => {},
      missingForgotten: () => {}
    }
    for (const bucket of cluster.buckets) {
      const put: typeof bucket.watcher.put = (observed) => {
        // Close marks are the only valid objects that agents replace.
        if (!observed.key.startsWith(prefixOf(timelineOf(observed.key) ?? 0, "closed"))) scrubbing.put(observed)
      }
      bucket.watcher = { put, deleting: () => {}, deleted: ({ key }) => this.#deleted(key, bucket.truth.bucket) }
    }
    // The loss of a row is undetectable if only its author knew the row and that author dies.
    const isMet = kind === "standby" && agents.filter(({ running }) => (running?.log.state.seq ?? 0) > rows).length > 1
    if (isMet) {
      healAll()
      world.runUntil(world.nowMs + STANDBY_MS)
    }
    const releases = agents.map((agent) => agent.kill("reset"))
    healAll()
    world.runUntil(world.nowMs + OUTAGE_MS)
    return releases
  }

  /**
   * Deletes rows after the newest checkpoint, because a hole before it has no effect. Returns the number of remaining
   * rows.
   */
  #cutRows(): number {
    const { world, cluster, truth } = this.#simulation
    const { database } = cluster
    const [checkpoint] = database.readTruth(database.truth.checkpoints(0))
    const after = streamOf(world.seed, "hole").whole(checkpoint?.seq ?? this.#backup!.rows, truth.rows.length)
    while (database.readTruth(database.truth.cut({ shard: 0, after })) > 0);
    database.readTruth(database.truth.noteProgress({ name: "log-loss-found/0", value: 1 }))
    return after
  }

  #partitions(): ReadonlyArray<PartitionState> {
    return this.#now.state.storedTopics().flatMap((topic) => topic.partitions)
  }

  /** Replaces a bucket with an empty one. It has an identity, as if an agent had started before the recovery. */
  #recreateBucket(): void {
    const { world, cluster } = this.#simulation
    if (this.#plan.recreated === undefined) return
    const bucket = cluster.bucketNamed(this.#plan.recreated)
    world.trace.add(bucket.name, () => "is recreated empty")
    bucket.exchange("empty")
    const emptySinceMs = Math.floor(EPOCH_MS + world.nowMs)
    bucket.plant(
      CLUSTER_KEY,
      encodeIdentity({ clusterId: this.#now.state.clusterId!, id: "d".repeat(32), emptySinceMs })
    )
  }

  /** Returns the names of the buckets that have a valid copy, for each segment of the lost log. */
  #validHolders(): ReadonlyMap<string, ReadonlyArray<string>> {
    const { cluster, scrubbing } = this.#simulation
    const keys = [...this.#lost.references.segments.values()].map(({ effect }) => segmentKey(effect))
    const holdersOf = (key: string) =>
      cluster.buckets
        .filter((bucket) => bucket.stored(key)?.equals(scrubbing.bodyOf(key)!))
        .map(({ truth }) => truth.bucket)
    return new Map(keys.map((key) => [key, holdersOf(key)]))
  }

  /**
   * Returns the segments that the recovery does not have to find. These are the segments without a valid copy, and the
   * garbage of the lost log whose deletion had reached all buckets except the unavailable one.
   */
  #goneKeys(holders: ReadonlyMap<string, ReadonlyArray<string>>, away: string | undefined): ReadonlySet<string> {
    const living = new Set(this.#lost.references.living().map(({ effect }) => segmentKey(effect)))
    const isGone = (key: string) => holders.get(key)!.every((name) => name === away && !living.has(key))
    return new Set(holders.keys().filter(isGone))
  }

  #deleted(key: string, bucket: string): void {
    const { cluster } = this.#simulation
    const segmentId = parseSegmentKey(key)?.segmentId
    if (segmentId === undefined) return
    const moves = cluster.movesOf(key)
    const isZone = moves?.to.includes(bucket) === false
    if (isZone && moves.to.every((name) => cluster.bucketNamed(name).stored(key) !== undefined)) return
    // A deletion that was issued under the lost log may take effect late.
    if (cluster.hasLostRows && !this.#lost.references.living().some(({ effect }) => effect.segmentId === segmentId)) {
      return
    }
    if (this.#now.references.living().some(({ effect }) => effect.segmentId === segmentId)) {
      throw new CheckFailed("referred-kept", "a copy is deleted that the restored log refers to", { key, bucket })
    }
    // After a `hole`, the lost log's outputs are still in lists, and the recovery has taken what it needs from them.
    const isOnlyLost = this.#lost.references.segments.has(segmentId) && !this.#now.references.segments.has(segmentId)
    const keepsOrphans = this.#simulation.plan.scrub.isByDefault === true
    if (isOutputId(segmentId) && isOnlyLost && keepsOrphans && this.#plan.kind !== "hole" && !isZone) {
      throw new CheckFailed("restored", "an output of the lost log is deleted without the operator's word", { key })
    }
  }

  /** Returns a predicate for the offsets that the recovery has listed with the phrase `what`. */
  #told(topicId: string, partition: number, what: "are lost" | "are missing" | "may not come back") {
    const names = `(?:${this.#names.get(topicId) ?? topicId}|recovered-${topicId})`
    const told = [...this.#said.matchAll(new RegExp(`^${names}/${partition} offsets (\\d+) to (\\d+) ${what}`, "gm"))]
    return (offset: number): boolean =>
      told.some(([, first, last]) => Number(first) <= offset && offset <= Number(last))
  }

  #wasLive(topicId: string, partition: number, offset: number): boolean {
    return offset >= (this.#lost.state.storedTopicById(topicId)?.partitions[partition]?.logStartOffset ?? Infinity)
  }

  #checkRecommitted(gone: ReadonlySet<string>): void {
    const { world } = this.#simulation
    // The operator has accepted that the available buckets are inconclusive. Offsets that were given up then remain
    // lost.
    const wasBlind = this.#said.includes("may be missing in")
    for (const [place, lost] of this.#lost.records) {
      const [topicId, partition] = [place.slice(0, 32), Number(place.slice(33))]
      const state = this.#now.state.storedTopicById(topicId)?.partitions[partition]
      const highWatermark = (state && this.#highWatermarks.get(state)) ?? 0
      const now = this.#now.recordsOf(topicId, partition)
      const back = new Set(now.values().map(textOf))
      const isGap = this.#told(topicId, partition, "are lost")
      const isHole = this.#told(topicId, partition, "are missing")
      const isInDoubt = this.#told(topicId, partition, "may not come back")
      for (const [offset, record] of lost) {
        const facts = { partition: `${state?.topic.name ?? topicId}/${partition}`, offset, record }
        const wasLive = this.#wasLive(topicId, partition, offset)
        if (isGap(offset) && wasLive && !wasBlind) {
          return world.fail("restored", "a record is given up that the buckets hold", facts)
        }
        const isBack = record.isCopy ? now.get(offset)?.value === record.value : back.has(textOf(record))
        // The records of transactions have their own rules (transactions/recovered.ts).
        if (this.#lost.spansOf(topicId, partition).spanAt(offset) !== undefined) continue
        if (offset < highWatermark || isBack || (wasBlind && record.isCopy)) continue
        const key = this.#lost.objectKeyOf(record)
        // Inline records that were not packed yet are lost with their rows.
        if (key === undefined) continue
        if (!gone.has(key)) return world.fail("restored", "a record does not come back", facts)
        if (wasLive && !isInDoubt(offset) && !isHole(offset)) {
          return world.fail("restored", "a record does not come back, and nobody is told", facts)
        }
      }
    }
  }

  #work(): void {
    const simulation = this.#simulation
    const { world, cluster, plan } = simulation
    const injector = new Injector(cluster, {
      holder: () => cluster.agents.find(({ name }) => name === this.#now.state.holder?.name)?.name,
      source: undefined
    })
    const untilMs = world.nowMs + this.#plan.activeMs
    const isOver = (): boolean => world.nowMs >= untilMs
    const [keyed, plain] = REGIONS.map((region) => ({ ...simulation.actor("restored", region), isOver }))
    for (const options of plan.transactions?.applications ?? []) startApplication(simulation, options, isOver)
    simulation.start(keyed!, writeKeyed(keyed!, plan.keyedTopics))
    simulation.start(plain!, writePlain(plain!, plan.topics))
    injector.schedule(this.#plan.schedule)
    world.runUntil(untilMs)
    injector.healAll()
    simulation.killClients()
  }

  /** `recoveredLists` must be deleted by the first audit after the recovery, so they do not get a second one. */
  #settle(recoveredLists: ReadonlySet<string>): void {
    const { world, freed, listed } = this.#simulation
    let left = this.#waitUntilSettled()
    if (left === undefined) return
    const late = freed.lateLists().filter((list) => !recoveredLists.has(keyOfList(list)))
    if (late.length > 0 && late.length === listed.garbageLists().length && this.#workLeft() === undefined) {
      freed.startAudit()
      left = this.#waitUntilSettled()
    }
    if (left === undefined || world.failure !== undefined) return
    world.fail("restored", `work is left after ${SETTLE_MS_MAX} ms`, { left })
  }

  /** Returns what is left when the time is up. */
  #waitUntilSettled(): string | undefined {
    const { world } = this.#simulation
    const untilMs = world.nowMs + SETTLE_MS_MAX
    for (;;) {
      const left = this.#workLeft() ?? this.#garbageLeft()
      if (left === undefined || world.failure !== undefined || world.nowMs > untilMs) return left
      world.runUntil(world.nowMs + LOOK_MS)
    }
  }

  #garbageLeft(): string | undefined {
    const { plan, listed } = this.#simulation
    const [key] = plan.awaitsUpkeep ? listed.keys("garbage") : []
    return key === undefined ? undefined : `${key} is still in a garbage list`
  }

  #workLeft(): string | undefined {
    const { cluster, listed, scrubbing } = this.#simulation
    const { state, references } = this.#now
    const { open, swapped, unlisted } = state.rewrites
    const hanging = this.#partitions().find(
      ({ topic, partition }) => this.#now.spansOf(topic.topicId, partition).open.size > 0
    )
    if (hanging !== undefined) return `a transaction is open in ${hanging.topic.name}/${hanging.partition}`
    if (state.transactions.openValues().length > 0) return "a transactional id has an open transaction"
    if (!this.#simulation.plan.awaitsUpkeep) return undefined
    if (state.residentRuns + open.length + swapped.length + unlisted.length > 0) return "runs in memory, or a plan"
    if (mergeBacklogBytes(state, cluster.settings.mergeDelayMs) > 0) return "runs are not merged"
    const living = new Set(references.living().map(({ effect }) => segmentKey(effect)))
    const inLists = listed.keys("live")
    const garbage = inLists.find((key) => !living.has(key))
    if (garbage !== undefined) return `${garbage} is not freed`
    const closedMs = state.segments.forgottenMs - 2 * LOOK_MS
    for (const key of living) {
      if (!inLists.includes(key)) return `${key} is in no list`
      if (parseSegmentKey(key)!.createdAtMs > closedMs) continue
      const { buckets, moves } = cluster.bucketSetNamed(parseSegmentKey(key)!.bucketSet)
      const lacks = (name: string): boolean =>
        cluster.bucketNamed(name).stored(key)?.length !== scrubbing.bodyOf(key)!.length
      const lacking = (moves?.to ?? buckets).find(lacks)
      if (lacking !== undefined) return `${key} is not whole in ${lacking}`
    }
    return undefined
  }

  #readEverything(): void {
    const simulation = this.#simulation
    const { world } = simulation
    const actor = simulation.actor("reader", REGIONS[0])
    let reading = ""
    const check = (partition: PartitionState, found: Found): string | undefined => this.#checkRead(partition, found)
    const spansOf = ({ topic, partition }: PartitionState): Spans => this.#now.spansOf(topic.topicId, partition)
    const partitions = this.#now.state.topics().flatMap((topic) => topic.partitions)
    const readAll = Effect.gen(function* () {
      for (const partition of partitions) {
        for (;;) {
          reading = `${partition.topic.name}/${partition.partition}`
          const dirty = check(partition, yield* scan(actor, partition, spansOf(partition)))
          if (dirty === undefined || !simulation.plan.awaitsUpkeep) break
          reading += `: ${dirty}`
          yield* Effect.sleep(LOOK_MS)
        }
      }
    })
    const fiber = simulation.start(actor, readAll)
    world.runUntil(world.nowMs + READ_MS_MAX, () => fiber.pollUnsafe() !== undefined)
    if (fiber.pollUnsafe() === undefined)
      world.fail("restored", "a partition is not readable, or not compacted", { reading })
  }

  /**
   * Checks the records that were read from a partition. Returns a description of any record that still awaits
   * compaction.
   */
  #checkRead(partition: PartitionState, found: Found): string | undefined {
    const { topicId, name } = partition.topic
    const records = this.#now.recordsOf(topicId, partition.partition)
    const lost = this.#lost.recordsOf(topicId, partition.partition)
    const highWatermark = this.#highWatermarks.get(partition) ?? 0
    const isGap = this.#told(topicId, partition.partition, "are lost")
    const [spans, lostSpans] = [this.#now, this.#lost].map((each) => each.spansOf(topicId, partition.partition))
    const latest = latestByKey(records, (offset) => !isGap(offset) && spans!.stateAt(offset) === "committed")
    const latestLost = latestByKey(lost, (offset) => lostSpans!.stateAt(offset) === "committed")
    // This checker does not track the keys of mirror topics.
    const mayBeCompacted =
      !isKeyed(name) && this.#lost.state.topicById(topicId)?.configs.get("cleanup.policy") === "compact"
    let dirty: string | undefined
    for (const [offset, record] of records) {
      if (offset < partition.logStartOffset || offset >= found.nextOffset) continue
      const read = found.records.get(offset)
      const facts = { partition: `${name}/${partition.partition}`, offset, record, read }
      const isRemovedTombstone = record.value === null && offset < partition.highWatermark - 1
      const isAborted = spans!.stateAt(offset) === "aborted"
      const isDue = record.key !== undefined && (isRemovedTombstone || isAborted || latest.get(record.key)! > offset)
      if (read !== undefined) {
        if (textOf(read) !== textOf(record)) throw new CheckFailed("restored", "an offset has another record", facts)
        if (isDue) dirty = `offset ${offset} stays`
        continue
      }
      const wasDue = offset < highWatermark && record.key !== undefined && latestLost.get(record.key)! > offset
      // A compacted output lacks what the lost log had deleted.
      const wasDeleted =
        offset < highWatermark && record.key !== undefined && !this.#wasLive(topicId, partition.partition, offset)
      if (!isDue && !wasDue && !wasDeleted && !mayBeCompacted && !isGap(offset))
        throw new CheckFailed("restored", "a record is missing", facts)
    }
    return dirty
  }
}

const latestByKey = (records: ReadonlyMap<number, Content>, isVisible: (offset: number) => boolean) =>
  new Map([...records].flatMap(([offset, { key }]) => (isVisible(offset) ? [[key, offset] as const] : [])))

interface Found {
  readonly records: ReadonlyMap<number, Content>
  readonly nextOffset: number
}

const scan = Effect.fnUntraced(function* (
  actor: Actor,
  partition: PartitionState,
  spans: Spans
): Effect.fn.Return<Found> {
  const isolationLevel = spans.isUsed ? READ_COMMITTED : 0
  const { topic, highWatermark } = partition
  const records = new Map<number, Content>()
  const cursor = new RecordCursor()
  let offset = 0
  while ((offset = Math.max(offset, partition.logStartOffset)) < highWatermark) {
    const wanted = { partition: partition.partition, fetchOffset: offset, partitionMaxBytes: 100_000 }
    const topics = [{ topic: topic.name, partitions: [wanted] }]
    const asked = yield* Effect.result(
      actor.client.ask(Fetch, 12, { maxWaitMs: 500, minBytes: 1, isolationLevel, topics, forgottenTopicsData: [] })
    )
    const answer = asked._tag === "Success" ? asked.success.answer.responses[0]!.partitions[0]! : undefined
    if (answer?.errorCode !== errorCodes.NONE) {
      // The lost log may have had another placement for the topic, so the reader tries each agent in turn.
      if (answer?.errorCode === errorCodes.NOT_LEADER_OR_FOLLOWER) yield* actor.client.close
      yield* Effect.sleep(RETRY_MS_MAX)
      continue
    }
    const name = `${topic.name}/${partition.partition}`
    if (spans.isUsed) checkCommittedRead({ name, logStartOffset: partition.logStartOffset, spans }, offset, answer)
    const bytes = answer.records ?? Buffer.alloc(0)
    batchHeader.walkBatches(bytes, (at) => {
      offset = batchHeader.nextOffset(bytes, at)
      if (batchHeader.isControl(bytes, at)) return
      for (cursor.open(bytes, at); cursor.next();) records.set(cursor.offset, contentAt(cursor, isKeyed(topic.name)))
    })
  }
  return { records, nextOffset: offset }
})

/** Produces records and ignores the responses, because the log shows which batches were committed. */
const writePlain = Effect.fnUntraced(function* (actor: Actor, topics: ReadonlyArray<NewTopic>) {
  const { random, truth, isOver } = actor
  for (let number = 0; !isOver(); number++) {
    yield* Effect.sleep(random.between(0, 500))
    const { name, partitions } = random.pick(topics)
    const value = encodePayload({ producer: PRODUCER_INDEX, number, attempt: 0 }, 100)
    const topic = truth.topicNamed(name)!
    const records = buildBatch({ records: [{ key: recordKeyOf(topic), value }] })
    yield* sendToLeader(actor, topic.partitions[random.below(partitions)]!, records)
  }
})
