/**
 * The commands, effects and checkpoint section of transactions [pure]. format.ts explains them, transaction-rules.ts
 * decides the commands, and transaction-table.ts has the state.
 */
import { type Coordinated, type FixedSection, type LogFeature, type Sent, type SharedState } from "../feature.ts"
import {
  always,
  assertCounts,
  assertIdentity,
  assertOffset,
  assertOwner,
  assertPartition,
  isTime,
  OFFSET_BYTES_MAX,
  offsetsBytesMax,
  stringBytesMax,
  stringsBytesMax
} from "#core/log/format/checks.ts"
import { number } from "#core/log/format/field.ts"
import { FEATURE_LEVELS } from "#core/log/format/format-level.ts"
import { type TopicPartition } from "#core/log/format/partition.ts"
import { type ProducerIdentity } from "#core/log/format/run.ts"
import { type Dated } from "#core/segment/run-summary.ts"
import { assert, assertCount } from "#core/model/assert.ts"
import {
  NO_PRODUCER,
  type StageOffsets,
  TRANSACTION_COMMANDS,
  TRANSACTION_EFFECTS,
  type TransactionCommand,
  type TransactionEffect,
  type TransactionResult,
  transactionResultField
} from "./format.ts"
import {
  abortTransaction,
  decideBy,
  endTransaction,
  expireTransactionalIds,
  extendTransaction,
  initProducer,
  stageOffsets,
  writeAbortMarker
} from "./transaction-rules.ts"
import {
  applyEnd,
  type TransactionalProducer,
  transactionalProducerField,
  type TransactionsState,
  TransactionTable,
  type TransactionTableView
} from "./transaction-table.ts"
import { resultCodec } from "#core/log/format/kinds.ts"

const result = resultCodec<unknown, TransactionResult>(transactionResultField)

/**
 * The maximum size of the effects that end one transaction and initialize its producer, without markers and strings.
 */
const TRANSACTION_BYTES_MAX = 160

const requestBytesMax = (command: { readonly transactionalId: string }): number =>
  TRANSACTION_BYTES_MAX + stringBytesMax(command.transactionalId)

const assertRequest = (command: ProducerIdentity & Dated): void => {
  assertCount(command.seenSeq, "seenSeq")
  assertIdentity(command)
}

const assertTime = (effect: { readonly atMs: number }): void =>
  assert(isTime(effect.atMs), "a transaction's time is out of range")

/** Forgets a producer id that has been replaced with a new one. No batch with that id is accepted afterwards. */
const retire = (state: SharedState, before: number | undefined, next: ProducerIdentity | undefined): void => {
  if (before === undefined || next === undefined || next.producerId === before) return
  for (const { partitions } of state.liveTopics()) {
    for (const each of partitions) each.retireProducer(before, state.producersByOwner)
  }
}

/** The number of transactional ids that are processed between yields. */
const SLICE_IDS = 1_024
const ID_BYTES_MIN = 13

const TRANSACTIONAL_IDS_SECTION: FixedSection<ReadonlyArray<TransactionalProducer>, TransactionsState> = {
  version: 8,
  position: 1,
  capture: ({ transactions }) => transactions.capture(),
  *write(writer, producers) {
    const noTopics = new Map<string, number>()
    writer.varint(producers.length)
    for (const [index, producer] of producers.entries()) {
      transactionalProducerField.write(writer, producer, noTopics)
      if (index % SLICE_IDS === SLICE_IDS - 1) yield
    }
  },
  *read(reader) {
    const byId = new Map<string, TransactionalProducer>()
    for (let left = reader.count("transactional ids", ID_BYTES_MIN); left > 0; left -= 1) {
      const producer = transactionalProducerField.read(reader, [])
      if (byId.has(producer.transactionalId)) reader.fail(`transactional id ${producer.transactionalId} occurs twice`)
      byId.set(producer.transactionalId, producer)
      if (left % SLICE_IDS === 0) yield
    }
    return [...byId.values()]
  },
  restore: ({ transactions }, producers = []) => transactions.replaceWith(producers)
}

const level = FEATURE_LEVELS.transactions

