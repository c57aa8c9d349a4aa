/**
 * Checks garbage collection. The segments of deleted records must be removed from all buckets within a bounded time,
 * but not before the configured delay. Their lists and index pages must be removed too. scrubbed.ts checks at each
 * deletion that no live segment is deleted.
 */
import { decodeSegmentList } from "#core/log/format/segment-list.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type SegmentList } from "#core/ports/metadata-store.ts"
import { parseSegmentKey, segmentKey } from "#core/segment/segment-key.ts"
import { foundAtMsOf } from "#replication/garbage-collection/garbage-lists.ts"
import { readTasks, replaceTasks } from "#replication/garbage-collection/tasks.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type ObservedDeletion } from "../outside/bucket.ts"
import { type Simulation } from "../simulation.ts"
import { DELETE_GRACE_MS } from "../workload/undeleter.ts"
import { type CommittedSegment } from "./references.ts"

export const FREE_SETTINGS = { freeIntervalMs: 700, freeDelayMs: 3_000 }

const LOOK_MS = 500
/** The tolerance for agents' clocks, which run slightly fast or slow. */
const EARLY_MS_MAX = 100
/** Long enough for hung calls, index windows, grace periods and delays to elapse in sequence. */
const FREE_MS_MAX = 180_000

export class Freed {
  readonly #simulation: Simulation
  /** The last time at which the log was seen to refer to each segment. */
  readonly #livedAtMs = new Map<Uuid, number>()
  /** The keys of the segments that were seen in a garbage list. */
  readonly #listed = new Set<string>()
  /** The copies whose DELETE has reached their bucket. A late PUT may recreate one as an orphan. */
  readonly #asked = new Set<string>()

  /** Returns the live segments of the log that is in the database. A restore replaces it. */
  liveInDatabase: () => ReadonlyArray<CommittedSegment>

  constructor(simulation: Simulation) {
    this.#simulation = simulation
    this.liveInDatabase = () => simulation.truth.livingSegments()
  }

  watch(): void {
    const { world, truth, listed } = this.#simulation
    for (const { effect } of truth.livingSegments()) this.#livedAtMs.set(effect.segmentId, world.nowMs)
    const living = new Set(this.liveInDatabase().map(({ effect }) => segmentKey(effect)))
    for (const key of listed.keys("garbage")) {
      this.#listed.add(key)
      // The second scan would usually save such a segment, but scrub and repair no longer protect it.
      if (living.has(key)) return world.fail("freed", "a live segment is in a garbage list", { key })
    }
    world.after(LOOK_MS, undefined, () => this.watch())
  }

  deleting({ name, keys }: ObservedDeletion): void {
    const { world, cluster } = this.#simulation
    for (const key of keys) {
      this.asked(key, name)
      const afterMs = world.nowMs - (this.#livedAtMs.get(parseSegmentKey(key)?.segmentId ?? "") ?? -Infinity)
      const isZone = cluster.movesOf(key)?.to.includes(name) === false
      if (isZone || afterMs >= cluster.settings.freeDelayMs - EARLY_MS_MAX) continue
      throw new CheckFailed("freed", "a segment is deleted that a slow reader may still ask for", { key, afterMs })
    }
  }

  asked(key: string, bucket: string): void {
    this.#asked.add(`${key} ${bucket}`)
  }

  wasAsked(key: string, bucket: string): boolean {
    return this.#asked.has(`${key} ${bucket}`)
  }

  checkAtEnd(): void {
    const { world, scrubbing } = this.#simulation
    let left = this.#waitUntilFreed()
    if (left.length > 0 && !scrubbing.isLaterLogKnown && left.length === this.lateLists().length) {
      this.startAudit()
      left = this.#waitUntilFreed()
    }
    if (left.length === 0 || world.failure !== undefined) return
    world.fail("freed", `what is deleted is there after ${FREE_MS_MAX} ms`, { count: left.length, first: left[0] })
  }

  /** Returns what is left when the time is up. */
  #waitUntilFreed(): ReadonlyArray<string> {
    const { world } = this.#simulation
    const untilMs = world.nowMs + FREE_MS_MAX
    for (;;) {
      const left = this.#left()
      if (left.length === 0 || world.failure !== undefined || world.nowMs > untilMs) return left
      world.runUntil(world.nowMs + LOOK_MS)
    }
  }

  /** Returns the garbage lists whose write arrived after their task was due. Only an audit is sure to find them. */
  lateLists(): ReadonlyArray<SegmentList> {
    const { cluster, listed } = this.#simulation
    const { database, settings } = cluster
    return listed
      .garbageLists()
      .filter((list) => (database.writtenAtMs(list) ?? 0) >= foundAtMsOf(list) + settings.freeDelayMs)
  }

  /** Deletes the record of the previous audit, so that the next one is due without a week of simulated time. */
  startAudit(): void {
    const { world, cluster } = this.#simulation
    const { database } = cluster
    const queue = { store: database.truth, shard: 0 }
    const audited = database.readTruth(readTasks(queue)).filter(({ kind }) => kind === "audited")
    database.readTruth(replaceTasks(queue, audited, []))
    world.trace.add("check", () => "starts an audit, because only late garbage lists are left")
  }

  #left(): ReadonlyArray<string> {
    const { cluster, truth, listed, scrubbing } = this.#simulation
    const { database } = cluster
    const living = new Set(truth.livingSegments().map(({ effect }) => effect.segmentId))
    const left = listed
      .lists()
      .flatMap(decodeSegmentList)
      .flatMap(({ segmentId }) => (living.has(segmentId) ? [] : `${segmentId} is listed`))
    for (const { topicId, name, keptUntilMs, keptForMs, partitions } of truth.topics.values()) {
      if (keptUntilMs !== undefined && keptForMs === DELETE_GRACE_MS) left.push(`${name} is kept`)
      for (const { partition, logStartOffset } of partitions) {
        const query = { kind: "since", timestampMs: 0, fromOffset: 0 } as const
        const first = database.readTruth(database.truth.findIndexPage({ topicId, partition, query }))
        const isLive = truth.topicNamed(name)?.topicId === topicId
        if (isLive && first !== undefined && first.nextOffset <= logStartOffset) left.push(`a page of ${name}`)
      }
    }
    if (scrubbing.isLaterLogKnown) return left
    for (const { periodMs } of listed.garbageLists()) left.push(`garbage of ${periodMs}`)
    for (const bucket of cluster.buckets) {
      const { bucket: name } = bucket.truth
      const keys = bucket.keys("segments/").filter((key) => this.#listed.has(key) && !this.wasAsked(key, name))
      left.push(...keys.map((key) => `${key} is in ${name}`))
    }
    return left
  }
}
