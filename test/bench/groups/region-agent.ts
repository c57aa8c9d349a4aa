/**
 * The process of one region's agent. It is assembled as in the integration tests, with real sockets, a SQLite file that
 * all agents share, and memory buckets that stay empty. Its requests to other agents and to the database have the
 * delays of a wide-area network (wan.ts).
 *
 * The process reports its client port and the length of its log to its parent, once at startup and again on each
 * message. It exits with its parent.
 */
import { Effect, Layer, References, type Scope } from "effect"
import { delayedConnector } from "#backends/emulation/delayed-connector.ts"
import { delayedDatabase } from "#backends/emulation/delayed-database.ts"
import * as sqlite from "#backends/metadata/sqlite/store.ts"
import * as tcpConnector from "#backends/network/tcp-connector.ts"
import { make as makeMemoryBucket } from "#backends/object/memory.ts"
import { defaultSettings } from "#core/config/settings.ts"
import { Connector } from "#core/ports/connector.ts"
import { REGIONS, startAgent } from "../../integration/cluster.ts"

export interface RegionAgentOptions {
  /** The index of the agent's region, from 0 to 2. Region 0 is the database's home. */
  readonly region: number
  readonly file: string
  /** The peer port of each region's agent. */
  readonly peerPorts: ReadonlyArray<number>
  /** The one-way latency to each region. */
  readonly oneWayMs: ReadonlyArray<number>
  readonly standbyMs: number
}

export interface RegionAgentReport {
  readonly port: number
  /** The number of entries in the commit log so far. */
  readonly entries: number
}

/** Groups have no initial rebalance delay, as on the Kafka that the agents are compared with. */
const settings = { ...defaultSettings, groupInitialRebalanceDelayMs: 0 }

const main = (options: RegionAgentOptions): Effect.Effect<never, unknown, Scope.Scope> =>
  Effect.gen(function* () {
    const { region, file, peerPorts, oneWayMs, standbyMs } = options
    const connector = Effect.map(Connector, (inner) =>
      delayedConnector(inner, (port) => Effect.succeed(oneWayMs[peerPorts.indexOf(port)]!))
    )
    const store = yield* sqlite.make({ file, fsync: false })
    const { port, log } = yield* startAgent({
      name: REGIONS[region]!,
      region: REGIONS[region]!,
      settings,
      metadata: delayedDatabase(store, { oneWayMs: oneWayMs[0]!, standbyMs }),
      stores: REGIONS.map((name) => ({ name, region: name, zone: name, store: makeMemoryBucket({ bucket: name }) })),
      peerPort: peerPorts[region]!,
      connector: Layer.effect(Connector, connector).pipe(Layer.provide(tcpConnector.layer))
    })
    const report = (): void => void process.send!({ port, entries: log.state.seq } satisfies RegionAgentReport)
    process.on("message", report)
    report()
    return yield* Effect.never
  })

if (import.meta.main) {
  process.once("disconnect", () => process.exit(1))
  const options = JSON.parse(process.argv[2]!) as RegionAgentOptions
  await Effect.runPromise(
    Effect.scoped(main(options)).pipe(Effect.provideService(References.MinimumLogLevel, "Warn"))
  ).catch((error: unknown) => {
    console.error(error)
    process.exit(1)
  })
}
