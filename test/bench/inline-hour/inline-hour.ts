/**
 * Writes at half the inline ceiling for an hour, and checks that the speed lasts and that the database stops growing.
 *
 * Three agents on loopback use directory buckets, and a PostgreSQL whose synchronous standby is 65 ms away. Only the
 * settings that delete old records from the buckets differ from the defaults, so that the run needs less disk space.
 */
import { join } from "node:path"
import { MiB } from "#core/model/byte-units.ts"
import { PLAYGROUND_REGIONS, topologyText } from "../../../bin/commands/playground/plan.ts"
import { delay } from "../../peers/child-process.ts"
import { postgresMissing, sql } from "../../peers/postgres/postgres.ts"
import { until } from "../../support/until.ts"
import { type Cluster, createTopic, startPlayground } from "../../system/harness.ts"
import { type Benchmark, type Figures, median, quantile, rounded } from "../benchmark.ts"
import { startWithDistantStandby } from "../distant-standby.ts"
import { BATCH_BYTES, type PacedLoad, PARTITIONS, startPacedLoad } from "./paced-load.ts"

const BYTES_PER_SECOND = 4 * MiB
const TOPIC = "orders"
const TOPIC_CONFIGS = { "meridian.inline": "true", "retention.ms": "120000" }
/** The playground would not require a standby by itself. */
const SETTINGS = `settings:
  metadata.standby.required: true
  log.retention.check.interval.ms: 30000
  storage.free.interval.ms: 30000
  storage.free.delay.ms: 30000
`
const DATABASE = {
  // The Terraform module's nodes use a quarter of their memory. With Patroni, a change of hint bits also logs its page.
  settings: { "meridian.region": PLAYGROUND_REGIONS[0]!, shared_buffers: "1GB", wal_log_hints: "on" },
  name: PLAYGROUND_REGIONS[1]!,
  // This is Linux's largest send buffer by default.
  windowBytes: 4 * MiB
}
const WARM_UP_MS = 30_000
const MINUTE_MS = 60_000
const SIZES_PER_MINUTE = 6
const COMPARED_MINUTES = 5
const TOLERANCE = 0.1
const INLINE_SHARE_MIN = 0.95
/** The first rows are trimmed after ten minutes, so a shorter run cannot show whether the database stops growing. */
const JUDGED_MINUTES_MIN = 45

interface Minute {
  readonly seconds: number
  readonly latenciesMs: readonly number[]
  readonly producedBytes: number
  readonly inlineBytes: number
  readonly walBytes: number
  /** The largest size in this minute. */
  readonly databaseBytes: number
}

export const inlineHour: Benchmark = {
  name: "inline-hour",
  needsKafka: false,
  isOnRequest: true,
  missing: () => Promise.resolve(postgresMissing()),
  run: async ({ dir, quick, soakMinutes = quick ? 1 : 60 }) => {
    await using stack = new AsyncDisposableStack()
    const url = await startWithDistantStandby(dir, stack, DATABASE)
    const topology = (): string => topologyText(url).replace(/^settings:.*/ms, SETTINGS)
    const cluster = await startPlayground(join(dir, "cluster"), { topology })
    stack.defer(cluster.stop)
    await createTopic(cluster.bootstrapOfAll, TOPIC, PARTITIONS, 1, TOPIC_CONFIGS)
    const load = startPacedLoad(cluster.bootstrap, TOPIC, BYTES_PER_SECOND)
    const minutes = await Promise.race([load.failure, measure(cluster, url, load, soakMinutes)])
    const records = await Promise.race([load.failure, load.finish()])
    console.log(`  ${records} records were read once each and in order, after ${load.retries()} retried requests`)
    return { records, ...judge(minutes) }
  }
}

async function measure(cluster: Cluster, url: string, load: PacedLoad, count: number): Promise<Minute[]> {
  await delay(WARM_UP_MS)
  printRow(["minute", ...Object.keys(COLUMNS)])
  const minutes: Minute[] = []
  const first = await readCounters(cluster, url, load)
  for (let before = first; minutes.length < count;) {
    let databaseBytes = 0
    for (let sample = 1; sample <= SIZES_PER_MINUTE; sample++) {
      await delay(first.atMs + (minutes.length + sample / SIZES_PER_MINUTE) * MINUTE_MS - performance.now())
      if (sample < SIZES_PER_MINUTE)
        databaseBytes = Math.max(databaseBytes, await readNumber(url, "pg_database_size(current_database())"))
    }
    const after = await readCounters(cluster, url, load)
    minutes.push({
      seconds: (after.atMs - before.atMs) / 1_000,
      latenciesMs: after.latenciesMs,
      producedBytes: after.producedBytes - before.producedBytes,
      inlineBytes: after.inlineBytes - before.inlineBytes,
      walBytes: after.walBytes - before.walBytes,
      databaseBytes
    })
    printRow([minutes.length, ...Object.values(figuresOf(minutes.slice(-1)))])
    before = after
  }
  return minutes
}

