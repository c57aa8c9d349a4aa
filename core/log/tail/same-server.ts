/**
 * Makes sure that no database failover can lose index pages or segment lists unnoticed.
 *
 * Agents notice a failover to an asynchronous standby only if it loses a log row. A task therefore takes these steps
 * before it appends the entry that relies on its pages:
 *
 * 1. Read `store.serverId`.
 * 2. Write the pages, or read those that other agents have written.
 * 3. Append any entry. If another agent may be the sequencer, also run a barrier, which leads to a server with the entry.
 * 4. Call `requireSameServer`.
 *
 * One server then had the pages before it got the entry, whoever wrote them. It replicates in order, so every later
 * failover keeps the pages, or loses that entry too.
 */
import { Effect } from "effect"
import { type MetadataCalls, MetadataError } from "#core/ports/metadata-store.ts"

/** If the server has changed, this calls `onChanged`, and fails. The task must then start again. */
export const requireSameServer = (
  store: Pick<MetadataCalls, "serverId">,
  serverId: string,
  onChanged?: () => void
): Effect.Effect<void, MetadataError> =>
  Effect.flatMap(store.serverId, (current) => {
    if (current === serverId) return Effect.void
    onChanged?.()
    return lostWritesError("serverId")
  })

export const lostWritesError = (operation: string): MetadataError => {
  const cause = new Error("a failover of the database may have lost index pages or lists, so they are written again")
  return new MetadataError({ reason: "Unavailable", outcome: "definite", operation, cause })
}
