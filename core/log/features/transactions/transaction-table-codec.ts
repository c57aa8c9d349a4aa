/**
 * Encodes the transactional ids in a checkpoint, from version 8 on [pure]. See checkpoint/checkpoint-body.ts for the
 * notation. `x?` is a u8 that is 0, or 1 followed by x.
 *
 *     transactional id  id, producer id, epoch, owner?, timeout ms, previous identity?, open transaction?,
 *                       last outcome?, last started at ms?, epoch reused u8, initialized seq, ended seq, changed at ms
 *     open transaction  started at ms, started seq, [topic id (16 bytes), partition], [group id, [offset, staged seq]]
 */
import { type Field, flag, list, number, optional, record, text, uuid } from "#core/log/format/field.ts"
import { OpenTransaction } from "./open-transaction.ts"
import { type TransactionalProducer, type TransactionsState } from "./transaction-table.ts"
import { identityField, OFFSET_FIELDS, outcomeField } from "./format.ts"
import { type FixedSection } from "../feature.ts"

const topicId = uuid("transaction's topic")

const openContents = record({
  startedAtMs: number("transaction's start time"),
  startedSeq: number("seq of a transaction's start"),
  partitions: list("transaction's partitions", 17, record({ topicId, partition: number("transaction's partition") })),
  groups: list(
    "transaction's groups",
    2,
    record({
      groupId: text("group id"),
      offsets: list(
        "staged offsets",
        22,
        record({ topicId, ...OFFSET_FIELDS, stagedSeq: number("seq of a staged offset") })
      )
    })
  )
})

/** No table has this generation, so a table copies a restored transaction before it changes it. */
const RESTORED = -1

const openField: Field<OpenTransaction> = {
  write: (writer, open, topicIds) =>
    openContents.write(
      writer,
      {
        startedAtMs: open.startedAtMs,
        startedSeq: open.startedSeq,
        partitions: open.partitions(),
        groups: open.groups()
      },
      topicIds
    ),
  read: (reader, topicIds) => {
    const { startedAtMs, startedSeq, partitions, groups } = openContents.read(reader, topicIds)
    const open = new OpenTransaction({ seq: startedSeq, atMs: startedAtMs }, RESTORED)
    for (const partition of partitions) open.addPartition(partition)
    for (const { groupId, offsets } of groups) open.stageOffsets(groupId, offsets)
    return open
  }
}

export const transactionalProducerField: Field<TransactionalProducer> = record({
  transactionalId: text("transactional id"),
  producerId: number("producer id"),
  producerEpoch: number("producer epoch"),
  owner: optional("owner", number("transactional id's owner")),
  timeoutMs: number("transaction timeout"),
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

export const TRANSACTIONAL_IDS_SECTION: FixedSection<ReadonlyArray<TransactionalProducer>, TransactionsState> = {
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
