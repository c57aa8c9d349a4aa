/**
 * Queries one probe on an agent's HTTP port, for `meridian health`.
 *
 * Orchestrators run this every few seconds, within the agent's own memory and CPU limits. For that reason it imports no
 * library.
 */
import { get } from "node:http"
import { parseArgs } from "node:util"
import { isObject, parseJson } from "#core/model/json.ts"
import { PORT_MAX } from "#core/model/host.ts"

export const PROBES = ["live", "started", "ready"] as const

export interface HealthFlags {
  readonly probe: (typeof PROBES)[number]
  readonly httpHost: string
  readonly httpPort: number
}

export const HEALTH_DEFAULTS: HealthFlags = { probe: "started", httpHost: "127.0.0.1", httpPort: 8080 }

/** Together with Node's start-up time, this stays below the 5 s that ECS allows for a health check. */
const TIMEOUT_MS = 3_000
const RESPONSE_CHARACTERS_MAX = 65_536

export interface Health {
  readonly isHealthy: boolean
  /** The result as one line of text. */
  readonly text: string
}

/** Returns undefined if the arguments request help or are invalid. The full command-line parser then handles them. */
export const plainHealthFlags = (args: ReadonlyArray<string>): HealthFlags | undefined => {
  const text = { type: "string" } as const
  try {
    const { values } = parseArgs({ args, options: { probe: text, "http-host": text, "http-port": text } })
    const probe = PROBES.find((name) => name === (values.probe ?? HEALTH_DEFAULTS.probe))
    const { "http-host": httpHost = HEALTH_DEFAULTS.httpHost, "http-port": port = `${HEALTH_DEFAULTS.httpPort}` } =
      values
    const isPort = /^[1-9]\d*$/.test(port) && Number(port) <= PORT_MAX
    return probe !== undefined && httpHost !== "" && isPort ? { probe, httpHost, httpPort: Number(port) } : undefined
  } catch {
    return undefined
  }
}

/** Never rejects, and resolves within `timeoutMs`. */
export const queryHealth = ({ probe, httpHost, httpPort }: HealthFlags, timeoutMs = TIMEOUT_MS): Promise<Health> =>
  new Promise((resolve) => {
    const place = `port ${httpPort} of ${httpHost}`
    const signal = AbortSignal.timeout(timeoutMs)
    const onError = ({ code, message }: NodeJS.ErrnoException): void => {
      const text = signal.aborted
        ? `${place} did not respond within ${timeoutMs} ms`
        : `no agent responds on ${place} (${code ?? message}): give its --http-host and --http-port`
      resolve({ isHealthy: false, text })
    }
    // `agent: false` avoids Node's global HTTP agent, which may use a proxy.
    get({ host: httpHost, port: httpPort, path: `/${probe}`, agent: false, signal }, (response) => {
      let body = ""
      response.setEncoding("utf8").on("error", onError)
      response.on("data", (text: string) => (body = (body + text).slice(0, RESPONSE_CHARACTERS_MAX)))
      response.on("end", () => {
        const summary =
          summaryOf(body) ?? `${place} responds to /${probe} with status ${response.statusCode}, but is not an agent`
        resolve({ isHealthy: response.statusCode === 200 && summary.startsWith(probe), text: summary })
      })
    }).on("error", onError)
  })

/** Returns a line such as `not ready: the agent is starting`, or undefined if the body is not from an agent. */
const summaryOf = (body: string): string | undefined => {
  const fields = parseJson(body)
  if (!isObject(fields)) return undefined
  const { status, reasons, degraded } = fields
  if (typeof status !== "string") return undefined
  if (Array.isArray(reasons)) return `${status}: ${reasons.join("; ")}`
  return Array.isArray(degraded) ? `${status}, but ${degraded.join("; ")}` : status
}
