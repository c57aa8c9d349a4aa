/** Starts the agents of the benchmark `apis`, and measures what an operation costs the servers of either side. */
import { join } from "node:path"
import { setTimeout as delay } from "node:timers/promises"
import pg from "pg"
import { makeDatabase, startPostgres } from "../../peers/postgres/postgres.ts"
import { SHARED_TOPIC } from "../../simulation/workload/list-cluster.ts"
import { type Cluster, createTopic, startPlayground } from "../../system/harness.ts"
import { childrenCpuSeconds, startUsageMeter } from "../process-cost.ts"

export interface Servers {
  /** The address for requests that prepare a case. */
  readonly home: string
  /** The address for measured requests. */
  readonly remote: string
  readonly pids: ReadonlyArray<number>
  /** Kafka has none. */
  readonly meridian?: MeridianParts
}

export interface MeridianParts {
  readonly cluster: Cluster
  readonly databaseUrl: string
  readonly database: pg.Client
}

export interface Cost {
  readonly wallMs: number
  /** The CPU time of all agents and of a command, or of Kafka's broker without its JIT compiler. */
  readonly cpuMs: number
  /** The SQL statements of all agents, including their background work. */
  readonly statements: number
}

const SETTINGS = ["acl.mode=enforce", "super.users=User:ANONYMOUS", "group.initial.rebalance.delay.ms=0"]
const SETTLE_STEP_MS = 25
const SETTLE_MS_MAX = 20_000
/** Servers that use less than this part of a core have finished. */
const SETTLED_USAGE = 0.2
const STATEMENTS = "SELECT sum(calls) AS count FROM pg_stat_statements(false)"

/** With `needsPages`, the agents run from the sources, and move runs to index pages within seconds instead of minutes. */
export async function startMeridian(dir: string, stack: AsyncDisposableStack, needsPages: boolean): Promise<Servers> {
  const settings = { shared_preload_libraries: "pg_stat_statements" }
  const postgres = await startPostgres({ logFile: join(dir, "postgres.log"), settings })
  stack.defer(postgres.stop)
  const database = new pg.Client({ connectionString: await makeDatabase(postgres.url()) })
  const databaseUrl = postgres.url(database.database)
  await database.connect()
  stack.defer(() => database.end())
  await database.query("CREATE EXTENSION pg_stat_statements")
  const cluster = await startPlayground(join(dir, "meridian"), {
    metadata: databaseUrl,
    flags: ["--realistic", ...SETTINGS.flatMap((setting) => ["--setting", setting])],
    ...(needsPages && { limits: { indexFlushKeepMs: 1_000, indexFlushMaxMs: 3_000 } })
  })
  stack.defer(cluster.stop)
  const [home, remote] = [cluster.bootstrap[0]!, cluster.bootstrap[2]!]
  await createTopic(home, SHARED_TOPIC, 3, 1)
  const pids = [0, 1, 2].flatMap((region) => cluster.pidsOf(region))
  return { home, remote, pids, meridian: { cluster, databaseUrl, database } }
}

/** Waits until the servers are almost idle. */
export async function settle({ pids }: Servers): Promise<void> {
  for (let waitedMs = 0; waitedMs < SETTLE_MS_MAX; waitedMs += SETTLE_STEP_MS) {
    const used = startUsageMeter(pids)
    await delay(SETTLE_STEP_MS)
    const { cpuMs, compilerMs } = used()
    if (cpuMs - compilerMs < SETTLED_USAGE * SETTLE_STEP_MS) return
  }
}

/** The CPU time and the statements include the work that follows the operation, for which `finish` may wait. */
export async function measureCost<A>(
  servers: Servers,
  operation: () => Promise<A>,
  finish?: () => Promise<void>
): Promise<readonly [A, Cost]> {
  const countStatements = async (): Promise<number> =>
    Number((await servers.meridian?.database.query(STATEMENTS))?.rows[0].count ?? 0)
  const before = await countStatements()
  const used = startUsageMeter(servers.pids)
  const commandsBefore = childrenCpuSeconds()
  const startedMs = performance.now()
  const result = await operation()
  const wallMs = performance.now() - startedMs
  await finish?.()
  await settle(servers)
  const { cpuMs, compilerMs } = used()
  // The first count is a statement too.
  const statements = Math.max(0, (await countStatements()) - before - 1)
  return [result, { wallMs, cpuMs: cpuMs - compilerMs + 1_000 * (childrenCpuSeconds() - commandsBefore), statements }]
}
