/**
 * Checks the log's account of the segments that were committed before their quorum. Each of them must be marked as at
 * risk by the entry that commits it, and may lose the mark only when a quorum of buckets has it. Until then, only
 * a retry in the same region may be acknowledged as a duplicate of one of its batches.
 */
import { type LogEffect } from "#core/log/format/effect.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type Simulation } from "../simulation.ts"
import { type SegmentCommitted } from "#core/log/features/segments/format.ts"

/** Agents back off from a failed bucket for a minute, and a hung PUT times out after a minute. */
const DRAIN_MS_MAX = 240_000

export class AtRisk {
  readonly #simulation: Simulation
  /** The region of each segment at risk. */
  readonly #marked = new Map<Uuid, string>()
  /** The segments that the current entry has committed. */
  readonly #committed: Array<SegmentCommitted> = []

  constructor(simulation: Simulation) {
    this.#simulation = simulation
  }

  applied(effect: LogEffect): void {
    switch (effect.kind) {
      case "segment-committed":
        return void this.#committed.push(effect)
      case "segment-at-risk":
        this.#simulation.placed.count("segments at risk")
        return void this.#marked.set(effect.segment.segmentId, effect.segment.region)
      case "copies-confirmed":
        return effect.segmentIds.forEach((segmentId) => this.#confirmed(segmentId))
      case "region-abandoned":
        return effect.abandonment.segmentIds.forEach((segmentId) => this.#marked.delete(segmentId))
      default:
    }
  }

  /** Is called after the last effect of each entry. */
  entryApplied(): void {
    for (const segment of this.#committed.splice(0)) {
      this.#checkDuplicates(segment)
      const hasRecords = segment.runs.some(({ baseOffset }) => baseOffset >= 0)
      if (!hasRecords || this.#marked.has(segment.segmentId) || this.#hasQuorum(segment)) continue
      throw new CheckFailed("at-risk", "a segment without a quorum is not marked as at risk", {
        key: segmentKey(segment)
      })
    }
  }

  #checkDuplicates(retry: SegmentCommitted): void {
    const { truth, cluster } = this.#simulation
    for (const run of this.#marked.size === 0 ? [] : retry.runs) {
      for (const { baseOffset: offset } of run.excluded.filter(({ result }) => result === "duplicate")) {
        const original = truth.references
          .runsOf(run)
          .find((each) => each.baseOffset <= offset && offset < each.nextOffset)
        const region = original && this.#marked.get(original.segmentId)
        if (region === undefined || retry.ackedBuckets.some((name) => cluster.bucketNamed(name).region === region))
          continue
        throw new CheckFailed("at-risk", "a retry is acknowledged while only another region has its original", {
          offset,
          region
        })
      }
    }
  }

  #confirmed(segmentId: Uuid): void {
    const { truth, healing, placed } = this.#simulation
    const segment = truth.references.segments.get(segmentId)!.effect
    this.#marked.delete(segmentId)
    if (healing.authorOf(segmentKey(segment))?.state === "dead") placed.count("risks ended after their author's death")
    if (this.#hasQuorum(segment) || !truth.livingSegments().some(({ effect }) => effect === segment)) return
    throw new CheckFailed("at-risk", "a segment without a quorum is no longer at risk", { key: segmentKey(segment) })
  }

  #hasQuorum(segment: SegmentCommitted): boolean {
    const { cluster, plan } = this.#simulation
    // Without placements, truth.ts has checked the quorum, whose members an operator may be changing.
    if (plan.placements === undefined) return true
    const { buckets, writes } = cluster.bucketSetNamed(segment.bucketSet)
    return buckets.filter((name) => cluster.bucketNamed(name).everStored(segmentKey(segment))).length >= writes
  }

  checkAtEnd(): void {
    const { world } = this.#simulation
    world.runUntil(world.nowMs + DRAIN_MS_MAX, () => this.#marked.size === 0)
    if (this.#marked.size === 0) return
    world.fail("at-risk", `segments are still at risk after ${DRAIN_MS_MAX} ms`, {
      segmentIds: [...this.#marked.keys()]
    })
  }
}