export const TRANSACTIONS: LogFeature<{
  commands: Sent<TransactionCommand, TransactionResult> | Coordinated<StageOffsets, TransactionResult>
  effects: TransactionEffect
  state: TransactionsState
  view: { readonly transactions: TransactionTableView }
  overlay: TransactionsState
}> = {
  commands: {
    "init-producer": {
      number: 31,
      fields: TRANSACTION_COMMANDS["init-producer"],
      result,
      check: (command) => {
        assertCounts({ seenSeq: command.seenSeq, timeoutMs: command.timeoutMs })
        assertOwner(command.owner)
        if (command.current !== undefined) assertIdentity(command.current)
      },
      bytesMax: requestBytesMax,
      writesMarkers: true,
      isPipelined: always,
      decide: decideBy(initProducer)
    },
    "extend-transaction": {
      number: 32,
      fields: TRANSACTION_COMMANDS["extend-transaction"],
      result,
      check: (command) => {
        assertRequest(command)
        command.partitions.forEach(assertPartition)
      },
      bytesMax: (command) =>
        requestBytesMax(command) + command.partitions.length * OFFSET_BYTES_MAX + stringsBytesMax(command.groupIds),
      isPipelined: always,
      decide: decideBy(extendTransaction)
    },
    "stage-offsets": {
      route: "coordinated",
      deposed: { result: "deposed", ...NO_PRODUCER },
      check: (command) => {
        assertRequest(command)
        assertCount(command.epoch, "epoch")
        command.offsets.forEach(assertOffset)
      },
      bytesMax: (command) =>
        requestBytesMax(command) + stringBytesMax(command.groupId) + offsetsBytesMax(command.offsets),
      isPipelined: always,
      decide: decideBy(stageOffsets)
    },
    "end-transaction": {
      number: 33,
      fields: TRANSACTION_COMMANDS["end-transaction"],
      extension: { number: 37, name: "checkedSeq", field: number("checked seq") },
      result,
      check: assertRequest,
      bytesMax: requestBytesMax,
      writesMarkers: true,
      isPipelined: always,
      decide: decideBy(endTransaction)
    },
    "abort-transaction": {
      number: 34,
      fields: TRANSACTION_COMMANDS["abort-transaction"],
      result,
      check: assertRequest,
      bytesMax: requestBytesMax,
      writesMarkers: true,
      isPipelined: always,
      decide: decideBy(abortTransaction)
    },
    "write-abort-marker": {
      number: 35,
      fields: TRANSACTION_COMMANDS["write-abort-marker"],
      result,
      check: (command) => {
        assertRequest(command)
        assertPartition(command)
      },
      bytesMax: () => TRANSACTION_BYTES_MAX,
      writesMarkers: true,
      decide: decideBy(writeAbortMarker)
    },
    "expire-transactional-ids": {
      number: 36,
      fields: TRANSACTION_COMMANDS["expire-transactional-ids"],
      result,
      check: (command) => assertCount(command.seenSeq, "seenSeq"),
      bytesMax: (command) => TRANSACTION_BYTES_MAX + stringsBytesMax(command.transactionalIds),
      decide: decideBy(expireTransactionalIds)
    }
  },
  effects: {
    "producer-initialized": {
      number: 32,
      level,
      fields: TRANSACTION_EFFECTS["producer-initialized"],
      check: ({ transactions, seq }, effect) => {
        assertTime(effect)
        transactions.initialize(effect, seq)
      },
      apply: (state, effect) => {
        state.passTime(effect.atMs)
        retire(state, state.transactions.get(effect.transactionalId)?.producerId, effect.identity)
        state.transactions.initialize(effect, state.seq)
      }
    },
    "transaction-extended": {
      number: 33,
      level,
      fields: TRANSACTION_EFFECTS["transaction-extended"],
      check: ({ transactions, seq }, effect) => {
        assertTime(effect)
        transactions.extend(effect, seq)
      },
      apply: (state, effect) => {
        state.passTime(effect.atMs)
        state.transactions.extend(effect, state.seq)
      }
    },
    "transaction-ended": {
      number: 34,
      level,
      fields: TRANSACTION_EFFECTS["transaction-ended"],
      check: (overlay, effect) => {
        assertTime(effect)
        applyEnd(overlay, effect, overlay.seq)
      },
      apply: (state, effect, { groupCommits }) => {
        const { transactions, groupLogs: groups, keptTopics } = state
        const hasPartition = (each: TopicPartition): boolean =>
          state.topicById(each.topicId)?.partitions[each.partition] !== undefined
        state.passTime(effect.atMs)
        applyEnd({ transactions, groups, keptTopics, hasPartition, groupCommits }, effect, state.seq)
        retire(state, effect.producerId, effect.next)
      }
    },
    "transactional-ids-expired": {
      number: 35,
      level,
      fields: TRANSACTION_EFFECTS["transactional-ids-expired"],
      check: ({ transactions }, effect) => effect.transactionalIds.forEach((id) => transactions.expire(id)),
      apply: ({ transactions }, effect) => effect.transactionalIds.forEach((id) => transactions.expire(id))
    }
  },
  createState: () => ({ transactions: new TransactionTable() }),
  createOverlay: ({ transactions }) => ({ transactions: new TransactionTable(transactions) }),
  sections: [TRANSACTIONAL_IDS_SECTION]
}
