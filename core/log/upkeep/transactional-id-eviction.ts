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
 */
import { Effect } from "effect"
import { principalLimitsOf } from "#core/config/principal-limits.ts"
import { type CommitLog } from "../commit-log.ts"
import { logLimits } from "../limits.ts"
import { buildEvictionFence } from "../features/transactions/evicted-producers.ts"
import { type LogState } from "../state/log-state.ts"
import { bytesOfTransactionalId, type TransactionalProducer } from "../features/transactions/transaction-table.ts"
import { awaitState } from "../tail/await-state.ts"
import { inSlices } from "../tail/in-slices.ts"
import { type ProducerOwner } from "#core/security/producer-owner.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { submitExpiry } from "./transaction-expiry.ts"
import { hasFeature } from "#core/log/format/format-level.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"

type Log = Pick<CommitLog["Service"], "state" | "submit" | "steadyMs" | "onApplied">
type Producers = ReadonlyArray<TransactionalProducer>

/** Runs on the sequencer until it is interrupted. Failed commands are ignored, because the next check repeats them. */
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
  if (excess.isZero || !hasFeature(state, "idEviction")) return
  const [producers, seenSeq] = [[...state.transactions.values()], state.seq]
  const candidates =
    reason === "idle" ? findIdle(producers, log.steadyMs()) : yield* inSlices(findSuperseded(producers))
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
const findIdle = (producers: Producers, steadyMs = -Infinity): Producers =>
  producers.filter(({ changedAtMs }) => steadyMs - changedAtMs >= logLimits.evictedIdIdleMsMin)

const ID_IN_SERIES = /^(.+-\d+)-\d+$/

/** Only commits count, because a job that fails repeatedly initializes further ids without completing a checkpoint. */
function* findSuperseded(producers: Producers): Generator<void, Producers> {
  const bySeries = new Map<string, Array<TransactionalProducer>>()
  for (const [index, producer] of producers.entries()) {
    if (index % logLimits.idsScannedPerSlice === 0) yield
    const name = ID_IN_SERIES.exec(producer.transactionalId)?.[1]
    if (name === undefined) continue
    const key = `${producer.owner}/${name}`
    const series = bySeries.get(key)
    if (series === undefined) bySeries.set(key, [producer])
    else series.push(producer)
  }
  return [...bySeries.values()].flatMap((series) => {
    const committed = series.filter(({ lastOutcome }) => lastOutcome === "committed")
    const seqs = Float64Array.from(committed, ({ initializedSeq }) => initializedSeq).toSorted()
    const keptFromSeq = seqs.at(-logLimits.supersedingCommitsMin) ?? 0
    return series.filter((producer) => lastUsedSeqOf(producer) < keptFromSeq)
  })
}
