/** Reads the counters that show how much a cluster writes to its database. */
import { until } from "../../support/until.ts"
import { DISTANT_REGIONS } from "../../system/regions/distant-regions.ts"
import { type Regions } from "../realistic-playground.ts"

export interface InlineLoad {
  readonly atMs: number
  readonly inlineBytes: number
  readonly seq: number
}

export async function readInlineLoad({ agents }: Regions): Promise<InlineLoad> {
  const all = await Promise.all(
    DISTANT_REGIONS.map((region) => until(`the agent of ${region} reports its metrics`, agents[region].metrics))
  )
  return {
    atMs: performance.now(),
    inlineBytes: all.reduce((sum, metrics) => sum + metrics.sum("meridian_inline_bytes_total"), 0),
    seq: all[0]!.sum("meridian_log_seq")
  }
}
