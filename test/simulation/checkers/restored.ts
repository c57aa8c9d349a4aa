/**
 * The last phase of the scenario `restore`: the database is rolled back, an operator recovers it, and the cluster
 * continues under new faults. The other checkers have observed the lost log. rebuilt.ts checks the command, and this file
 * checks what follows.
 *
 * - Every record of the new log is readable at its offset, and no idempotent producer's retry is there twice.
 * - No object that the new log refers to is deleted.
 * - At the end, merging, compaction, garbage collection and repair have completed. A garbage list whose write arrived
 *   after its task was due may need an audit (freed.ts).
 */
import { Effect } from "effect"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { parseSegmentKey, segmentKey } from "#core/segment/segment-key.ts"
import { mergeBacklogBytes } from "#replication/rewrite/merge/merge-backlog.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { changeLimits } from "../../support/limits.ts"
import { REGIONS } from "../cluster/regions.ts"
import { checkCommittedRead, READ_COMMITTED } from "../transactions/read-committed.ts"
import { checkRecoveredTransactions, type Recovery } from "../transactions/recovered.ts"
import { type Spans } from "../transactions/spans.ts"
import { startApplication } from "../transactions/workload.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { streamOf } from "../engine/prng.ts"
import { drawEnding, type Ended, endDatabase, failOver, recreateBucket } from "../faults/database-loss.ts"
import { type Schedule } from "../faults/fault.ts"
import { Injector } from "../faults/inject.ts"
import { SCRUB_KNOBS } from "../faults/storage-knobs.ts"
import { keyOfList } from "../outside/database.ts"
import { recordKeyOf } from "../placements/residency.ts"
import { type Simulation } from "../simulation.ts"
import { type Actor, RETRY_MS_MAX } from "../workload/actor.ts"
import { sendToLeader, writeKeyed } from "../workload/keyed.ts"
import { encodePayload } from "../workload/payload.ts"
import { runRecovery } from "../workload/recoverer.ts"
import { type NewTopic } from "../workload/topics.ts"
import { isKeyed } from "./compacted.ts"
import { FREE_SETTINGS } from "./freed.ts"
import { type Loss, Rebuild } from "./rebuilt.ts"
import { type Content, contentAt, textOf, Timeline } from "./timeline.ts"

