/** What the steps of an incomplete rebuild read and change. */
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { type LogRecovery, type RecoveryFailed } from "#core/log/upkeep/log-recovery.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import { type BucketSets } from "#regions/topology/topology.ts"
import { type Effect } from "effect"
import { type Ledger } from "./ledger.ts"

export interface SalvageParts {
  readonly store: MetadataStore["Service"]
  readonly state: MutableLogState
  readonly recovery: LogRecovery
  readonly ledger: Ledger
  /** The sets with the members that they have in the log. */
  readonly bucketSets: BucketSets
  /** All available buckets, whether or not they are members of a set. */
  readonly buckets: ReadonlyArray<Bucket>
  /** The values of `--topic-name`. */
  readonly topicNames: ReadonlyMap<Uuid, string>
  /** The database's time. */
  readonly nowMs: number
  /** The number of this loss of rows (core/log/tail/log-history.ts). */
  readonly loss: number
  /** The number of offsets that each partition skips. */
  readonly skipCount: number
  /** A dry run changes only the log state in memory. */
  readonly isDryRun: boolean
}

export type SalvageError = RecoveryFailed | MetadataError | ObjectStoreError

export type Changing = Effect.fn.Return<void, RecoveryFailed>
