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
import { chunksOf } from "effect/Array"
import { transactionalIdExpirationMsOf } from "#core/config/transaction-configs.ts"
import { awaitState, type CommitLog } from "../commit-log.ts"
import { logLimits } from "../limits.ts"
import { bytesOfTransactionalId, type TransactionalProducer } from "../features/transactions/transaction-table.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { LogLimiter } from "#core/telemetry/log-limiter.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { principalLimitsOf } from "#core/config/principal-limits.ts"
import { runUntilDefect } from "#core/runtime/background-task.ts"
import { inSlices } from "#core/runtime/slices.ts"
import { type ProducerOwner } from "#core/security/rules/producer-owner.ts"
import { buildEvictionFence } from "../features/transactions/evicted-producers.ts"
import { type LogState } from "../state/log-state.ts"
import { expiryTimeOf } from "./clock-doubts.ts"

type Log = Pick<CommitLog["Service"], "state" | "submit" | "steadyMs" | "onApplied">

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
export const abortTimedOutTransactions = (parts: ExpiryParts): Effect.Effect<never> => {
  const { state, clock } = parts
  const limiter = new LogLimiter({ pauseMs: logLimits.transactionTimeoutLogMs, keysMax: logLimits.abortsPerCheck })
  let sightings = new Map<string, Sighting>()
  const check = Effect.gen(function* () {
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
    return { isBehind: aborted.length === logLimits.abortsPerCheck && aborted.includes(true) }
  })
  return runUntilDefect({
    work: check,
    pauseMs: (_passMs, result) =>
      result?.isBehind === true ? logLimits.transactionBacklogPauseMs : logLimits.transactionTimeoutCheckMs,
    pausesFirst: true
  })
}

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
export const expireTransactionalIds = Effect.fnUntraced(function* (log: Log) {
  const { state, steadyMs } = log
  const expirationMs = transactionalIdExpirationMsOf(state.configsOf(ALL_BROKERS))
  const nowMs = expiryTimeOf(state, steadyMs(), expirationMs)
  const seenSeq = state.seq
  const idle: Array<string> = []
  for (const { transactionalId, open, changedAtMs } of state.transactions.values()) {
    if (open === undefined && nowMs - changedAtMs >= expirationMs) idle.push(transactionalId)
  }
  const count = yield* submitExpiry(log, idle, seenSeq)
  if (count > 0) yield* logEvent("transaction.ids_expired", { count, expirationMs })
})

/** Expires the ids that have not been used after `seenSeq`, and returns their number. */
const submitExpiry = Effect.fnUntraced(function* ({ state, submit }: Log, ids: ReadonlyArray<string>, seenSeq: number) {
  for (const transactionalIds of chunksOf(ids, logLimits.expiredIdsPerCommand)) {
    yield* submit({ kind: "expire-transactional-ids", transactionalIds, seenSeq })
  }
  return ids.filter((transactionalId) => state.transactions.get(transactionalId) === undefined).length
})

type Producers = ReadonlyArray<TransactionalProducer>

/**
 * Expires finished transactional ids early when they approach a limit, so that new ids are not refused. The limits are
 * the number of ids of one principal, and the memory of all ids.
 *
 * A producer whose id has expired cannot continue, and cannot repeat its last commit. Ids are therefore evicted in two
 * stages, and the oldest go first in each:
 *
 * 1. *Superseded* ids. By default, Flink uses each id once, and names it PREFIX-SUBTASK-CHECKPOINT. The ids of one
 *    subtask form a *series*. A restored job repeats only its last commits, so an id is no longer needed once many later
 *    ids of its series have committed. This stage spares other applications, and the last commits of a stopped job.
 * 2. Any id that has been idle for a minimum time, if the limit is nearly reached despite the first stage.
 *
 * Invariants:
 * - An id is never evicted while it has an open transaction, or if it was used after it was chosen.
 * - All producers of an evicted id are fenced (features/transactions/evicted-producers.ts). A wrong guess from an id's name can
 *   therefore stop a producer, but cannot revive a zombie.
 *
 * Runs on the sequencer until it is interrupted. Failed commands are ignored, because the next check repeats them.
 */
export const evictTransactionalIds = Effect.fnUntraced(function* (log: Log): Effect.fn.Return<never> {
  const { transactions } = log.state
  for (;;) {
    const { count } = transactions
    yield* Effect.ignore(Effect.andThen(evict(log, "superseded"), evict(log, "idle")))
    yield* Effect.sleep(Math.ceil(count / logLimits.idsScannedPerPauseMs))
    yield* awaitState(log, () => transactions.count !== count, logLimits.idEvictionCheckMs)
  }
})

