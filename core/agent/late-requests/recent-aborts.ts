/**
 * Remembers when each producer last aborted a transaction without getting a new epoch.
 *
 * Only connections to this agent are compared with these seqs, so aborts from before its start do not matter. The seq
 * of a producer that has been forgotten is overestimated, which costs that producer one retry.
 */
import { Effect } from "effect"
import { type CommitLog } from "#core/log/commit-log.ts"
import { type AppliedEntry } from "#core/log/state/log-state.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { agentLimits } from "../limits.ts"

export const followAborts = Effect.fnUntraced(function* (log: CommitLog["Service"]) {
  const aborts = new RecentAborts()
  const stop = log.onApplied(aborts.applied)
  yield* Effect.addFinalizer(() => Effect.sync(stop))
  return aborts
})

export class RecentAborts {
  #forgottenSeq = 0
  readonly #seqs = new BoundedMap<number, number>(agentLimits.abortsRemembered, (seq) => (this.#forgottenSeq = seq))

  readonly applied = ({ seq, effects, isFromCheckpoint }: AppliedEntry): void => {
    if (isFromCheckpoint === true) {
      this.#seqs.clear()
      this.#forgottenSeq = seq
    }
    for (const effect of effects) {
      if (effect.kind !== "transaction-ended") continue
      if (effect.outcome === "aborted" && effect.next === undefined) this.#seqs.set(effect.producerId, seq)
    }
  }

  lastSeqOf(producerId: number): number {
    return this.#seqs.get(producerId) ?? this.#forgottenSeq
  }
}
