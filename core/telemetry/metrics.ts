/**
 * Defines all metrics, in three tables: counters, observed values and histograms.
 *
 * Counters on hot paths are plain numbers (`counters.produceRecords += n`) that are read during a scrape, so the SDK is
 * never on the path of a record. Callbacks read the observed values during a scrape. Histograms are recorded once per
 * request, flush or statement, never per record.
 *
 * A name ends with its unit, or its unit is in braces. Otherwise Prometheus renames the metric when it arrives over OTLP.
 * Prometheus adds `_total` to counters. docs/reference/metrics.md lists all metrics, and a test
 * compares it with these tables.
 *
 * This file must not import the SDK or an exporter. The agent provides the MeterProvider.
 */
import { type Attributes, type MeterProvider, type Observable, type ObservableCallback } from "@opentelemetry/api"
import { Context, Effect, Layer, Record, type Scope } from "effect"
import { escapeControls, truncate } from "#core/model/text/user-text.ts"
import { BUCKET_METRICS } from "./metrics/buckets.ts"
import { CLIENT_METRICS } from "./metrics/clients.ts"
import {
  counter,
  gauge,
  histogram,
  type HistogramSpec,
  type MetricSpec,
  type Observation,
  type ObservedSpec,
  Series,
  shownAs,
  spec,
  named
} from "./metrics/metric-spec.ts"
import { STORAGE_METRICS } from "./metrics/storage.ts"
import { PEER_METRICS } from "./metrics/peers.ts"
import { PROCESS_METRICS } from "./metrics/process.ts"
import { MIRROR_METRICS } from "./metrics/mirrors.ts"
import { COPY_LAG, COPY_METRICS } from "./metrics/copies.ts"
import { TOPIC_METRICS } from "./metrics/topics.ts"
import { TRANSACTION_COUNTERS, TRANSACTION_METRICS } from "./metrics/transactions.ts"

