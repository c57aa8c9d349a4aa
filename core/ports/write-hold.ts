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
  "the cluster was stopped, and refuses writes until an agent can read and write the archive in a quorum of buckets"
