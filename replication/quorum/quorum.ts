/**
 * The segment store on top of a quorum of buckets. It provides `SegmentStore` to the agent, and `QuorumStatus` to
 * readiness checks and metrics. This file only wires up the writer, the reader and the reporting of missing copies. All
 * background work stops when the layer's scope closes.
 */
import { Clock, Context, Effect, Layer, type Scope } from "effect"
import { type Settings, defaultSettings } from "#core/config/settings.ts"
import { assert } from "#core/model/assert.ts"
import { limits } from "#core/model/limits.ts"
import { type MetadataStore } from "#core/ports/metadata-store.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { SegmentStore } from "#core/ports/segment-store.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { Tracing } from "#core/telemetry/tracing.ts"
import { mayTry } from "#regions/health.ts"
import { type BucketSets } from "#regions/topology/topology.ts"
import { type ProbeResult, type PutOutcome, noteProbe, tryPut } from "./put-health.ts"
import { type BucketSet, BucketState, liveBucketSets, QuorumCounters } from "./bucket-state.ts"
import { makeMissingCopies } from "./missing-copies.ts"
import { makeReader } from "./segment-reader.ts"
import { makeWriter } from "./segment-writer.ts"
import { trackLimit } from "#core/telemetry/limit-usage.ts"

interface QuorumOptions {
  /** All buckets of the topology, already opened. */
  readonly buckets: ReadonlyArray<Bucket>
  readonly bucketSets: BucketSets
  readonly region: string
  readonly zone: string
  /** The other regions, nearest first, for reads. The default is the order of the topology. */
  readonly readPreference?: ReadonlyArray<string>
  readonly settings?: Pick<
    Settings,
    "putTimeoutMs" | "getTimeoutMs" | "readHedgeDelayMs" | "segmentsInFlight" | "lateCopyBytes"
  >
}

export type BucketStatus = Readonly<ReturnType<typeof statusOf>>

export class QuorumStatus extends Context.Service<
  QuorumStatus,
  {
    /** Live counters, which callers must not change. */
    readonly counters: QuorumCounters
    readonly buckets: () => ReadonlyArray<BucketStatus>
    /** Returns the set's buckets that a segment can be written to. It omits stalled buckets, but not suspended ones. */
    readonly usableBucketsOf: (bucketSet: string) => ReadonlyArray<string>
    /** Returns whether the usable buckets that are healthy span enough failure domains. It is false for an unknown set. */
    readonly isWritable: (bucketSet: string) => boolean
    /** Returns whether a background PUT may go to the bucket, because it is healthy or is due for another attempt. */
    readonly mayPut: (bucket: string) => boolean
    /**
     * Returns whether a background GET may go to the bucket. Only a GET ends a suspension of reads, so a suspended bucket
     * qualifies if it passes its probes and is due for another attempt.
     */
    readonly mayGet: (bucket: string) => boolean
    /**
     * Must be called immediately before a background PUT. Returns undefined if the PUT must not be sent now, and
     * otherwise a callback for its outcome. The outcome affects the bucket's health only if the bucket is suspended. An
     * idle agent can therefore learn that the bucket has recovered, but background PUTs cannot suspend a healthy
     * bucket.
     */
    readonly tryPut: (bucket: string) => ((outcome: PutOutcome) => void) | undefined
    /**
     * Records the outcome of a probe, a small read that shows whether the bucket is available even when there is no
     * traffic.
     */
    readonly probed: (bucket: string, result: ProbeResult) => void
  }
>()("meridian/replication/quorum/QuorumStatus") {}

export const layer = (options: QuorumOptions): Layer.Layer<SegmentStore | QuorumStatus, never, MetadataStore> =>
  Layer.effectContext(make(options))

