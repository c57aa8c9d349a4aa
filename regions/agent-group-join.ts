/** The checks that an agent of an agent group makes when it joins the cluster. */
import { Effect, Layer } from "effect"
import { FollowedLog } from "#core/log/tail/followed-log.ts"
import { memoryOf, smallestMemoryOf } from "#core/model/agent-profile.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { regionLimits } from "./limits.ts"

/** Wraps the layer that makes the agent a member. */
export const checked = <A, E, R>(membership: Layer.Layer<A | PeerDirectory, E, R>) =>
  Layer.effectDiscard(warnIfSmaller).pipe(
    Layer.provideMerge(membership),
    Layer.provide(Layer.effectDiscard(awaitProduction))
  )

/** In a new cluster, the agent first waits for a production agent, without which it could serve nothing. */
const awaitProduction = Effect.gen(function* () {
  const { state } = (yield* FollowedLog).tail
  const hasSequencer = (): boolean => state.holder !== undefined
  if (!hasSequencer()) {
    yield* logEvent("agent.waiting_for_production")
    const poll = Effect.repeat(Effect.sleep(regionLimits.firstSequencerCheckMs), { until: hasSequencer })
    yield* Effect.timeoutOption(poll, regionLimits.firstSequencerWaitMs)
  }
})

/** The limits on the log state follow only the production agents, so the state may outgrow a smaller agent. */
const warnIfSmaller = Effect.gen(function* () {
  const { self, allMembers } = yield* PeerDirectory
  const [memoryBytes, productionBytes] = [memoryOf(self), smallestMemoryOf(allMembers())]
  if (memoryBytes < productionBytes) yield* logEvent("agent.smaller_than_production", { memoryBytes, productionBytes })
})
