/**
 * The OpenTelemetry SDK of one agent: a MeterProvider with the Prometheus exporter, the metrics of the process, and
 * the export of metrics and traces over OTLP. The Prometheus exporter opens no port, because http-server.ts serves /metrics.
 *
 * Only bin imports the SDK. All other code uses core/telemetry/metrics.ts. The standard variables
 * OTEL_RESOURCE_ATTRIBUTES and OTEL_SERVICE_NAME can add resource attributes.
 */
import { monitorEventLoopDelay, performance } from "node:perf_hooks"
import { getHeapStatistics } from "node:v8"
import { type RequestListener } from "node:http"
import { PrometheusExporter } from "@opentelemetry/exporter-prometheus"
import {
  defaultResource,
  detectResources,
  emptyResource,
  envDetector,
  type Resource,
  resourceFromAttributes
} from "@opentelemetry/resources"
import {
  AggregationTemporality,
  DataPointType,
  MeterProvider,
  type MetricData,
  type MetricProducer,
  type MetricReader
} from "@opentelemetry/sdk-metrics"
import { Effect, type Scope } from "effect"
import { type HrTime, ValueType } from "@opentelemetry/api"
import { type Metrics, observeAll } from "#core/telemetry/metrics.ts"
import { Series, type SeriesRead, byLabel } from "#core/telemetry/metrics/metric-spec.ts"
import { trackLimit } from "#core/telemetry/limit-usage.ts"
import { noTracing, type Tracing } from "#core/telemetry/tracing.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { watchExports } from "./otlp/export-watch.ts"
import { otlpSettingsOf } from "./otlp/settings.ts"

export interface AgentIdentity {
  readonly agent: string
  readonly region: string
  readonly zone: string
  readonly version: string
}

export interface Telemetry {
  readonly provider: MeterProvider
  /** The metrics whose series can appear and disappear. They are collected together with the provider's instruments. */
  readonly series: Series
  /** Responds with all metrics in Prometheus's text format. */
  readonly serveMetrics: RequestListener
}

/** Returns the OpenTelemetry resource that describes this agent in both metrics and traces. */
export const resourceOf = ({ agent, region, zone, version }: AgentIdentity): Resource => {
  const service = { "service.name": "meridian", "service.version": version, "service.instance.id": agent }
  return defaultResource()
    .merge(resourceFromAttributes({ ...service, agent, region, zone }))
    .merge(detectResources({ detectors: [envDetector] }))
}

/** The provider shuts down when the scope closes. */
export const make = Effect.fnUntraced(function* (
  identity: AgentIdentity,
  { makeReader }: Exports
): Effect.fn.Return<Telemetry, never, Scope.Scope> {
  const series = new Series()
  const exporter = new PrometheusExporter({
    preventServerStart: true,
    metricProducers: [producerOf(series)],
    withoutScopeInfo: true,
    // Every metric has these labels, so that dashboards need no join with target_info.
    withResourceConstantLabels: /^(region|zone|agent)$/
  })
  const readers = makeReader === undefined ? [exporter] : [exporter, makeReader(producerOf(series))]
  const provider = yield* Effect.acquireRelease(
    Effect.sync(() => new MeterProvider({ readers, resource: resourceOf(identity) })),
    (opened) => Effect.ignore(Effect.tryPromise(() => opened.shutdown()))
  )
  return { provider, series, serveMetrics: (request, response) => exporter.getMetricsRequestHandler(request, response) }
})

/**
 * The interval at which Node samples the event loop delay. Each recorded value is the whole time between two samples,
 * so it includes this interval.
 */
const DELAY_RESOLUTION_MS = 20

const lateMs = (betweenSamplesNs: number): number => Math.max(0, betweenSamplesNs / 1e6 - DELAY_RESOLUTION_MS)

/** Reports the usage of the limits that only the process knows. */
export const trackProcessLimits = Effect.fnUntraced(function* (memoryBytes: number) {
  yield* trackLimit("sequencer_thread", makeThreadUsage("running"))
  yield* trackLimit("agent_thread", makeThreadUsage("running"))
  yield* trackLimit("host_cpu", makeThreadUsage("starved"))
  yield* trackLimit("memory", () => process.memoryUsage.rss() / memoryBytes)
  yield* trackLimit("heap", () => {
    const heap = getHeapStatistics()
    return heap.used_heap_size / heap.heap_size_limit
  })
})

/** Registers the metrics of this process: memory, CPU time and event loop delay. */
export const observeProcess: Effect.Effect<void, never, Metrics | Scope.Scope> = Effect.gen(function* () {
  const delay = monitorEventLoopDelay({ resolution: DELAY_RESOLUTION_MS })
  yield* Effect.acquireRelease(
    Effect.sync(() => delay.enable()),
    () => Effect.sync(() => delay.disable())
  )
  // Reading the histogram resets it, so both event loop metrics share one reading per collection.
  let readAtMs = -Infinity
  let last: ReadonlyArray<{ readonly quantile: string; readonly statistic: string; readonly ms: number }> = []
  const read = () => {
    const nowMs = performance.now()
    if (nowMs - readAtMs < DELAY_RESOLUTION_MS) return last
    readAtMs = nowMs
    last = [
      { quantile: "0.5", statistic: "median", ms: lateMs(delay.percentile(50)) },
      { quantile: "0.99", statistic: "p99", ms: lateMs(delay.percentile(99)) },
      { quantile: "1", statistic: "longest", ms: lateMs(delay.max) }
    ]
    delay.reset()
    return last
  }
  yield* observeAll({
    meridian_process_memory_bytes: () => {
      const { rss, heapUsed, external } = process.memoryUsage()
      return byLabel("type", { resident: rss, heap: heapUsed, external })
    },
    meridian_process_cpu_seconds: () => {
      const { user, system } = process.cpuUsage()
      return byLabel("mode", { user: user / 1e6, system: system / 1e6 })
    },
    meridian_event_loop_delay_ms: () => read().map(({ quantile, ms }) => ({ value: ms, attributes: { quantile } })),
    meridian_event_loop_delay_seconds: () =>
      read().map(({ statistic, ms }) => ({ value: ms / 1_000, attributes: { statistic } }))
  })
})

