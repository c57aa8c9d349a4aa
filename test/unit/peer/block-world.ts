/**
 * The agents of one region for tests, connected by real sockets. Each has a run reader, peer links and a block server.
 * They share a segment store that counts its reads. The test decides which agents are members.
 */
import { Context, Deferred, Effect, Layer } from "effect"
import { type RunRef } from "#core/log/state/log-state.ts"
import { BlockPeers } from "#core/fetch/cache/block-peers.ts"
import { blockOf } from "#core/fetch/cache/blocks.ts"
import { WrittenSegments } from "#core/fetch/cache/written-segments.ts"
import { type Role, sessionWith } from "#core/model/agent-profile.ts"
import { layer as runReaderLayer, RunReader } from "#core/fetch/run-reader.ts"
import { configLimits } from "#core/config/limits.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { BlockServer } from "#core/peer/block-server.ts"
import { blockPeersLayer } from "#core/peer/region-blocks.ts"
import { PeerLinks } from "#core/peer/peer-links.ts"
import { listen, type PeerHandlers } from "#core/peer/peer-listener.ts"
import { type AgentRecord } from "#core/ports/metadata-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { SegmentStore, SegmentUnreadable } from "#core/ports/segment-store.ts"
import { unpublishedMetrics } from "../../fakes/stand-in-layers.ts"
import { type MadeSegment, runCheck } from "../fetch/made-segment.ts"
import { copyOf, pooledCopyOf } from "../fetch/run-reader-world.ts"
import { CLUSTER, HeldHandlers, loopback } from "./peer-world.ts"

/** A segment store that records the block reads of all agents. Reads wait for `gate` if it is set. */
export class CountingStore {
  /** Each read, with the name of the agent and the block. */
  readonly reads: Array<{ readonly agent: string; readonly block: string }> = []
  bytesRead = 0
  gate: Deferred.Deferred<void> | undefined
  /** Agents that cannot read. */
  readonly blind = new Set<string>()
  readonly #bytes = new Map<string, Buffer>()

  hold(...segments: ReadonlyArray<MadeSegment>): void {
    for (const { bytes, runs } of segments) this.#bytes.set(runs[0]!.segment.segmentId, bytes)
  }

  readsOf(block: string): number {
    return this.reads.filter((read) => read.block === block).length
  }

