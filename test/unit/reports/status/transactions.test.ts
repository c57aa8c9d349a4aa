/**
 * Goal: the status and the metrics describe the open transactions, and never claim what they do not know.
 * Method: a real log state, in which one producer writes transactions to the topic "orders".
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { surveyLags } from "#core/groups/coordinator/group-lag.ts"
import { encodeCheckpoint, restoreLogState } from "#core/log/checkpoint/checkpoint.ts"
import { type AppliedEntry, createLogState, type MutableLogState } from "#core/log/state/log-state.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { collect, observeTransactions } from "#reports/status/sections/transactions/collect.ts"
import { section } from "#reports/status/sections/transactions/view.ts"
import { acting, EAST, report, reporting, statusOf, WEST } from "./overview/reported-cluster.ts"
import { statusText } from "../../../../bin/commands/status/text.ts"
import { sampleStatus, sampleTransactions } from "../../../samples/status-documents.ts"
import { observedMetrics } from "../../bin/observed-metrics.ts"
import { addMarkers, packNow, stateWithProducer } from "../../log/features/inline/inline-builders.ts"
import { batchOf, commitOf, NOW_MS, runOf, settle, TOPIC } from "../../log/log-builders.ts"

/** Opens a transaction of the producer "payments" with five records in partition 0. */
const beginTransaction = (state: MutableLogState): MutableLogState => {
  const { producerId, producerEpoch } = state.transactions.get("payments")!
  const transaction = { kind: "records", seenSeq: state.seq, addsPartition: true } as const
  const batch = batchOf({ producerId, producerEpoch, baseSequence: 0, offsetCount: 5, transaction })
  settle(state, [commitOf(state.seq, [runOf([batch])])])
  return state
}

const COUNTED = { committedPerSecond: 12, abortedPerSecond: 0.5, timeouts: 1 }

/** The counts are those of the sequencer, and of one other agent. */
const statusAfter = (state: MutableLogState, elapsedMs: number, [own, other]: ReadonlyArray<object | undefined> = []) =>
  statusOf(
    { [EAST]: reporting(acting({ transactions: own })), [WEST]: reporting(report({ transactions: other })) },
    { state, databaseMs: NOW_MS + elapsedMs, collector: { collect } }
  )

const textsOf = (state: MutableLogState, counts = []) => section.view(statusAfter(state, 20_000, counts))[0].lines

const problemsAfter = (state: MutableLogState, elapsedMs: number): ReadonlyArray<string> =>
  statusAfter(state, elapsedMs).problems.map(({ text, why }) => `${text}: ${why}`)

describe("transactions in the status", () => {
  it("shows the oldest open transaction, and the partition that it blocks", () => {
    const counts = [COUNTED, { ...COUNTED, committedPerSecond: 0 }]
    assert.deepStrictEqual(textsOf(beginTransaction(stateWithProducer()), counts), [
      "1 open, 1 transactional id, 12 commits/s, 1 aborts/s, 2 timeouts",
      'the oldest has been open for 20 s: "payments"',
      'the last stable offset lags most in orders-0, by 5 offsets, because of "payments"'
    ])
  })

  it("does not blame a local producer that has the same producer id as a mirrored transaction", () => {
    const mirrored = beginTransaction(stateWithProducer())
    const state = Object.assign(stateWithProducer(), { topics: () => mirrored.topics() })
    const { stableOffsetLag } = statusAfter(state, 0).transactions
    assert.deepInclude(stableOffsetLag, { lag: 5, transactionalId: null })
  })

  it("does not report zero commits if the sequencer has not reported its counts", () => {
    assert.match(textsOf(stateWithProducer(), [undefined, COUNTED]).join(), /commits, aborts and timeouts are unknown$/)
  })

  it("omits the section in a cluster that uses no transactions", () => {
    const textOf = (transactions) => statusText(sampleStatus({}, { transactions }))
    assert.notInclude(textOf(sampleTransactions([])), "transactions")
  })

  it("escapes a transactional id in a terminal", () => {
    const text = statusText(sampleStatus({}, { transactions: sampleTransactions(["\u001b[2J\nno problems"]) }))
    assert.notInclude(text, "\u001b")
    assert.match(text, /the oldest has been open for 40 s: ".*no problems"/)
  })

  it("reports a transaction that is still open a minute after its timeout", () => {
    const state = beginTransaction(stateWithProducer())
    assert.deepStrictEqual(problemsAfter(state, 119_000), [])
    assert.match(problemsAfter(state, 120_000).join(), /"payments" is still open: .* should have aborted it/)
    assert.match(statusText(statusAfter(state, 900_000)), /: degraded\n.* is still open, for 15 min\n/s)
  })

  it("reports markers that stay unpacked for a minute", () => {
    const state = stateWithProducer()
    addMarkers(state)
    assert.deepStrictEqual(problemsAfter(state, 59_000), [])
    assert.match(problemsAfter(state, 60_000).join(), /^transaction markers or inline records are not being written/)
    packNow(state)
    assert.deepStrictEqual(problemsAfter(state, 60_000), [])
  })
})

it("consumer lag ignores the markers after the last record, also after a checkpoint", () => {
  const lagAt = (state: MutableLogState, offset: number): number => {
    const offsets = { size: 1, forEach: (visit: (...commit: Array<unknown>) => void) => visit(TOPIC, 0, offset) }
    return surveyLags(state).ofGroup({ groupId: "ledger", offsets, records: new Map() }).lag
  }
  const state = beginTransaction(stateWithProducer())
  addMarkers(state)
  addMarkers(state)
  const restored = createLogState(0)
  restoreLogState(restored, encodeCheckpoint(state))
  assert.deepStrictEqual([lagAt(state, 2), lagAt(state, 5), lagAt(state, 7), lagAt(restored, 5)], [3, 0, 0, 0])
  assert.strictEqual(lagAt(beginTransaction(state), 7), 5)
})

it.effect("the metrics describe open transactions on every agent, and count ended ones only on the sequencer", () =>
  Effect.gen(function* () {
    const { metrics, observed } = observedMetrics()
    let isSequencer = false
    let listener: (applied: AppliedEntry) => void = () => {}
    const log = {
      state: beginTransaction(stateWithProducer()),
      databaseMs: () => NOW_MS + 7_000,
      onApplied: (added: typeof listener) => ((listener = added), () => {})
    }
    yield* Effect.provideService(
      observeTransactions(log, () => isSequencer),
      Metrics,
      metrics
    )
    const gauges = [
      "meridian_transactional_ids",
      "meridian_transactions_open",
      "meridian_oldest_transaction_age_seconds",
      "meridian_last_stable_offset_lag"
    ] as const
    assert.deepStrictEqual(
      gauges.map((name) => observed(name)[0]!.value),
      [1, 1, 7, 5]
    )
    addMarkers(log.state)
    const { producerId } = log.state.transactions.get("payments")!
    const ended = (outcome: string, ageMs: number) => {
      return { kind: "transaction-ended", producerId, outcome, atMs: NOW_MS + ageMs }
    }
    const effects = [ended("committed", 60_000), ended("aborted", 59_999), ended("aborted", 60_000)]
    for (isSequencer of [false, true]) listener({ effects } as never)
    assert.deepInclude(metrics.counters, { transactionsCommitted: 1, transactionsAborted: 2, transactionsTimedOut: 1 })
  })
)
