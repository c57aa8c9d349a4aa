/**
 * A test's handle on one agent: its HTTP endpoints, its metrics, its memory use, and signals to its process.
 *
 * Invariant: signals go to the pid known to the code that started the agent. Processes are never matched by name.
 */
import { strict as assert } from "node:assert"
import { readFileSync } from "node:fs"
import { until } from "../support/until.ts"

const httpDeadlineMs = 1_000
const readyDeadlineMs = 30_000

export interface Agent {
  readonly name: string
  readonly region: number
  /** The `application_name` of the agent's database connections. */
  readonly application: string
  /** The HTTP listener, as `HOST:PORT`. */
  readonly httpAddress: string
  readonly pid: () => number
  readonly signal: (signal: NodeJS.Signals) => void
  /** Reads /metrics. Returns undefined if the agent does not respond or is still starting. */
  readonly metrics: () => Promise<Metrics | undefined>
  /** The status is 0 if the agent does not respond. */
  readonly http: (path: "/live" | "/ready" | "/status") => Promise<{ readonly status: number; readonly text: string }>
  /** Resident memory. */
  readonly rssMiB: () => number
}

export interface Metrics {
  /** Sums all series with this name. With a `label` such as `operation="append"`, it sums only those that have it. */
  readonly sum: (name: string, label?: string) => number
}

/** Returns a handle on the agent that listens on this HTTP port. `pid` throws while the agent is not running. */
export function agentAt(place: {
  readonly name: string
  readonly region: number
  readonly httpPort: number
  /** The default is the loopback address. */
  readonly address?: string
  readonly pid: () => number
}): Agent {
  const { name, region, httpPort, address = "127.0.0.1", pid } = place
  const httpAddress = `${address}:${httpPort}`
  const get = async (path: string): Promise<{ readonly status: number; readonly text: string }> => {
    try {
      const url = `http://${httpAddress}${path}`
      const answer = await fetch(url, { signal: AbortSignal.timeout(httpDeadlineMs) })
      return { status: answer.status, text: await answer.text() }
    } catch {
      return { status: 0, text: "" }
    }
  }
  return {
    name,
    region,
    application: `meridian ${name}`,
    httpAddress,
    pid,
    signal: (signal) => void process.kill(pid(), signal),
    metrics: async () => {
      const { status, text } = await get("/metrics")
      return status === 200 && text.includes("meridian_sequencer_epoch") ? metricsOf(text) : undefined
    },
    http: get,
    rssMiB: () => {
      const kib = Number(/^VmRSS:\s+(\d+) kB/m.exec(readFileSync(`/proc/${pid()}/status`, "latin1"))?.[1])
      assert(kib > 0, `the memory of ${name} is not known`)
      return Math.round(kib / 1024)
    }
  }
}

export async function allReady(agents: readonly Agent[]): Promise<void> {
  for (const agent of agents) {
    await until(`${agent.name} is ready`, readyDeadlineMs, async () => (await agent.http("/ready")).status === 200)
  }
}

const shownMetrics = [
  "meridian_sequencer_acting",
  "meridian_sequencer_epoch",
  "meridian_log_seq",
  "meridian_sequencer_waiting",
  "meridian_commands_unsettled",
  "meridian_segments_in_flight",
  "meridian_request_bytes_in_flight"
] as const

export async function describeAgent({ name, metrics, http }: Agent): Promise<string> {
  const [values, ready] = await Promise.all([metrics(), http("/ready")])
  const shown = shownMetrics.map((metric) => `${metric.replace("meridian_", "")} ${values?.sum(metric)}`)
  return `${name}: ${shown.join(", ")}; /ready ${ready.status} ${ready.text.trim()}`
}

function metricsOf(text: string): Metrics {
  const lines = text.split("\n")
  return {
    sum: (name, label = "") => {
      const series = lines.filter((line) => line.startsWith(`${name}{`) || line.startsWith(`${name} `))
      assert(series.length > 0, `no metric ${name}`)
      const values = series.filter((line) => line.includes(label)).map((line) => Number(line.split(" ").at(-1)))
      assert(values.every(Number.isFinite), `${name} has a value that is no number`)
      return values.reduce((sum, value) => sum + value, 0)
    }
  }
}
