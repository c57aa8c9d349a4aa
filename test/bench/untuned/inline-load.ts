/** Measures how much a cluster writes to its database. */
import { delay } from "../../peers/child-process.ts"
import { until } from "../../support/until.ts"
import { DISTANT_REGIONS } from "../../system/regions/distant-regions.ts"
import { type Regions } from "../realistic-playground.ts"

export interface InlineLoad {
  readonly bytesPerSecond: number
  readonly entriesPerSecond: number
}

export async function measureInlineLoad(regions: Regions, durationMs: number): Promise<InlineLoad> {
  const before = await readCounters(regions)
  await delay(durationMs)
  const after = await readCounters(regions)
  const seconds = (after.atMs - before.atMs) / 1_000
  return {
    bytesPerSecond: (after.bytes - before.bytes) / seconds,
    entriesPerSecond: (after.seq - before.seq) / seconds
  }
}

async function readCounters({ agents }: Regions): Promise<Record<"atMs" | "bytes" | "seq", number>> {
  const all = await Promise.all(
    DISTANT_REGIONS.map((region) => until(`the agent of ${region} reports its metrics`, agents[region].metrics))
  )
  return {
    atMs: performance.now(),
    bytes: all.reduce((sum, metrics) => sum + metrics.sum("meridian_inline_bytes_total"), 0),
    seq: all[0]!.sum("meridian_log_seq")
  }
}
