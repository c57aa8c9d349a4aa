/**
 * The authorizer as a service. It is used by the handlers, by the group coordinator, and to serve requests from other
 * agents. core/peer/peer-denials.ts builds the service.
 */
import { Context, type Effect } from "effect"
import { type Authorizer } from "./authorizer.ts"
import { type AgentDenials } from "./denial-report.ts"

export class Authorization extends Context.Service<
  Authorization,
  {
    /** Undefined with `acl.mode: off`. */
    readonly authorizer: Authorizer | undefined
    /** Collects the denials of all agents, including this one. */
    readonly denials: Effect.Effect<ReadonlyArray<AgentDenials>>
  }
>()("meridian/core/authorization/Authorization") {}
