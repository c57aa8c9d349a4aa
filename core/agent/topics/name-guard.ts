/**
 * The port that decides whether an ordinary topic may get a name which a mirror's source might own
 * (replication/mirror/ownership/name-guard.ts). The sequencer knows only the names that are already reserved.
 */
import { Context, Effect } from "effect"

/** `automatic` is a Metadata request, `explicit` is CreateTopics or an undelete, and `validation` changes nothing. */
export type Creation = "automatic" | "explicit" | "validation"

export interface NameRefusal {
  readonly owner: "source" | "unknown"
  readonly message: string
}

/** The caller must have seen, after a log barrier, that the name has no topic. */
export type NameGuard = (name: string, creation: Creation) => Effect.Effect<NameRefusal | undefined>

export const NameGuard = Context.Reference<NameGuard>("meridian/core/agent/NameGuard", {
  defaultValue: () => () => Effect.undefined
})
