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
    Effect.gen(function* () {
      const parts: Parts = {
        agent: yield* Agent,
        membership: yield* Membership,
        cluster: yield* ClusterView,
        sequencer: yield* SequencerView,
        ...options
      }
      yield* Effect.addFinalizer((exit) =>
        // Leave gracefully only after an interruption. An agent that has lost its name or its log must stop
        // immediately.
        Exit.isFailure(exit) && Cause.hasInterruptsOnly(exit.cause) ? leave(parts) : Effect.void
      )
    })
  )

interface Parts {
  readonly agent: Agent["Service"]
  readonly membership: Membership["Service"]
  readonly cluster: ClusterView["Service"]
  readonly sequencer: SequencerView["Service"]
  readonly membershipTtlMs: number
}

const leave = Effect.fnUntraced(function* (parts: Parts) {
  const { membership } = parts
  const startedAtMs = yield* monotonicMs
  const redirected = yield* Effect.timeoutOption(redirectClients(parts), regionLimits.leaveMs)
  membership.refuseClients()
  const tookMs = Math.round((yield* monotonicMs) - startedAtMs)
  const left = parts.agent.connectionCount()
  if (redirected._tag === "None")
    yield* logEvent("agent.clients_disconnected", {
      connections: left,
      tookMs
    })
  else yield* logEvent("agent.clients_left", { tookMs })
})

const redirectClients = Effect.fnUntraced(function* (parts: Parts) {
  const { membership, cluster, sequencer, membershipTtlMs } = parts
  const { self } = membership
  const known = new Set(cluster.brokers("").map(({ agentId }) => agentId))
  /** Whether there is no other agent that could take over the clients. */
  const isAlone = Effect.map(membership.others, (others) =>
    others.every(({ region, nodeId }) => region !== self.region && !known.has(nodeId))
  )
  yield* Effect.timeoutOption(parts.agent.drainShares, regionLimits.leaveSharesMs)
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
  const finishAlone = Effect.timeoutOption(endConnections(parts, 0), regionLimits.leaveAloneMs)
  // The other agents may still stop. Without a sequencer, the requests in flight could then never complete.
  const allGone = Effect.repeat(Effect.delay(isAlone, regionLimits.leaveCheckMs), { until: (isGone) => isGone })
  if (areAllGone) yield* finishAlone
  else yield* Effect.raceFirst(awaitClientsMoved(parts), Effect.andThen(allGone, finishAlone))
})

/** Most clients move by themselves. Clients that keep sending requests are disconnected between two requests. */
const awaitClientsMoved = Effect.fnUntraced(function* (parts: Parts) {
  yield* Effect.timeoutOption(endConnections(parts, regionLimits.leaveQuietMs), regionLimits.leavePatienceMs)
  yield* endConnections(parts, 0)
})

const endConnections = Effect.fnUntraced(function* ({ agent }: Parts, quietMs: number) {
  while (agent.connectionCount() > 0) {
    yield* agent.endQuiet(quietMs)
    yield* Effect.sleep(regionLimits.leaveCheckMs)
  }
})
