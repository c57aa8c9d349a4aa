/**
 * Adds the delays of `meridian playground --realistic` to an agent's buckets, database and connections to other agents.
 * Without the topology's field `emulation`, the agent uses its adapters as they are.
 *
 * Connections from clients are not delayed, so a client is in the region of the agent that it connects to.
 */
import { dirname, join } from "node:path"
import { Effect, Layer } from "effect"
import { delayedBucket } from "#backends/emulation/delayed-bucket.ts"
import { delayedConnector } from "#backends/emulation/delayed-connector.ts"
import { delayedDatabase } from "#backends/emulation/delayed-database.ts"
import { openLatchFile } from "#backends/emulation/latch-file.ts"
import { type LatchTimes } from "#backends/emulation/latches.ts"
import { roundTripMs, wanOf } from "#backends/emulation/wan.ts"
import * as TcpConnector from "#backends/network/tcp-connector.ts"
import { Connector } from "#core/ports/connector.ts"
import { type MetadataStore } from "#core/ports/metadata-store.ts"
import { type ObjectStore } from "#core/ports/object-store.ts"
import { emulatedDatabaseOf, type Topology, type TopologyBucket } from "#regions/topology/topology.ts"
import { type OpenedMetadata } from "../stores/metadata-database.ts"

/** Each function takes an adapter without delays. */
export interface Emulation {
  readonly bucket: (store: ObjectStore, declared: TopologyBucket) => ObjectStore
  readonly database: (opened: OpenedMetadata) => OpenedMetadata
  /** The store lists the other agents. */
  readonly connector: (store: MetadataStore["Service"]) => Layer.Layer<Connector>
}

const NO_EMULATION: Emulation = {
  bucket: (store) => store,
  database: (opened) => opened,
  connector: () => TcpConnector.layer
}

/** The agents share the latches through a file beside their first bucket. Buckets in memory serve only one agent. */
const openLatches = ({ buckets }: Topology): LatchTimes => {
  const { location } = buckets[0]!
  return location.kind === "file" ? openLatchFile(join(dirname(location.directory), "latches")) : new Map()
}

/** Returns the emulation for an agent in `region`. */
export const emulationOf = (topology: Topology, region: string): Emulation => {
  if (topology.emulation === undefined) return NO_EMULATION
  const names = topology.regions.map(({ name }) => name)
  const wan = wanOf(names, topology.home)
  const oneWayMsTo = (other: string): number => roundTripMs(wan, region, other) / 2
  const kind = emulatedDatabaseOf(topology)
  const delays = { oneWayMs: oneWayMsTo(topology.home), standbyMs: wan.standbyMs }
  return {
    bucket: (store, declared) => delayedBucket(store, oneWayMsTo(declared.region)),
    database: (opened) => ({
      ...opened,
      store: delayedDatabase(opened.store, {
        ...delays,
        latches: kind === "cockroachdb" ? openLatches(topology) : undefined
      }),
      // The emulated buckets are on this machine too, so the database survives whatever they survive.
      durability: () => ({ kind, survives: "region" })
    }),
    connector: (store) => {
      const findRegion = makeRegionFinder(store)
      const findOneWayMs = (port: number) => Effect.map(findRegion(port), (found) => oneWayMsTo(found ?? region))
      const delayed = Effect.map(Connector, (inner) => delayedConnector(inner, findOneWayMs))
      return Layer.provide(Layer.effect(Connector, delayed), TcpConnector.layer)
    }
  }
}

/**
 * Returns a function that finds the region of the agent with a peer port. All agents are on one machine, so the port
 * identifies the agent. Any other port, such as that of a mirror's source, has no region.
 */
const makeRegionFinder = (store: MetadataStore["Service"]): ((port: number) => Effect.Effect<string | undefined>) => {
  const regions = new Map<number, string>()
  return Effect.fnUntraced(function* (port: number) {
    if (regions.has(port)) return regions.get(port)
    const agents = yield* Effect.orElseSucceed(store.agents, () => [])
    for (const { peerPort, region } of agents) regions.set(peerPort, region)
    return regions.get(port)
  })
}
