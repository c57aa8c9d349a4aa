/** The checks that an agent of an agent group makes when it joins the cluster. */
import { Effect, Layer, Schema } from "effect"
import { FollowedLog } from "#core/log/tail/followed-log.ts"
import { memoryOf, smallestMemoryOf } from "#core/model/agent-profile.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { regionLimits } from "./limits.ts"
import { FEATURE_LEVELS } from "#core/log/format/format-level.ts"
import { requireFeature } from "#core/log/require-feature.ts"

export class AgentGroupTooEarly extends Schema.TaggedError<AgentGroupTooEarly>()("AgentGroupTooEarly", {
  formatLevel: Schema.Number
}) {
  override get message(): string {
    return (
      `--group needs format level ${FEATURE_LEVELS.agentGroups}, but the commit log is at level ${this.formatLevel}, at which ` +
      "older agents could send production clients to this agent: start or upgrade all production agents, and then " +
      "wait for format.upgrade.delay.ms or lower that setting"
    )
  }
}

/** Wraps the layer that makes the agent a member. */
export const checked = <A, E, R>(membership: Layer.Layer<A | PeerDirectory, E, R>) =>
  Layer.effectDiscard(warnIfSmaller).pipe(
    Layer.provideMerge(membership),
    Layer.provide(Layer.effectDiscard(requireFormatLevel))
  )

/**
 * Fails if agents that know no agent groups may still be members. In a new cluster, the check first waits for a
 * production agent, without which this agent could serve nothing.
 */
const requireFormatLevel = Effect.gen(function* () {
  const { state } = (yield* FollowedLog).tail
  const hasSequencer = (): boolean => state.holder !== undefined
  if (!hasSequencer()) {
    yield* logEvent("agent.waiting_for_production")
    const poll = Effect.repeat(Effect.sleep(regionLimits.firstSequencerCheckMs), { until: hasSequencer })
    yield* Effect.timeoutOption(poll, regionLimits.firstSequencerWaitMs)
  }
  if (yield* Effect.isSuccess(requireFeature(state, "agentGroups", "--group"))) return
  return yield* new AgentGroupTooEarly({ formatLevel: state.formatLevel })
})

/** The limits on the log state follow only the production agents, so the state may outgrow a smaller agent. */
const warnIfSmaller = Effect.gen(function* () {
  const { self, allMembers } = yield* PeerDirectory
  const [memoryBytes, productionBytes] = [memoryOf(self), smallestMemoryOf(allMembers())]
  if (memoryBytes < productionBytes) yield* logEvent("agent.smaller_than_production", { memoryBytes, productionBytes })
})
