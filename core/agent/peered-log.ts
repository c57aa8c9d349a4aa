/** Assembles a shard's log, its connections to the other agents, its group coordinator, and the peer listener. */
import { Effect, Layer } from "effect"
import { type Handler, makeHandlerLookup } from "#core/server/cluster-commands.ts"
import { groupApis } from "./kafka-dispatcher.ts"
import { type Settings } from "#core/config/settings.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { type FollowedLog } from "#core/log/tail/followed-log.ts"
import { LogPeers } from "#core/log/log-peers.ts"
import {
  LogServer,
  layer as sequencedLogLayer,
  type SequencedLogOptions,
  type SequencerView
} from "#core/log/sequenced-log.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { GroupCoordinator } from "#core/groups/coordinator/group-coordinator.ts"
import { type Entropy } from "#core/ports/entropy.ts"
import { type ListenError, type Network } from "#core/ports/network.ts"
import { LeaderPolicy } from "#core/ports/leader-policy.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { WriteCheck } from "#core/ports/write-check.ts"
import { type Metrics } from "#core/telemetry/metrics.ts"
import { BlockServer } from "../peer/block-server.ts"
import { peerLimits } from "../peer/limits.ts"
import { makeCommandHandler } from "../peer/peer-commands.ts"
import { coordinatorPeersLayer, makeGroupHandler } from "../peer/peer-coordinator.ts"
import { ownIdentity, PeerLinks } from "../peer/peer-links.ts"
import { listen } from "../peer/peer-listener.ts"
import { makeLogHandlers, makeLogPeers } from "../peer/peer-log-peers.ts"
import { makeAddressesHandler } from "../peer/peer-addresses.ts"
import { makeWorkCheckHandler } from "../peer/peer-work-check.ts"
import { makePutHandler } from "../peer/peer-puts.ts"
import { type SegmentCommits } from "#core/log/segment-commits.ts"
import { RelayedPuts } from "#core/ports/relayed-puts.ts"
import { makeReportHandler } from "../peer/peer-report.ts"
import { type RegionPreference } from "#core/log/sequencer/region-preference.ts"
import { Authorization } from "#core/security/authorization/authorization.ts"
import { authorizationLayer, makeDenialsHandler } from "../peer/peer-denials.ts"
import { DatabaseOutage } from "#core/ports/database-outage.ts"
import { outageLayer, type OutageOptions } from "../peer/outage-watch.ts"

interface PeeredLogOptions extends RegionPreference {
  readonly shard: number
  /** The address of the peer listener. With port 0, this agent does not listen, and must be the only agent. */
  readonly host: string
  readonly port: number
  readonly log?: SequencedLogOptions
  readonly settings: Settings
  /** Without this option, no outage of the database is ever confirmed. */
  readonly outage?: OutageOptions
  /** Returns the report that this agent gives to other agents (api/10008-peer-report.ts). By default it is empty. */
  readonly report?: () => Buffer | undefined
  /** Returns the handlers of the cluster commands, or the reason why they are not running. */
  readonly commandHandlers?: () => OrProblem<ReadonlyArray<Handler>>
}

export const layer = (
  options: PeeredLogOptions
): Layer.Layer<
  CommitLog | SegmentCommits | SequencerView | GroupCoordinator | Authorization,
  ListenError,
  FollowedLog | PeerDirectory | PeerLinks | BlockServer | WriteCheck | Network | Entropy | Metrics
> => {
  const { shard } = options
  const listening = Layer.effectDiscard(
    Effect.gen(function* () {
      if (options.port === 0) return
      const own = yield* ownIdentity(shard)
      const handlers = {
        ...makeLogHandlers(shard, yield* LogServer, (yield* DatabaseOutage).report),
        block: (yield* BlockServer).block,
        group: makeGroupHandler(shard, yield* GroupCoordinator, yield* CommitLog),
        writeCheck: makeWorkCheckHandler(yield* WriteCheck, yield* CommitLog, yield* PeerDirectory),
        addresses: makeAddressesHandler(yield* PeerDirectory, yield* LeaderPolicy),
        put: makePutHandler(yield* RelayedPuts),
        report: makeReportHandler(options.report ?? (() => undefined)),
        denials: makeDenialsHandler(yield* Authorization),
        command: makeCommandHandler(makeHandlerLookup([], options.commandHandlers))
      }
      const { host, port } = options
      yield* listen({ host, port, ...own, handlers, connectionsMax: peerLimits.peerConnectionsMax })
    })
  )
  const peers = Layer.effect(
    LogPeers,
    Effect.gen(function* () {
      return makeLogPeers({ shard, preference: options, directory: yield* PeerDirectory, links: yield* PeerLinks })
    })
  )
  const coordinator = Layer.unwrap(
    Effect.map(Authorization, ({ authorizer }) =>
      GroupCoordinator.layer({ settings: options.settings, apis: groupApis, authorizer })
    )
  ).pipe(Layer.provide(coordinatorPeersLayer({ shard })))
  return listening.pipe(
    Layer.provideMerge(coordinator),
    Layer.provideMerge(options.outage === undefined ? Layer.empty : outageLayer(shard, options.outage)),
    Layer.provideMerge(authorizationLayer(options.settings)),
    Layer.provideMerge(sequencedLogLayer(options.log)),
    Layer.provide(peers)
  )
}
