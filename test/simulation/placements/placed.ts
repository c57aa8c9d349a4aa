/**
 * Checks that records are stored as their topic's placement requires: when they are committed (invariant 2), and at the
 * end of the run, when the data that was written before a change must have been moved.
 *
 * The rules of docs/topics.md are restated here, independently of the product.
 */
import { type LogEffect } from "#core/log/format/effect.ts"
import { type InlineCommitted } from "#core/log/features/inline/format.ts"
import { type RewritePlan } from "#core/log/features/rewrites/format.ts"
import { QUORUM_SET, regionOfLocalSet } from "#core/model/topic-placement.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { type PartitionTruth, type QuorumTruth } from "../checkers/truth.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type Process } from "../engine/process.ts"
import { EPOCH_MS } from "../engine/world.ts"
import { type Simulation } from "../simulation.ts"
import { bucketSetOf, type Period } from "./history.ts"
import { OldCopies } from "./old-copies.ts"
import { watchResidency } from "./residency.ts"
import { type SegmentCommitted } from "#core/log/features/segments/format.ts"
import { type CommittedRun } from "#core/log/format/run.ts"
import { type RewritePiece } from "#core/log/state/generations.ts"

const LOOK_MS = 250
/** Long enough for hung PUTs, the backoff after dropped plans, and the plans themselves to elapse in sequence. */
const MOVE_MS_MAX = 240_000

export class Placed {
  /** How often each path has been exercised. The runner prints the totals. */
  readonly counters: Record<string, number> = {}
  readonly #simulation: Simulation
  readonly #oldCopies: OldCopies
  /**
   * For each host, the log's seq at the last poll that found it without a process. Its next process starts from there
   * or later.
   */
  readonly #startSeqs = new Map<string, number>()
  /** The number of each process's relayed PUTs that have been counted. */
  readonly #relayedPuts = new Map<Process, number>()

  constructor(simulation: Simulation) {
    this.#simulation = simulation
    this.#oldCopies = new OldCopies(simulation)
  }

  count(path: string, count = 1): void {
    this.counters[path] = (this.counters[path] ?? 0) + count
  }

