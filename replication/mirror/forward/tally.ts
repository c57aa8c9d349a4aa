/** Counts the writes that this agent forwards for one mirror, for its report and its metrics [pure]. */
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { type Mutable } from "effect/Types"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"
import { type ForwardedWriter, type ForwardReport, type SwitchedProducer } from "../status/mirror-report.ts"
import { forwardLimits } from "./limits.ts"
import { switchedKeyOf, type SwitchedWrite } from "./switched-producers.ts"

export class ForwardTally {
  #records = 0
  #bytes = 0
  #failedBatches = 0
  readonly #writers = new BoundedMap<string, Mutable<ForwardedWriter>>(forwardLimits.forwardWritersReported)
  readonly #switched = new BoundedMap<string, SwitchedWrite>(forwardLimits.forwardSwitchedPartitionsReported)
  #problem: { readonly message: string; readonly atMs: number } | undefined

  /** `atMs` is the database's time. */
  addForwarded(topic: string, { batch, summary, sender }: SegmentBatch, atMs: number): void {
    this.#records += summary.offsetCount
    this.#bytes += batch.length
    const [principal, clientId] = [truncate(sender?.principal ?? ""), truncate(sender?.clientId ?? "")]
    const key = `${topic}\n${principal}\n${clientId}`
    const writer = this.#writers.get(key) ?? { topic, principal, clientId, records: 0, bytes: 0, lastAtMs: atMs }
    writer.records += summary.offsetCount
    writer.bytes += batch.length
    writer.lastAtMs = atMs
    this.#writers.set(key, writer)
  }

  addSwitched(write: SwitchedWrite): void {
    this.#switched.set(`${switchedKeyOf(write)}/${write.partition}`, write)
  }

  /**
   * Counts a batch that got an error. `problem` is its cause, unless the cause is the batch itself. Returns whether the
   * problem should be logged.
   */
  addFailed(problem: string | undefined, nowMs: number): boolean {
    this.#failedBatches += 1
    if (problem === undefined || this.#problemAt(nowMs) !== undefined) return false
    this.#problem = { message: problem, atMs: nowMs }
    return true
  }

  report(nowMs: number): ForwardReport {
    return {
      records: this.#records,
      bytes: this.#bytes,
      failedBatches: this.#failedBatches,
      problem: this.#problemAt(nowMs),
      ...(this.#switched.size > 0 && { switched: this.#switchedProducers() }),
      writers: Array.from(this.#writers.values(), (writer) => ({ ...writer, lastAtMs: Math.round(writer.lastAtMs) }))
    }
  }

  #switchedProducers(): ReadonlyArray<SwitchedProducer> {
    const newestFirst = Map.groupBy([...this.#switched.values()].toReversed(), switchedKeyOf)
    return Array.from(newestFirst.values().take(forwardLimits.forwardSwitchedReported), (writes) => {
      const { sourceTopic, producerId } = writes[0]!
      const partitions = writes.map(({ partition, sourceOffset }) => [partition, sourceOffset] as const)
      return { sourceTopic, producerId, partitions }
    })
  }

  #problemAt(nowMs: number): string | undefined {
    const problem = this.#problem
    return problem !== undefined && nowMs - problem.atMs < forwardLimits.forwardProblemMs ? problem.message : undefined
  }
}
