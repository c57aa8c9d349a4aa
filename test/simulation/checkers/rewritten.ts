/**
 * Checks merging. When a plan is sealed, a quorum and all buckets of `movesTo` must hold its outputs. The outputs must
 * have each record at its offset, even if no client ever reads it. At the end, all runs must be merged and no plan may
 * remain. written.ts checks at each PUT that all regions produce the same bytes.
 */
import { type LogEffect } from "#core/log/format/effect.ts"
import { piecesOf, type RewritePlan } from "#core/log/features/rewrites/format.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { SEGMENT_HEADER_BYTES } from "#core/segment/segment-format.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { mergeBacklogBytes } from "#replication/rewrite/merge/merge-backlog.ts"
import { checkMarker } from "../transactions/read-committed.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type Simulation } from "../simulation.ts"
import { decodePayload, nameText } from "../workload/payload.ts"
import { type RewritePiece } from "#core/log/state/generations.ts"

const LOOK_MS = 500
/** Long enough for hung PUTs and the backoff after dropped plans to elapse in sequence. */
const MERGE_MS_MAX = 180_000

export class Rewritten {
  readonly #simulation: Simulation
  /** For each partition and generation, the offset that the sealed plans have reached. */
  readonly #sealedOffsets = new Map<string, number>()
  readonly #plans = new Map<string, RewritePlan>()

  constructor(simulation: Simulation) {
    this.#simulation = simulation
  }

  applied(effect: LogEffect): void {
    if (effect.kind !== "rewrite-stepped") return
    const { step } = effect
    if (step.name === "planned") this.#plans.set(step.planId, step.plan)
    const plan = this.#plans.get(step.planId)!
    if (step.name !== "sealed") return
    this.#checkOnce(plan)
    for (const { segmentId, pieces } of plan.outputs) this.#checkOutput(plan, segmentId, pieces)
  }

  /** Several leaders may plan the same records, but only one plan may be sealed for them in each generation. */
  #checkOnce(plan: RewritePlan): void {
    for (const { topicId, partition, generation, baseOffset, nextOffset } of piecesOf(plan)) {
      const key = `${topicId}/${partition}/${generation}`
      const sealedOffset = this.#sealedOffsets.get(key) ?? 0
      if (baseOffset < sealedOffset) {
        throw new CheckFailed("merged", "two sealed plans rewrite the same records", { key, baseOffset, sealedOffset })
      }
      this.#sealedOffsets.set(key, nextOffset)
    }
  }

  #checkOutput({ kind }: RewritePlan, segmentId: string, pieces: ReadonlyArray<RewritePiece>): void {
    const { truth, cluster } = this.#simulation
    const { seq, effect } = truth.references.segments.get(segmentId)!
    const body = truth.durableBody({ seq }, effect)
    const lacking = cluster.movesOf(segmentKey(effect))?.to.filter((name) => !effect.ackedBuckets.includes(name)) ?? []
    if (lacking.length > 0) {
      const facts = { key: segmentKey(effect), lacking }
      throw new CheckFailed("moved", "an output is sealed before all buckets of movesTo have it", facts)
    }
    if (kind === "compact") return
    const cursor = new RecordCursor()
    let at = SEGMENT_HEADER_BYTES
    for (const { topicId, partition, baseOffset, nextOffset } of pieces) {
      const log = truth.topics.get(topicId)!.partitions[partition]!
      const { records, name, topic, keyed, spans } = log
      for (let offset = baseOffset; offset < nextOffset; at += batchHeader.batchBytes(body, at)) {
        const first = batchHeader.baseOffset(body, at)
        const facts = { key: segmentKey(effect), partition: name, offset, first }
        // copied.ts and compacted.ts check the content of mirror topics and compacted topics when they are read.
        if (!topic.isMirrored && keyed === undefined && batchHeader.isControl(body, at)) {
          checkMarker(spans, body, at, facts)
        } else if (!topic.isMirrored && keyed === undefined && batchHeader.recordCount(body, at) === 0) {
          log.checkGap(body, at, offset)
        } else if (!topic.isMirrored && keyed === undefined) {
          if (first !== offset) throw new CheckFailed("merged", "a merged batch has another offset", facts)
          for (cursor.open(body, at); cursor.next(); offset++) {
            const record = decodePayload(cursor.bytes, cursor.valueStart, cursor.valueEnd)
            if (record !== undefined && nameText(record) === nameText(records[offset]!)) continue
            throw new CheckFailed("merged", "a merged segment has another record at an offset", facts)
          }
        }
        offset = first + batchHeader.lastOffsetDelta(body, at) + 1
      }
    }
  }

  checkAtEnd(): void {
    const { world } = this.#simulation
    const untilMs = world.nowMs + MERGE_MS_MAX
    for (let left = this.#left(); left !== undefined && world.failure === undefined; left = this.#left()) {
      if (world.nowMs > untilMs) return world.fail("merged", `merging is not done after ${MERGE_MS_MAX} ms`, { left })
      world.runUntil(world.nowMs + LOOK_MS)
    }
  }

  #left(): string | undefined {
    const { agents, settings } = this.#simulation.cluster
    const state = agents[0]!.running?.log.state
    if (state === undefined) return "an agent does not run"
    if (mergeBacklogBytes(state, settings.mergeDelayMs) > 0) return "runs are not merged"
    if (state.rewrites.open.length + state.rewrites.swapped.length > 0) return "a plan has not ended"
    return undefined
  }
}
