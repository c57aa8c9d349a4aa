/**
 * Detects that an agent's producers write only inline [pure]. Such producers do not wait for any bucket, so the agent
 * probes its healthy buckets less often (readiness.ts). The probes would otherwise cost more than the packs.
 */
import { statusLimits } from "#regions/status/limits.ts"

interface WriteCounters {
  readonly inlineBytes: number
  readonly segmentsWritten: number
  readonly segmentsFailed: number
}

/** `counters` are live. The returned function notices their changes, so it must be called every few seconds. */
export const watchInlineOnly = (counters: WriteCounters): ((nowMs: number) => boolean) => {
  const inline = { count: 0, changedAtMs: -Infinity }
  const segments = { count: 0, changedAtMs: -Infinity }
  const isRecent = (seen: typeof inline, count: number, nowMs: number): boolean => {
    if (count !== seen.count) Object.assign(seen, { count, changedAtMs: nowMs })
    return nowMs - seen.changedAtMs < statusLimits.inlineOnlyMs
  }
  return (nowMs) => {
    const hasSegments = isRecent(segments, counters.segmentsWritten + counters.segmentsFailed, nowMs)
    return isRecent(inline, counters.inlineBytes, nowMs) && !hasSegments
  }
}
