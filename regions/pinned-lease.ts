/**
 * The lease of an agent that serves only the topics that are pinned to its region [pure].
 *
 * When a whole region is fenced or drained, its agents let their memberships expire, and other regions take over their
 * clients and their work (fencing.ts). No other region can take over a `local` topic. So an agent that can still serve
 * those topics renews a second row in the table `agents`. Other agents use that row to choose the leaders of
 * pinned topics, and in surveys of all agents.
 */
import { type AgentRecord, type AgentRegistration } from "#core/ports/metadata-store.ts"

const LEASE_NAME = /^pinned topics of (\d+)$/

export const pinnedLeaseOf = ({ nodeId, ...agent }: AgentRecord): AgentRegistration => ({
  ...agent,
  name: `pinned topics of ${nodeId}`
})

/** Separates the live rows of the table `agents` into the members, and the agents that have a pinned lease. */
export const splitRows = (
  rows: ReadonlyArray<AgentRecord>
): { readonly members: ReadonlyArray<AgentRecord>; readonly leased: ReadonlyArray<AgentRecord> } => {
  const members = rows.filter(({ name }) => !LEASE_NAME.test(name))
  const leased = rows.flatMap((row) => {
    const nodeId = LEASE_NAME.exec(row.name)?.[1]
    return nodeId === undefined ? [] : [{ ...row, nodeId: Number(nodeId) }]
  })
  return { members, leased }
}
