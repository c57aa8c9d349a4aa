/** Declares the cluster command `storage`: `status` reports what the cluster stores, and `undelete` restores a topic. */
import { Schema } from "effect"
import { declareCommand, NO_ARGUMENTS, reportWith } from "#core/server/cluster-commands.ts"
import { type MoveProgress } from "#replication/rewrite/move/move-progress.ts"
import { type SetStorage, type StorageReport } from "#replication/garbage-collection/storage-report.ts"
import { type ErasureStatus } from "#reports/status/sections/erasure/view.ts"

export interface StorageStatus extends StorageReport {
  readonly sets: ReadonlyArray<PricedSet>
  readonly placements: ReadonlyArray<PlacementStorage>
  readonly moves: ReadonlyArray<MoveProgress>
  /** The live bytes that must be rewritten before deleted records and old copies in their segments can be deleted. */
  readonly sharedBytes: number
  /** An agent of the previous release omits this field. */
  readonly erasure?: ErasureStatus
  readonly freeing: "on" | "off"
  readonly delayMs: number
  /** This field is present while `merge.transfer.percent` excludes topics from merging. */
  readonly mergeLimit?: MergeLimit
}

interface PricedSet extends SetStorage {
  readonly copies: number
  /** The monthly cost of all copies together, at list prices. */
  readonly dollarsPerGib: number
  /** Only a local set has this field. It lists the topics whose only copies of some records are in the set. */
  readonly liveTopics?: ReadonlyArray<string>
  /** The same topics, and whether each is a deleted topic that is still kept. */
  readonly topics?: ReadonlyArray<{ readonly name: string; readonly isDeleted: boolean }>
}

/** The topics that have one placement, including the deleted topics that are still kept. */
export interface PlacementStorage {
  readonly placement: string
  readonly topics: number
  readonly bytes: number
  /** The part of `bytes` that a move has yet to bring to this placement. */
  readonly remainingBytes: number
}

interface MergeLimit {
  readonly percent: number
  readonly regionsWithoutAgents: ReadonlyArray<string>
  readonly skippedTopics: ReadonlyArray<string>
}

/** If several deleted topics have the name `topic`, the newest one is restored, unless `id` selects another. */
const Undeletion = Schema.Struct({
  topic: Schema.String,
  id: Schema.optional(Schema.String),
  as: Schema.optional(Schema.String)
})
export type Undeletion = typeof Undeletion.Type

export const StorageCommand = declareCommand("storage", {
  status: { arguments: NO_ARGUMENTS, result: reportWith<StorageStatus>("topics", "sets"), permission: "Describe" },
  undelete: {
    arguments: Undeletion,
    /** `groups` lists the groups whose committed offsets were restored. */
    result: Schema.Struct({ name: Schema.String, partitions: Schema.Int, groups: Schema.Array(Schema.String) }),
    permission: "Alter",
    reportsOnce: true
  }
})