  layerFor(agent: string): Layer.Layer<SegmentStore> {
    return Layer.succeed(
      SegmentStore,
      SegmentStore.of({
        write: () => Effect.die("not here"),
        read: ({ segmentId }, { offset, length }, isSound) =>
          Effect.gen({ self: this }, function* () {
            this.reads.push({ agent, block: `${segmentId}/${offset}` })
            this.bytesRead += length
            if (this.gate !== undefined) yield* Deferred.await(this.gate)
            const bytes = pooledCopyOf(this.#bytes.get(segmentId)?.subarray(offset, offset + length) ?? Buffer.alloc(0))
            if (!this.blind.has(agent) && bytes.length === length && (yield* runCheck(isSound, bytes))) return bytes
            bufferPool.release(bytes)
            return yield* new SegmentUnreadable({ segmentId, failures: ["no sound copy"] })
          })
      })
    )
  }
}

export interface BlockAgent {
  readonly record: AgentRecord
  readonly runs: RunReader["Service"]
  readonly peers: BlockPeers["Service"]
  readonly written: WrittenSegments["Service"]
  readonly server: BlockServer["Service"]
  /** The agents that this agent considers alive. */
  members: ReadonlyArray<AgentRecord>
}

export interface BlockAgentOptions {
  readonly name: string
  readonly nodeId: number
  readonly zone?: string
  readonly store: CountingStore
  readonly scope?: "region" | "zone" | "cheaper"
  readonly hasBucketOf?: () => boolean
  readonly cacheBytes?: number
  readonly roles?: ReadonlyArray<Role>
  /** Overrides the handler of the agent's block server. */
  readonly block?: PeerHandlers["block"]
}

export const startBlockAgent = Effect.fnUntraced(function* (options: BlockAgentOptions) {
  const { name, nodeId, zone = "a", store, scope = "region", cacheBytes = configLimits.blockCacheBytes } = options
  const place = { host: "127.0.0.1", port: 0, peerHost: "127.0.0.1" }
  const random = nodeId.toString(16).padStart(8, "0").repeat(4)
  const session = options.roles === undefined ? random : sessionWith(random, { roles: options.roles, memoryBytes: 1 })
  const identity = { name, nodeId, zone, region: "r", session }
  const links = PeerLinks.layer({ self: identity, clusterId: CLUSTER, members: () => agent.members })
  const self = { ...identity, ...place, peerPort: 1 } as AgentRecord
  const directory = Layer.succeed(
    PeerDirectory,
    PeerDirectory.of({
      self,
      members: () => agent.members,
      allMembers: () => agent.members,
      allAgents: () => agent.members,
      askedAtMs: () => 0,
      memberUntilMs: () => Infinity,
      isFenced: () => false
    })
  )
  const blocks = Layer.merge(BlockServer.layer, WrittenSegments.layer).pipe(
    Layer.provideMerge(runReaderLayer({ cacheBytes })),
    Layer.provideMerge(blockPeersLayer({ ...options, scope })),
    Layer.provide(
      Layer.mergeAll(links.pipe(Layer.provide(loopback)), directory, store.layerFor(name), unpublishedMetrics)
    )
  )
  const context = yield* Layer.build(blocks)
  const server = Context.get(context, BlockServer)
  const held = new HeldHandlers()
  const { submit, entries, ping, group, writeCheck } = held
  const handlers = { submit, entries, ping, group, writeCheck, block: options.block ?? server.block }
  const peerPort = yield* listen({
    host: place.host,
    port: 0,
    self: identity,
    clusterId: CLUSTER,
    handlers,
    connectionsMax: 100
  }).pipe(Effect.provide(loopback))
  const agent: BlockAgent = {
    record: { ...self, peerPort },
    runs: Context.get(context, RunReader),
    peers: Context.get(context, BlockPeers),
    written: Context.get(context, WrittenSegments),
    server,
    members: []
  }
  return agent
})

/** Starts agents that all know each other. */
export const startRegion = Effect.fnUntraced(function* (...each: ReadonlyArray<Omit<BlockAgentOptions, "nodeId">>) {
  const agents = yield* Effect.forEach(each, (options, index) => startBlockAgent({ ...options, nodeId: index + 1 }))
  acquaint(agents)
  return agents
})

export const acquaint = (agents: ReadonlyArray<BlockAgent>): void => {
  const records = agents.map(({ record }) => record)
  for (const agent of agents) agent.members = records
}

export const readRun = ({ runs }: BlockAgent, run: RunRef): Effect.Effect<Buffer, SegmentUnreadable> =>
  Effect.suspend(() => {
    const read = runs.read(run, copyOf)
    return Buffer.isBuffer(read) ? Effect.succeed(read) : read
  })

/** Returns the name under which `CountingStore` records the run's block. */
export const nameOf = (run: RunRef): string => `${run.segment.segmentId}/${blockOf(run).byteOffset}`

/** Returns the agent that owns the run's block. */
export const ownerOf = (agents: ReadonlyArray<BlockAgent>, run: RunRef): BlockAgent =>
  agents.find(({ peers }) => peers.ownerOf(blockOf(run)) === undefined)!

/** Builds segments until the agent owns the block of a segment's first run, and returns that segment. */
export const ownedBy = (agent: BlockAgent, make: () => MadeSegment): MadeSegment => {
  for (let attempt = 0; attempt < 1_000; attempt++) {
    const made = make()
    if (agent.peers.ownerOf(blockOf(made.runs[0]!)) === undefined) return made
  }
  throw new Error("no block belongs to the agent")
}
