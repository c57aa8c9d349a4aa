/**
 * Assembles an agent's run reader, which uses the region's other agents as a cache, and the server for their block
 * requests.
 *
 * `blockPeersLayer` implements BlockPeers (core/fetch/cache/block-peers.ts). Blocks travel on dedicated links.
 *
 * A block's owner is one of the live agents that serve clients in this agent's region or zone (see `scope`), possibly
 * this agent itself. It is the segment's author if that is one of them, and is otherwise chosen by rendezvous hashing.
 *
 * An agent that did not respond, or returned corrupt bytes, is avoided for peerLimits.peerBlockAvoidMs. A dead agent
 * therefore rarely makes a reader wait for a timeout, and in the meantime all agents choose the same alternative owner.
 *
 * run-reader.ts limits the number of requests and the total size of their responses.
 */
import { Layer, Clock, Effect } from "effect"
import { type Settings } from "#core/config/settings.ts"
import { layer as runReaderLayer, type RunReader, type RunReaderOptions } from "#core/fetch/run-reader.ts"
import { WrittenSegments } from "#core/fetch/cache/written-segments.ts"
import { type FollowedLog } from "#core/log/tail/followed-log.ts"
import { memoized } from "#core/model/collections/memoized.ts"
import { type Connector } from "#core/ports/connector.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { type SegmentStore } from "#core/ports/segment-store.ts"
import { type Metrics } from "#core/telemetry/metrics.ts"
import { BlockServer } from "./block-server.ts"
import { linksLayer, PeerLinks } from "./peer-links.ts"
import { type BlockOwner, BlockPeers, BlockRequestFailed } from "#core/fetch/cache/block-peers.ts"
import { type BlockAddress, totalBytesOf } from "#core/fetch/cache/blocks.ts"
import { agentsForRole } from "#core/model/agent-profile.ts"
import { limits } from "#core/model/limits.ts"
import { ownerAmong, seedOf } from "#core/model/rendezvous.ts"
import { type AgentRecord } from "#core/ports/metadata-store.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type ResponseOf } from "#core/protocol/schema.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { authorAmong } from "#core/segment/segment-id.ts"
import { PeerBlock } from "./api/10004-peer-block.ts"
import { peerLimits } from "./limits.ts"

interface RegionBlocksOptions extends RunReaderOptions, BlockPeersOptions {
  /** The shard whose genesis entry has the cluster id. */
  readonly shard: number
}

export const layer = (
  options: RegionBlocksOptions
): Layer.Layer<
  RunReader | WrittenSegments | BlockServer | PeerLinks,
  never,
  SegmentStore | FollowedLog | PeerDirectory | Connector | Metrics
> =>
  Layer.merge(BlockServer.layer, WrittenSegments.layer).pipe(
    Layer.provideMerge(runReaderLayer(options)),
    Layer.provide(blockPeersLayer(options)),
    Layer.provideMerge(linksLayer(options.shard))
  )

/** Derives the cache scope from the settings. */
export const scopeOf = (settings: Pick<Settings, "cachePerZone" | "cachePerZoneAuto">): BlockPeersOptions["scope"] =>
  settings.cachePerZone ? "zone" : settings.cachePerZoneAuto ? "cheaper" : "region"

interface BlockPeersOptions {
  /**
   * The set of agents that share a block cache. Each block is read from a bucket once per region or once per zone, and
   * `cheaper` decides that for each block. If agents have different scopes, blocks are read from buckets more often.
   */
  readonly scope: "region" | "zone" | "cheaper"
  /** Returns whether this agent's region has a bucket of the set. If not, each zone would pay for a read across regions. */
  readonly hasBucketOf?: (bucketSet: string) => boolean
}

export const blockPeersLayer = (
  options: BlockPeersOptions
): Layer.Layer<BlockPeers, never, PeerDirectory | PeerLinks> => Layer.effect(BlockPeers, make(options))

