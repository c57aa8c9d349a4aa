/** Profiles and member records for tests of roles. */
import { type AgentProfile, type Role, ROLES, sessionWith } from "#core/model/agent-profile.ts"
import { BASE_MEMORY_BYTES } from "#core/config/memory-budgets.ts"
import { type AgentRecord } from "#core/ports/metadata-store.ts"

export const DEFAULT_PROFILE: AgentProfile = { roles: ROLES, memoryBytes: BASE_MEMORY_BYTES }

export const profileWith = (...roles: ReadonlyArray<Role>): AgentProfile => ({ ...DEFAULT_PROFILE, roles })

/** Returns the record of the agent `a<nodeId>`. With "older", the agent runs a version that has no roles. */
export const memberOf = (nodeId: number, region: string, roles: ReadonlyArray<Role> | "older"): AgentRecord => {
  const random = `0000000000004000${nodeId.toString(16).padStart(16, "0")}`
  const session = roles === "older" ? random : sessionWith(random, profileWith(...roles))
  const host = `h${nodeId}`
  return {
    nodeId,
    name: `a${nodeId}`,
    session,
    region,
    zone: `${region}-1`,
    host,
    port: 9092,
    peerHost: host,
    peerPort: 7092
  }
}

/** Returns the record of the agent `a<nodeId>` in an agent group. */
export const groupMemberOf = (nodeId: number, region: string, name = "analytics"): AgentRecord => {
  const profile = { ...profileWith("serve"), agentGroup: { name, isReadOnly: false } }
  const random = nodeId.toString(16).padStart(12, "0").padEnd(32, "0")
  return { ...memberOf(nodeId, region, ["serve"]), session: sessionWith(random, profile) }
}

export const nodeIdsOf = (agents: ReadonlyArray<{ readonly nodeId: number }>): ReadonlyArray<number> =>
  agents.map(({ nodeId }) => nodeId)
