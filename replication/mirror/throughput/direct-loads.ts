/**
 * Measures the producers that write to the source directly, from the headers of their batches [pure]. A running mirror
 * passes the batches that it copies anyway, and a dry run passes a sample (source-sample.ts).
 */
import { Schema } from "effect"
import { type Issuer } from "#core/log/state/producer-id-ranges.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { LoadMeter, type MeteredPartition, ProduceLoad } from "#core/telemetry/produce-load.ts"
import { isRecent } from "#core/telemetry/recent-counts.ts"
import { mirrorLimits } from "../limits.ts"
import { isForwardedBatch } from "../source/source-producer-ids.ts"

/** An id of -1 stands for all producers of one topic that are not idempotent. Each batch counts as a request. */
export const DirectLoad = Schema.Struct({ producerId: Schema.Finite, load: ProduceLoad })
export type DirectLoad = typeof DirectLoad.Type

export class DirectLoads {
  readonly #issuer: Issuer
  /** The key is a producer id, or the topic of the producers that have none. */
  readonly #meters = new BoundedMap<number | string, LoadMeter>(mirrorLimits.mirrorMeteredProducersMax, (meter) => {
    if (meter.read(this.#nowMs) !== undefined) this.#evictedAtMs = this.#nowMs
  })
  /** The time at which each topic's mirror was last behind its source. */
  readonly #behindAtMs = new BoundedMap<string, number>(mirrorLimits.mirrorSeriesMax)
  #nowMs = 0
  #evictedAtMs = -Infinity

  constructor(issuer: Issuer) {
    this.#issuer = issuer
  }

  /** The batches count as written at `nowMs`, because producers may set any timestamp. */
  add(partition: MeteredPartition, batches: Buffer, nowMs: number): void {
    this.#nowMs = nowMs
    batchHeader.walkBatches(batches, (at) => {
      const records = batchHeader.recordCount(batches, at)
      if (records === 0 || batchHeader.isControl(batches, at) || isForwardedBatch(this.#issuer, batches, at)) return
      const producerId = batchHeader.producerId(batches, at)
      const key = producerId < 0 ? partition.topic.name : producerId
      let meter = this.#meters.get(key)
      if (meter === undefined) this.#meters.set(key, (meter = new LoadMeter(nowMs)))
      meter.beginRequest(nowMs)
      meter.addBatch(partition, batchHeader.batchBytes(batches, at), records)
      meter.endRequest()
      meter.isCompressed ||= batchHeader.codec(batches, at) !== 0
      meter.isTransactional ||= batchHeader.isTransactional(batches, at)
    })
  }

  /** Notes that a batch was not added, because a mirror that is behind copies at its own rate. */
  noteBehind(topic: string, nowMs: number): void {
    this.#behindAtMs.set(topic, nowMs)
  }

  /** Returns whether the recent rates of the topic's producers lack batches for that reason. */
  wasBehind(topic: string, nowMs: number): boolean {
    return isRecent(this.#behindAtMs.get(topic) ?? -Infinity, nowMs)
  }

  read(nowMs: number): { readonly loads: ReadonlyArray<DirectLoad>; readonly isComplete: boolean } {
    const loads = [...this.#meters].flatMap(([key, meter]) => {
      const load = meter.read(nowMs)
      return load === undefined ? [] : [{ producerId: typeof key === "number" ? key : -1, load }]
    })
    return { loads, isComplete: !isRecent(this.#evictedAtMs, nowMs) }
  }
}