  watch(): void {
    watchResidency(this.#simulation.cluster, () => this.count("transfers of pinned records within their region"))
    this.#watchAgents()
  }

  #watchAgents(): void {
    const { world, cluster, truth } = this.#simulation
    const seqs = cluster.agents.map(({ name, process, running }) => {
      if (process === undefined) this.#startSeqs.set(name, truth.rows.length)
      return running?.log.state.seq ?? this.#startSeqs.get(name) ?? 0
    })
    for (const { placements } of truth.topics.values()) {
      placements.appliedEverywhere(Math.min(...seqs), EPOCH_MS + world.nowMs)
    }
    for (const { process, running } of cluster.agents) {
      const puts = running?.gauges.value("meridian_forwarded_puts") ?? 0
      if (puts === 0) continue
      this.count("relayed PUTs", puts - (this.#relayedPuts.get(process!) ?? 0))
      this.#relayedPuts.set(process!, puts)
    }
    world.after(LOOK_MS, undefined, () => this.#watchAgents())
  }

  /** Returns the buckets that must hold the segment before its commit, or undefined if it needs the usual quorum. */
  quorumOf(segment: SegmentCommitted): QuorumTruth | undefined {
    const { cluster, healing } = this.#simulation
    const key = segmentKey(segment)
    if (segment.bucketSet !== QUORUM_SET) {
      const { writes, buckets } = cluster.bucketSetNamed(segment.bucketSet)
      return { writes, counts: (bucket) => buckets.includes(bucket) }
    }
    if (!this.#mayBeAsync(segment)) return undefined
    const author = healing.authorOf(key)
    const hasOwnCopy = segment.ackedBuckets.some((bucket) => cluster.bucketNamed(bucket).region === author?.region)
    if (!hasOwnCopy) return undefined
    return { writes: 1, counts: (bucket) => cluster.bucketNamed(bucket).region === author?.region }
  }

  /** Packs and the outputs of rewrites have no runs here. They always need a quorum. */
  #mayBeAsync(segment: SegmentCommitted): boolean {
    const body = this.#simulation.scrubbing.bodyOf(segmentKey(segment))
    const isAsync = ({ placement }: Period): boolean => placement === "async"
    return (
      body !== undefined && segment.runs.length > 0 && segment.runs.every((run) => this.#allows(run, body, isAsync))
    )
  }

  /** Returns whether each batch of the run has a valid period that passes the test. */
  #allows(run: CommittedRun, body: Uint8Array, test: (period: Period) => boolean): boolean {
    const { placements } = this.#simulation.truth.topics.get(run.topicId)!
    if (placements.periods.length === 1) return test(placements.current)
    const bytes = Buffer.from(body.subarray(run.byteOffset, run.byteOffset + run.byteLength))
    let isAllowed = true
    batchHeader.walkBatches(bytes, (at) => {
      isAllowed &&= placements.validFor(batchHeader.baseTimestamp(bytes, at)).some(test)
    })
    return isAllowed
  }

  applied(effect: LogEffect, seq: number): void {
    if (this.#simulation.plan.placements === undefined) return
    this.#oldCopies.applied(effect, seq)
    if (effect.kind === "segment-committed") this.#committed(effect, seq)
    if (effect.kind === "inline-committed") this.#committedInline(effect, seq)
    if (effect.kind === "inline-declined") this.count("inline commits declined")
    if (effect.kind === "rewrite-stepped" && effect.step.name === "planned") this.#planned(effect.step.plan)
    if (effect.kind === "configured" && effect.resource.type === "topic") {
      const { placements } = this.#simulation.truth.topics.get(effect.resource.name)!
      const before = placements.current
      placements.configured(effect.configs, seq)
      if (placements.current.placement !== before.placement) this.count("changes of a placement")
      if (placements.current.isInline !== before.isInline) this.count("changes of meridian.inline")
    }
  }

  #committed(segment: SegmentCommitted, seq: number): void {
    const { truth, scrubbing } = this.#simulation
    const { bucketSet, runs } = segment
    const body = scrubbing.bodyOf(segmentKey(segment))!
    const stray = runs.find((run) => !this.#allows(run, body, ({ placement }) => bucketSetOf(placement) === bucketSet))
    if (stray !== undefined) {
      const { name, placements } = truth.topics.get(stray.topicId)!
      const facts = { seq, bucketSet, topic: name, periods: placements.periods.slice(-3) }
      throw new CheckFailed("placed", "a batch is written to the bucket set of another placement", facts)
    }
    if (regionOfLocalSet(bucketSet) !== undefined) this.count("segments in a local set")
  }

  #committedInline({ runs }: InlineCommitted, seq: number): void {
    this.count("inline commits")
    for (const { topicId, baseOffset } of runs) {
      const { name, placements } = this.#simulation.truth.topics.get(topicId)!
      if (baseOffset < 0 || placements.current.isInline) continue
      throw new CheckFailed("placed", "the log has records of a topic that is not inline", { seq, topic: name })
    }
  }

  #planned(plan: RewritePlan): void {
    const { references } = this.#simulation.truth
    const isMoved = (piece: RewritePiece): boolean =>
      references
        .runsOf(piece)
        .filter(({ baseOffset, nextOffset }) => baseOffset < piece.nextOffset && nextOffset > piece.baseOffset)
        .some(({ segmentId }) => references.segments.get(segmentId)?.effect.bucketSet !== plan.bucketSet)
    if (plan.outputs.some(({ pieces }) => pieces.some(isMoved))) this.count("rewrites to another bucket set")
    else if (plan.outputs.length > 0 && plan.bucketSet !== QUORUM_SET) this.count("rewrites within a local set")
  }

  /** Waits until all live records are in the bucket set of their topic's placement. */
  checkAtEnd(): void {
    const { world } = this.#simulation
    const untilMs = world.nowMs + MOVE_MS_MAX
    for (let left = this.#misplaced(); left !== undefined && world.failure === undefined; left = this.#misplaced()) {
      if (world.nowMs > untilMs) return world.fail("placed", `records are not moved after ${MOVE_MS_MAX} ms`, left)
      world.runUntil(world.nowMs + LOOK_MS)
    }
  }

  #misplaced(): Readonly<Record<string, unknown>> | undefined {
    const { truth } = this.#simulation
    for (const { isDeleted, topicId, placements, partitions } of truth.topics.values()) {
      const expected = bucketSetOf(placements.current.placement)
      for (const partition of isDeleted ? [] : partitions) {
        for (const run of truth.references.runsOf({ topicId, partition: partition.partition })) {
          const found = truth.references.segments.get(run.segmentId)?.effect.bucketSet
          if (found !== expected && hasRecords(partition, run)) return { partition: partition.name, ...run, found }
        }
      }
    }
    return undefined
  }
}

/** Transaction markers hold no user data, so they may stay in the bucket set of their pack. */
const hasRecords = (
  { spans, logStartOffset, lostOffsets }: PartitionTruth,
  { baseOffset, nextOffset }: { readonly baseOffset: number; readonly nextOffset: number }
): boolean => {
  for (let offset = Math.max(baseOffset, logStartOffset); offset < nextOffset; offset++) {
    if (!spans.markers.has(offset) && !lostOffsets.has(offset)) return true
  }
  return false
}
