/** Connects to a schema registry of a mirror. Each pass connects again, and thereby picks up rotated secrets. */
import { Effect } from "effect"
import { errorCodeOf, makeAgent, requestText } from "#backends/http-request.ts"
import { definedFields } from "#core/model/json.ts"
import { schemaLimits } from "#replication/mirror/schemas/limits.ts"
import { type ConnectRegistry, type SendRequest } from "#replication/mirror/schemas/registry-client.ts"
import { resolveFields } from "../stores/resolve-text.ts"

export const connectRegistry: ConnectRegistry = Effect.fnUntraced(function* ({ url: base, ...access }) {
  const { username, password, token, ca } = yield* resolveFields(Object.entries(access))
  const basic =
    password === undefined ? undefined : `Basic ${Buffer.from(`${username}:${password}`).toString("base64")}`
  const login = definedFields({ authorization: token === undefined ? basic : `Bearer ${token.trim()}` })
  const agent = makeAgent(new URL(base), { keepAlive: true, ...definedFields({ ca }) })
  yield* Effect.addFinalizer(() => Effect.sync(() => agent?.destroy()))
  const { schemaRequestMs, schemaResponseBytesMax: bytesMax } = schemaLimits
  const send: SendRequest = ({ url, headers, ...request }) =>
    Effect.tryPromise({
      try: (signal) =>
        requestText(new URL(url), { ...request, headers: { ...headers, ...login }, agent, signal, bytesMax }),
      catch: errorCodeOf
    }).pipe(
      Effect.timeoutOrElse({
        duration: schemaRequestMs,
        orElse: () => Effect.fail(`timeout after ${schemaRequestMs} ms`)
      }),
      Effect.map((response) => ({ ...response, retryAfterMs: retryAfterMsOf(response.headers["retry-after"] ?? "") }))
    )
  return send
})

/** The header has a number of seconds, or a date (RFC 9110, 10.2.3). */
const retryAfterMsOf = (header: string): number | undefined =>
  (/^\d+$/.test(header) ? Number(header) * 1_000 : Date.parse(header) - Date.now()) || undefined
