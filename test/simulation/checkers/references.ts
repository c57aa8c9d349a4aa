/**
 * Tracks which segments the log refers to, independently of the product. It keeps a plain list of runs for each
 * partition, which commits and swaps update. Part of truth.ts.
 */
import { type LogEffect } from "#core/log/format/effect.ts"
import { type RewritePlan, type RewriteStep, type WrittenOutput } from "#core/log/features/rewrites/format.ts"
import { type InlineCommitted, type Pack, type RunsInlined } from "#core/log/features/inline/format.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type SegmentCommitted } from "#core/log/features/segments/format.ts"
import { type CommittedRun } from "#core/log/format/run.ts"

/**
 * A segment and the seq of its entry. The output of a rewrite counts as a segment without runs, committed by its seal.
 */
export interface CommittedSegment {
  readonly seq: number
  readonly effect: SegmentCommitted
}

interface Place {
  readonly topicId: Uuid
  readonly partition: number
}

export interface Run {
  readonly segmentId: Uuid
  readonly baseOffset: number
  readonly nextOffset: number
  /** The seq of the entry that contains the run, if the run is or was an inline run. */
  readonly inlineSeq?: number
}

/** The segment id of an inline run that has not been packed yet. */
const UNPACKED = "unpacked"
/** The segment id of a run that was lost with a region. */
const GIVEN_UP = "given up"

/** Describes a pack as a committed segment without runs. */
export const segmentOfPack = (pack: Pack): SegmentCommitted => ({
  ...pack,
  kind: "segment-committed",
  appendTimeMs: pack.createdAtMs,
  runs: []
})

interface Rewrite {
  readonly plan: RewritePlan
  readonly buckets: Array<string>
  written: ReadonlyArray<WrittenOutput>
  isSealed: boolean
}

export class References {
  /** All segments that were ever committed, in log order. */
  readonly segments = new Map<Uuid, CommittedSegment>()
  /** The packs whose bytes the log holds until a quorum of buckets has them. */
  readonly deferredPacks = new Set<Uuid>()
  /** The runs that end above the log start offset, by topic id and partition. */
  readonly #runs = new Map<Uuid, Map<number, Array<Run>>>()
  readonly #logStarts = new Map<string, number>()
  readonly #kept = new Set<Uuid>()
  readonly #rewrites = new Map<Uuid, Rewrite>()
  swaps = 0
  /** The seqs of the entries whose inline runs have not been packed yet. */
  #inlineSeqs: Array<number> = []

  get firstInlineSeq(): number {
    return this.#inlineSeqs[0] ?? Infinity
  }

  runsOf({ topicId, partition }: Place): ReadonlyArray<Run> {
    return this.#runs.get(topicId)?.get(partition) ?? []
  }

  /** Returns whether the log still refers to a run that starts at this offset. */
  hasRun(place: Place & { readonly baseOffset: number }): boolean {
    return this.runsOf(place).some((run) => run.baseOffset === place.baseOffset)
  }

  giveUp(place: Place, lost: Run): void {
    this.#change(place, (runs) => runs.map((run) => (run === lost ? { ...run, segmentId: GIVEN_UP } : run)))
  }

  living(): ReadonlyArray<CommittedSegment> {
    const ids = new Set<Uuid>()
    // A pack belongs to the index window of its oldest remaining run.
    const packSeqs = new Map<Uuid, number>()
    for (const topic of this.#runs.values()) {
      for (const runs of topic.values()) {
        for (const { segmentId, inlineSeq } of runs) {
          ids.add(segmentId)
          if (inlineSeq !== undefined) packSeqs.set(segmentId, Math.min(inlineSeq, packSeqs.get(segmentId) ?? Infinity))
        }
      }
    }
    for (const { plan, isSealed } of this.#rewrites.values()) {
      if (isSealed) for (const { segmentId } of plan.outputs) ids.add(segmentId)
    }
    return [...this.segments.values()]
      .filter(({ effect }) => ids.has(effect.segmentId))
      .map(({ seq, effect }) => ({ seq: packSeqs.get(effect.segmentId) ?? seq, effect }))
  }

