/** What the loops of one mirror's feed on one agent share (feeder.ts). */
import { type Effect, type Latch } from "effect"
import { type OpenMirror } from "../mirror-services.ts"
import { type Reading } from "./committed-reads.ts"
import { type FedPartition } from "./fed-partition.ts"

export interface Feeding extends OpenMirror, Reading {
  /** This agent's partitions. A partition that has been read moves to the end, so that all get their turn. */
  readonly partitions: Set<FedPartition>
  /** The partitions that may have a batch to send. */
  readonly ready: Set<FedPartition>
  /** Each latch wakes up one loop. */
  readonly wake: Readonly<Record<"read" | "send" | "check" | "store", Latch.Latch>>
  /** Starts work that runs until it ends or the feed stops. A defect in it restarts the mirror. */
  readonly fork: (work: Effect.Effect<unknown>) => Effect.Effect<unknown>
  readonly nowMs: () => number
  /** The bytes that the source has acknowledged. */
  readonly fed: { bytes: number }
}

/** Lets the loops continue after the partition's state has changed. */
export const notify = ({ ready, wake }: Feeding, partition: FedPartition): void => {
  if (partition.route === undefined) wake.check.openUnsafe()
  else {
    ready.add(partition)
    wake.send.openUnsafe()
  }
  if (partition.stop?.kind !== partition.stored.stop?.kind || !partition.hasRoomForJumps) wake.store.openUnsafe()
  wake.read.openUnsafe()
}