const evict = Effect.fnUntraced(function* (log: Log, reason: "superseded" | "idle") {
  const { state } = log
  const excess = new Excess(state, reason === "idle" ? logLimits.idleIdsUsageMax : logLimits.supersededIdsUsageMax)
  if (excess.isZero) return
  const [producers, seenSeq] = [[...state.transactions.values()], state.seq]
  const candidates = reason === "idle" ? findIdle(producers, log) : yield* inSlices(findSuperseded(producers))
  const chosen = candidates
    .toSorted((left, right) => lastUsedSeqOf(left) - lastUsedSeqOf(right))
    .filter((producer) => producer.open === undefined && excess.reduceBy(producer))
  if (chosen.length === 0) return
  const producerIds = chosen.map(({ producerId }) => producerId)
  if ((yield* log.submit(buildEvictionFence(state, producerIds))).result !== "configured") return
  const ids = chosen.map(({ transactionalId }) => transactionalId)
  const count = yield* submitExpiry(log, ids, seenSeq)
  if (count > 0) yield* logEvent("transaction.ids_evicted", { count, reason })
})

/** What must be evicted for each limit whose usage is above `usageMax`. It includes a margin, so evictions are rare. */
class Excess {
  private readonly idsByOwner = new Map<ProducerOwner, number>()
  private bytes: number

  constructor(state: LogState, usageMax: number) {
    const excessOf = (used: number, max: number): number =>
      used > max * usageMax ? used - Math.floor(max * usageMax) + Math.floor(max * logLimits.idEvictionMargin) : 0
    const { transactionalIdsMax } = principalLimitsOf(state.configsOf(ALL_BROKERS))
    for (const [owner, count] of state.transactions.countsByOwner()) {
      const ids = excessOf(count, transactionalIdsMax(owner))
      if (ids > 0) this.idsByOwner.set(owner, ids)
    }
    this.bytes = excessOf(state.transactions.idBytes, logLimits.transactionalIdBytesMax)
  }

  get isZero(): boolean {
    return this.idsByOwner.size === 0 && this.bytes <= 0
  }

  /** Counts the producer as evicted if that reduces an excess, and returns whether it does. */
  reduceBy({ owner, transactionalId }: TransactionalProducer): boolean {
    const ids = this.idsByOwner.get(owner) ?? 0
    if (ids === 0 && this.bytes <= 0) return false
    if (ids > 1) this.idsByOwner.set(owner, ids - 1)
    else this.idsByOwner.delete(owner)
    this.bytes -= bytesOfTransactionalId(transactionalId)
    return true
  }
}

const lastUsedSeqOf = ({ initializedSeq, endedSeq }: TransactionalProducer): number =>
  Math.max(initializedSeq, endedSeq)

/** Ages are measured with the steady clock, so no id is idle while that clock has no reading. */
const findIdle = (producers: Producers, { state, steadyMs }: Log): Producers => {
  const nowMs = expiryTimeOf(state, steadyMs(), logLimits.evictedIdIdleMsMin)
  return producers.filter(({ changedAtMs }) => nowMs - changedAtMs >= logLimits.evictedIdIdleMsMin)
}

const ID_IN_SERIES = /^(.+-\d+)-\d+$/

/** Only commits count, because a job that fails repeatedly initializes further ids without completing a checkpoint. */
function* findSuperseded(producers: Producers): Generator<void, Producers> {
  const bySeries = new Map<string, Array<TransactionalProducer>>()
  for (const [index, producer] of producers.entries()) {
    if (index % logLimits.idsScannedPerSlice === 0) yield
    const name = ID_IN_SERIES.exec(producer.transactionalId)?.[1]
    if (name === undefined) continue
    const key = `${producer.owner}/${name}`
    bySeries.getOrInsert(key, []).push(producer)
  }
  return [...bySeries.values()].flatMap((series) => {
    const committed = series.filter(({ lastOutcome }) => lastOutcome === "committed")
    const seqs = Float64Array.from(committed, ({ initializedSeq }) => initializedSeq).toSorted()
    const keptFromSeq = seqs.at(-logLimits.supersedingCommitsMin) ?? 0
    return series.filter((producer) => lastUsedSeqOf(producer) < keptFromSeq)
  })
}
