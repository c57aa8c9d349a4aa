/** Restarts an agent as bin/agent/running-agent.ts does when the database is down: with an archive reader. */
import { Effect, Layer, Schedule } from "effect"
import { ROLES } from "#core/model/agent-profile.ts"
import { Entropy } from "#core/ports/entropy.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { makeArchiveReader } from "../../../bin/agent/archive-reader.ts"
import * as Composition from "../../../bin/agent/composition.ts"
import { loggerTo } from "../../support/log-collector.ts"
import { partsOf } from "../cluster/agent.ts"
import { type AgentHost } from "../cluster/agent-host.ts"
import { topologyOf } from "../cluster/bucket-plan.ts"
import { Gauges } from "../cluster/gauges.ts"
import { workersOf } from "../cluster/workers.ts"
import { Process } from "../engine/process.ts"
import { SELDOM } from "../plan.ts"
import { type ScriptedCluster } from "./scripted-cluster.ts"

export class StartingAgent {
  readonly process: Process
  #reader: Effect.Success<ReturnType<typeof makeArchiveReader>> | undefined

  /** `changes` replace parts of the agent's configuration. */
  constructor(
    { world, cluster }: ScriptedCluster,
    host: AgentHost,
    changes = (parts: Composition.AgentParts) => parts
  ) {
    const { name, region } = host
    host.kill("reset")
    const logger = loggerTo(({ level, event }) => level === "Error" && world.fail("healthy", `${name} logs ${event}`))
    const process = new Process(world, { name, region, generation: 2, logger })
    const [network, store] = [cluster.network.layerOf(process), cluster.database.storeOf(process)]
    const parts = changes(
      partsOf({
        process,
        network,
        store,
        workers: workersOf(process, host.workerFaults),
        buckets: cluster.buckets.map((each) => ({
          name: each.truth.bucket,
          region: each.region,
          zone: each.zone,
          store: each.storeOf(process)
        })),
        topology: topologyOf(host.plan),
        settings: cluster.settings,
        roles: ROLES,
        primaryRegion: () => undefined,
        scrub: SELDOM
      })
    )
    const run = Effect.gen({ self: this }, function* () {
      const reader = (this.#reader = yield* makeArchiveReader(parts))
      const tryDatabase = Effect.tapError(store.now, () => reader.setNeeded(true))
      yield* Effect.retry(tryDatabase, Schedule.spaced(1_000))
      const composition = Composition.layer({ ...parts, onJoined: reader.setNeeded(false) })
      return yield* Layer.launch(Layer.provide(composition, Layer.succeed(MetadataStore, store)))
    })
    const outside = Layer.mergeAll(Layer.succeed(Entropy, process.entropy), new Gauges().layer, network)
    const fiber = process.fork(Effect.provide(Effect.scoped(run), outside))
    fiber.addObserver((exit) => world.fail("healthy", `${name} has ended`, { why: String(exit) }))
    this.process = process
  }

  /** What `/ready` reports about the archive reader. */
  describe(): string {
    return this.#reader?.describe() ?? "no reader"
  }
}