/**
 * Converts metrics whose series can appear and disappear (`Series`) into the form that OpenTelemetry's
 * readers accept.
 */
export const producerOf = (series: Series): MetricProducer => {
  const startedAtMs = Date.now()
  return {
    collect: () => {
      const times = { startTime: timeOf(startedAtMs), endTime: timeOf(Date.now()) }
      const metrics = series.collect().map((read) => metricData(read, times))
      const scopeMetrics = [{ scope: { name: "meridian" }, metrics }]
      return Promise.resolve({ resourceMetrics: { resource: emptyResource(), scopeMetrics }, errors: [] })
    }
  }
}

const timeOf = (ms: number): HrTime => [Math.floor(ms / 1_000), (ms % 1_000) * 1e6]

const metricData = ({ spec, observations }: SeriesRead, times: Record<"startTime" | "endTime", HrTime>): MetricData => {
  const { name, unit, doc, kind } = spec
  const common = {
    descriptor: { name, unit, description: doc, valueType: ValueType.DOUBLE },
    aggregationTemporality: AggregationTemporality.CUMULATIVE,
    dataPoints: observations.map(({ value, attributes = {} }) => ({ ...times, value, attributes }))
  }
  return kind === "counter"
    ? { ...common, dataPointType: DataPointType.SUM, isMonotonic: true }
    : { ...common, dataPointType: DataPointType.GAUGE }
}

/** The export over OTLP. It lasts as long as the process, and so survives the restarts of the agent. */
export interface Exports {
  readonly tracing: Tracing
  /** Returns a reader for the metrics of one run of the agent. */
  readonly makeReader?: (producer: MetricProducer) => MetricReader
}

/**
 * Exports the signals for which the environment names a collector. The code of the others is not even loaded.
 *
 * An invalid `OTEL_…` variable does not stop the agent, because platforms set the same variables for all programs.
 */
export const openExports = Effect.fnUntraced(function* (
  identity: AgentIdentity,
  environment: NodeJS.ProcessEnv = process.env
): Effect.fn.Return<Exports, never, Scope.Scope> {
  const { traces, metrics, ignored, warnings } = otlpSettingsOf(environment)
  if (ignored.length > 0) yield* logEvent("telemetry.variables_ignored", { variables: ignored })
  for (const why of warnings) yield* logEvent("telemetry.value_ignored", { why })
  if (typeof traces === "string") yield* logEvent("tracing.misconfigured", { why: traces })
  if (typeof metrics === "string") yield* logEvent("metrics.misconfigured", { why: metrics })
  if (typeof traces !== "object" && typeof metrics !== "object") return { tracing: noTracing }
  // The SDK would add these headers to a signal's own, and so send one collector's key to another.
  delete environment["OTEL_EXPORTER_OTLP_HEADERS"]
  const watch = yield* watchExports
  let exports: Exports = { tracing: noTracing }
  if (typeof traces === "object") {
    const { exportTraces } = yield* Effect.promise(() => import("./otlp/trace-export.ts"))
    yield* logEvent("tracing.enabled", { collector: new URL(traces.exporter.url).host, ratio: traces.ratio })
    exports = { tracing: yield* exportTraces(traces, resourceOf(identity), watch) }
  }
  if (typeof metrics !== "object") return exports
  const { makeReader } = yield* Effect.promise(() => import("./otlp/metric-export.ts"))
  yield* logEvent("metrics.enabled", { collector: new URL(metrics.exporter.url).host })
  return { ...exports, makeReader: (producer) => makeReader(metrics, producer, watch) }
})

/** The main thread's totals since the process started. */
interface ThreadTimes {
  readonly busyMs: number
  readonly idleMs: number
  readonly cpuMs: number
}

/** A thread that is never idle counts as fully starved if it waits for a CPU for this part of the time. */
const STARVED_SHARE = 0.25

const readThreadTimes = (): ThreadTimes => {
  const { active, idle } = performance.eventLoopUtilization()
  const { user, system } = process.threadCpuUsage()
  return { busyMs: active, idleMs: idle, cpuMs: (user + system) / 1_000 }
}

/**
 * Measures the main thread. A busy event loop either runs or waits for a CPU, and the two need different fixes: less work,
 * or a machine with more CPU.
 *
 * Returns a function that reports the usage since its last call. If the thread is never idle, one of the two is at least 0.8.
 */
export const makeThreadUsage = (kind: "running" | "starved", read = readThreadTimes): (() => number) => {
  let last = read()
  return () => {
    const before = last
    last = read()
    const shareOf = (field: keyof ThreadTimes): number =>
      (last[field] - before[field]) / (last.busyMs + last.idleMs - before.busyMs - before.idleMs)
    const busy = shareOf("busyMs")
    const running = Math.min(busy, shareOf("cpuMs"))
    return kind === "running" ? running : Math.min(busy, (busy - running) / STARVED_SHARE)
  }
}