export const make = Effect.fnUntraced(function* (
  options: QuorumOptions
): Effect.fn.Return<Context.Context<SegmentStore | QuorumStatus>, never, MetadataStore | Scope.Scope> {
  const scope = yield* Effect.scope
  const clock = yield* Clock.Clock
  const { putTimeoutMs, getTimeoutMs, readHedgeDelayMs, segmentsInFlight, lateCopyBytes } =
    options.settings ?? defaultSettings
  const states = new Map(options.buckets.map((bucket) => [bucket.name, new BucketState(bucket, readHedgeDelayMs)]))
  assert(states.size === options.buckets.length, "buckets have distinct names")
  const sets = liveBucketSets(options.bucketSets, states)
  const counters = new QuorumCounters(states)
  const reportMissing = yield* makeMissingCopies(counters)
  const putsPerBucket = Math.max(limits.putsInFlightPerBucket, 2 * segmentsInFlight)
  const { region, zone, readPreference = [...new Set(options.buckets.map((bucket) => bucket.region))] } = options
  const shared = { sets, counters, reportMissing, region, scope }
  const writer = makeWriter({ ...shared, putTimeoutMs, putsPerBucket, lateCopyBytes })
  yield* trackLimit("late_copies", () => counters.lateBytes / lateCopyBytes)
  yield* trackLimit("bucket_puts", () => Math.max(0, ...Array.from(sets.used(), quorumPutsOf)) / putsPerBucket)
  const read = makeReader({ ...shared, states, zone, readPreference, getTimeoutMs, hedgeDelayMs: readHedgeDelayMs })
  const isStalled = (state: BucketState): boolean => writer.isStalled(state, monotonicMsOf(clock))
  const usableMembersOf = (bucketSet: string) =>
    sets.get(bucketSet)?.members.filter(({ state }) => !isStalled(state)) ?? []
  const status = QuorumStatus.of({
    counters,
    buckets: () => Array.from(states.values(), (state) => statusOf(state, isStalled(state))),
    usableBucketsOf: (bucketSet) => usableMembersOf(bucketSet).map(({ state }) => state.bucket.name),
    isWritable: (bucketSet) => {
      const healthy = usableMembersOf(bucketSet).filter(({ state }) => state.putHealth.status === "healthy")
      return new Set(healthy.map(({ domain }) => domain)).size >= (sets.get(bucketSet)?.declared.writes ?? Infinity)
    },
    mayPut: (bucket) => {
      const state = states.get(bucket)
      return state !== undefined && mayTry(state.putHealth, monotonicMsOf(clock))
    },
    mayGet: (bucket) => {
      const state = states.get(bucket)
      if (state === undefined || !mayTry(state.getHealth, monotonicMsOf(clock))) return false
      return state.getHealth.status === "healthy" || state.probeFailures === 0
    },
    tryPut: (bucket) => {
      const state = states.get(bucket)
      return state === undefined ? undefined : tryPut(state, () => monotonicMsOf(clock))
    },
    probed: (bucket, result) => {
      const state = states.get(bucket)
      if (state !== undefined) noteProbe(state, result, monotonicMsOf(clock))
    }
  })
  const store = traced({ write: writer.write, read }, yield* Tracing)
  return Context.make(SegmentStore, store).pipe(Context.add(QuorumStatus, status))
})

/** See `BucketState` for the other fields. */
const statusOf = (state: BucketState, isStalled: boolean) => ({
  name: state.bucket.name,
  region: state.bucket.region,
  zone: state.bucket.zone,
  writes: state.putHealth.status,
  reads: state.getHealth.status,
  putMs: state.putMs,
  unfinishedPuts: state.unfinishedPuts,
  /** Whether hung PUTs fill a limit on their number or bytes. Writes then skip the bucket, even if it is not suspended. */
  isStalled,
  lateBytes: state.lateBytes,
  suspendedSinceMs: state.suspendedSinceMs,
  /** The bucket's last failure, even if it is healthy again. */
  failure: state.failure,
  copiesMissed: state.copiesMissed
})

const traced = ({ write, read }: SegmentStore["Service"], { span }: Tracing): SegmentStore["Service"] => ({
  write: (address, chunks, options) => span({ name: "write quorum", isRoot: true }, write(address, chunks, options)),
  read: (address, range, isValid) => {
    const attributes = () => ({ "meridian.segment": address.segmentId, "meridian.bytes": range.length })
    return span({ name: "read segment", isRoot: true, attributes }, read(address, range, isValid))
  }
})

/** Returns the unfinished PUTs of the busiest bucket that a write needs. A write skips the others when they are full. */
const quorumPutsOf = ({ members, declared }: BucketSet): number =>
  members.map(({ state }) => state.unfinishedPuts).sort((left, right) => left - right)[declared.writes - 1] ?? 0
