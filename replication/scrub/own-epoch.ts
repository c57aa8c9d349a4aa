/**
 * Determines which orphans may be deleted without an operator's confirmation [pure]: those that were created more than
 * the orphan horizon after the log's current epoch started (docs/internals/decisions/0018).
 *
 * A database that was restored from a backup lacks everything committed since the backup, and the restore guard may not
 * cover the last minute. But any sequencer that continues on that database starts a new epoch. A single process appends
 * all log entries of an epoch, each after the previous one, so no entry of the current epoch can be missing.
 */
import { limits } from "#core/model/limits.ts"

export class OwnEpoch {
  #epoch: number | undefined = undefined
  #sinceMs = Infinity

  /**
   * Returns the creation time after which orphans may be deleted. `epoch` is undefined if no orphans may be deleted.
   * The method must be called often, because it takes the first call with a new epoch as that epoch's start time.
   */
  certainAfterMs(epoch: number | undefined, nowMs: number): number {
    if (epoch !== this.#epoch) this.#sinceMs = epoch === undefined ? Infinity : nowMs
    this.#epoch = epoch
    // The margin is needed if the database was restored. The agents that used the lost database may have had fast
    // clocks, and may have continued writing until a restore guard revealed them.
    return this.#sinceMs + limits.orphanHorizonMs
  }
}
