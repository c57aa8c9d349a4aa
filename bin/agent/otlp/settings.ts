/**
 * Reads the settings for traces and metrics from OpenTelemetry's standard environment variables [pure].
 *
 * As the specification requires, an invalid value causes a warning, and counts as not set. Only an invalid endpoint,
 * protocol or header disables its signal, because no default would reach the collector. Messages never quote a URL or a header.
 */
import { unescape } from "node:querystring"
import type { OTLPTraceExporter } from "@opentelemetry/exporter-trace-otlp-proto"
import { type OrProblem } from "#core/model/problem.ts"
import { programLimits } from "../../limits.ts"

type ExporterOptions = Required<NonNullable<ConstructorParameters<typeof OTLPTraceExporter>[0]>>

interface Destination {
  readonly protocol: "http/protobuf" | "http/json"
  readonly exporter: Pick<ExporterOptions, "url" | "headers" | "compression" | "timeoutMillis">
}

export interface TraceSettings extends Destination {
  readonly batches: Readonly<
    Record<"scheduledDelayMillis" | "exportTimeoutMillis" | "maxQueueSize" | "maxExportBatchSize", number>
  >
  /** The fraction of traces that are recorded. */
  readonly ratio: number
}

export interface MetricSettings extends Destination {
  readonly reader: { readonly exportIntervalMillis: number; readonly exportTimeoutMillis: number }
}

/** A signal's settings are undefined if it is off, and an error message if its destination is invalid. */
interface OtlpSettings {
  readonly traces: OrProblem<TraceSettings | undefined>
  readonly metrics: OrProblem<MetricSettings | undefined>
  /** The standard variables that are set, but that the agent does not support. */
  readonly ignored: ReadonlyArray<string>
  /** The values that are not used as they are, each with its fix. */
  readonly warnings: ReadonlyArray<string>
}

interface Variable {
  readonly name: string
  readonly value: string
  readonly warn: (what: string) => undefined
}

type Read = (name: string) => Variable | undefined

/** The default is low, because every request of a client can start a trace. */
const RATIO_DEFAULT = 0.01
/** The limits of the values. Spans stay in memory for the timeouts and for their export interval. */
const DURATION = { unit: "milliseconds", min: 0, max: 60_000 }
const METRIC_INTERVAL = { unit: "milliseconds", min: 1, max: 86_400_000 }
const SPANS = { unit: "a number of spans", min: 1, max: 1_000_000 }

/** Other variables may have the prefix `OTEL_` too. Kubernetes sets some for a service that is named `otel-collector`. */
const STANDARD =
  /^OTEL_(EXPORTER|TRACES|METRICS?|LOGS?|BSP|BLRP|SPAN|ATTRIBUTE|EVENT|LINK|PROPAGATORS|CONFIG|EXPERIMENTAL)(_|$)/
/** The SDK itself reads the files for TLS. */
const SUPPORTED = [
  /^OTEL_EXPORTER_OTLP_(TRACES_|METRICS_)?(ENDPOINT|PROTOCOL|HEADERS|COMPRESSION|TIMEOUT|CERTIFICATE|CLIENT_KEY|CLIENT_CERTIFICATE)$/,
  /^OTEL_(TRACES_(EXPORTER|SAMPLER|SAMPLER_ARG)|BSP_(SCHEDULE_DELAY|EXPORT_TIMEOUT|MAX_QUEUE_SIZE|MAX_EXPORT_BATCH_SIZE))$/,
  /^OTEL_(METRICS_EXPORTER|METRIC_EXPORT_(INTERVAL|TIMEOUT)|EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE)$/
]

class WrongVariable extends Error {
  constructor({ name }: Variable, fix: string) {
    super(`${name}: ${fix}`)
  }
}

