/**
 * The cluster of the failover tests. Its regions have distances, and each has an application of every client library: an
 * idempotent producer, and a group that reads its topic. It must run in a network of its own.
 */
import { strict as assert } from "node:assert"
import { sql } from "../../../peers/postgres/postgres.ts"
import { until } from "../../../support/until.ts"
import { type MeridianDeployment, startMeridian } from "../meridian-deployment.ts"
import { CLIENTS_NEAR, createNetwork, hostOf, type Region, REGIONS } from "../network.ts"
import { type PlannedClient, Workload } from "../workload.ts"
import { OffsetProbe } from "./offset-probe.ts"

export interface Plan {
  readonly bundle: string
  readonly clients: readonly PlannedClient[]
  /** The number of rounds or minutes. */
  readonly count: number
  readonly dir: string
}

/** Writers start at multiples of these intervals, so that they share segments and log entries. */
const TICK_MS = { busy: 100, idle: 2_000 }
const PATIENCE_MS = 120_000
/** Java's clients spin while they wait to reconnect. In a deployment, that takes no CPU time from the agents. */
const CLIENT_NICENESS = 10

const msUntilTick = (isBusy: boolean): number => {
  const tickMs = isBusy ? TICK_MS.busy : TICK_MS.idle
  return tickMs - (Date.now() % tickMs)
}

export const say = (line: string): void => console.log(`${new Date().toISOString().slice(11, 23)} ${line}`)

export class LoadedCluster {
  /** Who works at full pace. The others leave the CPU to the servers and agents. */
  readonly isBusy = { clients: false, probe: false }
  readonly deployment: MeridianDeployment
  readonly applications: ReadonlyArray<{ readonly region: Region; readonly workload: Workload }>
  readonly probe = new OffsetProbe()

  private constructor(deployment: MeridianDeployment, { clients, dir }: Plan) {
    this.deployment = deployment
    const pauseMs = (): number => msUntilTick(this.isBusy.clients)
    this.applications = clients.map((client) => {
      const { region } = client
      const shape = {
        network: CLIENTS_NEAR[region],
        members: [region],
        hasTransactions: false,
        hasSingleWrites: true,
        niceness: CLIENT_NICENESS,
        pauseMs
      }
      return { region, workload: new Workload(client, deployment, dir, shape) }
    })
  }

  static async start(plan: Plan): Promise<LoadedCluster> {
    await createNetwork({ hasDistances: true })
    const bundles = { first: plan.bundle, present: plan.bundle }
    const deployment = await startMeridian(plan.dir, { patroni: "fastest", bundles, probeIntervalMs: TICK_MS.busy })
    const cluster = new LoadedCluster(deployment, plan)
    await cluster.probe.start(deployment, () => msUntilTick(cluster.isBusy.probe))
    for (const { workload } of cluster.applications) await workload.start()
    await cluster.untilProgress(0)
    say(`started ${plan.clients.length} applications`)
    return cluster
  }

  /** Waits until every producer, and every partition of every group, has made progress after this time. */
  async untilProgress(sinceMs: number): Promise<void> {
    const stalled = (): string[] =>
      this.applications.flatMap(({ workload }) =>
        workload.stalledSince(sinceMs).map((activity) => `the ${activity} of ${workload.name}`)
      )
    await until(
      () => `these continue: ${stalled().join(", ")}`,
      PATIENCE_MS,
      () => stalled().length === 0
    )
  }

  /** Waits until the cluster is healthy, and both standbys are in the quorum. Returns the primary's region. */
  async untilReady(): Promise<Region> {
    await this.deployment.untilHealthy()
    await this.deployment.untilSequencerIsAtPrimary()
    const primary = (await this.deployment.database.untilReplicating()) as Region
    await until("both standbys are in the quorum", PATIENCE_MS, async () => {
      const [row] = await this.query(primary, "SELECT current_setting('synchronous_standby_names') AS names")
      return REGIONS.every((region) => region === primary || String(row!["names"]).includes(region))
    })
    return primary
  }

  query(region: Region, statement: string): ReturnType<typeof sql> {
    return sql(this.deployment.database.urlOf(hostOf(region)), statement)
  }

  /** Writes WAL that changes no table, and waits until a standby has it. */
  async writeWal(primary: Region, mebibytes: number): Promise<void> {
    const message = "pg_logical_emit_message(true, 'load', repeat('x', 1 << 20))"
    await this.query(primary, `SELECT count(${message}) FROM generate_series(1, ${mebibytes})`)
  }

  /** Stops the applications. Returns the lost or duplicated records, the stale reads, and the applications' errors. */
  async finish(): Promise<string[]> {
    const { checkedReads, violations, writeTimesMs } = this.probe
    assert(checkedReads > 0 && writeTimesMs.size === REGIONS.length, "the probe of the latest offset has not worked")
    say(`checked ${checkedReads} latest offsets, of which ${violations.length} were stale`)
    for (const { workload } of this.applications) workload.stop()
    const problems: string[] = []
    // Reading all topics at once, from their start, would starve six agents on two cores.
    for (const { region, workload } of this.applications) {
      const found = [...(await workload.finish(PATIENCE_MS, [region])), ...new Set(workload.errors)]
      say(
        `${workload.name}: checked ${workload.acknowledgedRecords} acknowledged records: ${found.join("; ") || "no problem"}`
      )
      problems.push(...found.map((problem) => `${workload.name}: ${problem}`))
    }
    return [...problems, ...violations.slice(0, 3)]
  }
}
