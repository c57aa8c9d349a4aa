/** Runs one agent with the product's own composition (bin/agent/composition.ts), on simulated ports. */
import { type IndexFlusherOptions } from "#core/log/upkeep/index-flusher.ts"
import { Context, Effect, Layer } from "effect"
import { RunReader } from "#core/fetch/run-reader.ts"
import { type CommandArguments, type CommandRefused } from "#core/server/cluster-commands.ts"
import { type Settings } from "#core/config/settings.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { SequencerView } from "#core/log/sequenced-log.ts"
import { type AgentGroup } from "#core/model/agent-group.ts"
import { type Role } from "#core/model/agent-profile.ts"
import { limits } from "#core/model/limits.ts"
import { type Connector } from "#core/ports/connector.ts"
import { Entropy } from "#core/ports/entropy.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { type Network } from "#core/ports/network.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { PeerLinks } from "#core/peer/peer-links.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { Workers } from "#core/ports/workers.ts"
import { Membership } from "#regions/membership.ts"
import { ArchiveStatus } from "#replication/archive/archiver.ts"
import { QuorumStatus } from "#replication/quorum/quorum.ts"
import { MoveStatus } from "#replication/copies/tiering/tiering.ts"
import { RepairStatus } from "#replication/copies/repair/repairer.ts"
import * as Composition from "../../../bin/agent/composition.ts"
import { Mirrors } from "#replication/mirror/mirrors.ts"
import { type ConnectRegistry, RegistryHttp } from "#replication/mirror/schemas/registry-client.ts"
import { SourceSecurity } from "#replication/mirror/source/mirror-source.ts"
import { AgentStatus } from "#reports/status/agent-status.ts"
import { ControlPlane } from "../../../bin/agent/control-plane.ts"
import { type Process } from "../engine/process.ts"
import { type topologyOf } from "./bucket-plan.ts"
import { Gauges } from "./gauges.ts"
import { REGIONS } from "./regions.ts"
import { surroundingsOf } from "../../support/agent-parts.ts"
import { runCommand } from "../../support/cluster-commands.ts"

export const CLIENT_PORT = 9092
export const PEER_PORT = 9192

export interface AgentParts {
  readonly process: Process
  readonly network: Layer.Layer<Network | Connector>
  readonly workers: Workers
  readonly registries?: ConnectRegistry | undefined
  readonly store: MetadataStore["Service"]
  readonly primaryRegion: () => string | undefined
  readonly isOnCockroachDb?: boolean
  readonly buckets: ReadonlyArray<Bucket>
  readonly topology: ReturnType<typeof topologyOf>
  readonly settings: Settings
  readonly roles: ReadonlyArray<Role>
  readonly agentGroup?: AgentGroup | undefined
  readonly scrub: ScrubPace
  /** Overrides the simulation's small flush windows. Omitted options get the product's defaults. */
  readonly indexFlusher?: Partial<IndexFlusherOptions> | undefined
}

/** The schedule of the background scrubs. */
export interface ScrubPace {
  readonly intervalMs: number
  readonly lookMs: number
  /** Leaves `scrub.delete.orphans` at its default, which is off. */
  readonly isByDefault?: true
}

/** The parts of an agent that the checkers inspect. */
export interface RunningAgent {
  /** Whether the agent redirects its clients to other agents. */
  readonly isFenced: () => boolean
  /** The number of agents in its list of members. */
  readonly memberCount: () => number
  readonly sequencer: SequencerView["Service"]
  readonly log: CommitLog["Service"]
  readonly archive: ArchiveStatus["Service"]
  readonly quorum: QuorumStatus["Service"]
  readonly repair: RepairStatus["Service"]
  readonly moves: MoveStatus["Service"]
  readonly runs: RunReader["Service"]
  readonly status: AgentStatus["Service"]
  readonly links: PeerLinks["Service"]
  readonly gauges: Gauges
  /** Runs the command that `meridian region` sends. */
  readonly changeRegion: (action: string, region: string) => Effect.Effect<unknown, CommandRefused>
  readonly mirrors: Mirrors["Service"]
  /** Runs the command that `meridian mirror` sends. */
  readonly changeMirror: (args: CommandArguments) => Effect.Effect<unknown, CommandRefused>
}

/** The flusher's limits are small, so that a short run has many index windows, checkpoints and trims. */
export const INDEX_FLUSH_MAX_MS = 6_000
export const INDEX_PAGE_RUNS = 4
const INDEX_FLUSHER = {
  keepEntries: 20,
  keepMs: 1_000,
  maxMs: INDEX_FLUSH_MAX_MS,
  checkpointEntries: 30,
  keepRows: 20,
  pageRuns: INDEX_PAGE_RUNS,
  intervalMs: 700,
  residentRunsMax: 40
}
/** Low enough that segments must wait if index pages cannot be written for a few seconds. */
export const RESIDENT_RUNS_REFUSE = 2 * INDEX_FLUSHER.residentRunsMax
const RETENTION_CHECK_MS = 1_000