  applied(effect: LogEffect, seq: number): void {
    switch (effect.kind) {
      case "topic-created":
        return void this.#runs.set(effect.topicId, new Map())
      case "topic-kept":
        return void this.#kept.add(effect.topicId)
      case "topic-restored":
        return void this.#kept.delete(effect.topicId)
      case "topic-deleted":
        return void (this.#kept.has(effect.topicId) || this.#runs.delete(effect.topicId))
      case "topic-purged":
        return void this.#runs.delete(effect.topicId)
      case "log-start-moved":
        this.#logStarts.set(`${effect.topicId}/${effect.partition}`, effect.logStartOffset)
        return this.#change(effect, (runs) => runs)
      case "segment-committed":
        return this.#commit(effect, seq)
      case "runs-inlined":
      case "inline-committed":
        return this.#inline(effect, seq)
      case "runs-packed":
        return this.#pack(effect.pack, seq)
      case "pack-deferred":
        return void this.deferredPacks.add(effect.segmentId)
      case "pack-written":
        return void this.deferredPacks.delete(effect.segmentId)
      case "rewrite-stepped":
        return this.#step(effect.step, seq)
      default:
    }
  }

  #commit(effect: SegmentCommitted, seq: number): void {
    const { segmentId } = effect
    this.segments.set(segmentId, { seq, effect })
    for (const run of effect.runs) this.#append(run, { segmentId })
  }

  #inline({ runs, bytes }: RunsInlined | InlineCommitted, seq: number): void {
    if (bytes.length > 0) this.#inlineSeqs.push(seq)
    for (const run of runs) this.#append(run, { segmentId: UNPACKED, inlineSeq: seq })
  }

  #append(run: CommittedRun, stored: Pick<Run, "segmentId" | "inlineSeq">): void {
    const { baseOffset, batches, excluded } = run
    const accepted = batches.filter((_, at) => !excluded.some(({ index }) => index === at))
    const nextOffset = accepted.reduce((offset, { offsetCount }) => offset + offsetCount, baseOffset)
    if (baseOffset >= 0) this.#change(run, (runs) => [...runs, { ...stored, baseOffset, nextOffset }])
  }

  #pack(pack: Pack, seq: number): void {
    const { segmentId, throughSeq } = pack
    this.segments.set(segmentId, { seq, effect: segmentOfPack(pack) })
    this.#inlineSeqs = this.#inlineSeqs.filter((each) => each > throughSeq)
    const isPacked = (run: Run): boolean => run.segmentId === UNPACKED && run.inlineSeq! <= throughSeq
    for (const place of pack.partitions) {
      this.#change(place, (runs) => runs.map((run) => (isPacked(run) ? { ...run, segmentId } : run)))
    }
  }

  #step(step: RewriteStep, seq: number): void {
    if (step.name === "planned") {
      return void this.#rewrites.set(step.planId, { plan: step.plan, buckets: [], written: [], isSealed: false })
    }
    const rewrite = this.#rewrites.get(step.planId)
    if (rewrite === undefined) return
    if (step.name === "written") {
      rewrite.buckets.push(step.bucket)
      rewrite.written = step.outputs
    } else if (step.name === "sealed") this.#seal(rewrite, seq)
    else this.#rewrites.delete(step.planId)
    if (step.name !== "swapped") return
    this.swaps++
    for (const { segmentId, pieces } of rewrite.plan.outputs) {
      for (const piece of pieces) {
        const { baseOffset, nextOffset } = piece
        // A recovery that has no index page for a run starts its piece at the log start, which may be inside that run.
        const isReplaced = (run: Run): boolean =>
          Math.max(run.baseOffset, this.#logStartOf(piece)) >= baseOffset && run.nextOffset <= nextOffset
        this.#change(piece, (runs) => [
          ...runs.filter((run) => !isReplaced(run)),
          { segmentId, baseOffset, nextOffset }
        ])
      }
    }
  }

  #seal(rewrite: Rewrite, seq: number): void {
    rewrite.isSealed = true
    const { createdAtMs, bucketSet, outputs } = rewrite.plan
    for (const [index, { segmentId }] of outputs.entries()) {
      const place = { segmentId, createdAtMs, bucketSet, ackedBuckets: rewrite.buckets }
      this.segments.set(segmentId, {
        seq,
        effect: { kind: "segment-committed", ...rewrite.written[index]!, ...place, runs: [] }
      })
    }
  }

  #logStartOf({ topicId, partition }: Place): number {
    return this.#logStarts.get(`${topicId}/${partition}`) ?? 0
  }

  #change(place: Place, changed: (runs: ReadonlyArray<Run>) => ReadonlyArray<Run>): void {
    const topic = this.#runs.get(place.topicId)
    const logStart = this.#logStartOf(place)
    topic?.set(
      place.partition,
      changed(topic.get(place.partition) ?? []).filter(({ nextOffset }) => nextOffset > logStart)
    )
  }
}