/** The monotonic counters. Each one is a field of `Counters`. */
export const COUNTERS = {
  connectionsAccepted: spec("meridian_connections_accepted", "{connection}", "Kafka connections accepted."),
  connectionsRefused: spec(
    "meridian_connections_refused",
    "{connection}",
    "Kafka connections that were closed at once because too many were open."
  ),
  connectionsFailed: spec(
    "meridian_connections_failed",
    "{connection}",
    "Connections that the agent closed because of a malformed or oversized frame, or because the client did not read its responses."
  ),
  requests: spec("meridian_requests", "{request}", "Kafka requests that the agent has responded to."),
  requestBytes: spec("meridian_request_bytes", "By", "Bytes of Kafka requests read."),
  responseBytes: spec("meridian_response_bytes", "By", "Bytes of Kafka responses written to sockets."),
  requestsUnsupported: spec(
    "meridian_requests_unsupported",
    "{request}",
    "Requests for an unsupported API or API version."
  ),
  requestsMalformed: spec("meridian_requests_malformed", "{request}", "Requests that could not be decoded."),
  requestsThrottled: spec(
    "meridian_requests_throttled",
    "{request}",
    "Requests that were throttled because the client had exceeded a quota."
  ),
  requestsDefective: spec(
    "meridian_requests_defective",
    "{request}",
    "Requests that failed because of an internal error in the agent."
  ),
  produceBatches: spec("meridian_produce_batches", "{batch}", "Record batches acknowledged to producers."),
  produceRecords: spec("meridian_produce_records", "{record}", "Records acknowledged to producers."),
  produceBytes: spec("meridian_produce_bytes", "By", "Bytes of record batches acknowledged to producers."),
  produceDuplicates: spec(
    "meridian_produce_duplicates",
    "{batch}",
    "Batches that an idempotent producer resent and that were recognized as duplicates."
  ),
  produceRejected: spec("meridian_produce_rejected", "{batch}", "Batches that were rejected with an error."),
  producersSpread: spec(
    "meridian_producers_spread",
    "{batch}",
    "Batches that were rejected so that their producer finds further broker ids (producer.broker.ids). Producers retry them."
  ),
  ...TRANSACTION_COUNTERS,
  fetchBytes: spec("meridian_fetch_bytes", "By", "Bytes of record batches sent to consumers."),
  fetchEmpty: spec("meridian_fetch_empty", "{request}", "Fetch requests that waited and returned no records."),
  segmentsWritten: spec("meridian_segments_written", "{segment}", "Segments that reached their quorum."),
  asyncSegments: spec(
    "meridian_async_segments_written",
    "{segment}",
    "The written segments that belong to async topics."
  ),
  asyncBytes: spec("meridian_async_segment_bytes", "By", "Bytes of the written segments of async topics."),
  localSegments: spec(
    "meridian_local_segments_written",
    "{segment}",
    "The written segments that belong to local topics."
  ),
  localBytes: spec("meridian_local_segment_bytes", "By", "Bytes of the written segments of local topics."),
  segmentsFailed: spec("meridian_segments_failed", "{segment}", "Segments that did not reach their quorum in time."),
  segmentsRefused: spec(
    "meridian_segments_refused",
    "{segment}",
    "Segments that the sequencer rejected because their creation time was too old or in the future."
  ),
  inlineBytes: spec("meridian_inline_bytes", "By", "Bytes of batches that this agent committed inline."),
  inlineFallbackBytes: spec(
    "meridian_inline_fallback_bytes",
    "By",
    "Bytes of batches of topics with `meridian.inline=true` that this agent sent to segments instead."
  ),
  inlineExcessBytes: spec(
    "meridian_inline_excess_bytes",
    "By",
    "Bytes of batches that this agent sent to segments because their producer exceeded its share of the inline budget, or because the sequencer declined them."
  ),
  segmentsClosedEarly: spec(
    "meridian_segments_closed_early",
    "{segment}",
    "Segments that were closed early for a blocked producer (`flush.early.percent`)."
  ),
  runRateWaits: spec("meridian_run_rate_waits", "{segment}", "Segments that `flush.runs.per.second` delayed."),
  putBudgetWaits: spec(
    "meridian_put_budget_waits",
    "{segment}",
    "Segments that the limit `put.budget.per.second` delayed beyond the flush interval."
  ),
  socketsPaused: spec(
    "meridian_sockets_paused",
    "{pause}",
    "Times that the agent stopped reading from a client's socket, because the connection had too many requests in flight or the request memory was used up."
  )
} as const satisfies Record<string, MetricSpec>

