/** Checks the snapshots in the log against the transactions that the applications run, at every effect. */
import { type LogEffect } from "#core/log/format/effect.ts"
import { piecesOf, type RewriteStep } from "#core/log/features/rewrites/format.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type PartitionTruth } from "../checkers/truth.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type Simulation } from "../simulation.ts"
import { type CommittedRun } from "#core/log/format/run.ts"
import { type PendingSnapshot } from "#core/log/features/snapshots/snapshots.ts"

export interface TakenSnapshot {
  readonly name: string
  readonly ranges: ReadonlyMap<PartitionTruth, { readonly startOffset: number; readonly endOffset: number }>
}

export class SnapshotHistory {
  /** All snapshots that were ever taken. A late request can take a second snapshot under a name. */
  readonly taken: Array<TakenSnapshot> = []
  readonly #simulation: Simulation
  readonly #live = new Map<number, TakenSnapshot>()
  /** The topic of each compaction plan. */
  readonly #compacting = new Map<Uuid, Uuid>()
  #pending: PendingSnapshot | undefined

  constructor(simulation: Simulation) {
    this.#simulation = simulation
  }

  /** Returns whether a snapshot with this name is pending, or has been taken and not removed. */
  exists(name: string): boolean {
    return this.#pending?.name === name || this.#live.values().some((snapshot) => snapshot.name === name)
  }

  hasEverIncluded(partition: PartitionTruth): boolean {
    return this.taken.some(({ ranges }) => ranges.has(partition))
  }

  applied(effect: LogEffect, seq: number): void {
    switch (effect.kind) {
      case "snapshot-requested":
        this.#pending = { ...effect, snapshotId: seq }
        return
      case "snapshot-taken":
        return this.#take()
      case "snapshot-removed":
        if (this.#live.delete(effect.snapshotId)) return
        this.#pending = undefined
        return this.#simulation.history.count("snapshots abandoned")
      case "segment-committed":
      case "inline-committed":
        return effect.runs.forEach((run) => this.#checkHold(run, effect.appendTimeMs))
      case "log-start-moved":
        return this.#checkKept(
          effect.topicId,
          "the log start passes",
          (partition, startOffset) => partition === effect.partition && effect.logStartOffset > startOffset
        )
      case "topic-deleted":
        return this.#checkKept(effect.topicId, "a topic's deletion removes")
      case "rewrite-stepped":
        return this.#stepped(effect.step)
      default:
        return
    }
  }

  #take(): void {
    const { truth, history } = this.#simulation
    const { snapshotId, name, topics } = this.#pending!
    const entries = topics.flatMap(({ topicId, startOffsets }) =>
      truth.topics.get(topicId)!.partitions.map((partition) => {
        const startOffset = Math.max(partition.logStartOffset, startOffsets[partition.partition] ?? 0)
        return [partition, { startOffset, endOffset: partition.records.length }] as const
      })
    )
    const snapshot = { name, ranges: new Map(entries) }
    const open = history.transactions.find(
      ({ outcome, batches }) =>
        outcome === undefined &&
        batches.some(({ partition, baseOffset }) => baseOffset !== undefined && snapshot.ranges.has(partition))
    )
    if (open !== undefined) {
      throw new CheckFailed("snapshot-whole", "a snapshot has records of an open transaction", {
        name,
        open: open.name
      })
    }
    this.taken.push(snapshot)
    this.#live.set(snapshotId, snapshot)
    this.#pending = undefined
    history.count("snapshots taken")
  }

  #checkHold({ topicId, batches, excluded }: CommittedRun, atMs: number): void {
    for (const { index } of excluded.filter(({ result }) => result === "snapshotPending")) {
      const { topics = [], requestedAtMs = 0, waitMs = 0 } = this.#pending ?? {}
      const isDue = topics.some((topic) => topic.topicId === topicId) && atMs - requestedAtMs < waitMs
      if (!isDue || batches[index]!.transaction === undefined) {
        throw new CheckFailed("snapshot-hold", "a batch is held back without need", { atMs, requestedAtMs, waitMs })
      }
    }
  }

  #stepped(step: RewriteStep): void {
    if (step.name === "planned" && step.plan.kind === "compact") {
      this.#compacting.set(step.planId, piecesOf(step.plan)[0]!.topicId)
    }
    const topicId = this.#compacting.get(step.planId)
    if (step.name === "swapped" && topicId !== undefined) this.#checkKept(topicId, "compaction changes")
  }

  #checkKept(topicId: Uuid, what: string, isAffected = (_partition: number, _startOffset: number) => true): void {
    for (const { name, ranges } of this.#live.values()) {
      for (const [partition, { startOffset }] of ranges) {
        if (partition.topic.topicId !== topicId || !isAffected(partition.partition, startOffset)) continue
        throw new CheckFailed("snapshot-kept", `${what} records of a snapshot`, { name, partition: partition.name })
      }
    }
  }
}
