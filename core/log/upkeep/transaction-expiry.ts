/**
 * Aborts transactions that have exceeded their timeout, and forgets transactional ids that are no longer used.
 *
 * A transaction times out by the database's clock, or by the monotonic time since this agent first saw it, whichever
 * expires first. An early abort is safe, because the producer gets an error, but a late one blocks every read_committed
 * consumer. So timeouts do not wait for the steady clock (log-clock.ts), and a database clock that is set back does not
 * delay them. Every agent tracks the open transactions, so that a new sequencer knows their ages. Only the sequencer
 * submits commands.
 *
 * Each command has the seq at which it was chosen, so a delayed command never affects a later transaction.
 */
import { type Clock, Effect } from "effect"
import { transactionalIdExpirationMsOf } from "#core/config/transaction-configs.ts"
import { type CommitLog } from "../commit-log.ts"
import { logLimits } from "../limits.ts"
import { type TransactionalProducer } from "../features/transactions/transaction-table.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { LogLimiter } from "#core/telemetry/log-limiter.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"

interface ExpiryParts extends Pick<CommitLog["Service"], "state" | "submit" | "databaseMs"> {
  readonly clock: Clock.Clock
  readonly isSequencer: () => boolean
}

/** When this agent first saw a producer's open transaction. `endedSeq` distinguishes the producer's transactions. */
interface Sighting {
  readonly endedSeq: number
  readonly atMs: number
}

/** Runs forever. Failed commands are ignored, because the next check repeats them. */
export const abortTimedOutTransactions = Effect.fnUntraced(function* (parts: ExpiryParts): Effect.fn.Return<never> {
  const { state, clock } = parts
  const limiter = new LogLimiter({ pauseMs: logLimits.transactionTimeoutLogMs, keysMax: logLimits.abortsPerCheck })
  let sightings = new Map<string, Sighting>()
  let pauseMs: number = logLimits.transactionTimeoutCheckMs
  while (true) {
    yield* Effect.sleep(pauseMs)
    const [nowMs, databaseMs, seenSeq] = [monotonicMsOf(clock), parts.databaseMs(), state.seq]
    const before = sightings
    sightings = new Map()
    const due: Array<TransactionalProducer> = []
    for (const producer of state.transactions.openValues()) {
      const { transactionalId, endedSeq, open, timeoutMs } = producer
      const known = before.get(transactionalId)
      const sighting = known?.endedSeq === endedSeq ? known : { endedSeq, atMs: nowMs }
      sightings.set(transactionalId, sighting)
      const ageMs = Math.max(databaseMs - open.startedAtMs, nowMs - sighting.atMs)
      if (ageMs > timeoutMs && due.length < logLimits.abortsPerCheck) due.push(producer)
    }
    const aborted = yield* Effect.forEach(
      parts.isSequencer() ? due : [],
      (producer) => abort(parts, limiter, producer, seenSeq),
      { concurrency: "unbounded" }
    )
    const isBehind = aborted.length === logLimits.abortsPerCheck && aborted.includes(true)
    pauseMs = isBehind ? logLimits.transactionBacklogPauseMs : logLimits.transactionTimeoutCheckMs
  }
})

/** Returns whether the transaction was aborted. */
const abort = Effect.fnUntraced(function* (
  { submit, clock }: ExpiryParts,
  limiter: LogLimiter,
  { transactionalId, producerId, producerEpoch, timeoutMs }: TransactionalProducer,
  seenSeq: number
) {
  const command = { kind: "abort-transaction", transactionalId, producerId, producerEpoch, seenSeq } as const
  const decided = yield* Effect.result(submit(command))
  if (decided._tag === "Failure" || decided.success.result !== "done") return false
  const others = limiter.admit(transactionalId, monotonicMsOf(clock))
  if (others === undefined) return true
  const fields = { transactionalId: truncate(transactionalId), producerId, producerEpoch, timeoutMs, ...others }
  yield* logEvent("transaction.timed_out", fields)
  return true
})

/**
 * Forgets the ids that have been idle for `transactional.id.expiration.ms`. An expired producer cannot continue, so
 * ages are measured with the steady clock, and nothing expires while that clock has no reading.
 */
export const expireTransactionalIds = Effect.fnUntraced(function* ({
  state,
  submit,
  steadyMs
}: Pick<CommitLog["Service"], "state" | "submit" | "steadyMs">) {
  const nowMs = steadyMs()
  if (nowMs === undefined) return
  const expirationMs = transactionalIdExpirationMsOf(state.configsOf(ALL_BROKERS))
  const seenSeq = state.seq
  const idle: Array<string> = []
  for (const { transactionalId, open, changedAtMs } of state.transactions.values()) {
    if (open === undefined && nowMs - changedAtMs >= expirationMs) idle.push(transactionalId)
  }
  const count = yield* submitExpiry({ state, submit }, idle, seenSeq)
  if (count > 0) yield* logEvent("transaction.ids_expired", { count, expirationMs })
})

/** Expires the ids that have not been used after `seenSeq`, and returns their number. */
export const submitExpiry = Effect.fnUntraced(function* (
  { state, submit }: Pick<CommitLog["Service"], "state" | "submit">,
  ids: ReadonlyArray<string>,
  seenSeq: number
) {
  for (let first = 0; first < ids.length; first += logLimits.expiredIdsPerCommand) {
    const transactionalIds = ids.slice(first, first + logLimits.expiredIdsPerCommand)
    yield* submit({ kind: "expire-transactional-ids", transactionalIds, seenSeq })
  }
  return ids.filter((transactionalId) => state.transactions.get(transactionalId) === undefined).length
})