/** The metrics that callbacks read (`Metrics.observe`), by their exported names. */
export const OBSERVED = named({
  ...TRANSACTION_METRICS,
  ...TOPIC_METRICS,
  meridian_api_requests: counter(
    "{request}",
    "Completed Kafka requests, by API and by the first error in the response, or `NONE`.",
    "api",
    "error"
  ),
  meridian_api_errors: counter(
    "{error}",
    "Error codes in Kafka responses. Each failed partition or other item counts once.",
    "api",
    "error"
  ),
  meridian_connections_open: gauge("{connection}", "Open Kafka connections."),
  meridian_request_bytes_in_flight: gauge("By", "Bytes of requests that have been read but have no response yet."),
  meridian_fetch_bytes_in_flight: gauge("By", "Bytes of fetch responses that have not been sent yet."),
  meridian_segments_in_flight: gauge(
    "{segment}",
    "Segments being written to their buckets or waiting for their commit."
  ),
  ...BUCKET_METRICS,

  meridian_cost_dollars: counter(
    "{USD}",
    "The cost of this agent's object store requests at list prices, excluding storage, by kind: `put`, `get`, `list`, `transfer`. The kind `inline` has no bucket, and estimates the transfer of inline writes between regions.",
    "bucket",
    "kind"
  ),
  meridian_cost_dollars_per_hour: gauge(
    "{USD}/h",
    "The hourly cost of this agent's object store requests and inline writes, at the rate of the last minute.",
    "bucket",
    "kind"
  ),
  ...COPY_METRICS,
  ...CLIENT_METRICS,
  ...STORAGE_METRICS,
  ...MIRROR_METRICS,
  meridian_late_copy_bytes: gauge(
    "By",
    "Memory held by bucket writes that are still running after their segment reached its quorum."
  ),
  meridian_remote_reads: counter("{read}", "Reads served by a bucket in another region."),
  meridian_hedged_reads: counter("{read}", "Slow reads that were also sent to a second bucket."),
  meridian_hedges_won: counter("{read}", "Hedged reads for which the second bucket responded first."),
  meridian_cache_hits: counter("{read}", "Reads served from the block cache."),
  meridian_cache_misses: counter("{read}", "Reads that had to load a block."),
  meridian_cache_bytes: gauge("By", "Memory used by the block cache."),
  meridian_blocks_read: counter(
    "{block}",
    "Reads of a block, or of some of its runs, after a cache miss, by source: `agent` (the block's owner in this region), `bucket` (in this region), `remote_bucket`.",
    "from"
  ),
  meridian_block_bytes_read: counter(
    "By",
    "Bytes of blocks and runs loaded after a cache miss, by source: `agent`, `agent_other_zone`, `bucket`, `remote_bucket`.",
    "from"
  ),
  meridian_blocks_not_given: counter(
    "{block}",
    "Requests to a block's owner that returned no valid runs, so that a bucket was read instead, by reason: `failed` (timeout or error), `corrupt`.",
    "reason"
  ),
  meridian_blocks_served: counter(
    "{block}",
    "Requests from other agents for a block or for some of its runs that were served, by source: `cache`, `bucket`.",
    "from"
  ),
  meridian_block_bytes_served: counter("By", "Bytes of runs and blocks sent to other agents."),
  meridian_peer_block_bytes_in_flight: gauge(
    "By",
    "Bytes of runs and blocks requested by other agents that are being loaded or have not been sent yet."
  ),
  meridian_cross_region_bytes: counter(
    "By",
    "Bytes of segments written to and read from buckets in other regions, including relayed PUTs and writes that finish after the quorum.",
    "operation"
  ),
  meridian_index_page_hits: counter("{read}", "Reads of old offsets whose index page was in the cache."),
  meridian_index_page_reads: counter("{read}", "Index pages requested from the database."),
  meridian_index_page_reads_failed: counter(
    "{read}",
    "Index pages that could not be read because they were damaged or missing, or because the database did not respond."
  ),
  meridian_index_page_cache_bytes: gauge("By", "Memory used by the index page cache."),
  meridian_corrupt_reads: counter(
    "{read}",
    "Runs (the batches of one partition in one segment) that failed validation when they were first read from a cached block. The agent reads them again and never serves the corrupt data."
  ),
  meridian_log_seq: gauge(
    "{entry}",
    "Sequence number of the last commit log entry that this agent has applied.",
    "shard"
  ),
  meridian_clock_ahead: gauge(
    "{second}",
    "How many seconds this machine's clock is ahead of the database's clock, or a negative value if it is behind. The commit log uses the database's clock."
  ),
  meridian_sequencer_acting: gauge(
    "{boolean}",
    "1 while this agent considers itself the sequencer of the shard. A sequencer that was cut off from the network reports 1 until it learns that it was replaced.",
    "shard"
  ),
  meridian_sequencer_epoch: gauge(
    "{epoch}",
    "The latest epoch of the commit log that this agent has applied. It increases with each change of sequencer.",
    "shard"
  ),
  meridian_sequencer_waiting: gauge(
    "{command}",
    "Commands from all agents that are queued at this sequencer to be appended.",
    "shard"
  ),
  meridian_index_resident_runs: gauge(
    "{run}",
    "Runs whose locations are in memory and not yet in index pages. While the index flusher keeps up, the value stays below two thirds of `meridian_index_resident_runs_max`.",
    "shard"
  ),
  meridian_index_resident_runs_max: gauge(
    "{run}",
    "The number of runs in memory above which the sequencer holds back producers. It follows the memory of the smallest agent.",
    "shard"
  ),
  meridian_commands_unsettled: gauge(
    "{command}",
    "Commands from this agent that are waiting for the sequencer's response.",
    "shard"
  ),
  meridian_metadata_calls: counter(
    "{call}",
    "Calls to the metadata database. The outcome `taken` means that another agent had already appended a commit log entry with the same sequence number.",
    "operation",
    "outcome"
  ),
  meridian_metadata_write_overdue_seconds: gauge(
    "s",
    "How long the agent has been trying to renew its membership. A renewal is a commit, so this rises even in an idle cluster if the database completes no write."
  ),
  meridian_metadata_synchronous_standby: gauge(
    "{boolean}",
    "1 if PostgreSQL's commits wait for a synchronous standby in another region, 0 if they do not or if that is unknown. It is reported only where `metadata.standby.required` applies."
  ),
  meridian_metadata_survives_region_failure: gauge(
    "{boolean}",
    "1 if CockroachDB reports the survival goal REGION FAILURE, 0 if the goal is different or unknown. It is reported only where `metadata.standby.required` applies."
  ),
  ...PEER_METRICS,
  meridian_topics: gauge("{topic}", "Topics that exist."),
  meridian_partitions: gauge("{partition}", "Partitions that exist."),
  meridian_agents_alive: gauge("{agent}", "Live agents that serve the clients of this agent's region."),
  meridian_members: gauge(
    "{agent}",
    "Live production agents with any roles, by their region. Every agent reports the whole cluster.",
    "member_region"
  ),
  meridian_agent_group_info: gauge(
    "{boolean}",
    "1 on an agent of an agent group. Production agents do not report it.",
    "agent_group",
    "read_only"
  ),
  meridian_role_missing: gauge(
    "{boolean}",
    "1 while no agent has a role that this agent's region or the cluster needs, so that other agents do the work.",
    "role"
  ),
  meridian_ready: gauge("{boolean}", "1 while /ready responds with status 200."),
  meridian_region_drained: gauge("{boolean}", "1 while this agent's region is drained or evacuated."),
  meridian_limit_usage_ratio: gauge(
    "1",
    "The used part of a limit, where 1 is the whole limit. The sizing guide lists the limits. Only the sequencer reports the limits of the cluster, and a limit whose usage is unknown has no series.",
    "limit"
  ),
  ...PROCESS_METRICS
})

