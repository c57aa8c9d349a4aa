/**
 * Assembles an agent's run reader, which uses the region's other agents as a cache, and the server for their block
 * requests.
 */
import { Layer } from "effect"
import { type Settings } from "#core/config/settings.ts"
import { layer as runReaderLayer, type RunReader, type RunReaderOptions } from "#core/fetch/run-reader.ts"
import { WrittenSegments } from "#core/fetch/cache/written-segments.ts"
import { type FollowedLog } from "#core/log/tail/followed-log.ts"
import { type Connector } from "#core/ports/connector.ts"
import { type PeerDirectory } from "#core/ports/peer-directory.ts"
import { type SegmentStore } from "#core/ports/segment-store.ts"
import { type Metrics } from "#core/telemetry/metrics.ts"
import { BlockServer } from "./block-server.ts"
import { type BlockPeersOptions, layer as blockPeersLayer } from "./peer-block-peers.ts"
import { type PeerLinks } from "./peer-links.ts"
import { linksLayer } from "./own-links.ts"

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
    Layer.provideMerge(linksLayer(options))
  )

/** Derives the cache scope from the settings. */
export const scopeOf = (settings: Pick<Settings, "cachePerZone" | "cachePerZoneAuto">): BlockPeersOptions["scope"] =>
  settings.cachePerZone ? "zone" : settings.cachePerZoneAuto ? "cheaper" : "region"
