/**
 * Measures one agent on S3-compatible object stores: its produce latency on emulated S3 Express zones, and its
 * throughput to a local S3 server. Each figure is compared with that of the store alone.
 *
 * The agent, its in-memory database and the clients share one process. A commit therefore costs almost nothing, and the
 * agent's CPU time includes the clients. The Express store is the project's S3 fake, which also runs in this process
 * and delays each response by 5 to 10 ms. On a busy machine, the store's own p99 is far higher and makes a poor
 * baseline, so the table also compares the agent with the maximum configured delay.
 */
import { mkdirSync } from "node:fs"
import { join } from "node:path"
import { monitorEventLoopDelay } from "node:perf_hooks"
import { CreateBucketCommand, PutObjectCommand, S3Client } from "@aws-sdk/client-s3"
import { Effect, Logger, type Scope } from "effect"
import { make as makeMemoryMetadata } from "#backends/metadata/memory.ts"
import * as s3 from "#backends/object/s3/store.ts"
import { type Bucket, type ObjectStore } from "#core/ports/object-store.ts"
import { settingsOf, startAgent, type TestAgent } from "../../integration/cluster.ts"
import { createTopic } from "../../integration/region-reads.ts"
import { startS3Fake } from "../../peers/object-stores/s3-fake.ts"
import { s3ProxyMissing, startS3Proxy } from "../../peers/object-stores/s3proxy.ts"
import { scopedFake } from "../../peers/object-stores/scoped-fake.ts"
import { type BenchmarkOptions, type Figures, printTable, quantile, randomBatch, rounded } from "../benchmark.ts"
import { RawConnection, checkProduced, produceFrame } from "../raw-connection.ts"

const KiB = 1024
const MiB = 1024 * KiB
const TOPIC = "stores"
const REGION = "us-east-1"
const ZONES = ["use1-az4", "use1-az5", "use1-az6"] as const
const EXPRESS_MS = { min: 5, max: 10 }
const EXPRESS_FLUSH_MS = 25
const EXPRESS_PRODUCERS = 16
const LOOP_RESOLUTION_MS = 5
const SEGMENT_BYTES = 4 * MiB
const SEGMENTS_IN_FLIGHT = 8
/** Each producer has one request of 1 MB in flight. Together they fill all segments in flight and the open segment. */
const PRODUCERS = 40

const agentOver = (
  stores: ReadonlyArray<Bucket>,
  writes: number,
  settings: Readonly<Record<string, unknown>>
): Effect.Effect<TestAgent, unknown, Scope.Scope> =>
  Effect.gen(function* () {
    const metadata = yield* makeMemoryMetadata
    const bucketSet = { buckets: stores.map(({ name }) => name), writes, failureDomain: "zone" as const }
    const own = {
      name: "one",
      region: REGION,
      settings: settingsOf({ ...settings, "inline.bytes.per.second": 0 }),
      metadata,
      stores,
      bucketSet
    }
    const agent = yield* startAgent(own)
    yield* Effect.promise(() => createTopic([agent], TOPIC))
    return agent
  })

/** Each producer sends one request at a time, until the producers have sent `load.requests` in total. */
const produce = async (
  agent: TestAgent,
  load: { readonly producers: number; readonly records: number; readonly requests: number }
): Promise<{ readonly timesMs: ReadonlyArray<number>; readonly bytes: number }> => {
  const batch = randomBatch(load.records)
  const frame = produceFrame(TOPIC, [{ partition: 0, batch }])
  const timesMs: Array<number> = []
  let left = load.requests
  const one = async (): Promise<void> => {
    const connection = await RawConnection.open(`127.0.0.1:${agent.port}`)
    while (left-- > 0) {
      const startedAtMs = performance.now()
      checkProduced(await connection.request(frame))
      timesMs.push(performance.now() - startedAtMs)
    }
    connection.close()
  }
  await Promise.all(Array.from({ length: load.producers }, one))
  return { timesMs, bytes: load.requests * batch.length }
}

/** Returns the latencies of `count` PUTs that go directly to the store, `parallel` at a time. */
const barePuts = (
  store: ObjectStore,
  prefix: string,
  { count, parallel }: { readonly count: number; readonly parallel: number }
): Effect.Effect<ReadonlyArray<number>, unknown> =>
  Effect.gen(function* () {
    const body = [Buffer.alloc(64 * KiB, 7)]
    const timesMs: Array<number> = []
    const put = (index: number) =>
      Effect.gen(function* () {
        const startedAtMs = performance.now()
        yield* store.put(`${prefix}/${index}`, body)
        timesMs.push(performance.now() - startedAtMs)
      })
    yield* Effect.forEach(
      Array.from({ length: count }, (_, index) => index),
      put,
      { concurrency: parallel, discard: true }
    )
    return timesMs
  })

