/** Port: what this agent contributes to the choice of leaders. It is implemented in regions/leader-policy.ts. */
import { Context } from "effect"

/** A rule applies only while every agent reports it, so that all agents give a client the same leaders. */
export interface LeaderRules {
  /** A client's leaders are agents of its own zone. */
  readonly keepsZones: boolean
  /** The clients of one partition have different leaders, if their ids differ. */
  readonly spreadsClients: boolean
  /** Spreading also distinguishes clients by their address. */
  readonly spreadsByAddress: boolean
}

/** Agents report this to each other, together with their client addresses. */
export interface ReportedPolicy extends LeaderRules {
  /** The agent's `--client-subnet` values, as ZONE=CIDR. */
  readonly subnets: ReadonlyArray<string>
  readonly isOverloaded: boolean
}

/** The policy that turns all rules off. */
export const NO_POLICY: ReportedPolicy = {
  keepsZones: false,
  spreadsClients: false,
  spreadsByAddress: false,
  subnets: [],
  isOverloaded: false
}

export interface LeaderPolicy {
  readonly report: () => ReportedPolicy
  /** Returns whether the topology gives the region this zone. */
  readonly hasZone: (place: { readonly region: string; readonly zone: string }) => boolean
}

/** The default suits an agent that serves its clients alone. */
export const LeaderPolicy = Context.Reference<LeaderPolicy>("meridian/core/ports/LeaderPolicy", {
  defaultValue: () => ({ report: () => NO_POLICY, hasZone: () => true })
})