const readNumber = async (url: string, expression: string): Promise<number> =>
  Number((await sql(url, `SELECT ${expression} AS value`))[0]!["value"])

async function readCounters({ agents }: Cluster, url: string, load: PacedLoad) {
  const [atMs, latenciesMs] = [performance.now(), load.takeLatenciesMs()]
  const all = await Promise.all(agents.map(({ name, metrics }) => until(`${name} reports its metrics`, metrics)))
  const total = (name: string): number => all.reduce((sum, metrics) => sum + metrics.sum(name), 0)
  return {
    atMs,
    latenciesMs,
    producedBytes: total("meridian_produce_bytes_total"),
    inlineBytes: total("meridian_inline_bytes_total"),
    walBytes: await readNumber(url, "pg_current_wal_lsn() - '0/0'")
  }
}

type Column = (minutes: readonly Minute[]) => number

const sumOf = (minutes: readonly Minute[], field: Exclude<keyof Minute, "latenciesMs">): number =>
  minutes.reduce((sum, minute) => sum + minute[field], 0)
const latenciesOf = (minutes: readonly Minute[]): number[] => minutes.flatMap(({ latenciesMs }) => latenciesMs)

const COLUMNS = {
  "MiB/s": (minutes) => (latenciesOf(minutes).length * BATCH_BYTES) / MiB / sumOf(minutes, "seconds"),
  "inline %": (minutes) => (100 * sumOf(minutes, "inlineBytes")) / sumOf(minutes, "producedBytes"),
  "median ms": (minutes) => median(latenciesOf(minutes)),
  "p99 ms": (minutes) => quantile(latenciesOf(minutes), 0.99),
  "longest ms": (minutes) => quantile(latenciesOf(minutes), 1),
  "database MiB": (minutes) => Math.max(...minutes.map(({ databaseBytes }) => databaseBytes)) / MiB,
  "WAL MiB/s": (minutes) => sumOf(minutes, "walBytes") / MiB / sumOf(minutes, "seconds"),
  "WAL / inline": (minutes) => sumOf(minutes, "walBytes") / sumOf(minutes, "inlineBytes")
} satisfies Record<string, Column>

const figuresOf = (minutes: readonly Minute[]): Record<string, number> =>
  Object.fromEntries(Object.entries(COLUMNS).map(([name, column]) => [name, rounded(column(minutes))]))

const printRow = (cells: ReadonlyArray<string | number>): void =>
  console.log(cells.map((cell) => String(cell).padStart(14)).join(""))

/** Prints the verdict, and throws if the target is missed. */
function judge(minutes: readonly Minute[]): Figures {
  const [first, last] = [minutes.slice(0, COMPARED_MINUTES), minutes.slice(-COMPARED_MINUTES)]
  const figures = { first: figuresOf(first), last: figuresOf(last), all: figuresOf(minutes) }
  for (const [name, row] of Object.entries(figures)) printRow([name, ...Object.values(row)])
  if (minutes.length < JUDGED_MINUTES_MIN) {
    console.log(`  a run of less than ${JUDGED_MINUTES_MIN} minutes has no verdict`)
    return figures
  }
  const third = Math.floor(minutes.length / 3)
  const ratioOf = (column: Column, later = last, earlier = first): number => column(later) / column(earlier)
  const growth = ratioOf(COLUMNS["database MiB"], minutes.slice(-third), minutes.slice(-2 * third, -third))
  const targets = {
    "the load is inline": [first, last, minutes].every((some) => COLUMNS["inline %"](some) >= 100 * INLINE_SHARE_MIN),
    "the rate lasts": Math.abs(ratioOf(COLUMNS["MiB/s"]) - 1) <= TOLERANCE,
    "the p99 lasts": ratioOf(COLUMNS["p99 ms"]) <= 1 + TOLERANCE,
    [`the database has stopped growing (its peak in the last third is ${rounded(growth)} of that in the middle third)`]:
      growth <= 1 + TOLERANCE / 2
  }
  for (const [target, isMet] of Object.entries(targets)) console.log(`  ${target}: ${isMet ? "yes" : "NO"}`)
  if (Object.values(targets).includes(false)) throw new Error("a target is missed")
  return figures
}
