/**
 * Prometheus and promtool, unpacked from Debian's packages into the peer cache. Installing the packages would need root
 * and start a service, and conda-forge's package has no promtool.
 */
import { readdirSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { cached } from "./apache-kafka/installation.ts"
import { isInstalled, run, type Running, start } from "./child-process.ts"

const installDeadlineMs = 300_000
const queryDeadlineMs = 30_000

export interface Prometheus {
  readonly process: Running
  /** Returns the labels of each series in the result. Throws if Prometheus rejects the query. */
  readonly query: (expr: string) => Promise<ReadonlyArray<Readonly<Record<string, string>>>>
  readonly isReady: () => Promise<boolean>
}

const isOffered = (name: string): boolean => isInstalled("apt-cache", ["show", `${name}:native`])

export function prometheusMissing(): string | undefined {
  return isOffered("prometheus") ? undefined : "apt does not know the package prometheus: apt-get update"
}

export async function installPrometheus(): Promise<{ readonly prometheus: string; readonly promtool: string }> {
  const folder = await cached("prometheus-of-debian", async (target) => {
    // From Debian 13 on, promtool is a separate package.
    const packages = ["prometheus", ...["promtool"].filter(isOffered)]
    await run("apt-get", ["download", ...packages], { cwd: target, deadlineMs: installDeadlineMs })
    for (const file of readdirSync(target)) {
      await run("dpkg-deb", ["--extract", file, "."], { cwd: target, deadlineMs: installDeadlineMs })
      rmSync(join(target, file))
    }
  })
  return { prometheus: join(folder, "usr/bin/prometheus"), promtool: join(folder, "usr/bin/promtool") }
}

/** Starts a Prometheus that scrapes the targets and evaluates the rules every second. */
export async function startPrometheus(options: {
  readonly dir: string
  readonly port: number
  readonly targets: readonly string[]
  readonly rulesFile: string
}): Promise<Prometheus> {
  const { dir, port, targets, rulesFile } = options
  const config = {
    global: { scrape_interval: "1s", evaluation_interval: "1s" },
    rule_files: [rulesFile],
    scrape_configs: [{ job_name: "meridian", static_configs: [{ targets }] }]
  }
  writeFileSync(join(dir, "prometheus.json"), JSON.stringify(config))
  const flags = ["--config.file=prometheus.json", "--storage.tsdb.path=tsdb", `--web.listen-address=127.0.0.1:${port}`]
  const ask = (path: string) =>
    fetch(`http://127.0.0.1:${port}${path}`, { signal: AbortSignal.timeout(queryDeadlineMs) })
  const { prometheus } = await installPrometheus()
  return {
    process: start(prometheus, flags, { cwd: dir, logFile: join(dir, "prometheus.log") }),
    isReady: () =>
      ask("/-/ready").then(
        ({ ok }) => ok,
        () => false
      ),
    query: async (expr) => {
      const response = await ask(`/api/v1/query?query=${encodeURIComponent(expr)}`)
      const answer = (await response.json()) as {
        error?: string
        data: { result: Array<{ metric: Record<string, string> }> }
      }
      if (answer.error !== undefined) throw new Error(`${expr}: ${answer.error}`)
      return answer.data.result.map(({ metric }) => metric)
    }
  }
}
