/**
 * Runs scenarios against a cluster, several at a time, and counts the results by client.
 *
 * Invariant: every selected scenario is reported once, as passed, failed, known to fail, or skipped with a reason. A
 * scenario that is listed as a known failure but passes counts as a failure.
 */
import { randomBytes } from "node:crypto"
import { mkdirSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { KafkaClient } from "../integration/kafka-client.ts"
import { ToolShell } from "../peers/apache-kafka/tool-shell.ts"
import { Requirements } from "../system/requirements.ts"
import { knownFailures } from "./known-failures.ts"
import { CLIENTS, type Client, type Place, type Scenario } from "./scenario.ts"

export interface BenchOptions {
  /** One list of addresses per region. */
  readonly bootstrap: readonly string[]
  readonly dir: string
  readonly scenarios: readonly Scenario[]
  /** The number of scenarios that run at the same time. */
  readonly jobs: number
  readonly deadlineMs: number
  readonly say: (line: string) => void
}

export interface Count {
  passed: number
  failed: number
  known: number
  skipped: number
}
export type Counts = ReadonlyMap<Client, Count>

/** This API moves replicas between a broker's disks. Only Apache Kafka offers it, so it identifies the broker. */
const ALTER_REPLICA_LOG_DIRS = 34
const linesShown = 3
const textShown = 600

export async function runBench(options: BenchOptions): Promise<Counts> {
  const counts = new Map<Client, Count>(
    CLIENTS.map((client) => [client, { passed: 0, failed: 0, known: 0, skipped: 0 }])
  )
  const isKafka = await hasDisks(options.bootstrap[0] ?? "")
  const requirements = new Requirements(isKafka ? "kafka" : "meridian")
  mkdirSync(options.dir, { recursive: true })
  const tools = new ToolShell(join(options.dir, "tools.log"))
  const waiting = [...options.scenarios]
  const worker = async (): Promise<void> => {
    for (let scenario = waiting.shift(); scenario !== undefined; scenario = waiting.shift()) {
      const known = isKafka ? undefined : reasonOf(scenario)
      const reason = await requirements.missing(scenario.needs)
      const result = reason ?? (await decide(scenario, placeOf(scenario, options, tools), options.deadlineMs))
      const count = counts.get(scenario.client)!
      const title = `${scenario.client}: ${scenario.name}`
      if (reason !== undefined) {
        count.skipped++
        options.say(`SKIP ${title}: ${reason}`)
      } else if (typeof result === "number") {
        if (known === undefined) count.passed++
        else count.failed++
        const unexpected = `FAIL ${title}: it passes now; take it out of test/compat/known-failures.ts`
        options.say(known === undefined ? `PASS ${title} (${result.toFixed(1)} s)` : unexpected)
      } else {
        if (known === undefined) count.failed++
        else count.known++
        options.say(known === undefined ? `FAIL ${title}: ${result}` : `KNOWN ${title}: ${known}`)
      }
    }
  }
  try {
    await Promise.all(Array.from({ length: options.jobs }, worker))
  } finally {
    await tools.close()
  }
  return counts
}

/** Returns one line for each client that has at least one selected scenario. */
export function countLines(counts: Counts): readonly string[] {
  return [...counts]
    .filter(([, { passed, failed, known, skipped }]) => passed + failed + known + skipped > 0)
    .map(([client, count]) => `${client}: ${countLine(count)}`)
}

export function countLine({ passed, failed, known, skipped }: Count): string {
  return `${passed} passed, ${failed} failed, ${skipped} skipped${known === 0 ? "" : `, ${known} known to fail`}`
}

export function totalOf(counts: Counts): Count {
  const total: Count = { passed: 0, failed: 0, known: 0, skipped: 0 }
  for (const count of counts.values()) {
    for (const key of ["passed", "failed", "known", "skipped"] as const) total[key] += count[key]
  }
  return total
}

/** Runs a scenario. Returns its duration in seconds if it passes, and the error text if it fails. */
async function decide(scenario: Scenario, place: Place, deadlineMs: number): Promise<number | string> {
  mkdirSync(place.dir, { recursive: true })
  const startedAtMs = performance.now()
  let timer: NodeJS.Timeout | undefined
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`not over after ${deadlineMs / 1000} s`)), deadlineMs)
  })
  try {
    await Promise.race([scenario.run(place), late])
    rmSync(place.dir, { recursive: true, force: true })
    return (performance.now() - startedAtMs) / 1000
  } catch (error) {
    const text = error instanceof Error ? error.message : String(error)
    writeFileSync(join(place.dir, "failure.txt"), `${text}\n${error instanceof Error ? error.stack : ""}\n`)
    // A program's error message starts with the command. The cause is in the last lines.
    return text.trim().split("\n").slice(-linesShown).join(" | ").slice(-textShown)
  } finally {
    clearTimeout(timer)
  }
}

function placeOf(scenario: Scenario, options: BenchOptions, tools: ToolShell): Place {
  const id = randomBytes(4).toString("hex")
  return {
    bootstrap: (client = 0) => options.bootstrap[client % options.bootstrap.length] ?? "",
    named: (word) => `compat-${id}-${word}`,
    dir: join(options.dir, `${scenario.client}-${id}`),
    tools
  }
}

function reasonOf({ client, name }: Scenario): string | undefined {
  return knownFailures.find((known) => known.client === client && known.name === name)?.reason
}

async function hasDisks(bootstrap: string): Promise<boolean> {
  const address = bootstrap.split(",")[0] ?? ""
  const at = address.lastIndexOf(":")
  const client = await KafkaClient.connect(Number(address.slice(at + 1)), address.slice(0, at)).catch(
    (error: unknown) => {
      throw new Error(`nothing answers at ${address}: ${String(error)}`)
    }
  )
  try {
    const { apiKeys } = await client.request(ApiVersions, 0, {})
    return apiKeys.some(({ apiKey }) => apiKey === ALTER_REPLICA_LOG_DIRS)
  } finally {
    client.close()
  }
}
