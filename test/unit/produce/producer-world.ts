/**
 * Sends principals' batches through an agent's admission control, the sequencer's decisions and the log state, on a
 * clock that the test advances.
 */
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { createLogState } from "#core/log/state/log-state.ts"
import { logLimits } from "#core/log/limits.ts"
import { ProducerAdmission } from "#core/produce/admission/producer-admission.ts"
import { ownerOf } from "#core/security/rules/producer-owner.ts"
import {
  applyEffects,
  commitOf,
  createTopicOf,
  genesisAt,
  idempotent,
  NOW_MS,
  runOf,
  settle,
  TOPIC
} from "../log/log-builders.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"

export interface Sent {
  readonly id: number
  readonly sequence?: number
  readonly partition?: number
}

export class ProducerWorld {
  readonly state = createLogState(0)
  readonly admission = new ProducerAdmission(
    this.state,
    () => this.#nowMs,
    () => logLimits.producersMax
  )
  #nowMs = NOW_MS

  constructor({ partitions = 2, configs = {} as Readonly<Record<string, string>> } = {}) {
    applyEffects(this.state, genesisAt(FORMAT_LEVEL))
    applyEffects(this.state, [{ kind: "configured", resource: ALL_BROKERS, configs: Object.entries(configs) }])
    settle(this.state, [createTopicOf("orders", 1, partitions)])
  }

  countOf(principal: string): number {
    return this.state.producersByOwner.of(ownerOf(principal))
  }

  pass(elapsedMs: number): void {
    this.#nowMs += elapsedMs
    applyEffects(this.state, [{ kind: "time-passed", elapsedMs }])
  }

  /** Sends the batches in one segment. Returns how many were refused, appended, and found to be duplicates. */
  send(principal: string, sent: ReadonlyArray<Sent>) {
    const owner = this.admission.ownerOf(principal)
    const admitted = sent
      .map(({ id, sequence = 0, partition = 0 }) => ({
        topicId: TOPIC,
        partition,
        summary: Object.assign(idempotent(id, 0, sequence), owner === undefined ? {} : { owner })
      }))
      .filter((batch) => this.admission.admits(batch))
    const runs = Array.from(
      Map.groupBy(admitted, ({ partition }) => partition),
      ([partition, batches], index) =>
        runOf(
          batches.map(({ summary }) => summary),
          { partition, byteOffset: index, byteLength: 1 }
        )
    )
    const commit = commitOf(this.state.seq, runs, { createdAtMs: this.#nowMs })
    const { effects } = decide(this.state, runs.length === 0 ? [] : [commit], { nowMs: this.#nowMs })
    applyEffects(this.state, effects)
    const excluded = effects.flatMap((effect) =>
      effect.kind === "segment-committed" ? effect.runs.flatMap((run) => run.excluded) : []
    )
    return {
      refused: sent.length - admitted.length,
      appended: admitted.length - excluded.length,
      duplicates: excluded.filter(({ result }) => result === "duplicate").length
    }
  }
}

export const newProducers = (first: number, count: number, partitions = 1): ReadonlyArray<Sent> =>
  Array.from({ length: count }, (_, index) => ({ id: first + index, partition: (first + index) % partitions }))
