/**
 * The set-up that the test of thread faults shares with the soak benchmark: bundled agents of one region with TLS and
 * three HTTPS buckets. They merge records and collect garbage within seconds, instead of minutes.
 */
import { strict as assert } from "node:assert"
import { join } from "node:path"
import { prepareBuilds } from "../../bench/throughput/builds.ts"
import { type ProductionAgent, startProductionAgent } from "./production-agent.ts"
import { type LoadFlags, type LoadTarget, startLoad } from "../../peers/load/load.ts"
import { until } from "../../support/until.ts"
import { type Metrics } from "../cluster-agent.ts"
import { ThreadFaults } from "./thread-faults.ts"

export interface LoadedCluster extends AsyncDisposable {
  readonly agents: readonly ProductionAgent[]
  readonly faults: ThreadFaults
  readonly target: LoadTarget
}

export interface VerifiedLoad {
  /** Rejects as soon as a producer or the consumer fails. */
  readonly failure: Promise<never>
  /** Stops the producers, and returns the number of records after the consumer has verified all of them. */
  readonly finish: () => Promise<number>
}

const LIMITS = {
  // Only runs in index pages are merged or garbage-collected.
  indexFlushKeepMs: 300,
  indexFlushMaxMs: 600,
  rewriteCheckMs: 300,
  hiddenPagesKeptMs: 1_000,
  logClockReadMs: 500,
  clockSteadyMs: 2_000
}

export async function startLoadedCluster(
  dir: string,
  options: { readonly agents: number; readonly settings: readonly string[]; readonly limits?: object }
): Promise<LoadedCluster> {
  const build = (await prepareBuilds([], options.settings))[0]!
  const faults = new ThreadFaults(join(dir, "faults"))
  const environment = faults.environmentWith({ ...LIMITS, ...options.limits })
  await using started = new AsyncDisposableStack()
  const agents: ProductionAgent[] = []
  for (let number = 1; number <= options.agents; number++) {
    const named = { ...build, name: `agent-${number}` }
    agents.push(started.use(await startProductionAgent(dir, named, environment, agents[0]?.sink)))
  }
  const owned = started.move()
  return {
    agents,
    faults,
    target: agents[0]!.target("orders"),
    [Symbol.asyncDispose]: () => owned.disposeAsync()
  }
}

/**
 * Starts producers, and a consumer that follows them. It fails on a lost, duplicated, reordered or corrupted record.
 */
export async function startVerifiedLoad(
  dir: string,
  target: LoadTarget,
  producerFlags: ReadonlyArray<LoadFlags["produce"]>
): Promise<VerifiedLoad> {
  const consumer = await startLoad("consume", { ...target, follow: true }, join(dir, "consumer.log"))
  const producers = await Promise.all(
    producerFlags.map((flags, index) =>
      startLoad("produce", { ...target, payload: "json", ...flags }, join(dir, `producer-${index + 1}.log`))
    )
  )
  const failure = Promise.all([consumer, ...producers].map(({ report }) => report)).then(
    () => new Promise<never>(() => {})
  )
  failure.catch(() => undefined)
  return {
    failure,
    finish: async () => {
      const reports = await Promise.all(producers.map((producer) => producer.finish()))
      const acknowledged = reports.reduce((sum, { records }) => sum + records, 0)
      assert.equal((await consumer.finish()).records, acknowledged, "the consumer must read every acknowledged record")
      return acknowledged
    }
  }
}

/** Retries, because an agent under load may miss the deadline of a request. */
export const readMetrics = (agent: ProductionAgent): Promise<Metrics> =>
  until(`${agent.name} returns its metrics`, agent.metrics)
