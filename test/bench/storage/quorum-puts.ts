/**
 * Compares the latency of a quorum write across emulated regions with its floor, which is the PUT latency of the second
 * fastest bucket.
 *
 * The buckets are in memory. A timer delays each PUT by the round trip to its region (from us-east-1, 65 ms to
 * us-west-2 and 80 ms to eu-west-1), plus a log-normal service time with a p50 of 40 ms and a p99 of 130 ms. The delays
 * of all buckets are drawn in advance for each write, even if a bucket is not used, so the floor is computed for the
 * same writes. In two further cases, the nearest bucket is ten times slower or hangs, and the other two determine the
 * floor.
 */
import { Context, Effect } from "effect"
import * as memoryMetadata from "#backends/metadata/memory.ts"
import * as memory from "#backends/object/memory.ts"
import { defaultSettings } from "#core/config/settings.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { type Bucket, type ObjectStore } from "#core/ports/object-store.ts"
import { SegmentStore } from "#core/ports/segment-store.ts"
import * as Quorum from "#replication/quorum/quorum.ts"
import { type BenchmarkOptions, type Figures, printTable, quantile, rounded } from "../benchmark.ts"

const PLACES = [
  { region: "us-east-1", roundTripMs: 1 },
  { region: "us-west-2", roundTripMs: 65 },
  { region: "eu-west-1", roundTripMs: 80 }
] as const
const STORE_P50_MS = 40
const STORE_P99_MS = 130
/** Standard deviations from the median to the p99. */
const P99_SIGMAS = 2.326
const SEGMENT_BYTES = 256 * 1024
const WRITERS = 4

type Trouble = "none" | "ten times slower" | "hanging"

const lognormalMs = (): number => {
  const sigma = Math.log(STORE_P99_MS / STORE_P50_MS) / P99_SIGMAS
  const normal = Math.sqrt(-2 * Math.log(1 - Math.random())) * Math.cos(2 * Math.PI * Math.random())
  return STORE_P50_MS * Math.exp(sigma * normal)
}

/** Draws the PUT latency of each write at each bucket. A bucket that hangs has a latency of Infinity. */
const drawTimes = (count: number, trouble: Trouble): ReadonlyArray<ReadonlyArray<number>> =>
  Array.from({ length: count }, () =>
    PLACES.map(({ roundTripMs }, index) => {
      const ms = roundTripMs + lognormalMs()
      if (index > 0 || trouble === "none") return ms
      return trouble === "hanging" ? Infinity : ms * 10
    })
  )

const segmentIdOf = (write: number): string => write.toString(16).padStart(32, "0")

const delayed = (inner: ObjectStore, delayMs: (key: string) => number): ObjectStore => ({
  ...inner,
  interruptFrees: true,
  put: (key, chunks) => {
    const ms = delayMs(key)
    return ms === Infinity ? Effect.never : Effect.andThen(Effect.sleep(ms), inner.put(key, chunks))
  }
})

const measure = (count: number, trouble: Trouble) =>
  Effect.gen(function* () {
    const timesMs = drawTimes(count, trouble)
    const writeOf = (key: string): number => parseInt(/[0-9a-f]{32}/.exec(key)![0].slice(-8), 16)
    const buckets = PLACES.map(({ region }, index): Bucket => {
      const store = delayed(memory.make({ bucket: region }), (key) => timesMs[writeOf(key)]![index]!)
      return { name: region, region, zone: region, store }
    })
    const set = {
      name: "quorum",
      buckets: PLACES.map(({ region }) => region),
      writes: 2,
      failureDomain: "region" as const
    }
    const metadata = yield* memoryMetadata.make
    const place = { region: PLACES[0].region, zone: PLACES[0].region }
    const context = yield* Quorum.make({
      buckets,
      bucketSets: new Map([["quorum", set]]),
      ...place,
      settings: defaultSettings
    }).pipe(Effect.provideService(MetadataStore, metadata))
    const store = Context.get(context, SegmentStore)
    const body = [Buffer.alloc(SEGMENT_BYTES, 7)]
    const took: Array<number> = []
    yield* Effect.forEach(
      timesMs,
      (_, write) =>
        Effect.gen(function* () {
          const startedAtMs = performance.now()
          yield* store.write({ segmentId: segmentIdOf(write), createdAtMs: Date.now(), bucketSet: "quorum" }, body)
          took.push(performance.now() - startedAtMs)
        }),
      { concurrency: WRITERS, discard: true }
    )
    const floor = timesMs.map((times) => times.toSorted((left, right) => left - right)[1]!)
    return { took, floor }
  }).pipe(Effect.scoped)

export const quorumPuts = async ({ quick }: BenchmarkOptions): Promise<Figures> => {
  const rows = [["quorum PUT, three regions", "writes", "floor p50", "p50", "over", "floor p99", "p99", "of floor"]]
  const figures: Record<string, Figures> = {}
  for (const trouble of ["none", "ten times slower", "hanging"] as const) {
    const { took, floor } = await Effect.runPromise(measure(quick ? 24 : 400, trouble))
    const [floorP50, p50, floorP99, p99] = [
      quantile(floor, 0.5),
      quantile(took, 0.5),
      quantile(floor, 0.99),
      quantile(took, 0.99)
    ] as const
    figures[trouble.replaceAll(" ", "-")] = {
      floorP50Ms: rounded(floorP50, 1),
      p50Ms: rounded(p50, 1),
      floorP99Ms: rounded(floorP99, 1),
      p99Ms: rounded(p99, 1),
      p99OfFloor: rounded(p99 / floorP99)
    }
    const name = trouble === "none" ? "all well" : `the nearest bucket ${trouble}`
    const overMs = `${(p50 - floorP50).toFixed(1)} ms`
    const cells = [floorP50, p50].map((ms) => `${ms.toFixed(1)} ms`)
    const p99Cells = [floorP99, p99].map((ms) => `${ms.toFixed(1)} ms`)
    rows.push([name, String(took.length), ...cells, overMs, ...p99Cells, `${(p99 / floorP99).toFixed(2)} x`])
  }
  printTable(rows)
  return figures
}
