/**
 * The graceful shutdown of an agent. The agent redirects its clients while it still serves them, so that they notice
 * nothing.
 *
 * 1. It waits briefly for share consumers to acknowledge their records, which they could not do at another agent.
 *    If the agent is the sequencer, it hands over the log, and with it the consumer groups.
 * 2. It ends its membership (membership.ts), so that agents of any version stop listing it. It keeps serving until the
 *    other agents have read the new list of members.
 * 3. It responds like a fenced agent (fencing.ts), so clients refresh their metadata and move. It completes pending
 *    fetches and requests in flight. It closes each connection once the connection is idle or, after `leavePatienceMs`,
 *    between two requests.
 *
 * One timeout covers all steps. The clients move to other agents of the region, or to agents of other regions whose
 * addresses they know. If no other agent is available, the agent only completes the requests in flight. That is also
 * the case if all agents stop at once, because each agent finds that the others have left.
 */
import { Cause, Effect, Exit, Layer } from "effect"
import { Agent } from "#core/agent/agent.ts"
import { SequencerView } from "#core/log/sequenced-log.ts"
import { ClusterView } from "#core/ports/cluster-view.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { regionLimits } from "./limits.ts"
import { intervalMsOf, Membership } from "./membership.ts"

/** This layer must close before the listeners do. */
export const layer = (options: {
  readonly membershipTtlMs: number
}): Layer.Layer<never, never, Agent | Membership | ClusterView | SequencerView> =>
  Layer.effectDiscard(
    Effect.addFinalizer((exit) =>
      // Leave gracefully only after an interruption. An agent that has lost its name or its log must stop immediately.
      Exit.isFailure(exit) && Cause.hasInterruptsOnly(exit.cause) ? leave(options.membershipTtlMs) : Effect.void
    )
  )

const leave = Effect.fnUntraced(function* (membershipTtlMs: number) {
  const [agent, membership] = [yield* Agent, yield* Membership]
  const startedAtMs = yield* monotonicMs
  const redirected = yield* Effect.timeoutOption(redirectClients(membershipTtlMs), regionLimits.leaveMs)
  membership.refuseClients()
  const tookMs = Math.round((yield* monotonicMs) - startedAtMs)
  if (redirected._tag === "Some") return yield* logEvent("agent.clients_left", { tookMs })
  yield* logEvent("agent.clients_disconnected", { connections: agent.connectionCount(), tookMs })
})

const redirectClients = Effect.fnUntraced(function* (membershipTtlMs: number) {
  const [agent, membership] = [yield* Agent, yield* Membership]
  const [cluster, sequencer] = [yield* ClusterView, yield* SequencerView]
  const { self } = membership
  const known = new Set(cluster.brokers("").map(({ agentId }) => agentId))
  /** Whether there is no other agent that could take over the clients. */
  const isAlone = Effect.map(membership.others, (others) =>
    others.every(({ region, nodeId }) => region !== self.region && !known.has(nodeId))
  )
  yield* Effect.timeoutOption(agent.drainShares, regionLimits.leaveSharesMs)
  // If all agents stop at once, the other agents have left by the end of this pause. So the pause keeps the sequencer
  // role from being handed from one stopping agent to the next.
  if (sequencer.isActing()) yield* Effect.sleep(regionLimits.leaveCheckMs)
  if (sequencer.isActing() && !(yield* isAlone)) yield* sequencer.handOver
  yield* membership.leave
  const knownAtMs = (yield* monotonicMs) + intervalMsOf(membershipTtlMs) + regionLimits.leaveNoticeMs
  let areAllGone = yield* isAlone
  while (!areAllGone && (yield* monotonicMs) < knownAtMs) {
    yield* Effect.sleep(regionLimits.leaveCheckMs)
    areAllGone = yield* isAlone
  }
  membership.refuseClients()
  const finishAlone = Effect.timeoutOption(endConnections(0), regionLimits.leaveAloneMs)
  // The other agents may still stop. Without a sequencer, the requests in flight could then never complete.
  const allGone = Effect.repeat(Effect.delay(isAlone, regionLimits.leaveCheckMs), { until: (isGone) => isGone })
  if (areAllGone) yield* finishAlone
  else yield* Effect.raceFirst(awaitClientsMoved, Effect.andThen(allGone, finishAlone))
})

/** Most clients move by themselves. Clients that keep sending requests are disconnected between two requests. */
const awaitClientsMoved = Effect.gen(function* () {
  yield* Effect.timeoutOption(endConnections(regionLimits.leaveQuietMs), regionLimits.leavePatienceMs)
  yield* endConnections(0)
})

const endConnections = Effect.fnUntraced(function* (quietMs: number) {
  const agent = yield* Agent
  while (agent.connectionCount() > 0) {
    yield* agent.endQuiet(quietMs)
    yield* Effect.sleep(regionLimits.leaveCheckMs)
  }
})
