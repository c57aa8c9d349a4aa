/**
 * How soon is deleted data collected, and what does that cost? Run it with `npm run bench -- garbage-collection`.
 *
 * The first part runs the index flusher and the garbage collector on a SQLite file, with a delay of 30 minutes and an
 * accelerated clock. Its buckets only count deletions. The second part runs the collector on a year of history
 * (gc-year/).
 */
import assert from "node:assert/strict"
import { join } from "node:path"
import { Effect } from "effect"
import * as Sqlite from "#backends/metadata/sqlite/store.ts"
import { makeIndexFlusher } from "#core/log/upkeep/index-flusher.ts"
import { SETTINGS } from "#core/config/settings.ts"
import { type MetadataStore } from "#core/ports/metadata-store.ts"
import { type ObjectStore } from "#core/ports/object-store.ts"
import { Collector, collectOnce } from "#replication/garbage-collection/collector.ts"
import {
  batchOf,
  commitOf,
  createTopicOf,
  idOf,
  NOW_MS,
  runOf,
  settle,
  stateWithTopic
} from "../../unit/log/log-builders.ts"
import { type BenchmarkOptions, type Figures, printTable, rounded } from "../benchmark.ts"
import { SCALE, writeHistory } from "../gc-year/history.ts"
import { measureYear } from "../gc-year/year.ts"

const PARTITIONS = 20
const SEGMENTS_PER_MINUTE = 240
const MINUTE_MS = 60_000
const topicId = idOf("topic", 2)

/**
 * Writes for `minutes`, deletes the older half of the records, and collects garbage at the default interval until none
 * is left.
 */
const measure = Effect.fnUntraced(function* (store: MetadataStore["Service"], minutes: number) {
  const state = stateWithTopic()
  settle(state, [createTopicOf("wide", 2, PARTITIONS)])
  let nowMs = NOW_MS
  const flusher = makeIndexFlusher({
    store,
    shard: 0,
    state: () => state,
    submit: (command) => Effect.sync(() => settle(state, [command], nowMs)[0] as never),
    options: { homeRegion: "here", maxMs: 0, checkpointEntries: Infinity }
  })
  const runs = Array.from({ length: PARTITIONS }, (_, partition) => runOf([batchOf()], { topicId, partition }))
  const segments = minutes * SEGMENTS_PER_MINUTE
  for (let segment = 1; segment <= segments; segment++) {
    nowMs += MINUTE_MS / SEGMENTS_PER_MINUTE
    settle(state, [commitOf(segment, runs, { createdAtMs: nowMs })], nowMs)
    if (segment % SEGMENTS_PER_MINUTE === 0) yield* flusher.runOnce
  }
  yield* flusher.runOnce
  const starts = runs.map(({ partition }) => ({ topicId, partition, offset: segments / 2, position: 0 }))
  settle(state, [{ kind: "delete-records", starts }], nowMs)
  const deletedAtMs = nowMs
  let deleted = 0
  const counting: Pick<ObjectStore, "list" | "deleteMany"> = {
    list: () => Effect.succeed([]),
    deleteMany: (keys) => Effect.sync(() => void (deleted += keys.length))
  }
  const { freeIntervalMs } = SETTINGS
  const collector = new Collector({
    store,
    shard: 0,
    buckets: [{ name: "one", region: "here", zone: "here", store: counting as ObjectStore }],
    bucketSets: new Map([["quorum", { name: "quorum", buckets: ["one"], writes: 1, failureDomain: "region" }]]),
    isOurs: () => Effect.succeed(true),
    owns: () => true,
    intervalMs: freeIntervalMs.defaultValue,
    delayMs: 30 * MINUTE_MS,
    log: { state, ownBarrier: Effect.void, databaseMs: () => nowMs, steadyMs: () => nowMs }
  })
  let firstRoundSeconds: number | undefined
  while (collector.collected.segments < segments / 2) {
    assert(nowMs - deletedAtMs < 60 * MINUTE_MS, "all garbage is deleted within an hour")
    nowMs += freeIntervalMs.defaultValue
    const before = process.cpuUsage()
    yield* collectOnce(collector)
    const { user, system } = process.cpuUsage(before)
    firstRoundSeconds ??= (user + system) / 1e6
  }
  return {
    segments,
    storedPerLive: rounded((segments - deleted) / (segments / 2)),
    freedAfterMinutes: (nowMs - deletedAtMs) / MINUTE_MS,
    livePages: (minutes / 2) * PARTITIONS,
    firstRoundCpuSeconds: rounded(firstRoundSeconds!)
  }
})

export const run = async ({ quick, dir }: BenchmarkOptions): Promise<Figures> => {
  const database = Sqlite.make({ file: join(dir, "metadata.db"), fsync: false })
  const figures = await Effect.runPromise(
    Effect.scoped(Effect.flatMap(database, (store) => measure(store, quick ? 10 : 240)))
  )
  printTable([["", "figure"], ...Object.entries(figures).map(([name, value]) => [name, String(value)])])
  return { ...figures, year: measureYears(quick ? 4 : 365) }
}

/** A partition's 1,024 runs of a day are in 4 pages after a second merge, and in about 80 pages without it. */
const VARIANTS = [
  { pageRuns: 256, agentCounts: [1] },
  { pageRuns: 13, agentCounts: [1, 4] }
]

const measureYears = (days: number): Figures => {
  const results = VARIANTS.flatMap(({ pageRuns, agentCounts }) => {
    const history = writeHistory(days, pageRuns)
    const pages = SCALE * [...history.pages.values()].reduce((count, { length }) => count + length, 0)
    return agentCounts.map(
      (agents) =>
        [
          `${rounded(pages / 1e6, 1)} million pages, ${agents} ${agents === 1 ? "agent" : "agents"}`,
          measureYear(history, agents)
        ] as const
    )
  })
  const names = Object.keys(results[0]![1]) as Array<keyof ReturnType<typeof measureYear>>
  printTable([
    [`${days} days of 1,024 partitions`, ...results.map(([title]) => title)],
    ...names.map((name) => [name, ...results.map(([, figures]) => String(figures[name]))])
  ])
  return Object.fromEntries(results)
}