export const expressProduce = ({ quick }: BenchmarkOptions): Promise<Figures> =>
  Effect.gen(function* () {
    const names = ZONES.map((zone) => `bench--${zone}--x-s3`)
    const fake = yield* scopedFake(() => startS3Fake({ buckets: names }))
    const delay = {
      kind: "delay" as const,
      get ms() {
        return EXPRESS_MS.min + Math.random() * (EXPRESS_MS.max - EXPRESS_MS.min)
      }
    }
    fake.http.add({ fault: delay })
    const stores = yield* Effect.forEach(ZONES, (zone, index) => {
      const location = { kind: "s3-express" as const, bucket: names[index]!, prefix: "", endpoint: fake.endpoint }
      return Effect.map(
        s3.make({ name: zone, location: { ...location, region: REGION }, credentials: fake }),
        (store): Bucket => ({
          name: zone,
          region: REGION,
          zone,
          store
        })
      )
    })
    yield* barePuts(stores[0]!.store, "warm", { count: 200, parallel: 2 })
    const bare = yield* barePuts(stores[0]!.store, "bare", { count: quick ? 50 : 1_000, parallel: 2 })
    const agent = yield* agentOver(stores, 2, { "flush.interval.ms": EXPRESS_FLUSH_MS })
    yield* Effect.promise(() => produce(agent, { producers: EXPRESS_PRODUCERS, records: 1, requests: 200 }))
    const requests = quick ? 300 : 4_000
    const load = { producers: EXPRESS_PRODUCERS, records: 1, requests }
    // The event loop delay distinguishes a slow agent from an overloaded machine.
    const loop = monitorEventLoopDelay({ resolution: LOOP_RESOLUTION_MS })
    loop.enable()
    const { timesMs } = yield* Effect.promise(() => produce(agent, load))
    loop.disable()
    const lateP99Ms = loop.percentile(99) / 1e6 - LOOP_RESOLUTION_MS
    const [storeP50, storeP99, p50, p99] = [
      quantile(bare, 0.5),
      quantile(bare, 0.99),
      quantile(timesMs, 0.5),
      quantile(timesMs, 0.99)
    ] as const
    printTable([
      [
        "S3 Express kind, 2 of 3 zones",
        "store's PUT p50",
        "p99",
        "produce p50",
        "p99",
        "p99 over the store's",
        "over what it waits",
        "timers late, p99"
      ],
      [
        `${EXPRESS_PRODUCERS} producers, flush every ${EXPRESS_FLUSH_MS} ms`,
        ...[storeP50, storeP99, p50, p99, p99 - storeP99, p99 - EXPRESS_MS.max, lateP99Ms].map(
          (ms) => `${ms.toFixed(1)} ms`
        )
      ]
    ])
    return {
      storeP50Ms: rounded(storeP50, 1),
      storeP99Ms: rounded(storeP99, 1),
      p50Ms: rounded(p50, 1),
      p99Ms: rounded(p99, 1),
      p99OverStoreMs: rounded(p99 - storeP99, 1),
      p99OverWaitMs: rounded(p99 - EXPRESS_MS.max, 1),
      timersLateP99Ms: rounded(lateP99Ms, 1)
    }
  }).pipe(Effect.scoped, Effect.provide(Logger.layer([])), Effect.runPromise)

interface Throughput {
  readonly mebibytesPerSecond: number
  readonly cpuMsPerMebibyte: number
}

const throughput = async (work: () => Promise<number>): Promise<Throughput> => {
  const startedAtMs = performance.now()
  const before = process.cpuUsage()
  const mebibytes = (await work()) / MiB
  const { user, system } = process.cpuUsage(before)
  const seconds = (performance.now() - startedAtMs) / 1_000
  return { mebibytesPerSecond: mebibytes / seconds, cpuMsPerMebibyte: (user + system) / 1_000 / mebibytes }
}

/** Uploads segment-sized objects with the SDK alone, at the agent's concurrency. Returns the bytes written. */
const sdkPuts = async (client: S3Client, bucket: string, round: number, objects: number): Promise<number> => {
  const body = randomBatch(SEGMENT_BYTES / KiB).subarray(0, SEGMENT_BYTES)
  let next = 0
  const one = async (): Promise<void> => {
    while (next < objects) {
      const key = `sdk/${round}/${next++}`
      await client.send(new PutObjectCommand({ Bucket: bucket, Key: key, Body: body }))
    }
  }
  await Promise.all(Array.from({ length: SEGMENTS_IN_FLIGHT }, one))
  return objects * body.length
}

