/**
 * Proxies clients' group requests to the coordinator's agent (core/coordinator), and handles the requests that other
 * agents proxy.
 */
import { Effect, Layer } from "effect"
import { CoordinatorPeerError, CoordinatorPeers } from "#core/coordinator/coordinator-peers.ts"
import { type GroupCoordinator } from "#core/coordinator/group-coordinator.ts"
import { type LogMember } from "#core/log/log-peers.ts"
import { type AgentRecord } from "#core/ports/metadata-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { PeerPing } from "./api/10003-peer-ping.ts"
import { PeerGroup } from "./api/10005-peer-group.ts"
import { peerLimits } from "./limits.ts"
import { type PeerError } from "./peer-error.ts"
import { PeerLinks } from "./peer-links.ts"
import { type PeerHandlers } from "./peer-session.ts"

export const coordinatorPeersLayer = ({
  shard
}: {
  readonly shard: number
}): Layer.Layer<CoordinatorPeers, never, PeerDirectory | PeerLinks> =>
  Layer.effect(
    CoordinatorPeers,
    Effect.gen(function* () {
      const { self, allMembers } = yield* PeerDirectory
      const links = yield* PeerLinks
      // The cast is safe, because members come from the directory, which returns full agent records.
      const linkTo = (member: LogMember) => links.link(member as AgentRecord, "groups")
      return CoordinatorPeers.of({
        self,
        members: allMembers,
        proxy: (member, proxied) =>
          linkTo(member)
            .request(PeerGroup, { shard, ...proxied }, { timeoutMs: peerLimits.groupWaitMaxMs })
            .pipe(
              Effect.map(({ errorCode, answer }) => (errorCode === errorCodes.NONE ? answer : undefined)),
              Effect.mapError(errorOf)
            ),
        check: (member) =>
          linkTo(member)
            .request(PeerPing, { shard }, { timeoutMs: peerLimits.groupPingTimeoutMs })
            .pipe(Effect.asVoid, Effect.mapError(errorOf)),
        dismiss: (member) => linkTo(member).reset("it is no longer the coordinator")
      })
    })
  )

const errorOf = (error: PeerError): CoordinatorPeerError =>
  new CoordinatorPeerError({ outcome: error.outcome, cause: error })

export const makeGroupHandler =
  (shard: number, { proxied }: GroupCoordinator["Service"]): PeerHandlers["group"] =>
  (request, _from, park) => {
    if (request.shard !== shard) return Effect.succeed(refusal(`this agent does not serve shard ${request.shard}`))
    return Effect.map(proxied(request, park), (response) =>
      response === undefined
        ? refusal("this agent is not the coordinator")
        : { errorCode: errorCodes.NONE, errorMessage: null, answer: response }
    )
  }

const refusal = (errorMessage: string) => {
  return { errorCode: errorCodes.NOT_COORDINATOR, errorMessage, answer: Buffer.alloc(0) }
}
