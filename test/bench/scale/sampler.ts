/** Reads the backlogs (backlogs.ts) of a simulated cluster from its log state, its buckets and its threads. */
import { piecesOf } from "#core/log/features/rewrites/format.ts"
import { LAST_MERGE_GENERATION } from "#core/log/state/generations.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { type Sample, sumOf } from "./backlogs.ts"
import { type Cluster } from "./cluster.ts"
import { type Producers } from "./producers.ts"
import { type SharedLog } from "./shared-log.ts"

export class BacklogSampler {
  private readonly cluster: Cluster
  private readonly log: SharedLog
  private readonly producers: Producers
  /** The input bytes of each plan that has not ended. */
  private readonly planBytes = new Map<string, number>()

  constructor(cluster: Cluster, log: SharedLog, producers: Producers) {
    this.cluster = cluster
    this.log = log
    this.producers = producers
    log.onApplied(({ effects }) => {
      for (const { step } of effects.filter((effect) => effect.kind === "rewrite-stepped")) {
        if (step.name === "planned")
          this.planBytes.set(
            step.planId,
            sumOf(piecesOf(step.plan), (each) => each.inputBytes)
          )
        if (step.name === "ended" || step.name === "dropped") this.planBytes.delete(step.planId)
      }
    })
  }

  sample(): Sample {
    const { scenario, members, objects } = this.cluster
    const { state } = this.log
    const secondsOf = (bytes: number): number => bytes / scenario.bytesPerSecond
    const partitions = state.storedTopics().flatMap((topic) => topic.partitions)
    const between = (from: Boundary, to: Boundary): number =>
      secondsOf(sumOf(partitions, (each) => Math.max(0, to(each) - Math.max(from(each), each.logStartPosition))))
    const waitingMs = members.map(({ thread }) => thread.waitingMs("serving") + thread.waitingMs("applying"))
    return {
      producers: secondsOf(this.producers.backlogBytes()),
      consumers: Math.max(...waitingMs) / 1_000,
      "resident runs": between(indexed, ({ writtenBytes }) => writtenBytes),
      "first merge": between(mergedOnce, indexed),
      "second merge": between(mergedTwice, mergedOnce),
      "hidden pages": secondsOf(sumOf(state.rewrites.swapped, ({ planId }) => this.planBytes.get(planId) ?? 0)),
      garbage: secondsOf(sumOf(objects.values(), (bytes) => bytes) - sumOf(partitions, ({ sizeBytes }) => sizeBytes))
    }
  }
}

/** Returns the byte position that a stage has reached in a partition. */
type Boundary = (partition: PartitionState) => number

const indexed: Boundary = (partition) =>
  partition.runCount === 0 ? partition.writtenBytes : partition.bytePositionOf(partition.residentOffset)
const mergedOnce: Boundary = ({ rewrittenRanges }) => rewrittenRanges.at(-1)?.position ?? 0
const mergedTwice: Boundary = ({ rewrittenRanges: [first] }) =>
  first?.generation === LAST_MERGE_GENERATION ? first.position : 0