export const serverThroughput = async ({ quick, dir }: BenchmarkOptions): Promise<Figures> => {
  const missing = await s3ProxyMissing()
  if (missing !== undefined) {
    console.log(`  the S3 server is left out: ${missing}`)
    return {}
  }
  const folder = join(dir, "s3proxy")
  mkdirSync(folder, { recursive: true })
  const server = await startS3Proxy({ dir: folder })
  const bucket = "bench"
  const client = new S3Client({ endpoint: server.endpoint, region: REGION, forcePathStyle: true, credentials: server })
  try {
    await client.send(new CreateBucketCommand({ Bucket: bucket }))
    return await compare(client, bucket, server, quick)
  } finally {
    client.destroy()
    await server.stop()
  }
}

const compare = (
  client: S3Client,
  bucket: string,
  server: { readonly endpoint: string; readonly accessKeyId: string; readonly secretAccessKey: string },
  quick: boolean
): Promise<Figures> =>
  Effect.gen(function* () {
    const place = { kind: "s3" as const, bucket, prefix: "agent/", pathStyle: true, region: REGION }
    const location = { ...place, endpoint: server.endpoint }
    const store = yield* s3.make({ name: "one", location, credentials: server })
    const agent = yield* agentOver([{ name: "one", region: REGION, zone: ZONES[0], store }], 1, {
      "flush.interval.ms": 250,
      "segment.bytes": SEGMENT_BYTES,
      "segments.in.flight": SEGMENTS_IN_FLIGHT
    })
    const objects = quick ? 8 : 64
    const requests = (objects * SEGMENT_BYTES) / MiB
    const load = { producers: PRODUCERS, records: 1_000, requests }
    const byAgent = async (): Promise<number> => (await produce(agent, load)).bytes
    const rounds: Array<{ readonly sdk: Throughput; readonly agent: Throughput }> = []
    // Each side runs once unmeasured, to open its connections and to warm up the server's JIT compiler.
    yield* Effect.promise(() => sdkPuts(client, bucket, 0, SEGMENTS_IN_FLIGHT))
    yield* Effect.promise(byAgent)
    for (let round = 1; round <= (quick ? 1 : 7); round++) {
      const sdk = yield* Effect.promise(() => throughput(() => sdkPuts(client, bucket, round, objects)))
      rounds.push({ sdk, agent: yield* Effect.promise(() => throughput(byAgent)) })
    }
    const median = (of: (round: (typeof rounds)[number]) => number): number => quantile(rounds.map(of), 0.5)
    const [sdkMiB, agentMiB] = [
      median(({ sdk }) => sdk.mebibytesPerSecond),
      median((round) => round.agent.mebibytesPerSecond)
    ]
    // Both rates vary with other load on the machine, so the report has the medians and the range over all rounds.
    const share = agentMiB / sdkMiB
    const shares = rounds.map((round) => round.agent.mebibytesPerSecond / round.sdk.mebibytesPerSecond)
    const [shareMin, shareMax] = [Math.min(...shares), Math.max(...shares)]
    const [sdkCpu, agentCpu] = [
      median(({ sdk }) => sdk.cpuMsPerMebibyte),
      median((round) => round.agent.cpuMsPerMebibyte)
    ]
    printTable([
      [
        `S3Proxy, ${objects} x ${SEGMENT_BYTES / MiB} MiB, ${SEGMENTS_IN_FLIGHT} at a time`,
        "MiB/s",
        "of the SDK's",
        "in single rounds",
        "CPU ms per MiB"
      ],
      ["the SDK's own PUTs", sdkMiB.toFixed(0), "", "", sdkCpu.toFixed(1)],
      [
        "one agent, its clients included",
        agentMiB.toFixed(0),
        `${percent(share)} %`,
        `${percent(shareMin)}-${percent(shareMax)} %`,
        agentCpu.toFixed(1)
      ]
    ])
    return {
      sdkMebibytesPerSecond: rounded(sdkMiB, 0),
      agentMebibytesPerSecond: rounded(agentMiB, 0),
      share: rounded(share),
      shareMin: rounded(shareMin),
      shareMax: rounded(shareMax),
      sdkCpuMsPerMebibyte: rounded(sdkCpu, 1),
      agentCpuMsPerMebibyte: rounded(agentCpu, 1)
    }
  }).pipe(Effect.scoped, Effect.provide(Logger.layer([])), Effect.runPromise)

const percent = (share: number): string => (share * 100).toFixed(0)