export const otlpSettingsOf = (environment: Readonly<Record<string, string | undefined>>): OtlpSettings => {
  const warnings = new Set<string>()
  const read: Read = (name) => {
    const value = environment[name]?.trim() ?? ""
    return value === "" ? undefined : { name, value, warn: (what) => void warnings.add(`${name}: ${what}`) }
  }
  const attempt = <Settings>(settingsOf: (read: Read) => Settings): Settings | string | undefined => {
    try {
      return oneOf(read("OTEL_SDK_DISABLED"), ["false", "true"]) === "true" ? undefined : settingsOf(read)
    } catch (error) {
      if (error instanceof WrongVariable) return error.message
      throw error
    }
  }
  const ignored = Object.keys(environment)
    .filter((name) => STANDARD.test(name) && !SUPPORTED.some((pattern) => pattern.test(name)))
    .filter((name) => (read(name)?.value ?? "none") !== "none")
  return { traces: attempt(traceSettingsOf), metrics: attempt(metricSettingsOf), ignored, warnings: [...warnings] }
}

const traceSettingsOf = (read: Read): TraceSettings | undefined => {
  const destination = destinationOf(read, "TRACES", ["otlp", "none"])
  if (destination === undefined) return undefined
  const ratio = ratioOf(read("OTEL_TRACES_SAMPLER"), read("OTEL_TRACES_SAMPLER_ARG"))
  const batches = {
    scheduledDelayMillis: numberOf(read("OTEL_BSP_SCHEDULE_DELAY"), DURATION) ?? 5_000,
    exportTimeoutMillis: timeoutOf(read("OTEL_BSP_EXPORT_TIMEOUT")) ?? 30_000,
    maxQueueSize: numberOf(read("OTEL_BSP_MAX_QUEUE_SIZE"), SPANS) ?? programLimits.queuedSpans,
    maxExportBatchSize: numberOf(read("OTEL_BSP_MAX_EXPORT_BATCH_SIZE"), SPANS) ?? 512
  }
  return ratio === 0 ? undefined : { ...destination, batches, ratio }
}

/** The exporter `prometheus` needs nothing, because the agent always serves /metrics. */
const metricSettingsOf = (read: Read): MetricSettings | undefined => {
  const destination = destinationOf(read, "METRICS", ["otlp", "prometheus", "none"])
  if (destination === undefined) return undefined
  oneOf(read("OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE"), ["cumulative"])
  const intervalMs = numberOf(read("OTEL_METRIC_EXPORT_INTERVAL"), METRIC_INTERVAL) ?? 60_000
  const timeoutMs = Math.min(intervalMs, timeoutOf(read("OTEL_METRIC_EXPORT_TIMEOUT")) ?? 30_000)
  return { ...destination, reader: { exportIntervalMillis: intervalMs, exportTimeoutMillis: timeoutMs } }
}

/** A signal is exported if it has an endpoint and no list of exporters, or if that list has `otlp`. */
const destinationOf = (
  read: Read,
  signal: "TRACES" | "METRICS",
  exporters: ReadonlyArray<string>
): Destination | undefined => {
  const ofExporter = (name: string) =>
    read(`OTEL_EXPORTER_OTLP_${signal}_${name}`) ?? read(`OTEL_EXPORTER_OTLP_${name}`)
  const endpoint = ofExporter("ENDPOINT")
  if (!(hasOtlp(read(`OTEL_${signal}_EXPORTER`), exporters) ?? endpoint !== undefined)) return undefined
  const compression = oneOf(ofExporter("COMPRESSION"), ["none", "gzip"]) ?? "none"
  return {
    protocol: protocolOf(ofExporter("PROTOCOL")),
    exporter: {
      url: endpoint === undefined ? `http://localhost:4318/v1/${signal.toLowerCase()}` : urlOf(endpoint, signal),
      headers: headersOf(ofExporter("HEADERS")),
      compression: compression as ExporterOptions["compression"],
      timeoutMillis: timeoutOf(ofExporter("TIMEOUT")) ?? 10_000
    }
  }
}

