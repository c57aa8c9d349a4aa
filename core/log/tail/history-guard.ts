/**
 * Protects agents against a database that has lost rows (log-history.ts). An agent refuses to start while a loss is
 * recorded, records any loss that it detects, and does not take over a truncated log.
 *
 * Invariant: an agent that detects a loss records it before exiting, if the database allows. The other agents then stop
 * too, before they acknowledge anything on the truncated log.
 */
import { Deferred, Effect, type Scope } from "effect"
import { limits } from "#core/model/limits.ts"
import { logLimits } from "#core/log/limits.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { CommitLogError } from "#core/log/commit-log.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import {
  hasLostRows,
  isBeforeHole,
  isOpen,
  lossError,
  lostAfter,
  type LogLosses,
  LOSS_FIX,
  noteLoss,
  readLossError,
  readLosses,
  readVerified
} from "./log-history.ts"
import { type LogMember, type LogPeers } from "#core/log/log-peers.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type LogTail } from "./log-tail.ts"
import { retryAtStart, untilSuccess } from "#core/log/retry.ts"

type Store = MetadataStore["Service"]
type Peers = Pick<LogPeers["Service"], "self" | "members" | "ping">

/**
 * Fails if the database records a loss of rows that an operator has not accepted yet. Otherwise it starts a fiber,
 * which lives until the scope closes, to record any loss that this agent detects.
 */
export const guardHistory = Effect.fnUntraced(function* (
  tail: LogTail,
  store: Store
): Effect.fn.Return<void, CommitLogError, Scope.Scope> {
  const known = yield* requireNoLoss(tail, store)
  const stopped = Deferred.makeUnsafe<void>()
  const reported = Deferred.makeUnsafe<void>()
  tail.onEnded(({ reason }) => void (reason === "LogStopped" && Deferred.doneUnsafe(stopped, Effect.void)))
  const report = Effect.andThen(Deferred.await(stopped), reportLoss(tail, store, known))
  yield* Effect.forkScoped(Effect.ensuring(report, Deferred.succeed(reported, undefined)))
  yield* Effect.addFinalizer(() =>
    tail.ended?.reason === "LogStopped"
      ? Effect.ignore(Effect.timeout(Deferred.await(reported), logLimits.lossNoteMs))
      : Effect.void
  )
})

/** Fails if the database records a loss of rows that an operator has not accepted yet. */
export const requireNoLoss = Effect.fnUntraced(function* (
  { state }: LogTail,
  store: Store
): Effect.fn.Return<LogLosses, CommitLogError> {
  const known = yield* retryAtStart(readLosses(store, state.shard))
  if (!isOpen(known)) return known
  const cause = yield* retryAtStart(readLossError(store, state, known))
  return yield* new CommitLogError({ reason: "LogStopped", outcome: "definite", cause })
})

/**
 * Retries until the loss is recorded or turns out to be a false alarm. Each attempt first checks that rows really are
 * missing, because the log also stops for other reasons.
 */
const reportLoss = Effect.fnUntraced(function* (tail: LogTail, store: Store, known: LogLosses) {
  const { state } = tail
  const knownSeq = Math.max(state.seq, tail.reportedSeq)
  let isLogged = false
  const attempt = Effect.gen(function* () {
    const [isLost, { seq }] = yield* Effect.all([hasLostRows(store, tail.anchorRows()), store.tail(state.shard)], {
      concurrency: "unbounded"
    })
    if (!isLost && seq >= knownSeq && !(yield* lacksReportedRow(tail))) return
    const facts = { shard: state.shard, seq: knownSeq, endsAt: seq, lost: lostAfter(state, seq), fix: LOSS_FIX }
    if (!isLogged) yield* logEvent("database.rows_lost", facts)
    isLogged = true
    yield* noteLoss(store, state.shard, known)
  })
  yield* untilSuccess(attempt)
})

/** Returns whether the next slot is a hole, although another agent has applied a row there. */
const lacksReportedRow = (tail: LogTail): Effect.Effect<boolean, MetadataError> =>
  Effect.suspend(() => {
    const { shard, seq, nonce, formatLevel } = tail.state
    return tail.reportedSeq > seq ? isBeforeHole(tail.store, { shard, seq, nonce, formatLevel }) : Effect.succeed(false)
  })

/**
 * Returns whether it is safe for this agent to become the sequencer. There are two unsafe cases:
 * - Another agent has applied more rows than the log in the database now has. Rows have been lost, and this agent stops.
 * - Another agent has a different last row at the same seq. That agent will detect the problem itself.
 */
export const isHistoryIntact = Effect.fnUntraced(function* (
  tail: LogTail,
  peers: Peers
): Effect.fn.Return<boolean, MetadataError | CommitLogError> {
  const { state } = tail
  const ends = yield* pingOtherAgents(state, peers)
  for (const { tailSeq } of ends) tail.noteTailSeq(tailSeq)
  // Every row that another agent reported before this query must exist in the database.
  const { reportedSeq } = tail
  const catchUp = readVerified(tail.store, tail.ownBarrier, () => state.seq < reportedSeq)
  // A barrier does not end at a hole whose row was reported, so that loss needs its own check.
  const checkHole = Effect.map(
    readVerified(tail.store, lacksReportedRow(tail), (isLost) => isLost),
    (isLost) => isLost && tail.stop(lossError(state))
  )
  yield* Effect.all([catchUp, checkHole, tail.checkLosses], { concurrency: "unbounded", discard: true })
  if (state.seq < reportedSeq) tail.stop(lossError(state))
  const isOther = ends.some(({ tailSeq, tailNonce }) => tailSeq === state.seq && tailNonce !== state.nonce)
  return tail.ended === undefined && !isOther
})

/**
 * Pings the other agents to learn how far they have applied the log. It skips the sequencer, which is presumed dead.
 */
const pingOtherAgents = ({ holder, epoch }: MutableLogState, { self, members, ping }: Peers) => {
  const others = members().filter(({ session }) => session !== self.session && session !== holder?.session)
  const tryPing = (member: LogMember) => Effect.option(Effect.timeout(ping(member), limits.sequencerPingTimeoutMs))
  const pings = Effect.forEach(others, tryPing, { concurrency: "unbounded" })
  // Ignore agents in an older epoch. Such an agent may have been paused, and may report rows whose loss an operator
  // accepted long ago.
  return Effect.map(pings, (pongs) =>
    pongs.flatMap((pong) => (pong._tag === "Some" && pong.value.epoch >= epoch ? [pong.value] : []))
  )
}
