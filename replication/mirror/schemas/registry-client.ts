/**
 * Sends requests to a schema registry, through a port that `bin` implements (bin/agent/registry-http.ts).
 *
 * Clients write mirror documents, so an agent contacts only the addresses that its settings list (invariant 18). The port
 * follows no redirect, and an error shows nothing of a response but its status and its numeric error code.
 */
import { Context, Effect, Option, Schema, type Scope } from "effect"
import { pauseAfter } from "#core/model/backoff.ts"
import { isObject, parseJson } from "#core/model/json.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { forbiddenRegistry } from "../source/allowed-secrets.ts"
import { schemaLimits } from "./limits.ts"
import { baseUrlOf, type RegistryAccess, type Side } from "./schemas-section.ts"

export interface RegistryRequest {
  readonly method: "GET" | "POST" | "PUT" | "DELETE"
  readonly url: string
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string | Uint8Array
}

export interface RegistryResponse {
  readonly status: number
  readonly text: string
  readonly retryAfterMs?: number | undefined
}

/** Fails with the reason why there is no response. */
export type SendRequest = (request: RegistryRequest) => Effect.Effect<RegistryResponse, string>

/** Resolves the references. A failure is a message that starts with the name of a field. */
export type ConnectRegistry = (access: RegistryAccess) => Effect.Effect<SendRequest, string, Scope.Scope>

export const RegistryHttp = Context.Reference<ConnectRegistry>("meridian/replication/mirror/RegistryHttp", {
  defaultValue: () => () => Effect.fail("url: this program has no HTTP client")
})

/** `status` is that of the response with which a registry has rejected a request. */
export class RegistryError extends Schema.TaggedError<RegistryError>()("RegistryError", {
  message: Schema.String,
  status: Schema.optional(Schema.Int),
  /** Whether the cause may be the subject or the version of the request, so that others can still succeed. */
  isRefusal: Schema.optional(Schema.Boolean)
}) {}

export type Call<A> = Effect.Effect<A, RegistryError>

export interface RegistryClient {
  readonly url: string
  /** Fails unless the registry accepts the request. */
  readonly send: (request: RegistryRequest) => Call<string>
  /** Sends `body` as JSON, and decodes the response. Returns undefined for the status 404. */
  readonly query: <A>(schema: Schema.Decoder<A>, url: string, body?: object) => Call<A | undefined>
  readonly change: (method: RegistryRequest["method"], url: string, body?: object) => Call<unknown>
  readonly error: (what: string) => RegistryError
  /** Returns an error that concerns only one subject or version. */
  readonly refusal: (what: string) => RegistryError
}

/** A registry also responds with 500 if one schema causes an exception. */
const REFUSALS = new Set<number | undefined>([400, 403, 404, 409, 413, 422, 500])

/** `allowed` is the setting `mirror.allowed.secrets`. */
export const openClient = Effect.fnUntraced(function* (
  side: Side,
  access: RegistryAccess,
  allowed: string
): Effect.fn.Return<RegistryClient, RegistryError, Scope.Scope> {
  const forbidden = forbiddenRegistry(access, allowed)
  const connect = yield* RegistryHttp
  const http = yield* Effect.mapError(
    forbidden === undefined ? connect(access) : Effect.fail(forbidden),
    (problem) => new RegistryError({ message: `schemas.${side}.${problem}` })
  )
  const error = (what: string, status?: number, isRefusal = REFUSALS.has(status)): RegistryError =>
    new RegistryError({ message: `the ${side} registry ${what}`, status, isRefusal })
  const send: RegistryClient["send"] = (request) =>
    sendWithRetries(http, request).pipe(
      Effect.mapError((why) => error(`did not respond to ${requestText(request)}: ${why}`)),
      Effect.flatMap((response) =>
        response.status >= 200 && response.status < 300
          ? Effect.succeed(response.text)
          : error(`rejected ${requestText(request)}: ${rejectionText(response)}`, response.status)
      )
    )
  return {
    url: baseUrlOf(access),
    send,
    error,
    refusal: (what) => error(what, undefined, true),
    change: (method, url, body) => send(jsonRequest(method, url, body)),
    query: (schema, url, body) => {
      const request = jsonRequest(body === undefined ? "GET" : "POST", url, body)
      const decode = (text: string) =>
        Option.match(Schema.decodeUnknownOption(schema)(parseJson(text)), {
          onSome: Effect.succeed,
          onNone: () => Effect.fail(error(`sent an invalid response to ${requestText(request)}: check its url`))
        })
      return Effect.catchIf(Effect.flatMap(send(request), decode), hasStatus(404), () => Effect.undefined)
    }
  }
})

export const hasStatus =
  (...statuses: ReadonlyArray<number | undefined>) =>
  ({ status }: RegistryError): boolean =>
    statuses.includes(status)

export const isRefusal = (error: RegistryError): boolean => error.isRefusal === true

export const subjectText = (subject: string): string => `subject ${truncate(subject)}`

const jsonRequest = (method: RegistryRequest["method"], url: string, body: object | undefined): RegistryRequest => ({
  method,
  url,
  ...(body && { headers: { "content-type": "application/json" }, body: JSON.stringify(body) })
})

/** A rate-limited request had no effect. Any other failed write may have had one, so only the next pass repeats it. */
const sendWithRetries = Effect.fnUntraced(function* (
  http: SendRequest,
  request: RegistryRequest
): Effect.fn.Return<RegistryResponse, string> {
  const { schemaLimitedAttemptsMax, schemaReadAttemptsMax, schemaBackoff } = schemaLimits
  for (let attempts = 1; ; attempts += 1) {
    const result = yield* Effect.result(http(request))
    const response = result._tag === "Success" ? result.success : undefined
    const isFailedRead = request.method === "GET" && (response === undefined || response.status >= 500)
    const attemptsMax = response?.status === 429 ? schemaLimitedAttemptsMax : isFailedRead ? schemaReadAttemptsMax : 1
    if (attempts >= attemptsMax) return yield* Effect.fromResult(result)
    const requestedMs = Math.min(response?.retryAfterMs ?? 0, schemaBackoff.maxMs)
    yield* Effect.sleep(Math.max(requestedMs, pauseAfter(attempts, schemaBackoff)))
  }
})

const requestText = ({ method, url }: RegistryRequest): string => `${method} ${truncate(new URL(url).pathname)}`

const rejectionText = ({ status, text }: RegistryResponse): string => {
  const body = parseJson(text)
  const code = isObject(body) && Number.isInteger(body["error_code"]) ? `, error ${Number(body["error_code"])}` : ""
  const hint = status >= 300 && status < 400 ? " (redirects are not followed)" : ""
  return `HTTP ${status}${code}${hint}`
}