export interface RestorePlan {
  /**
   * - `backup`: the database is lost (faults/database-loss.ts), and a backup replaces it.
   * - `standby`: the agents keep running, and connect to the rolled-back database.
   * - `hole`: only rows of the log are lost. Index pages and lists are unchanged.
   */
  readonly kind: "backup" | "standby" | "hole"
  /** The age of the backup, or the lag of the standby. */
  readonly ageMs: number
  /** Whether the operator adds `--without-archive`. The backup must be younger than the delay of garbage collection. */
  readonly withoutArchive: boolean
  /** A bucket that is lost with the database, and recreated empty. */
  readonly recreated: string | undefined
  /** The time from the backup until the mirror is promoted, or undefined if it is not promoted. */
  readonly promoteAfterMs: number | undefined
  /** The duration of the workload after the recovery. `schedule` has its faults. */
  readonly activeMs: number
  readonly schedule: Schedule
}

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
  #backup: { readonly putBack: () => void; readonly seq: number } | undefined = undefined
  #lost!: Timeline
  #now!: Timeline

  constructor(simulation: Simulation, plan: RestorePlan) {
    this.#simulation = simulation
    this.#plan = plan
  }

  /** Schedules the backup. Call this when the workload starts. */
  awaitBackup(): void {
    const { world, cluster, truth, plan, mirroring } = this.#simulation
    world.after(plan.activeMs - this.#plan.ageMs, undefined, () => {
      world.trace.add("database", () => `is backed up with ${truth.rows.length} rows`)
      this.#backup = { putBack: cluster.database.snapshot(), seq: truth.rows.length }
      const { promoteAfterMs } = this.#plan
      if (promoteAfterMs !== undefined) world.after(promoteAfterMs, undefined, () => mirroring!.promoteAndWrite())
    })
  }

  /** Runs the rollback, the recovery and the checks. Call this while the workload and the faults are still active. */
  run(injector: Injector): void {
    const { world } = this.#simulation
    // Only the scrub finds the copies that the command could not write. Scenarios with zones would wait too long for it.
    const turnBack = changeLimits({ orphanGraceMs: SCRUB_KNOBS.orphanGraceMs! })
    try {
      if (world.failure === undefined) this.#run(injector)
    } catch (error) {
      if (!(error instanceof CheckFailed)) throw error
      world.fail(error.check, error.message, error.facts)
    } finally {
      turnBack()
    }
  }

  #run(injector: Injector): void {
    const { world, cluster, truth, scrubbing, history, freed, listed } = this.#simulation
    const { releases, ...ended } = this.#goBack(injector)
    if (this.#plan.recreated !== undefined) recreateBucket(cluster, this.#plan.recreated, this.#lost.state.clusterId!)
    if (world.failure !== undefined) return
    const bodyOf = (key: string): Buffer => scrubbing.bodyOf(key)!
    const parts = { world, cluster, bodyOf, count: (path: string) => history.count(path) }
    const circumstances = this.#circumstances()
    const rebuild = new Rebuild(parts, { ...ended, ...circumstances, lost: this.#lost, rows: truth.rows })
    rebuild.run({
      rewind: (seq) => (this.#now = new Timeline(bodyOf, truth.rows.slice(0, seq))),
      append: (row) => void this.#now.append(row)
    })
    if (circumstances.away !== undefined) this.#adoptRestoreGuards()
    const recovery: Recovery = { history, lost: this.#lost, recovered: this.#now, rebuild }
    checkRecoveredTransactions(recovery)
    this.#checkDoubles(rebuild.keptSeq)
    cluster.hasLostRows = false
    freed.liveInDatabase = () => this.#now.references.living()
    // The operator restarts the agents with the short delay, so the run does not wait minutes for garbage collection.
    Object.assign(cluster.settings, FREE_SETTINGS)
    const recoveredLists = new Set(listed.garbageLists().map(keyOfList))
    for (const release of releases) release()
    this.#work()
    if (world.failure === undefined) this.#settle(recoveredLists)
    checkRecoveredTransactions(recovery)
    // Restart the agents, so that they cannot serve the reads from their caches.
    for (const agent of cluster.agents) agent.kill("reset")()
    if (world.failure === undefined) this.#readEverything()
    rebuild.checkKept(this.#now)
  }

  /** A bucket that returns may have a restore guard that the others lack. The agents would then ask for this command. */
  #adoptRestoreGuards(): void {
    const failure = runRecovery(this.#simulation, { accept: true }, () => {})
    if (failure !== undefined) throw new CheckFailed("restored", "a second recovery fails", { failure })
  }

  /** With a recreated bucket and an unavailable one, an acknowledged object of the archive could have no copy. */
  #circumstances(): Pick<Loss, "away" | "withoutArchive" | "hasRecreatedBucket"> {
    const { world, cluster } = this.#simulation
    const { withoutArchive, recreated } = this.#plan
    const random = streamOf(world.seed, "unavailable bucket")
    const isAway = random.chance(0.3) && (recreated === undefined || withoutArchive)
    const away = isAway ? random.pick(cluster.bucketSet.buckets) : undefined
    return { away, withoutArchive, hasRecreatedBucket: recreated !== undefined }
  }

  /** Ends the agents, and rolls the database back. */
  #goBack(injector: Injector): Ended {
    const simulation = this.#simulation
    const { world, cluster, truth, scrubbing } = simulation
    const { kind } = this.#plan
    const [random, isWell] = [streamOf(world.seed, "ending"), !injector.hasActiveFaults]
    simulation.mirroring?.stopAsking()
    if (isWell) injector.healAll()
    const holder = (): string | undefined =>
      new Timeline((key) => scrubbing.bodyOf(key)!, truth.rows).state.holder?.session
    const stopped =
      kind === "standby" ? undefined : endDatabase({ cluster, random, holder, isWell }, drawEnding(random))
    simulation.killClients()
    injector.healAll()
    this.#watchNewLog()
    const ended = stopped ?? failOver(cluster, this.#backup!)
    if (kind === "hole") this.#cutRows()
    if (kind === "backup") this.#backup!.putBack()
    world.runUntil(world.nowMs + OUTAGE_MS)
    return ended
  }

  /** The other checkers have the lost log, so they must see no further change. */
  #watchNewLog(): void {
    const { cluster, truth, scrubbing, freed, history } = this.#simulation
    this.#lost = new Timeline((key) => scrubbing.bodyOf(key)!, truth.rows)
    cluster.hasLostRows = true
    // Until the recovery has finished, the garbage lists may belong to the lost log.
    freed.liveInDatabase = () => []
    history.isLogWatched = false
    cluster.database.watcher = { appended: () => {}, missingRecorded: () => {}, missingForgotten: () => {} }
    for (const bucket of cluster.buckets) {
      bucket.watcher = {
        put: (put) => void (put.key.startsWith("segments/") && scrubbing.put(put)),
        deleting: () => {},
        deleted: ({ key }) => this.#deleted(key, bucket.truth.bucket)
      }
    }
  }

  /** Deletes rows after the newest checkpoint, because a hole before it has no effect. */
  #cutRows(): void {
    const { world, cluster, truth } = this.#simulation
    const { database } = cluster
    const [checkpoint] = database.readTruth(database.truth.checkpoints(0))
    const after = streamOf(world.seed, "hole").whole(checkpoint?.seq ?? this.#backup!.seq, truth.rows.length)
    while (database.readTruth(database.truth.cut({ shard: 0, after })) > 0);
    database.readTruth(database.truth.noteProgress({ name: "log-loss-found/0", value: 1 }))
  }

  #partitions(): ReadonlyArray<PartitionState> {
    return this.#now.state.storedTopics().flatMap((topic) => topic.partitions)
  }

  #deleted(key: string, bucket: string): void {
    const { cluster } = this.#simulation
    const segmentId = parseSegmentKey(key)?.segmentId
    if (segmentId === undefined) return
    const moves = cluster.movesOf(key)
    const isZone = moves?.to.includes(bucket) === false
    if (isZone && moves.to.every((name) => cluster.bucketNamed(name).stored(key) !== undefined)) return
    // A deletion that was issued under the lost log may take effect late.
    const log = cluster.hasLostRows ? this.#lost : this.#now
    if (log.references.living().some(({ effect }) => effect.segmentId === segmentId))
      throw new CheckFailed("referred-kept", "a copy is deleted that the restored log refers to", { key, bucket })
  }

  #checkDoubles(keptSeq: number): void {
    const { plan, acknowledgements } = this.#simulation
    const producers = new Set(plan.producers.filter((each) => each.repeatsRecords).map(({ index }) => String(index)))
    const seen = new Set<string>()
    /** The producers of partitions whose sequence in the log comes from a batch that violates the protocol. */
    const misled = new Set<string>()
    for (const { topicId, partition, records, result, isSequenced, seq, segmentKey: segment } of this.#now.batches) {
      const { key, value } = records[0]!
      const [producer = ""] = value?.split(":") ?? []
      if (result !== "accepted" || key !== undefined || !producers.has(producer)) continue
      const place = `${topicId}/${partition} ${producer}`
      if (isSequenced && acknowledgements.strays.has(value!)) misled.add(place)
      if (seen.has(`${place} ${value}`) && seq > keptSeq && !misled.has(place))
        throw new CheckFailed("doubled", "a salvage restores the retry of an idempotent producer", { value, segment })
      seen.add(`${place} ${value}`)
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
      world.trace.add("check", () => `waits, because ${left}`)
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
    const spans = this.#now.spansOf(topicId, partition.partition)
    const latest = latestByKey(records, (offset) => spans.stateAt(offset) === "committed")
    // This checker does not track the keys of mirror topics.
    const mayBeCompacted =
      !isKeyed(name) && this.#lost.state.topicById(topicId)?.configs.get("cleanup.policy") === "compact"
    let dirty: string | undefined
    for (const [offset, record] of records) {
      if (offset < partition.logStartOffset || offset >= found.nextOffset) continue
      const read = found.records.get(offset)
      const facts = { partition: `${name}/${partition.partition}`, offset, record, read }
      const isRemovedTombstone = record.value === null && offset < partition.highWatermark - 1
      const isAborted = spans.stateAt(offset) === "aborted"
      const isDue = record.key !== undefined && (isRemovedTombstone || isAborted || latest.get(record.key)! > offset)
      if (read !== undefined) {
        if (textOf(read) !== textOf(record)) throw new CheckFailed("restored", "an offset has another record", facts)
        if (isDue) dirty = `offset ${offset} stays`
        continue
      }
      if (!isDue && !mayBeCompacted) throw new CheckFailed("restored", "a record is missing", facts)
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
