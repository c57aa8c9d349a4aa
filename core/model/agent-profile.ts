/**
 * An agent's profile: its roles, its memory and its agent group [pure].
 *
 * A profile is fixed for the lifetime of a process, so it is stored in the agent's session id. Every agent therefore
 * learns a member's profile together with the member itself, without a request and without a new database column.
 *
 *     production agent  12 random digits · version 8 · a digit of role bits · two digits of memory · 16 random digits
 *     in an agent group 12 random digits · version 9 · a digit of role bits · two digits of memory · the agent group
 */
import { GiB, MiB } from "./byte-units.ts"
import { type OwnerCandidate } from "./rendezvous.ts"
import { AGENT_GROUP_DIGITS, type AgentGroup, decodeAgentGroup, encodeAgentGroup } from "./agent-group.ts"
import { type Uuid, VERSION_DIGIT, versionOf, withVersion } from "./uuid.ts"

/** A role's index is its bit in the session id, so the order must not change. */
export const ROLES = ["serve", "sequence", "background", "mirror"] as const

export type Role = (typeof ROLES)[number]

export interface AgentProfile {
  readonly roles: ReadonlyArray<Role>
  /** The memory that the process may use. A session id stores it rounded down, by less than 9 %. */
  readonly memoryBytes: number
  /** Undefined for a production agent. */
  readonly agentGroup?: AgentGroup | undefined
}

const PRODUCTION_VERSION = "8"
const AGENT_GROUP_VERSION = "9"
const STEPS_PER_DOUBLING = 8

/** The profile of a session id that encodes none. */
const DEFAULT_PROFILE: AgentProfile = { roles: ROLES, memoryBytes: GiB }

export const sessionWith = (random: Uuid, { roles, memoryBytes, agentGroup }: AgentProfile): Uuid => {
  const bits = roles.reduce((all, role) => all | bitOf(role), 0)
  const steps = Math.min(Math.floor(STEPS_PER_DOUBLING * Math.log2(Math.max(1, memoryBytes / MiB))), 0xff)
  const digits = bits.toString(16) + steps.toString(16).padStart(2, "0")
  return agentGroup === undefined
    ? withVersion(random, PRODUCTION_VERSION + digits)
    : withVersion(random, AGENT_GROUP_VERSION + digits + encodeAgentGroup(agentGroup))
}

export const profileOf = (agent: OwnerCandidate): AgentProfile => {
  if (!hasProfile(agent)) return DEFAULT_PROFILE
  const steps = Number.parseInt(agent.session.slice(VERSION_DIGIT + 2, VERSION_DIGIT + 4), 16)
  const memoryBytes = Math.floor(2 ** (steps / STEPS_PER_DOUBLING)) * MiB
  return { roles: ROLES.filter((role) => hasRole(agent, role)), memoryBytes }
}

/** Whether the agent belongs to no agent group. Only such agents do work for the whole cluster. */
export const isProduction = ({ session }: OwnerCandidate): boolean => versionOf(session) !== AGENT_GROUP_VERSION

/** Returns undefined for a production agent. */
export const agentGroupOf = (agent: OwnerCandidate): AgentGroup | undefined =>
  isProduction(agent) ? undefined : decodeAgentGroup(agent.session.slice(-AGENT_GROUP_DIGITS))

export const hasRole = (agent: OwnerCandidate, role: Role): boolean =>
  !hasProfile(agent) || (Number.parseInt(agent.session[VERSION_DIGIT + 1]!, 16) & bitOf(role)) !== 0

/**
 * Returns the candidates that perform a role.
 *
 * A missing pool of agents never stops any work. If no candidate has the role, the serving agents perform it, as they do
 * in a cluster without roles. Other agents, such as a dedicated sequencer, are the last resort. The agents of an agent
 * group only serve, so for them the result of any other role is empty.
 */
export const agentsForRole = <Agent extends OwnerCandidate>(
  role: Role,
  candidates: ReadonlyArray<Agent>
): ReadonlyArray<Agent> => {
  const eligible = role === "serve" ? candidates : candidates.filter(isProduction)
  const having = eligible.filter((agent) => hasRole(agent, role))
  return having.length > 0 ? having : preferring(eligible, (agent) => hasRole(agent, "serve"))
}

/** Returns the items that match, or all items if none does. */
export const preferring = <Item>(items: ReadonlyArray<Item>, matches: (item: Item) => boolean): ReadonlyArray<Item> => {
  const matching = items.filter(matches)
  return matching.length > 0 ? matching : items
}

/** Returns an agent's memory. An agent with less memory counts as 1 GiB. */
export const memoryOf = (agent: OwnerCandidate): number => Math.max(GiB, profileOf(agent).memoryBytes)

/** Returns the memory of the smallest production agent, so that an agent group cannot lower production's limits. */
export const smallestMemoryOf = (members: ReadonlyArray<OwnerCandidate>): number => {
  const sizes = members.filter(isProduction).map(memoryOf)
  return sizes.length === 0 ? GiB : Math.min(...sizes)
}

const hasProfile = (agent: OwnerCandidate): boolean =>
  versionOf(agent.session) === PRODUCTION_VERSION || !isProduction(agent)

const bitOf = (role: Role): number => 1 << ROLES.indexOf(role)

export interface PlacedAgent extends OwnerCandidate {
  readonly region: string
}

/**
 * Chooses the agents that lead background work. Leaders of merging, compaction and garbage collection exchange
 * many statements with the database, so they run in the sequencer's region, which follows the database's leaders.
 *
 * Returns the agents that do the background work of the sequencer's region, or of all regions if that region has no
 * members. The sequencer itself is included only if it is the only such agent, because producers wait for its thread.
 */
export const agentsNearDatabase = <Agent extends PlacedAgent>(
  members: ReadonlyArray<Agent>,
  sequencer: PlacedAgent | undefined
): ReadonlyArray<Agent> => {
  const near = preferring(members.filter(isProduction), ({ region }) => region === sequencer?.region)
  return preferring(agentsForRole("background", near), ({ session }) => session !== sequencer?.session)
}
