/**
 * Measures whether an agent's startup time grows with the age of its data. The time runs from the command until the
 * agent is ready, and until it has served the oldest and the newest record: `npm run bench -- aged-start`.
 *
 * Method: the bundle runs as a process, on SQLite and three directories. The log and the index flusher write as many
 * index pages and segment lists as remain after merging at 100 MB/s, which is one of each per 10 s. Each has one run
 * instead of 256, because a year would otherwise take 50 GB. The last 12 minutes have the full load on 100 partitions,
 * so the checkpoint and the log have their real size. The buckets contain only the two segments that are read.
 */
import assert from "node:assert/strict"
import { mkdirSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { Effect } from "effect"
import * as Sqlite from "#backends/metadata/sqlite/store.ts"
import * as Directory from "#backends/object/directory/store.ts"
import { limits } from "#core/model/limits.ts"
import { type ObjectStore } from "#core/ports/object-store.ts"
import { SegmentBuilder } from "#core/segment/segment-builder.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { putIdentity } from "#replication/buckets/bucket-identity.ts"
import { freePort } from "../../support/free-ports.ts"
import { type Running, stop } from "../../peers/child-process.ts"
import { build, bundle } from "../../system/harness.ts"
import { batchOf, TOPIC } from "../../unit/log/log-builders.ts"
import { type BenchmarkOptions, type Figures, median, printTable, randomBatch, rounded } from "../benchmark.ts"
import { cpuSeconds, peakResidentMiB } from "../process-cost.ts"
import { fetched, fetchFrame, RawConnection } from "../raw-connection.ts"
import {
  BUCKETS,
  CLUSTER_ID,
  DAY_MS,
  MINUTE_MS,
  newId,
  SEGMENT_MS,
  tableSizesOf,
  TOPIC_NAME,
  WrittenHistory
} from "./written-history.ts"
import { startAgentProcess } from "../../support/agent-process.ts"
import { type CommitSegment } from "#core/log/features/segments/format.ts"

const PARTITIONS = 100
const HOST = "127.0.0.1"
/** The duration of the full load. It is longer than the time for which the log state remembers a segment. */
const LOAD_MS = limits.orphanHorizonMs + 2 * MINUTE_MS
const OLD_SEGMENTS_PER_ENTRY = 50
const EVENT_DEADLINE_MS = 600_000

/** Writes one record to partition 0, in a segment that really exists in the buckets. */
export const writeRecord = Effect.fnUntraced(function* (history: WrittenHistory, stores: ReadonlyArray<ObjectStore>) {
  const createdAtMs = Math.floor(history.nowMs)
  const builder = new SegmentBuilder()
  const summary = batchOf({ maxTimestampMs: createdAtMs })
  builder.add({ topicId: TOPIC, partition: 0, timestampType: "create", batch: randomBatch(1), summary })
  const address = { segmentId: newId(), createdAtMs, bucketSet: "quorum" }
  const { chunks, segmentBytes, blockOffsets, runs } = builder.seal(address)
  for (const store of stores) yield* store.put(segmentKey(address), chunks)
  yield* history.submit({ kind: "commit-segment", ...address, ackedBuckets: BUCKETS, segmentBytes, blockOffsets, runs })
})

/** Creates a database and three buckets, and starts a log at the given time. */
export const openHistory = Effect.fnUntraced(function* (dir: string, nowMs: number) {
  const store = yield* Sqlite.make({ file: join(dir, "metadata.db"), fsync: false })
  const stores = yield* Effect.forEach(BUCKETS, (bucket) =>
    Directory.make({ bucket, directory: join(dir, bucket), fsync: false })
  )
  for (const each of stores) yield* putIdentity(each, { clusterId: CLUSTER_ID, id: newId(), emptySinceMs: 0 })
  const history = new WrittenHistory(store, { partitions: PARTITIONS, nowMs })
  yield* history.begin()
  return { history, stores }
})

/** Writes the history, and returns the newest offset of partition 0. */
const writeHistory = Effect.fnUntraced(function* (dir: string, days: number) {
  const endMs = Date.now()
  const { history, stores } = yield* openHistory(dir, endMs - days * DAY_MS)
  yield* writeRecord(history, stores)
  const thin = history.flusher({ pageRuns: 1, keepEntries: 100 })
  for (let segments = 0; history.nowMs < endMs - LOAD_MS - OLD_SEGMENTS_PER_ENTRY * limits.segmentListPeriodMs;) {
    const commits = Array.from({ length: OLD_SEGMENTS_PER_ENTRY }, (): CommitSegment => {
      history.nowMs += limits.segmentListPeriodMs
      return history.segment(segments++ % PARTITIONS, 1)
    })
    yield* history.submitAll(commits)
    yield* history.onItsClock(thin.runOnce)
  }
  const flusher = history.flusher()
  for (history.nowMs = endMs - LOAD_MS; history.nowMs < endMs; history.nowMs += SEGMENT_MS) {
    yield* history.submit(history.segment())
    yield* history.onItsClock(flusher.runOnce)
  }
  yield* writeRecord(history, stores)
  return history.state.topicById(TOPIC)!.partitions[0]!.highWatermark - 1
})

interface ReadyAgent {
  readonly agent: Running
  readonly connection: RawConnection
  readonly awaitEvent: (name: string) => Promise<void>
}

export async function withAgent<A>(dir: string, use: (ready: ReadyAgent) => Promise<A>): Promise<A> {
  const [port, peerPort, httpPort] = [await freePort(), await freePort(), await freePort()]
  const place = { config: join(dir, "topology.json"), region: BUCKETS[0], name: "one", host: HOST }
  const logFile = join(dir, "agent.log")
  const agent = startAgentProcess(bundle, { ...place, port, peerPort, httpPort }, { logFile })
  let heard = ""
  agent.child.stderr!.on("data", (piece: Buffer) => (heard += piece.toString()))
  const awaitEvent = (name: string) =>
    new Promise<void>((resolve, reject) => {
      const check = () => heard.includes(name) && resolve()
      check()
      agent.child.stderr!.on("data", check)
      const fail = () => reject(new Error(`the agent did not log ${name}: see ${logFile}`))
      void agent.exited.then(fail)
      setTimeout(fail, EVENT_DEADLINE_MS).unref()
    })
  try {
    await awaitEvent("agent.ready")
    const connection = await RawConnection.open(`${HOST}:${port}`)
    return await use({ agent, connection, awaitEvent }).finally(() => connection.close())
  } finally {
    await stop(agent)
  }
}

export function startOnce(dir: string, newestOffset: number) {
  const beganMs = performance.now()
  return withAgent(dir, async ({ agent, connection }) => {
    const readyMs = performance.now() - beganMs
    const servedMs = async (offset: number): Promise<number> => {
      const frame = fetchFrame({ topic: TOPIC_NAME, partition: 0, offset, bytesMax: 1, waitMs: 5_000 })
      assert.equal(fetched(await connection.request(frame)).next, offset + 1)
      return performance.now() - beganMs
    }
    const times = { readyMs, oldestMs: await servedMs(0), newestMs: await servedMs(newestOffset) }
    return { ...times, processorMs: 1_000 * cpuSeconds(agent.pid), peakMiB: peakResidentMiB(agent.pid) }
  })
}

export function writeTopology(dir: string, settings = {}, url = "sqlite:metadata.db"): void {
  const topology = {
    cluster: "aged",
    regions: BUCKETS.map((name) => ({ name })),
    buckets: BUCKETS.map((name) => ({ name, region: name, url: `file:${name}` })),
    metadata: { url },
    settings
  }
  writeFileSync(join(dir, "topology.json"), JSON.stringify(topology))
}

export const run = async ({ quick, dir: parent }: BenchmarkOptions): Promise<Figures> => {
  await build()
  const all: Record<string, Record<string, number>> = {}
  for (const days of quick ? [1] : [1, 30, 365]) {
    const dir = join(parent, String(days))
    mkdirSync(dir)
    writeTopology(dir)
    const newestOffset = await Effect.runPromise(Effect.scoped(writeHistory(dir, days)))
    const { index_pages: pages, segment_lists: lists } = tableSizesOf(join(dir, "metadata.db"))
    const starts: Array<Awaited<ReturnType<typeof startOnce>>> = []
    for (let round = 0; round < (quick ? 1 : 5); round++) starts.push(await startOnce(dir, newestOffset))
    const times = (["readyMs", "oldestMs", "newestMs", "processorMs"] as const).map(
      (name) => [name, rounded(median(starts.map((each) => each[name])), 0)] as const
    )
    all[days] = { pages: pages.rows, lists: lists.rows, ...Object.fromEntries(times) }
    rmSync(dir, { recursive: true })
  }
  printTable([
    ["days", "index pages", "segment lists", "ready, ms", "oldest record", "newest record", "processor, ms"],
    ...Object.entries(all).map(([days, figures]) => [days, ...Object.values(figures).map(String)])
  ])
  return all
}
