/**
 * Makes the data of format 1 again: `node test/goldens/format-1/write.ts [sqlite|postgres]`, by default both.
 *
 * Three regions of the program of 61978b4 live three days of June 2025 (libfaketime tells all processes so), because no machine that
 * reads the data may have a clock that is behind them. On the first two the program has small limits, so that it writes index
 * pages, segment lists and checkpoints and trims the log after some entries instead of thousands; on the last one it has its own,
 * and its entries stay in the log. The last bucket is away at the end, so that it lacks copies.
 */
import { strict as assert } from "node:assert"
import { chmodSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { DatabaseSync } from "node:sqlite"
import { fileURLToPath } from "node:url"
import { ENVIRONMENT, NODE_FLAGS } from "../../../bin/launcher/process-settings.mjs"
import { readContents } from "../../integration/cluster-contents.ts"
import { KafkaClient } from "../../integration/kafka-client.ts"
import { run, start, stop } from "../../peers/child-process.ts"
import { type PostgresServerProcess, sql, startPostgres } from "../../peers/postgres/postgres.ts"
import { RELEASED_COMMIT, releasedMeridian } from "../../peers/released-meridian.ts"
import { freePorts } from "../../system/harness.ts"
import { until } from "../../support/until.ts"
import { pack } from "./archive.ts"
import { type Acknowledged, commitSome, type Expected, liveDay, requireAcknowledged } from "./history.ts"

const firstDayMs = Date.UTC(2025, 5, 1, 12)
const dayMs = 86_400_000
const days = 3
const libfaketime = "/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1"
const stepDeadlineMs = 120_000
const smallLimits = {
  materializeKeepEntries: 20,
  materializeKeepMs: 100,
  checkpointEntries: 30,
  logRowsKept: 20,
  witnessMs: 2_000
}
const settings = { "offsets.retention.minutes": 2_147_483_647, "group.initial.rebalance.delay.ms": 0 }

const here = fileURLToPath(new URL(".", import.meta.url))

async function write(kind: "sqlite" | "postgres"): Promise<void> {
  const work = mkdtempSync(join(tmpdir(), "meridian-format-1-"))
  // PostgreSQL has a user of its own, who reads the clock too.
  chmodSync(work, 0o755)
  const clock = join(work, "clock")
  setClock(clock, 1)
  Object.assign(process.env, {
    LD_PRELOAD: libfaketime,
    FAKETIME_TIMESTAMP_FILE: clock,
    FAKETIME_CACHE_DURATION: "1",
    FAKETIME_DONT_FAKE_MONOTONIC: "1"
  })
  const dir = join(work, "playground")
  const server = kind === "sqlite" ? undefined : await startPostgres({ logFile: join(work, "postgresql.log") })
  try {
    const database: Database = {
      url: server?.url(),
      numberOf: async (query) => {
        const rows = server === undefined ? askFile(join(dir, "metadata.db"), query) : await sql(server.url(), query)
        return Number(rows[0]?.["number"])
      }
    }
    const expected = await liveDays(dir, clock, database)
    if (server !== undefined) {
      writeFileSync(join(dir, "metadata.sql"), await dump(server))
      const topology = join(dir, "topology.yaml")
      writeFileSync(topology, readFileSync(topology, "utf8").replace(server.url(), "DATABASE_URL"))
    }
    await pack(dir, join(here, `${kind}.tar.zst`))
    writeFileSync(join(here, `${kind}.json`), `${JSON.stringify(expected)}\n`)
  } finally {
    await server?.stop()
    rmSync(work, { recursive: true, force: true })
  }
}

interface Database {
  readonly url: string | undefined
  readonly numberOf: (query: string) => Promise<number>
}

async function liveDays(dir: string, clock: string, database: Database): Promise<Expected> {
  const acknowledged: Array<Acknowledged> = []
  const bucket = join(dir, "buckets", "eu-west-1")
  for (let day = 1; ; day++) {
    setClock(clock, day)
    const playground = await startPlayground(dir, day < days ? smallLimits : {}, database.url)
    const client = await KafkaClient.connect(playground.port)
    if (day === days) renameSync(bucket, `${bucket}.away`)
    const members = await liveDay({ client, day, timestampMs: firstDayMs + (day - 1) * dayMs, acknowledged })
    if (day === days - 1) {
      await until("two checkpoints and a trimmed log", stepDeadlineMs, async () => {
        // The log's past is looked at when something follows on it.
        await commitSome(client, day)
        const trimmed = await database.numberOf("SELECT trimmed_seq AS number FROM shards")
        return trimmed > 50 && (await database.numberOf("SELECT count(DISTINCT seq) AS number FROM checkpoints")) > 1
      })
    }
    const contents = await readContents(client)
    requireAcknowledged(contents, acknowledged)
    client.close()
    await playground.stop()
    if (day === 1) addSettings(join(dir, "topology.yaml"))
    if (day < days) continue
    rmSync(bucket, { recursive: true, force: true })
    renameSync(`${bucket}.away`, bucket)
    assert((await database.numberOf("SELECT count(*) AS number FROM missing_copies")) > 0, "a bucket lacks copies")
    return { writtenBy: RELEASED_COMMIT, members, contents }
  }
}

function addSettings(topology: string): void {
  const lines = Object.entries(settings).map(([name, value]) => `  ${name}: ${value}\n`)
  writeFileSync(topology, readFileSync(topology, "utf8") + lines.join(""))
}

function askFile(file: string, query: string): ReadonlyArray<Record<string, unknown>> {
  const database = new DatabaseSync(file, { readOnly: true })
  try {
    return database.prepare(query).all()
  } finally {
    database.close()
  }
}

/** Statements that any client can send. */
async function dump({ url }: PostgresServerProcess): Promise<string> {
  const flags = ["--inserts", "--rows-per-insert=100", "--no-owner", "--no-privileges", `--dbname=${url()}`]
  const { stdout } = await run("pg_dump", flags, { deadlineMs: stepDeadlineMs })
  // Newer ones begin and end with commands of psql.
  return stdout.toString().replaceAll(/^\\.*\n/gm, "")
}

/** Noon of that day, as all processes see it within a second. */
function setClock(file: string, day: number): void {
  const offsetMs = firstDayMs + (day - 1) * dayMs - Date.now()
  writeFileSync(`${file}.new`, `${Math.round(offsetMs / 1000)}\n`)
  renameSync(`${file}.new`, file)
}

interface Playground {
  readonly port: number
  readonly stop: () => Promise<void>
}

async function startPlayground(
  dir: string,
  limits: Readonly<Record<string, number>>,
  metadataUrl: string | undefined
): Promise<Playground> {
  const bundle = await releasedMeridian(limits)
  const [port, httpPort] = [await freePorts(), await freePorts()]
  const flags = ["--dir", dir, "--port-base", String(port), "--http-port-base", String(httpPort)]
  if (metadataUrl !== undefined) flags.push("--metadata", metadataUrl)
  let heard = ""
  const running = start(process.execPath, [...NODE_FLAGS, bundle, "playground", ...flags], {
    logFile: `${dir}.log`,
    env: ENVIRONMENT,
    onStdout: (text) => {
      heard += text
    }
  })
  await until(`the playground is ready (see ${dir}.log)`, stepDeadlineMs, () => {
    if (!running.isRunning()) throw new Error(readFileSync(`${dir}.log`, "utf8").slice(-2_000))
    return heard.includes("ready in")
  })
  return { port, stop: async () => await stop(running) }
}

const kinds = process.argv.length > 2 ? process.argv.slice(2) : ["sqlite", "postgres"]
for (const kind of kinds) {
  assert(kind === "sqlite" || kind === "postgres", "usage: write.ts [sqlite|postgres]")
  await write(kind)
}
process.exit()
