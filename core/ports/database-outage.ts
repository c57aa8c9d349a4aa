/** Port: whether the database is down for the whole cluster. It is implemented in core/peer/outage-watch.ts. */
import { Context, Effect } from "effect"

/** What an agent reports to another agent that cannot write to the database. */
export interface OutageReport {
  /** How long the agent's writes to the database have been overdue, without a new log entry from any agent. */
  readonly stalledMs: number
  /** No entry that the agent has applied after this seq changes a group, a credential or an ACL. */
  readonly groupsSeq: number
}

/** No function does I/O. */
export interface DatabaseOutage {
  readonly report: () => OutageReport
  /** Returns whether the other agents confirm that no agent can commit. */
  readonly isConfirmed: () => boolean
  /** Completes when an outage is confirmed. */
  readonly confirmed: Effect.Effect<void>
  /**
   * Returns whether the groups, credentials and ACLs in this agent's log state were the latest ones a few seconds ago,
   * because no agent could commit. The result stays true for a moment after an outage, while the next coordinator starts.
   */
  readonly areGroupsFrozen: () => boolean
  /**
   * Returns the sessions of the members that have stopped responding during the outage. Their memberships cannot expire
   * without the database. The set is replaced, never modified.
   */
  readonly silentAgents: () => ReadonlySet<string>
}

const NO_AGENTS: ReadonlySet<string> = new Set()

export const DatabaseOutage = Context.Reference<DatabaseOutage>("meridian/core/ports/DatabaseOutage", {
  defaultValue: () => ({
    report: () => ({ stalledMs: 0, groupsSeq: 0 }),
    isConfirmed: () => false,
    confirmed: Effect.never,
    areGroupsFrozen: () => false,
    silentAgents: () => NO_AGENTS
  })
})
