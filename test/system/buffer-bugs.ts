/**
 * Searches the logs of a system test for signs that an agent has misused a pooled buffer
 * (core/model/memory/buffer-pool.ts).
 *
 * Clients retry and playgrounds restart their agents, so a test can pass in spite of such a bug. No system test damages
 * records on purpose, so any damage that an agent reports comes from an agent.
 */
import { readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"

const USE_AFTER_RELEASE = /used after its last release/
const DAMAGE = /\b(peer\.block_corrupt|segment\.source_damaged|scrub\.copies_damaged|repair\.copies_replaced)\b/
const LEAK = /\bagent\.buffer_leaked\b.*?(leasedBy.*)/
const LINES_SHOWN = 8

/** Throws if a log shows a use after release or damaged records. Returns one line for each source of leaks. */
export function checkBufferUse(dir: string): string[] {
  const leaks: string[] = []
  for (const file of logFilesIn(dir)) {
    const lines = readFileSync(file, "utf8").split("\n")
    const at = lines.findIndex((line) => USE_AFTER_RELEASE.test(line) || DAMAGE.test(line))
    if (at >= 0)
      throw new Error(`an agent misused a buffer (${file}:${at + 1}):\n${lines.slice(at, at + LINES_SHOWN).join("\n")}`)
    for (const line of lines) leaks.push(...(LEAK.exec(line)?.slice(1) ?? []))
  }
  return Array.from(Map.groupBy(leaks, String), ([origin, { length }]) => `LEAK of ${length} buffers: ${origin}`)
}

/** Skips Apache Kafka's data files, which have the same extension. */
export function logFilesIn(dir: string): string[] {
  return readdirSync(dir, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && entry.name.endsWith(".log") && !/\d{20}\.log$/.test(entry.name))
    .map((entry) => join(entry.parentPath, entry.name))
}
