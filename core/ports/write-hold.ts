/** Port: whether an agent must refuse changes, because its database may be replaced (replication/archive/reopening.ts). */
import { Context, Effect } from "effect"

/** A hold can begin only when the agent starts. */
export interface WriteHold {
  readonly isActive: () => boolean
  readonly ended: Effect.Effect<void>
}

export const WriteHold = Context.Reference<WriteHold>("meridian/core/ports/WriteHold", {
  defaultValue: () => ({ isActive: () => false, ended: Effect.void })
})

export const WRITES_ARE_HELD =
  "writes are refused until a quorum of buckets confirms that no rebuild has replaced the database since the cluster stopped"