/** Returns undefined unless the list has an exporter that the agent knows. */
const hasOtlp = (list: Variable | undefined, exporters: ReadonlyArray<string>): boolean | undefined => {
  const known = list?.value.split(/\s*,\s*/).flatMap((value) => oneOf({ ...list, value }, exporters) ?? []) ?? []
  return known.length === 0 ? undefined : known.includes("otlp")
}

const protocolOf = (variable: Variable | undefined): Destination["protocol"] => {
  if (variable === undefined) return "http/protobuf"
  const protocol = variable.value.toLowerCase()
  if (protocol === "http/protobuf" || protocol === "http/json") return protocol
  throw new WrongVariable(variable, `write http/protobuf or http/json, not ${variable.value}`)
}

const urlOf = (endpoint: Variable, signal: string): string => {
  const url = URL.parse(endpoint.value)
  if (url === null || !["http:", "https:"].includes(url.protocol)) {
    throw new WrongVariable(endpoint, "write a URL such as http://collector:4318")
  }
  if (url.username !== "" || url.password !== "") {
    throw new WrongVariable(endpoint, "remove the credentials from the URL, and put them in OTEL_EXPORTER_OTLP_HEADERS")
  }
  if (!endpoint.name.includes(`_${signal}_`))
    url.pathname = `${url.pathname.replace(/\/$/, "")}/v1/${signal.toLowerCase()}`
  return url.href
}

const ignore = ({ value, warn }: Variable, fix: string): undefined => warn(`${value} is ignored: write ${fix}`)

const oneOf = <const Choice extends string>(
  variable: Variable | undefined,
  choices: ReadonlyArray<Choice>
): Choice | undefined =>
  variable && (choices.find((one) => one === variable.value.toLowerCase()) ?? ignore(variable, choices.join(" or ")))

/** All traces start in the agent, so each `parentbased_` sampler behaves like the sampler without that prefix. */
const ratioOf = (sampler: Variable | undefined, argument: Variable | undefined): number => {
  const own = sampler && { ...sampler, value: sampler.value.replace(/^parentbased_/i, "") }
  const kind = oneOf(own, ["traceidratio", "always_on", "always_off"])
  if (kind === "always_on" || kind === "always_off") return kind === "always_on" ? 1 : 0
  const ratio = Number(argument?.value)
  if (ratio >= 0 && ratio <= 1) return ratio
  // The argument of another sampler can contain a URL.
  argument?.warn("the value is ignored: write a fraction from 0 to 1, such as 0.05")
  return kind === undefined ? RATIO_DEFAULT : 1
}

const numberOf = (variable: Variable | undefined, { unit, min, max }: typeof DURATION): number | undefined => {
  if (variable === undefined) return undefined
  const value = Number(variable.value)
  if (!Number.isInteger(value) || value < min) return ignore(variable, `${unit} from ${min} to ${max}`)
  if (value > max) variable.warn(`${variable.value} is above the limit, so ${max} is used`)
  return Math.min(value, max)
}

/** The specification defines 0 as no limit, and allows a long time in its place. */
const timeoutOf = (variable: Variable | undefined): number | undefined => {
  const ms = numberOf(variable, DURATION)
  return ms === 0 ? DURATION.max : ms
}

const headersOf = (variable: Variable | undefined): Readonly<Record<string, string>> => {
  if (variable === undefined) return {}
  const pairs = variable.value.split(",").filter((pair) => pair.trim() !== "")
  return Object.fromEntries(
    pairs.map((pair) => {
      const [, name, escaped] = /^\s*([\w!#$%&'*+.^`|~-]+)\s*=(.*)$/.exec(pair) ?? []
      const value = escaped === undefined ? "\n" : unescape(escaped.trim())
      if (name !== undefined && /^[ -~]*$/.test(value)) return [name, value]
      throw new WrongVariable(variable, "write NAME=VALUE,NAME=VALUE in ASCII, with a comma in a value as %2C")
    })
  )
}
