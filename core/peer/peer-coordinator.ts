/**
 * Proxies clients' group requests to the coordinator's agent (core/groups/coordinator), and handles the requests that other
 * agents proxy.
 */
import { Effect, Layer } from "effect"
import { CoordinatorPeerError, CoordinatorPeers } from "#core/groups/coordinator/coordinator-peers.ts"
import { type GroupCoordinator } from "#core/groups/coordinator/group-coordinator.ts"
import { awaitState, CommitLog } from "#core/log/commit-log.ts"
import { logLimits } from "#core/log/limits.ts"
import { type LogMember } from "#core/log/log-peers.ts"
import { type AgentRecord } from "#core/ports/metadata-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { DeleteGroups } from "#core/protocol/api/42-delete-groups.ts"
import { OffsetDelete } from "#core/protocol/api/47-offset-delete.ts"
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
}): Layer.Layer<CoordinatorPeers, never, CommitLog | PeerDirectory | PeerLinks> =>
  Layer.effect(
    CoordinatorPeers,
    Effect.gen(function* () {
      const { self, allMembers } = yield* PeerDirectory
      const links = yield* PeerLinks
      const log = yield* CommitLog
      // The cast is safe, because members come from the directory, which returns full agent records.
      const linkTo = (member: LogMember) => links.link(member as AgentRecord, "groups")
      return CoordinatorPeers.of({
        self,
        members: allMembers,
        proxy: (member, proxied) =>
          linkTo(member)
            .request(PeerGroup, { shard, ...proxied }, { timeoutMs: peerLimits.groupWaitMaxMs })
            .pipe(
              Effect.mapError(errorOf),
              Effect.tap(({ seq }) => (changesOffsets(proxied.request) ? awaitRow(log, seq) : Effect.void)),
              Effect.map(({ errorCode, answer }) => (errorCode === errorCodes.NONE ? answer : undefined))
            ),
        check: (member) =>
          linkTo(member)
            .request(PeerPing, { shard }, { timeoutMs: peerLimits.groupPingTimeoutMs })
            .pipe(Effect.asVoid, Effect.mapError(errorOf)),
        dismiss: (member) => linkTo(member).reset("it is no longer the coordinator")
      })
    })
  )

/** The offsets of a transaction need no wait, because its end is a later row. */
const OFFSET_APIS: ReadonlySet<number> = new Set([OffsetCommit.key, DeleteGroups.key, OffsetDelete.key])

const changesOffsets = (frame: Buffer): boolean => OFFSET_APIS.has(frame.readInt16BE(0))

/** An agent acknowledges a change only once it has the row, so that it can archive the row if the database is lost. */
const awaitRow = Effect.fnUntraced(function* (log: CommitLog["Service"], seq: number) {
  yield* awaitState(log, () => log.state.seq >= seq, logLimits.barrierWaitMs)
  if (log.state.seq < seq)
    yield* new CoordinatorPeerError({ outcome: "indefinite", cause: "the log state is behind the coordinator" })
})

const errorOf = (error: PeerError): CoordinatorPeerError =>
  new CoordinatorPeerError({ outcome: error.outcome, cause: error })

export const makeGroupHandler =
  (shard: number, { proxied }: GroupCoordinator["Service"], log: CommitLog["Service"]): PeerHandlers["group"] =>
  (request, _from, park) => {
    if (request.shard !== shard) return Effect.succeed(refusal(`this agent does not serve shard ${request.shard}`))
    return Effect.map(proxied(request, park), (response) =>
      response === undefined
        ? refusal("this agent is not the coordinator")
        : { errorCode: errorCodes.NONE, errorMessage: null, answer: response, seq: log.state.seq }
    )
  }

const refusal = (why: string) => ({ errorCode: errorCodes.NOT_COORDINATOR, errorMessage: why, answer: Buffer.alloc(0) })
