/**
 * Delays a change that may come from a connection which its client has already closed.
 *
 * TCP delivers the close right behind the delayed requests, and the close cancels all requests of its connection. A
 * request that ends a silence therefore waits before it changes anything. This protects every API, but it depends on
 * timing, so transactions and committed offsets also have exact rules (docs/internals/decisions/0035).
 */
import { Effect } from "effect"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { type Api, type RequestOf } from "#core/protocol/schema.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { type ConnectionHistory } from "#core/server/connection-history.ts"
import { type ServedApi } from "#core/server/dispatcher.ts"
import { serverLimits } from "#core/server/limits.ts"
import { type AgentServices } from "../handler.ts"
import { agentLimits } from "../limits.ts"

/**
 * These APIs change nothing that later work depends on, so they never wait. SyncGroup affects only its own generation. It
 * follows a long JoinGroup, and if it waited, the leader of a cooperative group could start the next rebalance first.
 */
const HARMLESS_APIS =
  /^(Describe.*|List.*|Sasl.*|ApiVersions|Metadata|Fetch|FindCoordinator|Heartbeat|SyncGroup|OffsetFetch|OffsetForLeaderEpoch|.*GroupDescribe)$/

/**
 * Applications notice the latency of these APIs. Their requests wait a round trip only after an outage of this agent.
 * All other APIs, including any new one, count as administrative and wait that long after every silence.
 */
const URGENT_APIS: ReadonlySet<string> = new Set([
  "Produce",
  "OffsetCommit",
  "JoinGroup",
  "LeaveGroup",
  "ConsumerGroupHeartbeat",
  "ShareGroupHeartbeat",
  "ShareFetch",
  "ShareAcknowledge",
  "InitProducerId",
  "AddPartitionsToTxn",
  "AddOffsetsToTxn",
  "TxnOffsetCommit",
  "EndTxn"
])

type Services = Pick<AgentServices, "clock" | "lastOutageMs">

/** Node needs several turns of the event loop to report a close that has already arrived, however long each turn is. */
const waitSomeTurns: Effect.Effect<void> = Effect.repeat(Effect.sleep(1), { times: agentLimits.closeWaitTurns - 1 })

/** Waits long enough for a close that is one round trip behind the request. */
export const waitForClose = (ms: number = agentLimits.closeWaitMs): Effect.Effect<void> =>
  ms > 0 ? Effect.andThen(Effect.sleep(ms), waitSomeTurns) : waitSomeTurns

export const withCloseWait = (services: Services, api: Api, handle: ServedApi["handle"]): ServedApi["handle"] => {
  if (HARMLESS_APIS.test(api.name)) return handle
  const isUrgent = URGENT_APIS.has(api.name)
  return (request, context) => {
    // A client may close its connection right after a request with acks=0.
    const isUnacknowledged = api.key === Produce.key && (request as RequestOf<typeof Produce>).acks === 0
    const waitMs = isUnacknowledged ? undefined : waitMsOf(services, context.history, isUrgent)
    if (waitMs === undefined) return handle(request, context)
    const silence = context.history.lastSilence
    return Effect.flatMap(waitForClose(waitMs), () => {
      if (silence !== undefined) silence.isOutlived = true
      return handle(request, context)
    })
  }
}

/** Returns 0 if the request waits only for a close that has already arrived, and undefined if it need not wait. */
const waitMsOf = (services: Services, history: ConnectionHistory, isUrgent: boolean): number | undefined => {
  const { lastSilence: silence, openedAtMs } = history
  const nowMs = monotonicMsOf(services.clock)
  // The kernel accepts connections for a frozen agent, so a connection that seems new may be as old as the outage.
  const backlogFromMs = openedAtMs - agentLimits.acceptBacklogMs
  const leftMs = (silence?.untilMs ?? openedAtMs) + agentLimits.closeWaitMs - nowMs
  if (leftMs > 0) {
    const hasMetOutage = services.lastOutageMs() >= (silence?.fromMs ?? backlogFromMs)
    if (hasMetOutage || (silence !== undefined && !isUrgent)) return leftMs
  }
  if (silence !== undefined) return silence.isOutlived ? undefined : 0
  // Such a connection may also have waited in the agent's own queue, or for its first read.
  const isNew = nowMs - openedAtMs < serverLimits.silenceMs
  return isNew && services.lastOutageMs() >= backlogFromMs - serverLimits.connectionWaitMs ? 0 : undefined
}
