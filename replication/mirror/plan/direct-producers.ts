/**
 * Remembers the producers that write to a source partition directly [pure]. It looks at the batches that the mirror
 * copies anyway, so it adds no load to the source.
 */
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type Issuer } from "#core/log/state/producer-id-ranges.ts"
import { mirrorLimits } from "../limits.ts"
import { type DirectProducer, type PartitionReport } from "../status/mirror-report.ts"
import { isForwardedBatch } from "../source/source-producer-ids.ts"
import { type IsSwitched } from "../forward/switched-producers.ts"

export class DirectProducers {
  readonly #issuer: Issuer
  readonly #shift: number
  readonly #byId = new BoundedMap<number, DirectProducer>(mirrorLimits.mirrorLateProducersShown)

  constructor(issuer: Issuer, shift: number) {
    this.#issuer = issuer
    this.#shift = shift
  }

  /**
   * Producers may set any timestamp, so a batch counts as written at `nowMs`. Its timestamp is used only below
   * `backlogEnd`, which is the source's end offset at the time when this agent started to copy.
   */
  add(batches: Buffer, backlogEnd: number, nowMs: number): void {
    batchHeader.walkBatches(batches, (at) => {
      if (batchHeader.isControl(batches, at) || batchHeader.recordCount(batches, at) === 0) return
      const atMs = batchHeader.baseOffset(batches, at) < backlogEnd ? batchHeader.maxTimestamp(batches, at) : nowMs
      if (!isRecent(atMs, nowMs) || isForwardedBatch(this.#issuer, batches, at)) return
      const producerId = batchHeader.producerId(batches, at)
      const isTransactional = batchHeader.isTransactional(batches, at)
      const lastAtMs = Math.round(Math.min(atMs, nowMs))
      const sourceOffset = batchHeader.baseOffset(batches, at) - this.#shift
      this.#byId.set(producerId, { producerId, isTransactional, lastAtMs, sourceOffset })
    })
  }

  report(nowMs: number): ReadonlyArray<DirectProducer> {
    return [...this.#byId.values()].filter(({ lastAtMs }) => isRecent(lastAtMs, nowMs))
  }
}

export const isRecent = (atMs: number, nowMs: number): boolean =>
  Math.abs(nowMs - atMs) <= mirrorLimits.mirrorRecentWritesMs

/**
 * Removes the switched producers from the lists of a topic's partitions. Returns undefined if none remains and a list
 * was full, because that list may lack a producer that still writes directly.
 */
export const withoutSwitched = (
  partitions: ReadonlyArray<Pick<PartitionReport, "partition" | "direct">>,
  sourceTopic: string,
  isSwitched: IsSwitched
): ReadonlyArray<DirectProducer> | undefined => {
  const remaining = partitions.flatMap(({ partition, direct = [] }) =>
    direct.filter(
      ({ producerId, sourceOffset = Infinity }) => !isSwitched({ sourceTopic, partition, producerId, sourceOffset })
    )
  )
  const isAnyFull = partitions.some(({ direct = [] }) => direct.length >= mirrorLimits.mirrorLateProducersShown)
  return remaining.length === 0 && isAnyFull ? undefined : remaining
}
