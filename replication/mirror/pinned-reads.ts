/** Stops a long task that reads a partition if the topic is pinned to another region meanwhile. */
import { Effect } from "effect"
import { type SearchServices } from "#core/fetch/timestamp-search.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { foreignReadProblem } from "#core/model/topic-placement.ts"
import { SegmentUnreadable } from "#core/ports/segment-store.ts"

/** Returns the services with a reader that checks the topic's placement before each read. `region` is this agent's. */
export const withPinCheck = <A extends SearchServices>(services: A, state: PartitionState, region: string): A => {
  const read: SearchServices["runs"]["read"] = (run, use) => {
    const problem = foreignReadProblem(state.topic, region)
    if (problem === undefined) return services.runs.read(run, use)
    return Effect.fail(new SegmentUnreadable({ segmentId: run.segment.segmentId, failures: [problem] }))
  }
  return { ...services, runs: { ...services.runs, read } }
}
