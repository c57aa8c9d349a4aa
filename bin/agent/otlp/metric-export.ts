/** Sends the metrics that /metrics serves to a collector at intervals, with OpenTelemetry's SDK. */
import { OTLPMetricExporter as JsonExporter } from "@opentelemetry/exporter-metrics-otlp-http"
import { OTLPMetricExporter as ProtobufExporter } from "@opentelemetry/exporter-metrics-otlp-proto"
import {
  AggregationTemporality,
  type MetricProducer,
  type MetricReader,
  PeriodicExportingMetricReader
} from "@opentelemetry/sdk-metrics"
import { type ExportWatch } from "./export-watch.ts"
import { type MetricSettings } from "./settings.ts"

/** The next export has all values again, so it is better to drop an export than to queue it for a slow collector. */
const EXPORTS_IN_FLIGHT_MAX = 2

export const makeReader = (settings: MetricSettings, producer: MetricProducer, watch: ExportWatch): MetricReader => {
  // Without a preference, the exporter would read it from the environment.
  const temporalityPreference = AggregationTemporality.CUMULATIVE
  const options = { ...settings.exporter, temporalityPreference, concurrencyLimit: EXPORTS_IN_FLIGHT_MAX }
  const exporter = settings.protocol === "http/json" ? new JsonExporter(options) : new ProtobufExporter(options)
  watch.logFailures(exporter, "metrics.export_failed", "metrics.export_recovered")
  const reader = new PeriodicExportingMetricReader({ exporter, metricProducers: [producer], ...settings.reader })
  // A restart of the agent must not wait for the last export.
  const shutdown = reader.shutdown.bind(reader)
  reader.shutdown = () => Promise.resolve(watch.awaitAtExit(shutdown()))
  return reader
}
