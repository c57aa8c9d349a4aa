/** How an agent proxies group requests to the coordinator. core/peer implements it. */
import { Context, type Effect, Schema } from "effect"
import { type LogMember } from "#core/log/log-peers.ts"
import { type GroupClient } from "./group-api.ts"

export class CoordinatorPeerError extends Schema.TaggedError<CoordinatorPeerError>()("CoordinatorPeerError", {
  /** `definite` means that the request had no effect and will have none. */
  outcome: Schema.Literals(["definite", "indefinite"]),
  cause: Schema.Defect()
}) {}

/** A client's request, as one agent proxies it to another. */
export interface ProxiedRequest extends Omit<GroupClient, "apiVersion" | "clientId"> {
  /** The newest sequencer epoch that the sender knows. */
  readonly epoch: number
  /** The Kafka request frame, with header and body. */
  readonly request: Buffer
}

export class CoordinatorPeers extends Context.Service<
  CoordinatorPeers,
  {
    readonly self: LogMember
    readonly members: () => ReadonlyArray<LogMember>
    /**
     * Proxies a request and returns the response frame, which may take minutes. Returns undefined if `member` is not
     * the coordinator, or does not support the request's API or version.
     */
    readonly proxy: (
      member: LogMember,
      proxied: ProxiedRequest
    ) => Effect.Effect<Buffer | undefined, CoordinatorPeerError>
    /** Pings the agent. If it no longer responds, this call and all requests proxied to it fail. */
    readonly check: (member: LogMember) => Effect.Effect<void, CoordinatorPeerError>
    /**
     * Fails all requests that were proxied to `member` and have no response yet. Call it when `member` is no longer
     * the coordinator.
     */
    readonly dismiss: (member: LogMember) => void
  }
>()("meridian/core/coordinator/CoordinatorPeers") {}
