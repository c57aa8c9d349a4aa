/** What the status and the metrics show about a mirror's forwarding [pure]. */
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { type Mutable } from "effect/Types"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"
import { divergedOf, goneText, isSealed, placeText } from "#replication/mirror/mirrored-topic.ts"
import { type Mirror, topicsOfMirror } from "#replication/mirror/mirrors-in-log.ts"
import { type CollectedReports } from "#replication/mirror/status/collected-reports.ts"
import { type ForwardedWriter, type ForwardReport, type SwitchedProducer } from "../status/mirror-report.ts"
import { forwardLimits } from "./limits.ts"
import { switchedKeyOf, type SwitchedWrite } from "./switched-producers.ts"

/** The topics whose writes a mirror with `forward` cannot send to its source. */
export interface BlockedForwarding {
  readonly mirror: string
  readonly isPaused: boolean
  readonly topics: ReadonlyArray<string>
}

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

/**
 * Finds the topics whose writes a mirror cannot forward. A topic is blocked if one of its partitions is.
 *
 * The evidence is the copiers' contact with the source, which needs no further request. Failed writes are not used,
 * because the status would then change whenever a producer starts or gives up.
 */
export const findBlockedTopics = (
  { document: { name: mirror, forward }, isPaused }: Mirror,
  { state, atMs, reports }: CollectedReports
): ReadonlyArray<BlockedForwarding> => {
  if (forward !== true) return []
  const all = [...reports.values()]
  const copied = all.flatMap(({ partitions }) => partitions)
  const byPlace = Map.groupBy(copied, placeText)
  // A problem alone proves nothing, because an agent that cannot read new secrets continues with its old ones.
  const isCutOff =
    all.some(({ problem }) => problem !== undefined) &&
    copied.every(({ lastContactAtMs }) => lastContactAtMs === undefined)
  const hasStoppedAgent = all.some(({ isStopped }) => isStopped === true)
  const isBlocked = ({ topic, partition }: PartitionState): boolean => {
    if (isPaused || divergedOf(topic).includes(partition)) return true
    // An agent that is cut off may still report a partition that another agent has taken over.
    const reported = byPlace.get(placeText({ topic: topic.name, partition })) ?? []
    const contacts = reported.flatMap(({ lastContactAtMs }) => lastContactAtMs ?? [])
    if (contacts.length > 0) return atMs - Math.max(...contacts) >= forwardLimits.forwardBlockedMs
    if (reported.length === 0 && hasStoppedAgent && !isSealed(topic)) return true
    // A partition has no contact for a moment whenever it changes its agent.
    const gone = goneText(mirror, topic.name)
    return (
      isCutOff ||
      reported.some(({ awaitedMs = 0, trouble }) => awaitedMs >= forwardLimits.forwardBlockedMs || trouble === gone)
    )
  }
  const topics = topicsOfMirror(state, mirror).flatMap(({ name, partitions }) =>
    partitions.some(isBlocked) ? name : []
  )
  return topics.length === 0 ? [] : [{ mirror, isPaused, topics }]
}
