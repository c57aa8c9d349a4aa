/** Port: the live agents of all regions, and how to reach them. It is implemented in regions/membership.ts. */
import { Context, type Effect } from "effect"
import { type AgentRecord } from "./metadata-store.ts"
import { type RisingEpoch } from "#core/model/leader-epoch.ts"
import { type SecurityProtocol } from "#core/model/security-protocol.ts"

/**
 * Whether clients must move away from this agent. `no` means that they can stay, `agent` that they must leave this
 * agent, and `region` that they must leave its whole region. `leaving` means that this agent is stopping but still
 * serves clients that connect, and `left` that it no longer serves them.
 */
export type Fenced = "no" | "agent" | "region" | "leaving" | "left"

/** An address at which clients reach an agent. */
export interface ClientAddress {
  /** The region whose clients use this address. */
  readonly clientsOf: string
  readonly protocol: SecurityProtocol
  /** The node id by which those clients know the agent. It always refers to this address. */
  readonly nodeId: number
  readonly host: string
  readonly port: number
}

export class PeerDirectory extends Context.Service<
  PeerDirectory,
  {
    readonly self: AgentRecord
    /**
     * This agent's additional client addresses. The address in `self` is for plaintext clients of the agent's own
     * region. If this list also has an address for those clients, that address overrides the one in `self`.
     */
    readonly addresses: ReadonlyArray<ClientAddress>
    /** This agent's rising leader epoch. Other agents get it together with the addresses. */
    readonly risingEpoch: RisingEpoch
    /**
     * Returns the live agents of this agent's agent group, including this agent, in node id order. For a production
     * agent, these are the production agents. Clients, caches and work are shared only among them. It does no I/O.
     */
    readonly members: () => ReadonlyArray<AgentRecord>
    /** Works like `members`, but returns the production agents and the agents of all agent groups. */
    readonly allMembers: () => ReadonlyArray<AgentRecord>
    /**
     * Returns the other agents that are not members, but serve the topics that are pinned to their region
     * (regions/pinned-lease.ts). The array is replaced, never modified.
     */
    readonly pinnedOnly: () => ReadonlyArray<AgentRecord>
    /**
     * Returns `allMembers`, followed by the `pinnedOnly` agents of production and of all agent groups. Use it to survey
     * every agent that serves clients, and not to divide work. A pinned-only agent is listed under the name of its lease.
     */
    readonly allAgents: () => ReadonlyArray<AgentRecord>
    /** Returns whether this agent is fenced, but serves the topics that are pinned to its region. */
    readonly isPinnedOnly: () => boolean
    /**
     * Returns the time at which this agent requested the current member list from the database. Agents that had left
     * the cluster by then are not in the list, except right after an outage.
     */
    readonly askedAtMs: () => number
    /** Returns the time at which this agent's membership expires, as far as it knows. */
    readonly memberUntilMs: () => number
    /**
     * Returns how long this agent has been trying to renew its membership without success, or 0. A renewal is a commit, so
     * it tests the database's writes even in an idle cluster.
     */
    readonly writeOverdueMs: () => number
    /** Refreshes the member list from the database now, if the database responds quickly. */
    readonly readMembers: Effect.Effect<void>
    /**
     * Records that another process has requested this agent's client addresses, and will now advertise them to its
     * clients.
     */
    readonly met: (session: string) => void
    /** Completes when `met` has been called since this effect was last awaited. */
    readonly meeting: Effect.Effect<void>
    /** Completes when all other `members` have requested this agent's addresses. */
    readonly knownToAll: Effect.Effect<void>
    /** Returns whether this agent is fenced, meaning that it cannot serve clients while other agents can. */
    readonly isFenced: () => boolean
    readonly fenced: () => Fenced
    /**
     * While this agent's region is fenced, returns the other regions in which no agent confirmed that it can serve
     * clients.
     */
    readonly silentRegions: () => ReadonlySet<string>
  }
>()("meridian/core/ports/PeerDirectory") {}
