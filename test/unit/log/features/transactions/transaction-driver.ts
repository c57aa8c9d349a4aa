/**
 * Drives the transactions of a log state with short calls. Every call is one entry, unless it is built with `commands`.
 */
import { type Command } from "#core/log/format/command.ts"
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import { type TransactionResult } from "#core/log/features/transactions/format.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { type TransactionalProducer } from "#core/log/features/transactions/transaction-table.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { PRODUCER_IDS_RESOURCE } from "#core/log/state/producer-id-ranges.ts"
import { applyEffects, commitOf, idempotent, NOW_MS, runOf, settle, stateWithTopic, TOPIC } from "../../log-builders.ts"
import { type CommitSegment, type CommitSegmentResult } from "#core/log/features/segments/format.ts"
import { type OffsetToCommit } from "#core/log/format/partition.ts"
import { type ProducerIdentity } from "#core/log/format/run.ts"
import { type BatchSummary, type TransactionOutcome } from "#core/segment/run-summary.ts"

export const GROUP = "ledger"
export const TIMEOUT_MS = 60_000

export const placeOf = (partition: number) => ({ topicId: TOPIC, partition })

export const offsetOf = (offset: number, partition = 0): OffsetToCommit => ({
  ...placeOf(partition),
  offset,
  leaderEpoch: -1,
  metadata: "",
  expiresAtMs: -1
})

/** Makes the cluster's range of producer ids start at 0, so that tests can name the ids. */
export const SHORT_PRODUCER_IDS: Command = {
  kind: "configure",
  resource: PRODUCER_IDS_RESOURCE,
  before: [],
  after: [
    ["ambiguous", "0"],
    ["base", "0"]
  ]
}

export const stateWithTransactions = (): MutableLogState => {
  const state = stateWithTopic()
  settle(state, [{ kind: "raise-format", level: FORMAT_LEVEL }, SHORT_PRODUCER_IDS])
  return state
}

/** Fields that replace those of a command, for example an old epoch or an old `seenSeq`. */
type Changes = Readonly<Record<string, unknown>>

let segmentCount = 0

/** Builds the commands that a well-behaved producer would send now. */
export class ProducerDriver {
  readonly state: MutableLogState
  readonly protocol: 1 | 2
  readonly transactionalId: string
  nowMs = NOW_MS
  /** The markers that this driver's entries have written, as "partition outcome epoch". */
  readonly markers: Array<string> = []

  constructor(state: MutableLogState, protocol: 1 | 2, transactionalId = "payments") {
    this.state = state
    this.protocol = protocol
    this.transactionalId = transactionalId
  }

  get known(): TransactionalProducer {
    return this.state.transactions.get(this.transactionalId)!
  }

  get identity(): ProducerIdentity {
    return { producerId: this.known.producerId, producerEpoch: this.known.producerEpoch }
  }

  readonly commands = {
    init: (changes: Changes = {}): Command => ({
      kind: "init-producer",
      transactionalId: this.transactionalId,
      owner: undefined,
      timeoutMs: TIMEOUT_MS,
      current: undefined,
      seenSeq: this.state.seq,
      ...changes
    }),
    add: (changes: Changes = {}): Command => ({
      kind: "extend-transaction",
      ...this.request(),
      partitions: [placeOf(0)],
      groupIds: [GROUP],
      ...changes
    }),
    stage: (offset: number, changes: Changes = {}): Command => ({
      kind: "stage-offsets",
      ...this.request(),
      epoch: this.state.epoch,
      groupId: GROUP,
      offsets: [offsetOf(offset)],
      addsGroup: this.protocol === 2,
      ...changes
    }),
    end: (outcome: TransactionOutcome, changes: Changes = {}): Command => ({
      kind: "end-transaction",
      ...this.request(),
      outcome,
      bumpsEpoch: this.protocol === 2,
      ...changes
    }),
    timeOut: (): Command => ({ kind: "abort-transaction", ...this.request() }),
    abortMarker: (changes: Changes = {}): Command => ({
      kind: "write-abort-marker",
      ...this.identity,
      ...placeOf(0),
      seenSeq: this.state.seq,
      ...changes
    }),
    produce: (baseSequence: number, changes: Partial<BatchSummary> = {}, partition = 0): Command => {
      const transaction = { kind: "records", seenSeq: this.state.seq, addsPartition: this.protocol === 2 } as const
      const batch = { ...idempotent(0, 0, baseSequence), ...this.identity, transaction, ...changes }
      return commitOf((segmentCount += 1), [runOf([batch], { partition })], { createdAtMs: this.nowMs })
    }
  }

  /** Decides the commands in one entry. Returns each result as "done ID/EPOCH", a refusal, or a batch result. */
  sendAll(commands: ReadonlyArray<Command>): ReadonlyArray<string> {
    const { effects, results } = decide(this.state, commands, { nowMs: this.nowMs })
    applyEffects(this.state, effects)
    for (const effect of effects) {
      for (const { partition, batches } of effect.kind === "runs-inlined" ? effect.runs : []) {
        const { transaction, producerEpoch } = batches[0]!
        this.markers.push(`${partition} ${(transaction as { outcome: string }).outcome} ${producerEpoch}`)
      }
    }
    return results.map((each) => {
      if ("runs" in each) return (each as CommitSegmentResult).runs[0]![0]!.result
      const { result, producerId, producerEpoch } = each as TransactionResult
      return result === "done" ? `done ${producerId}/${producerEpoch}` : result
    })
  }

  send(command: Command): string {
    return this.sendAll([command])[0]!
  }

  readonly init = (changes?: Changes): string => this.send(this.commands.init(changes))
  readonly add = (changes?: Changes): string => this.send(this.commands.add(changes))
  readonly stage = (offset: number, changes?: Changes): string => this.send(this.commands.stage(offset, changes))
  readonly end = (outcome: TransactionOutcome, changes?: Changes): string =>
    this.send(this.commands.end(outcome, changes))
  readonly produce = (...given: Parameters<ProducerDriver["commands"]["produce"]>): string =>
    this.send(this.commands.produce(...given))

  /** Writes a batch with the sequence that the partition expects next. */
  produceNext(partition: number, topicId: string): string {
    const { producerId, producerEpoch } = this.identity
    const sequence = this.state.topicById(topicId)!.partitions[partition]!.expectedSequence(producerId, producerEpoch)
    const command = this.commands.produce(sequence ?? 0, {}, partition) as CommitSegment
    return this.send({ ...command, runs: command.runs.map((run) => ({ ...run, topicId })) })
  }

  /** Returns the group's committed offset for partition 0. */
  committed(): number | undefined {
    return this.state.group(GROUP)?.offsets.get(TOPIC, 0)?.offset
  }

  private request() {
    return { transactionalId: this.transactionalId, ...this.identity, seenSeq: this.state.seq }
  }
}

/** Returns an initialized producer. In a new log state, it has producer id 0 and epoch 0. */
export const producerOf = (
  protocol: 1 | 2,
  state = stateWithTransactions(),
  transactionalId?: string
): ProducerDriver => {
  const producer = new ProducerDriver(state, protocol, transactionalId)
  producer.init()
  return producer
}