const make = Effect.fnUntraced(function* ({
  scope,
  hasBucketOf = () => true
}: BlockPeersOptions): Effect.fn.Return<BlockPeers["Service"], never, PeerDirectory | PeerLinks> {
  const { self, members } = yield* PeerDirectory
  const links = yield* PeerLinks
  const clock = yield* Clock.Clock
  const [inRegion, inZone] = [neighboursOf(self, "region"), neighboursOf(self, "zone")]
  const isPerZone = ({ segment, byteLength }: BlockAddress): boolean =>
    scope === "cheaper" ? byteLength >= limits.zoneBlockBytesMin && hasBucketOf(segment.bucketSet) : scope === "zone"
  const avoidedUntilMs = new Map<string, number>()
  const isUsable = ({ session }: AgentRecord): boolean =>
    (avoidedUntilMs.get(session) ?? -Infinity) <= monotonicMsOf(clock)
  const avoid = ({ session }: Pick<BlockOwner, "session">): void => {
    const nowMs = monotonicMsOf(clock)
    for (const [known, untilMs] of avoidedUntilMs) if (untilMs <= nowMs) avoidedUntilMs.delete(known)
    avoidedUntilMs.set(session, nowMs + peerLimits.peerBlockAvoidMs)
  }
  return BlockPeers.of({
    session: self.session,
    region: self.region,
    zone: self.zone,
    ownerCount: () => (scope === "region" ? inRegion : inZone)(members()).length,
    ownerOf: (block) => {
      const { segment, byteOffset } = block
      const all = (isPerZone(block) ? inZone : inRegion)(members())
      const candidates = avoidedUntilMs.size === 0 ? all : all.filter(isUsable)
      const owner =
        authorAmong(candidates, segment.segmentId) ?? ownerAmong(candidates, seedOf(segment.segmentId, byteOffset))
      return owner === undefined || owner.session === self.session ? undefined : owner
    },
    requestRuns: (owner, { segment, byteOffset, byteLength }, runs) => {
      // The cast is safe, because owners come from `ownerOf`, which returns full agent records.
      const link = links.link(owner as AgentRecord, "blocks")
      const body = { ...segment, byteOffset, byteLength, runs }
      return link.request(PeerBlock, body, { timeoutMs: limits.peerBlockTimeoutMs }).pipe(
        Effect.mapError(({ reason, message }) =>
          failureOf(owner, reason === "Overloaded" ? reason : "Unreachable", message)
        ),
        Effect.flatMap((response) => checkResponse(owner, response, totalBytesOf(runs))),
        Effect.tapError((error) => Effect.sync(() => (error.reason === "Unreachable" ? avoid(owner) : undefined)))
      )
    },
    distrust: avoid
  })
})

/** Returns a function that selects the agents that may own blocks, once for each member list. */
const neighboursOf = (self: AgentRecord, scope: "region" | "zone") =>
  memoized((members: ReadonlyArray<AgentRecord>): ReadonlyArray<AgentRecord> => {
    const isNeighbour = ({ region, zone, name, peerPort }: AgentRecord): boolean =>
      region === self.region && (scope === "region" || zone === self.zone) && name !== self.name && peerPort !== 0
    return agentsForRole("serve", [...members.filter(isNeighbour), self])
  })

const failureOf = ({ name }: BlockOwner, reason: BlockRequestFailed["reason"], cause: string): BlockRequestFailed =>
  new BlockRequestFailed({ reason, owner: name, cause })

const checkResponse = (owner: BlockOwner, response: ResponseOf<typeof PeerBlock>, byteLength: number) => {
  const { errorCode, errorMessage, bytes } = response
  if (errorCode === errorCodes.NONE) {
    if (bytes.length === byteLength) return Effect.succeed(bytes)
    return Effect.fail(failureOf(owner, "Refused", `expected ${byteLength} bytes, got ${bytes.length}`))
  }
  const isBusy = errorCode === errorCodes.THROTTLING_QUOTA_EXCEEDED || errorCode === errorCodes.REQUEST_TIMED_OUT
  return Effect.fail(failureOf(owner, isBusy ? "Overloaded" : "Refused", errorMessage ?? `error ${errorCode}`))
}