const LATENCY_MS = [1, 2, 5, 10, 20, 35, 50, 75, 100, 150, 250, 500, 1_000, 2_500, 5_000, 10_000] as const
const SEGMENT_BYTES = [1_024, 8_192, 65_536, 262_144, 1_048_576, 2_097_152, 4_194_304, 8_388_608, 33_554_432] as const

export const HISTOGRAMS = {
  apiLatencySeconds: histogram(
    "meridian_api_latency_seconds",
    "s",
    "Time from starting a Kafka request until its response is ready, including a fetch's wait for records and a join's wait for the group.",
    [0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 10, 60],
    "api",
    "error"
  ),
  produceLatencyMs: histogram(
    "meridian_produce_latency_ms",
    "ms",
    "Time from reading a produce request to responding.",
    LATENCY_MS
  ),
  fetchLatencyMs: histogram(
    "meridian_fetch_latency_ms",
    "ms",
    "Time from reading a fetch request to responding, excluding the wait for new records.",
    LATENCY_MS
  ),
  flushMs: histogram(
    "meridian_flush_ms",
    "ms",
    "Time from closing a segment until its commit is confirmed. It covers the quorum write and the commit.",
    LATENCY_MS
  ),
  quorumWriteMs: histogram(
    "meridian_quorum_write_ms",
    "ms",
    "Time until a quorum of buckets has acknowledged a segment. The wait for a relayed PUT is part of `meridian_commit_ms` instead.",
    LATENCY_MS
  ),
  copyLagMs: COPY_LAG,
  commitMs: histogram(
    "meridian_commit_ms",
    "ms",
    "Time from submitting a command to the commit log until its result arrives.",
    LATENCY_MS
  ),
  segmentBytes: histogram("meridian_segment_bytes", "By", "Size of segments written.", SEGMENT_BYTES)
} as const satisfies Record<string, HistogramSpec>

export type Counters = { -readonly [Name in keyof typeof COUNTERS]: number }
type RecordValue = (value: number, attributes?: Attributes) => void
export type Histograms = { readonly [Name in keyof typeof HISTOGRAMS]: RecordValue }
export type ObservedName = keyof typeof OBSERVED

