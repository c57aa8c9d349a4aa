/**
 * Samples spans, and sends them to an OpenTelemetry collector by OTLP over HTTP.
 *
 * - The agent waits for the collector only when the process exits, and for at most `programLimits.traceEndMs`. The
 *   exporter tries to send a batch four times, each time with a timeout. If all attempts fail, it drops spans for a
 *   minute.
 * - A span includes the kind of an error but not its message, which could contain a URL or any text from a server.
 * - The tracer is not installed as Effect's tracer, because a span around a listener would become the parent of all
 *   spans.
 */
import {
  Cause,
  Clock,
  ConfigProvider,
  Context,
  Effect,
  Exit,
  Layer,
  Option,
  Random,
  References,
  type Scope,
  type Tracer
} from "effect"
import * as FetchHttpClient from "effect/http/FetchHttpClient"
import * as HttpClient from "effect/http/HttpClient"
import { HttpClientError, TransportError } from "effect/http/HttpClientError"
import * as OtlpExporter from "effect/observability/OtlpExporter"
import * as OtlpSerialization from "effect/observability/OtlpSerialization"
import * as OtlpTracer from "effect/observability/OtlpTracer"
import { causeText } from "#core/model/text/cause-text.ts"
import { type SpanSpec, type Tracing } from "#core/telemetry/tracing.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { programLimits } from "../limits.ts"
import { type TraceSettings } from "./trace-settings.ts"

/** A span that has started, whether or not it is sampled. */
interface Begun {
  readonly sampled: Tracer.Span | undefined
  isOver: boolean
}

const Parent = Context.Reference<Begun | undefined>("meridian/bin/agent/ParentSpan", { defaultValue: () => undefined })

export const exportTraces = Effect.fnUntraced(function* (
  settings: TraceSettings,
  resource: Readonly<Record<string, unknown>>
): Effect.fn.Return<Tracing, never, Scope.Scope> {
  const { url, headers, compression, protocol, ratio } = settings
  const serialization = protocol === "http/json" ? OtlpSerialization.layerJson : OtlpSerialization.layerProtobuf
  const services = yield* Layer.build(Layer.mergeAll(FetchHttpClient.layer, OtlpExporter.layerFlusher, serialization))
  const client = HttpClient.transformResponse(
    watched(Context.get(services, HttpClient.HttpClient), settings.timeoutMs),
    Effect.provideService(References.MinimumLogLevel, yield* References.MinimumLogLevel)
  )
  const tracer = yield* OtlpTracer.make({
    url,
    headers,
    compression,
    resource: { attributes: resource },
    exportInterval: settings.exportIntervalMs,
    shutdownTimeout: programLimits.traceEndMs
  }).pipe(
    Effect.provideContext(Context.add(services, HttpClient.HttpClient, client)),
    // The exporter's own warnings have no event name, and quote the URL. Only the client logs.
    Effect.provideService(References.MinimumLogLevel, "None"),
    // The resource already includes the attributes from the environment, so the tracer must not read the environment
    // again.
    Effect.provideService(ConfigProvider.ConfigProvider, ConfigProvider.fromEnvRecord({}))
  )
  const clock = yield* Clock.Clock
  const random = yield* Random.Random
  const begin = ({ name, kind, attributes }: SpanSpec, parent: Tracer.Span | undefined): Tracer.Span => {
    const span = tracer.span({
      name,
      kind: kind ?? "internal",
      parent: Option.fromUndefinedOr(parent),
      root: parent === undefined,
      sampled: true,
      annotations: Context.empty(),
      links: [],
      startTime: clock.currentTimeNanosUnsafe()
    })
    for (const [key, value] of Object.entries(attributes?.() ?? {})) span.attribute(key, value)
    return span
  }
  return {
    span: (spec, effect) =>
      Effect.withFiber((fiber) => {
        // A fiber may run for days after the span in which it was forked has ended. An ended span is not used as a
        // parent.
        const inherited = fiber.getRef(Parent)
        const parent = inherited?.isOver === false ? inherited : undefined
        const isSampled = parent === undefined ? random.nextDoubleUnsafe() < ratio : parent.sampled !== undefined
        const own: Begun = { sampled: isSampled ? begin(spec, parent?.sampled) : undefined, isOver: false }
        return Effect.onExit(Effect.provideService(effect, Parent, own), (exit) => {
          own.isOver = true
          if (own.sampled !== undefined) end(own.sampled, exit, clock.currentTimeNanosUnsafe())
          return Effect.void
        })
      })
  }
})

const end = (span: Tracer.Span, exit: Exit.Exit<unknown, unknown>, nowNs: bigint): void => {
  if (Exit.isSuccess(exit) || Cause.hasInterruptsOnly(exit.cause)) return span.end(nowNs, exit)
  const error = Option.getOrUndefined(Cause.findErrorOption(exit.cause)) as Record<string, unknown> | undefined
  const kind = [error?.["reason"], error?.["_tag"]].find((one) => typeof one === "string") ?? "Defect"
  // A missing key is a normal result, not an error.
  if (kind === "NotFound") return span.end(nowNs, Exit.void)
  span.attribute("error.type", kind)
  span.end(nowNs, Exit.fail(Object.assign(new Error(kind), { name: kind, stack: kind })))
}

/**
 * Adds a timeout to each request, and logs when the collector starts to fail and when it recovers.
 */
const watched = (client: HttpClient.HttpClient, timeoutMs: number): HttpClient.HttpClient => {
  let isFailing = false
  const note = (why: string | undefined): Effect.Effect<void> => {
    if (isFailing === (why !== undefined)) return Effect.void
    isFailing = !isFailing
    return isFailing ? logEvent("tracing.export_failed", { why }) : logEvent("tracing.export_recovered")
  }
  return HttpClient.transform(client, (sending, request) =>
    sending.pipe(
      // The body is read within the timeout, because a collector may also hang while it sends the body.
      Effect.tap((response) => response.arrayBuffer),
      Effect.timeoutOrElse({
        duration: timeoutMs,
        orElse: () => {
          const cause = new Error(`no response in ${timeoutMs} ms`)
          return Effect.fail(new HttpClientError({ reason: new TransportError({ request, cause }) }))
        }
      }),
      Effect.tap(({ status }) => note(status < 300 ? undefined : `it responds with HTTP ${status}`)),
      Effect.tapError(({ reason }) => note(innermostText(reason)))
    )
  )
}

/** The error of `fetch` says only that it failed. Its innermost cause says why. */
const innermostText = (error: unknown): string => {
  let inner = error
  while (inner instanceof Error && inner.cause !== undefined) inner = inner.cause
  return causeText(inner) || String((inner as NodeJS.ErrnoException).code)
}
