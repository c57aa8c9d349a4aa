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
import {
  type Field,
  flag,
  list,
  number,
  numberOrNone,
  oneOf,
  optional,
  record,
  resultCodec,
  text,
  topic,
  uuid
} from "#core/log/format/field.ts"
import { FEATURE_LEVELS } from "#core/log/format/format-level.ts"
import { PARTITION_FIELDS, type TopicPartition } from "#core/log/format/partition.ts"
import { type ProducerIdentity } from "#core/log/format/run.ts"
import { type Dated, type TransactionOutcome } from "#core/segment/run-summary.ts"
import { assert, assertCount } from "#core/model/assert.ts"
import {
  type AbortTransaction,
  type EndTransaction,
  type ExpireTransactionalIds,
  type ExtendTransaction,
  type InitProducer,
  NO_PRODUCER,
  type StageOffsets,
  TRANSACTION_RESULTS,
  type TransactionEffect,
  type TransactionResult,
  type WriteAbortMarker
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
  type TransactionsState,
  type TransactionsView,
  TransactionTable
} from "./transaction-table.ts"
import { OpenTransaction } from "./open-transaction.ts"

const transactionalId = text("transactional id")
const transactionalIds = list("transactional ids", 1, transactionalId)
const producerId = number("producer id")
const producerEpoch = number("producer epoch")
const partition = number("partition")
const seenSeq = number("seen seq")
const atMs = number("time of a transaction's change")
const owner = optional("owner", number("transactional id's owner"))
const timeoutMs = number("transaction timeout")
const outcomeField: Field<TransactionOutcome> = oneOf("transaction's outcome", ["committed", "aborted"])
const identityField = record<ProducerIdentity>({ producerId, producerEpoch })
const request = { transactionalId, producerId, producerEpoch, seenSeq }

/** The fields of an offset, except for its topic. */
const OFFSET_FIELDS = {
  partition,
  offset: numberOrNone("staged offset"),
  leaderEpoch: numberOrNone("staged offset's leader epoch"),
  metadata: text("staged offset's metadata"),
  expiresAtMs: numberOrNone("staged offset's expiry")
}
const stagedOffsets = list("staged offsets", 6, record({ topicId: topic("staged offset's topic"), ...OFFSET_FIELDS }))

const result = resultCodec<unknown, TransactionResult>(
  record({
    result: oneOf("result", TRANSACTION_RESULTS),
    producerId: numberOrNone("producer id"),
    producerEpoch: numberOrNone("producer epoch")
  })
)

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

const openContents = record({
  startedAtMs: number("transaction's start time"),
  startedSeq: number("seq of a transaction's start"),
  partitions: list("transaction's partitions", 17, record(PARTITION_FIELDS)),
  groups: list(
    "transaction's groups",
    2,
    record({
      groupId: text("group id"),
      offsets: list(
        "staged offsets",
        22,
        record({ topicId: PARTITION_FIELDS.topicId, ...OFFSET_FIELDS, stagedSeq: number("seq of a staged offset") })
      )
    })
  )
})

/** No table has this generation, so a table copies a restored transaction before it changes it. */
const RESTORED = -1

const openField: Field<OpenTransaction> = {
  write: (writer, open, topicIds) => {
    const { startedAtMs, startedSeq } = open
    openContents.write(
      writer,
      { startedAtMs, startedSeq, partitions: open.partitions(), groups: open.groups() },
      topicIds
    )
  },
  read: (reader, topicIds) => {
    const { startedAtMs, startedSeq, partitions, groups } = openContents.read(reader, topicIds)
    const open = new OpenTransaction({ seq: startedSeq, atMs: startedAtMs }, RESTORED)
    for (const partition of partitions) open.addPartition(partition)
    for (const { groupId, offsets } of groups) open.stageOffsets(groupId, offsets)
    return open
  }
}

export const transactionalProducerField: Field<TransactionalProducer> = record({
  transactionalId,
  producerId,
  producerEpoch,
  owner,
  timeoutMs,
  previous: optional("previous identity", identityField),
  open: optional("open transaction", openField),
  lastOutcome: optional("last outcome", outcomeField),
  lastStartedAtMs: optional("last start time", number("last transaction's start time")),
  isEpochReused: flag("reuse of an epoch"),
  initializedSeq: number("seq of the initialization"),
  endedSeq: number("seq of the last transaction's end"),
  changedAtMs: number("time of a transactional id's change")
})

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
  commands:
    | Sent<InitProducer, TransactionResult>
    | Sent<ExtendTransaction, TransactionResult>
    | Coordinated<StageOffsets, TransactionResult>
    | Sent<EndTransaction, TransactionResult>
    | Sent<AbortTransaction, TransactionResult>
    | Sent<WriteAbortMarker, TransactionResult>
    | Sent<ExpireTransactionalIds, TransactionResult>
  effects: TransactionEffect
  state: TransactionsState
  view: TransactionsView
  overlay: TransactionsState
}> = {
  commands: {
    "init-producer": {
      number: 31,
      fields: record({
        transactionalId,
        owner,
        timeoutMs,
        current: optional("current identity", identityField),
        seenSeq
      }),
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
      fields: record({
        ...request,
        partitions: list("partitions", 17, record({ topicId: uuid("topic id"), partition })),
        groupIds: list("group ids", 1, text("group id"))
      }),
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
      fields: record({ ...request, outcome: outcomeField, bumpsEpoch: flag("epoch bump") }),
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
      fields: record(request),
      result,
      check: assertRequest,
      bytesMax: requestBytesMax,
      writesMarkers: true,
      isPipelined: always,
      decide: decideBy(abortTransaction)
    },
    "write-abort-marker": {
      number: 35,
      fields: record({ producerId, producerEpoch, topicId: uuid("topic id"), partition, seenSeq }),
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
      fields: record({ transactionalIds, seenSeq }),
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
      fields: record({
        transactionalId,
        owner,
        timeoutMs,
        identity: identityField,
        previous: optional("previous identity", identityField),
        atMs
      }),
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
      fields: record({
        producerId,
        partitions: list("transaction's partitions", 2, record({ topicId: topic("transaction's topic"), partition })),
        groups: list("transaction's groups", 2, record({ groupId: text("group id"), offsets: stagedOffsets })),
        atMs
      }),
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
      fields: record({ producerId, outcome: outcomeField, next: optional("next identity", identityField), atMs }),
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
      fields: record({ transactionalIds }),
      check: ({ transactions }, effect) => effect.transactionalIds.forEach((id) => transactions.expire(id)),
      apply: ({ transactions }, effect) => effect.transactionalIds.forEach((id) => transactions.expire(id))
    }
  },
  createState: () => ({ transactions: new TransactionTable() }),
  createOverlay: ({ transactions }) => ({ transactions: new TransactionTable(transactions) }),
  sections: [TRANSACTIONAL_IDS_SECTION]
}