export const makeCounters = (): Counters =>
  Object.fromEntries(Object.keys(COUNTERS).map((name) => [name, 0])) as Counters

export class Metrics extends Context.Service<
  Metrics,
  {
    /** Plain numbers that callers increment directly. */
    readonly counters: Counters
    /** Records a histogram value, for example `record.flushMs(12)`. */
    readonly record: Histograms
    /**
     * Registers a callback that reads the metric, until the scope closes. The callback must be quick and must not
     * throw.
     */
    readonly observe: (name: ObservedName, read: () => Iterable<Observation>) => Effect.Effect<void, never, Scope.Scope>
  }
>()("meridian/core/telemetry/Metrics") {
  /** Metrics of topics and mirrors are published through `series`, all others through the provider. */
  static readonly layer = (provider: MeterProvider, series: Series = new Series()): Layer.Layer<Metrics> =>
    Layer.sync(Metrics, () => publish(provider, series))
}

/** A number is one observation without labels, and a boolean is 1 or 0. */
type Reading = number | boolean | Iterable<Observation>

/** Calls `Metrics.observe` for each metric of the table. */
export const observeAll = Effect.fnUntraced(function* (readers: { readonly [Name in ObservedName]?: () => Reading }) {
  const { observe } = yield* Metrics
  for (const [name, read] of Object.entries(readers)) {
    yield* observe(name as ObservedName, () => {
      const reading = read()
      return typeof reading === "object" ? reading : [{ value: Number(reading) }]
    })
  }
})

const isSeries = (name: string): boolean => name in TOPIC_METRICS || name in MIRROR_METRICS

/** Escapes and truncates label values. A label may be a name that a client chose, and the exporter repeats it in every series. */
const withSafeLabels = (observation: Observation): Observation => {
  let { attributes } = observation
  for (const [label, value] of Object.entries(attributes ?? {})) {
    const safe = typeof value === "string" ? truncate(escapeControls(truncate(value))) : value
    if (safe !== value) attributes = { ...attributes, [label]: safe }
  }
  return attributes === undefined ? observation : { value: observation.value, attributes }
}

const publish = (provider: MeterProvider, series: Series): Metrics["Service"] => {
  const meter = provider.getMeter("meridian")
  const counters = makeCounters()
  for (const [field, { name, unit, doc: description }] of Record.toEntries(COUNTERS)) {
    meter.createObservableCounter(name, { unit, description }).addCallback((result) => result.observe(counters[field]))
  }
  const instrumentOf = ({ kind, name, unit, doc: description }: ObservedSpec): Observable =>
    kind === "counter"
      ? meter.createObservableCounter(name, { unit, description })
      : meter.createObservableGauge(name, { unit, description })
  const instruments = new Map<ObservedSpec, Observable>()
  return Metrics.of({
    counters,
    record: Record.map(HISTOGRAMS, (spec): RecordValue => {
      const handles = shownAs(spec).map(({ name, unit, doc: description, boundaries, perValue }) => {
        const advice = { explicitBucketBoundaries: [...boundaries] }
        return { handle: meter.createHistogram(name, { unit, description, advice }), perValue }
      })
      return (value, attributes) => {
        for (const { handle, perValue } of handles) handle.record(value * perValue, attributes)
      }
    }),
    observe: (name, readWhole) => {
      const read = (): ReadonlyArray<Observation> => Array.from(readWhole(), withSafeLabels)
      const start = (): (() => void) =>
        isSeries(name)
          ? series.observe(OBSERVED[name], read)
          : observeWith(instruments.getOrInsertComputed(OBSERVED[name], instrumentOf), read)
      return Effect.asVoid(Effect.acquireRelease(Effect.sync(start), (stop) => Effect.sync(stop)))
    }
  })
}

/** Makes the instrument call `read` at each collection. Returns a function that stops this. */
const observeWith = (instrument: Observable, read: () => ReadonlyArray<Observation>): (() => void) => {
  const callback: ObservableCallback = (result) => {
    for (const { value, attributes } of read()) result.observe(value, attributes)
  }
  instrument.addCallback(callback)
  return () => instrument.removeCallback(callback)
}
