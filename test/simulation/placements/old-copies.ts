/** Checks that a move ends only when the buckets have no copy of the topic's records in its former bucket sets. */
import { type LogEffect } from "#core/log/format/effect.ts"
import { type RewritePlan } from "#core/log/features/rewrites/format.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type Simulation } from "../simulation.ts"
import { bucketSetOf } from "./history.ts"
import { type CommitEffect } from "#core/log/features/segments/format.ts"
import { type MoveVersion } from "#core/log/features/placement/topic-moves.ts"

export class OldCopies {
  readonly #simulation: Simulation
  /** The topics with records in each segment that has been written or planned. */
  readonly #topicsOf = new Map<Uuid, ReadonlyArray<Uuid>>()
  #unpacked: Array<{ readonly seq: number; readonly topicId: Uuid }> = []

  constructor(simulation: Simulation) {
    this.#simulation = simulation
  }

  applied(effect: LogEffect, seq: number): void {
    switch (effect.kind) {
      case "segment-committed":
        return void this.#topicsOf.set(effect.segmentId, acceptedTopicsOf(effect))
      case "inline-committed":
        return void this.#unpacked.push(...acceptedTopicsOf(effect).map((topicId) => ({ seq, topicId })))
      case "runs-packed": {
        const { segmentId, throughSeq } = effect.pack
        const packed = this.#unpacked.filter((each) => each.seq <= throughSeq)
        this.#unpacked = this.#unpacked.slice(packed.length)
        return void this.#topicsOf.set(
          segmentId,
          packed.map(({ topicId }) => topicId)
        )
      }
      case "rewrite-stepped":
        return effect.step.name === "planned" ? this.#planned(effect.step.plan) : undefined
      case "move-ended":
        return this.#ended(effect, seq)
      default:
    }
  }

  #planned({ outputs }: RewritePlan): void {
    for (const { segmentId, pieces } of outputs)
      this.#topicsOf.set(
        segmentId,
        pieces.map(({ topicId }) => topicId)
      )
  }

  #ended({ topicId, changedSeq }: MoveVersion, seq: number): void {
    const { truth, cluster, freed, placed } = this.#simulation
    const { name, placements } = truth.topics.get(topicId)!
    // An earlier effect of the same entry has started another move.
    if (placements.periods.at(-2)?.endedSeq === seq) return
    placed.count("moves ended")
    for (const { effect: segment, seq: committedSeq } of truth.references.segments.values()) {
      const isOld = segment.bucketSet !== bucketSetOf(placements.current.placement) && committedSeq <= changedSeq
      if (!isOld || !this.#topicsOf.get(segment.segmentId)?.includes(topicId)) continue
      const key = segmentKey(segment)
      // A late PUT may restore a deleted copy, as an orphan.
      const holder = cluster.buckets.find((bucket) => bucket.stored(key) && !freed.wasAsked(key, bucket.truth.bucket))
      if (holder === undefined) continue
      throw new CheckFailed("placed", "a move ends while an old copy exists", { topic: name, key, bucket: holder.name })
    }
  }
}

const acceptedTopicsOf = ({ runs }: CommitEffect): ReadonlyArray<Uuid> =>
  runs.filter(({ baseOffset }) => baseOffset >= 0).map(({ topicId }) => topicId)
