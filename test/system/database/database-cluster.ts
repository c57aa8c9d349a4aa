/**
 * Starts a three-region playground on its own PostgreSQL server, with the tools that sequencer tests need: the current
 * sequencer, each agent's signals and HTTP endpoints, the log's rows, and a proxy between the agents and the server.
 *
 * Invariants: the server stops when the test ends, whatever the outcome. Agents are signalled by the pids that the
 * harness knows.
 */
import { strict as assert } from "node:assert"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { PLAYGROUND_REGIONS } from "../../../bin/commands/playground/plan.ts"
import { type FaultProxy, startFaultProxy } from "../../peers/postgres/fault-proxy.ts"
import { type PostgresServerProcess, sql, startPostgres } from "../../peers/postgres/postgres.ts"
import { until } from "../../support/until.ts"
import { type Agent, agentAt, allReady, describeAgent } from "../cluster-agent.ts"
import { type Cluster } from "../harness.ts"
import { type Context } from "../system-test.ts"

const databaseLog = "postgresql.log"
const actingDeadlineMs = 30_000
/** The distance between the HTTP ports of two regions. It is the same as for the Kafka ports. */
const httpPortStride = 100

export interface Sequencer {
  readonly agent: Agent
  readonly epoch: number
}

export interface DatabaseCluster {
  readonly server: PostgresServerProcess
  readonly proxy: FaultProxy
  readonly cluster: Cluster
  readonly agents: readonly Agent[]
  /**
   * Waits for a sequencer with an epoch above `after`, and returns the one with the newest epoch. Only agents that pass
   * `isAsked` are queried.
   */
  readonly sequencer: (after?: number, isAsked?: (agent: Agent) => boolean) => Promise<Sequencer>
  readonly allReady: () => Promise<void>
  /** Counts the agent's appends that the server rejected because another row already had that sequence number. */
  readonly refusals: (agent: Agent) => number
  /** Returns the playground's output, which includes the logs of all agents. */
  readonly log: () => string
}

/** Starts a PostgreSQL server that stops when the test ends. */
export async function startDatabase(context: Context): Promise<PostgresServerProcess> {
  const server = await startPostgres({
    logFile: join(context.dir, databaseLog),
    // %a is the `application_name`, which identifies the agent that a log line is about.
    settings: { log_line_prefix: "%m [%p] <%a> " }
  })
  context.onEnd(() => server.stop())
  return server
}

export async function startDatabaseCluster(context: Context): Promise<DatabaseCluster> {
  const server = await startDatabase(context)
  const proxy = await startFaultProxy(server.port)
  context.onEnd(() => proxy.close())
  const url = server.url().replace(`:${server.port}/`, `:${proxy.port}/`)
  const cluster = await context.startCluster({ metadata: url })
  const agents = PLAYGROUND_REGIONS.map((place, region) => {
    const name = `${place}-1`
    const pid = (): number => {
      const [found] = cluster.pidsOf(region)
      if (found === undefined) throw new Error(`${name} is not running`)
      return found
    }
    return agentAt({ name, region, httpPort: cluster.httpPort + httpPortStride * region, pid })
  })
  context.onFailure(async () => [
    ...(await Promise.all(agents.map(describeAgent))),
    ...(await describeDatabase(server))
  ])
  return {
    server,
    proxy,
    cluster,
    agents,
    sequencer: async (after = 0, isAsked = () => true) => await sequencerAmong(agents, after, isAsked),
    allReady: async () => await allReady(agents),
    refusals: ({ application }) => {
      const text = readFileSync(join(context.dir, databaseLog), "utf8")
      return (
        text.split(`<${application}> ERROR:  duplicate key value violates unique constraint "commit_log_pk"`).length - 1
      )
    },
    log: () => readFileSync(join(cluster.dir, "playground-output.log"), "utf8")
  }
}

/**
 * Returns a description of the first problem in the log's rows, or undefined if there is none. Each row must follow the
 * previous one, and epochs must never decrease, which shows that no deposed sequencer has appended a row. Gaps are
 * allowed only at the start of the log, where trimming leaves just the rows that are kept forever.
 */
export function rowsFault(rows: ReadonlyArray<LogRowFacts>): string | undefined {
  let last: LogRowFacts = { seq: 0, epoch: 0, nonce: "", prevNonce: "", isKept: true }
  let isTrimmed = true
  for (const row of rows) {
    const isNext = row.seq === last.seq + 1
    isTrimmed &&= last.isKept
    if (!isNext && (row.seq <= last.seq || !isTrimmed)) return `row ${row.seq} follows on row ${last.seq}`
    if (row.epoch < last.epoch) return `row ${row.seq} is of epoch ${row.epoch}, and epoch ${last.epoch} had begun`
    if (isNext && last.seq > 0 && row.prevNonce !== last.nonce) return `row ${row.seq} does not name the row before it`
    last = row
  }
  return undefined
}

export interface LogRowFacts {
  readonly seq: number
  readonly epoch: number
  readonly nonce: string
  readonly prevNonce: string
  readonly isKept: boolean
}

/** Reads the log's rows directly from the database server. */
export async function logRows(server: PostgresServerProcess): Promise<ReadonlyArray<LogRowFacts>> {
  const text = "SELECT seq, epoch, nonce, prev_nonce, is_kept FROM commit_log WHERE shard = 0 ORDER BY seq"
  const rows = await sql(server.url(), text)
  return rows.map((row) => ({
    seq: Number(row["seq"]),
    epoch: Number(row["epoch"]),
    nonce: String(row["nonce"]),
    prevNonce: String(row["prev_nonce"]),
    isKept: row["is_kept"] === true
  }))
}

async function describeDatabase(server: PostgresServerProcess): Promise<string[]> {
  const [log] = await sql(server.url(), "SELECT max(seq) AS seq, max(epoch) AS epoch FROM commit_log")
  const busy = await sql(
    server.url(),
    `SELECT application_name, state, wait_event, left(query, 60) AS query, now() - state_change AS since
     FROM pg_stat_activity WHERE application_name LIKE 'meridian%'`
  )
  return [`database: ${JSON.stringify(log)}`, ...busy.map((row) => JSON.stringify(row))]
}

export async function sequencerAmong(
  agents: readonly Agent[],
  after: number,
  isAsked: (agent: Agent) => boolean
): Promise<Sequencer> {
  let found: Sequencer | undefined
  await until(`an agent sequences in an epoch after ${after}`, actingDeadlineMs, async () => {
    const answers = await Promise.all(
      agents.filter(isAsked).map(async (agent) => ({ agent, metrics: await agent.metrics() }))
    )
    const acting = answers.flatMap(({ agent, metrics }): Sequencer[] =>
      metrics === undefined || metrics.sum("meridian_sequencer_acting") === 0
        ? []
        : [{ agent, epoch: metrics.sum("meridian_sequencer_epoch") }]
    )
    // A sequencer that was cut off may still believe that it is acting, so the newest epoch wins.
    found = acting.filter(({ epoch }) => epoch > after).toSorted((a, b) => b.epoch - a.epoch)[0]
    return found !== undefined
  })
  assert(found !== undefined)
  return found
}
