/**
 * Decides whether a window is flushed early because a topic waits for compaction.
 *
 * Compaction sees only runs that are in index pages, and a quiet cluster needs up to 10 minutes to move them there. Kafka
 * compacts a topic with tiny segments within seconds, and applications' tests rely on that.
 *
 * A flush writes pages for all topics, so early flushes have a budget. One topic's configs therefore cannot multiply the
 * index of a large cluster.
 */
import { compactionLimits } from "#core/compaction/limits.ts"
import { effectiveTopicConfig } from "#core/config/topic-config.ts"
import { logLimits } from "../limits.ts"
import { type MutableLogState, type TopicState } from "../state/log-state.ts"
import { isMirrored } from "../features/ownership/topic-ownership.ts"
import { TokenBucket } from "#core/model/token-bucket.ts"
import { hasFeature } from "#core/log/format/format-level.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"

export class EarlyFlushes {
  private readonly budget = new TokenBucket(logLimits.earlyFlushRunsPerSecond, logLimits.earlyFlushRunsBurst)
  private checkedAtMs = -Infinity

  /** Returns whether the window should be flushed now. If so, the flush is charged to the budget. */
  admit(state: MutableLogState, windowAgeMs: number, nowMs: number): boolean {
    if (state.residentRuns === 0 || !hasFeature(state, "storage")) return false
    if (Math.min(windowAgeMs, nowMs - this.checkedAtMs) < logLimits.earlyFlushIntervalMs) return false
    this.checkedAtMs = nowMs
    const runs = Math.max(state.residentRuns, logLimits.earlyFlushRunsMin)
    if (this.budget.available(nowMs) < runs) return false
    const defaults = state.configsOf(ALL_BROKERS)
    if (!state.topics().some((topic) => awaitsCompaction(topic, defaults, windowAgeMs))) return false
    this.budget.take(runs, nowMs)
    return true
  }
}

const awaitsCompaction = (
  { configs, partitions }: TopicState,
  defaults: TopicState["configs"],
  windowAgeMs: number
): boolean => {
  const { isCompacted, compaction } = effectiveTopicConfig(configs, defaults)
  if (!isCompacted || isMirrored({ configs })) return false
  const { segmentMs, maxLagMs, segmentBytes } = compaction
  // A run leaves memory with the second flush after its commit, so each window may take half of the time.
  const isOld = windowAgeMs >= Math.min(segmentMs, maxLagMs) / 2
  if (!isOld && segmentBytes > compactionLimits.dirtyBytesAwaitedMax) return false
  return partitions.some(({ runCount, sizeBytes }) => runCount > 0 && (isOld || sizeBytes >= segmentBytes))
}
