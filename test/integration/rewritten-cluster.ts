/** Drives an in-process cluster (cluster.ts) through index flushes and rewrites, for tests and benchmarks. */
import { Effect } from "effect"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { makeIndexFlusher } from "#core/log/upkeep/index-flusher.ts"
import { untilEffect } from "../support/until.ts"
import { REGIONS, type TestCluster } from "./cluster.ts"

type Agents = Pick<TestCluster, "agents" | "metadata">

/** Waits until the log's format level allows rewrites, and every agent knows all others. */
export const readyToRewrite = ({ agents }: TestCluster): Effect.Effect<void> =>
  untilEffect("the log allows rewrites and the agents know each other", () =>
    agents.every(({ memberCount }) => memberCount() === agents.length)
  )

/** Moves all runs to index pages and all outputs to segment lists, and waits until every agent has applied the change. */
export const flushAll = Effect.fnUntraced(function* ({ agents, metadata }: Agents, pageRuns?: number) {
  const { log } = agents[0]!
  const state = log.state as MutableLogState
  const options = { homeRegion: REGIONS[0], maxMs: 0, checkpointEntries: Infinity, ...(pageRuns && { pageRuns }) }
  const flusher = makeIndexFlusher({ store: metadata, state: () => state, submit: log.submit, shard: 0, options })
  yield* log.barrier
  while (state.residentRuns > 0 || state.rewrites.unlisted.length > 0) yield* flusher.runOnce
  yield* Effect.forEach(agents, (agent) => agent.log.barrier)
})

/** Waits until, on every agent, this rewrite generation covers all of the topic's offsets that are in index pages. */
export const merged = ({ agents }: Agents, topic: string, generation = 1, deadlineMs = 120_000): Effect.Effect<void> =>
  untilEffect("the segments are merged", deadlineMs, () =>
    agents.every(({ log }) =>
      log.state
        .topicByName(topic)!
        .partitions.every(
          ({ rewrittenRanges: [first], residentOffset }) =>
            first?.generation === generation && first.nextOffset === residentOffset
        )
    )
  )
