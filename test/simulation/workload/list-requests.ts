/**
 * Measures the requests of list-cases.ts in simulated time. The client and its agent are 80 ms from the sequencer and the
 * database, whose standby is 65 ms away. Agents have their real number of database connections.
 */
import { Effect } from "effect"
import { chunksOf } from "effect/Array"
import { limits } from "#core/model/limits.ts"
import { type Api, type RequestInput, type ResponseOf } from "#core/protocol/schema.ts"
import { RARE_POLLS } from "../cluster/cluster.ts"
import { REGIONS } from "../cluster/regions.ts"
import { ScriptedCluster } from "../database-outage/scripted-cluster.ts"
import { EPOCH_MS } from "../engine/world.ts"
import { SimClient } from "./client.ts"
import { type Subject, SUBJECTS } from "./list-cases.ts"
import { ListCluster, SETUP_CLIENTS, TIMEOUT_MS } from "./list-cluster.ts"

export interface Timing {
  readonly simulatedMs: number
  /** The CPU time of the whole simulation, which includes three agents and the client. */
  readonly cpuMs: number
}

export class SimulatedListCluster extends ListCluster {
  readonly startMs = EPOCH_MS
  readonly isKafka = false
  readonly script: ScriptedCluster
  readonly timings = new Map<string, Timing>()
  readonly #remote: SimClient
  readonly #home: ReadonlyArray<SimClient>

  constructor(size: number) {
    super(size)
    this.script = new ScriptedCluster(1, [1, 1, 1], {
      hasPools: true,
      settings: { ...RARE_POLLS, aclMode: "enforce", superUsers: "User:ANONYMOUS" },
      indexFlusher: { keepEntries: 1, keepMs: 1_000, maxMs: 6_000, pageRuns: 1, intervalMs: 700 }
    })
    this.script.cluster.links.resentChance = 0
    this.#remote = this.clientIn(REGIONS[2])
    this.#home = Array.from({ length: SETUP_CLIENTS }, () => this.clientIn(REGIONS[0]))
    this.complete([[this.#remote, this.#remote.session]])
  }

  async awaitPages(names: ReadonlyArray<string>, partitions: ReadonlyArray<number>, runs: number): Promise<boolean> {
    this.script.run(2_000)
    const { state } = this.script.cluster.agents[2]!.running!.log
    return names.every((name) =>
      partitions.every((index) => state.topicByName(name)!.partitions[index]!.residentOffset === runs)
    )
  }

  /** Runs each effect in its client's process, all at the same time. */
  complete<A>(calls: ReadonlyArray<readonly [SimClient, Effect.Effect<A, unknown>]>): Array<A> {
    const fibers = calls.map(([client, effect]) => client.process.fork(Effect.orDie(effect)))
    this.script.run(TIMEOUT_MS, () => fibers.every((fiber) => fiber.pollUnsafe() !== undefined))
    return fibers.map((fiber) => Effect.runSync(fiber.pollUnsafe() ?? Effect.die("the request did not complete")))
  }

  clientIn(region: string): SimClient {
    const { process, network } = this.script.client(region)
    const agents = this.script.cluster.agents.filter((agent) => agent.region === region).map(({ name }) => name)
    return new SimClient({ process, network, agents, requestTimeoutMs: TIMEOUT_MS, requestTimeoutMaxMs: TIMEOUT_MS })
  }

  protected async sendAll<A extends Api>(
    api: A,
    version: number,
    requests: ReadonlyArray<RequestInput<A>>
  ): Promise<Array<ResponseOf<A>>> {
    return chunksOf(requests, SETUP_CLIENTS)
      .flatMap((some) =>
        this.complete(some.map((body, at) => [this.#home[at]!, this.#home[at]!.ask(api, version, body)]))
      )
      .map(({ answer }) => answer)
  }

  protected async sendMeasured<A extends Api>(
    name: string,
    api: A,
    version: number,
    body: RequestInput<A>
  ): Promise<ResponseOf<A>> {
    this.script.run(500)
    const [startedMs, startedCpu] = [this.script.world.nowMs, process.threadCpuUsage()]
    const { answer } = this.complete([[this.#remote, this.#remote.ask(api, version, body)]])[0]!
    const { user, system } = process.threadCpuUsage(startedCpu)
    this.timings.set(name, { simulatedMs: this.script.world.nowMs - startedMs, cpuMs: (user + system) / 1_000 })
    return answer
  }
}

/** Runs `use` with a new cluster that has the newest format level at once. */
export const withListCluster = async <A>(
  size: number,
  use: (cluster: SimulatedListCluster) => Promise<A>
): Promise<A> => {
  const { formatUpgradeDelayMs } = limits
  Object.assign(limits, { formatUpgradeDelayMs: 0 })
  try {
    return await use(new SimulatedListCluster(size))
  } finally {
    Object.assign(limits, { formatUpgradeDelayMs })
  }
}

/** Returns the timing of each request of a subject, with lists of `size` items. */
export const measureListRequests = (subject: Subject, size: number): Promise<ReadonlyMap<string, Timing>> =>
  withListCluster(size, async (cluster) => {
    await SUBJECTS[subject](cluster)
    return cluster.timings
  })
