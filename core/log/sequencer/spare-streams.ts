/**
 * Opens streams to the likely next sequencer before it takes over.
 *
 * The sequencer follows PostgreSQL's primary, and a promoted primary commits nothing until a standby follows it. A
 * stream needs three round trips, which fit into that time. A spare stream has sent nothing, so it is as good as a new one.
 */
import { Effect, Exit, Fiber, Scope } from "effect"
import { logLimits } from "#core/log/limits.ts"
import { type LogMember, type LogPeerError, type LogPeers, type SubmitStream } from "#core/log/log-peers.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { agentRankOf, maySequence } from "./region-preference.ts"

type Peers = LogPeers["Service"]

interface Spare {
  readonly session: string
  readonly scope: Scope.Closeable
  readonly opening: Fiber.Fiber<SubmitStream, LogPeerError>
}

/** Returns `peers` with an `openStream` that prefers a spare stream. An agent needs `count` streams to the sequencer. */
export const withSpareStreams = Effect.fnUntraced(function* (
  peers: Peers,
  count: number
): Effect.fn.Return<Peers, never, Scope.Scope> {
  const parent = yield* Effect.scope
  const spares = new Set<Spare>()
  const prepare = Effect.fnUntraced(function* (member: LogMember) {
    const scope = yield* Scope.fork(parent)
    const opening = yield* Effect.forkIn(Scope.provide(peers.openStream(member), scope), scope)
    const spare: Spare = { session: member.session, scope, opening }
    spares.add(spare)
    yield* Effect.sleep(logLimits.spareStreamMs)
    if (spares.delete(spare)) yield* Scope.close(scope, Exit.void)
  })
  let primary = peers.primaryRegion?.()
  const followPrimary = Effect.suspend(() => {
    const before = primary
    primary = peers.primaryRegion?.()
    if (primary === before || before === undefined) return Effect.void
    const candidates = peers
      .members()
      .filter(
        (member) => member.region === primary && member.region !== peers.self.region && maySequence(peers, member)
      )
      .toSorted((one, other) => agentRankOf(peers, one) - agentRankOf(peers, other))
      .slice(0, logLimits.spareStreamAgentsMax)
    const wanted = candidates.flatMap((member) => Array.from({ length: count }, () => member))
    return Effect.forEach(wanted, prepare, { concurrency: "unbounded", discard: true })
  })
  yield* startBackgroundTask({ work: followPrimary, pauseMs: logLimits.failoverCheckMs })
  const openStream: Peers["openStream"] = Effect.fnUntraced(function* (member) {
    const spare = spares.values().find(({ session }) => session === member.session)
    if (spare === undefined) return yield* peers.openStream(member)
    spares.delete(spare)
    yield* Effect.addFinalizer((exit) => Scope.close(spare.scope, exit))
    return yield* Fiber.join(spare.opening)
  })
  return { ...peers, openStream }
})