/** Returns a listener for the clients of the agent's own region, followed by one for each other region. */
const listenersOf = (region: string, host: string): Composition.AgentParts["listeners"] => {
  const listener = (clientsOf: string, port: number) => ({
    name: clientsOf,
    port,
    protocol: "PLAINTEXT" as const,
    clientsOf,
    advertised: { host, port }
  })
  const others = REGIONS.filter((other) => other !== region)
  return [listener(region, CLIENT_PORT), ...others.map((other, index) => listener(other, CLIENT_PORT + 1 + index))]
}

export const partsOf = ({
  process,
  topology,
  settings,
  roles,
  agentGroup,
  scrub,
  primaryRegion,
  isOnCockroachDb,
  indexFlusher = INDEX_FLUSHER,
  buckets
}: AgentParts): Composition.AgentParts => {
  const { name, region } = process
  const simulated = {
    ...settings,
    scrubIntervalMs: scrub.intervalMs,
    scrubVerifyIntervalMs: 4 * scrub.intervalMs,
    scrubDeletesOrphans: scrub.isByDefault !== true,
    retentionCheckMs: RETENTION_CHECK_MS,
    // Scenarios override this limit. With 0, the cluster behaves as a new one, and otherwise as an upgraded one.
    formatUpgradeDelayMs: Math.min(limits.formatUpgradeDelayMs, UPGRADE_DELAY_MS_MAX)
  }
  return {
    agent: { name, region, zone: `${region}a`, peerHost: name, peerPort: PEER_PORT },
    roles,
    agentGroup,
    host: name,
    peerHost: name,
    listeners: listenersOf(region, name),
    ...surroundingsOf({ ...topology, settings: simulated }, buckets, { hasIdentities: true }),
    primaryRegion,
    ...(isOnCockroachDb === true && { databaseDurability: () => ({ kind: "cockroachdb", survives: "region" }) }),
    log: { indexFlusher },
    startsAtOldestFormat: limits.formatUpgradeDelayMs > 0,
    scrubCheckMs: scrub.lookMs
  }
}

/** With this cap on the delay, even a short scenario reaches the newest format level. */
const UPGRADE_DELAY_MS_MAX = 5_000

/**
 * Runs an agent until it is interrupted or exits by itself, and returns the reason for the exit. `started` is called
 * when the agent serves clients.
 */
export const runAgent = (parts: AgentParts, started: (agent: RunningAgent) => void): Effect.Effect<string, unknown> =>
  Effect.scoped(
    Effect.gen(function* () {
      const gauges = new Gauges()
      const outside = Layer.mergeAll(
        Layer.succeed(MetadataStore, parts.store),
        Layer.succeed(Entropy, parts.process.entropy),
        Layer.succeed(Workers, parts.workers),
        // The simulated source admits everyone, whatever credentials a mirror has. It has no TLS.
        Layer.succeed(SourceSecurity, ({ protocol }) =>
          protocol === "SSL" ? Effect.fail("protocol: TLS is not simulated") : Effect.succeed({ protocol: "PLAINTEXT" })
        ),
        parts.registries === undefined ? Layer.empty : Layer.succeed(RegistryHttp, parts.registries),
        gauges.layer,
        parts.network
      )
      const context = yield* Layer.build(Layer.provideMerge(Composition.layer(partsOf(parts)), outside))
      const { handlers } = Context.get(context, ControlPlane)
      started({
        isFenced: Context.get(context, PeerDirectory).isFenced,
        memberCount: () => Context.get(context, PeerDirectory).members().length,
        log: Context.get(context, CommitLog),
        sequencer: Context.get(context, SequencerView),
        archive: Context.get(context, ArchiveStatus),
        quorum: Context.get(context, QuorumStatus),
        repair: Context.get(context, RepairStatus),
        moves: Context.get(context, MoveStatus),
        runs: Context.get(context, RunReader),
        changeRegion: (action, region) => runCommand(handlers, "region", { action, region }),
        mirrors: Context.get(context, Mirrors),
        changeMirror: (args) => runCommand(handlers, "mirror", args),
        status: Context.get(context, AgentStatus),
        links: Context.get(context, PeerLinks),
        gauges
      })
      const { superseded } = Context.get(context, Membership)
      return yield* Effect.raceFirst(
        Effect.as(superseded, "superseded"),
        Effect.map(Context.get(context, AgentStatus).logStopped, (why) => `the log state stopped: ${why}`)
      )
    })
  )
