/**
 * Encodes the commands, results and effects of transactions [pure]. See entry.ts for the notation.
 *
 *     effect                     fields
 *     producer-initialized       transactional id, owner?, timeout ms, identity, previous identity?, at ms
 *     transaction-extended       producer id, [topic, partition], [group id, [offset]], at ms
 *     transaction-ended          producer id, outcome u8 (0 committed, 1 aborted), next identity?, at ms
 *     transactional-ids-expired  [transactional id]
 *
 *     identity  producer id, epoch
 *     offset    topic, partition, offset + 1, leader epoch + 1, metadata, expires at ms + 1
 *
 * `x?` is a u8 that is 0, or 1 followed by x. The fields of a command are in the order of its definition below.
 */
import { type Field, flag, list, number, numberOrNone, oneOf, optional, record, text, topic, uuid } from "./field.ts"
import {
  type ProducerIdentity,
  type StageOffsets,
  TRANSACTION_RESULTS,
  type TransactionCommand,
  type TransactionEffect,
  type TransactionOutcome,
  type TransactionResult
} from "../features/transactions/format.ts"

type FieldsByKind<Union extends { readonly kind: string }> = {
  readonly [Each in Union as Each["kind"]]: Field<Omit<Each, "kind">>
}

export const outcomeField: Field<TransactionOutcome> = oneOf("transaction's outcome", ["committed", "aborted"])

const transactionalId = text("transactional id")
const producerId = number("producer id")
const producerEpoch = number("producer epoch")
const partition = number("partition")
const seenSeq = number("seen seq")
const atMs = number("time of a transaction's change")
const owner = optional("owner", number("transactional id's owner"))
const timeoutMs = number("transaction timeout")
const transactionalIds = list("transactional ids", 1, transactionalId)
const request = { transactionalId, producerId, producerEpoch, seenSeq }

export const identityField: Field<ProducerIdentity> = record({ producerId, producerEpoch })

/** The fields of an offset, except for its topic. */
export const OFFSET_FIELDS = {
  partition,
  offset: numberOrNone("staged offset"),
  leaderEpoch: numberOrNone("staged offset's leader epoch"),
  metadata: text("staged offset's metadata"),
  expiresAtMs: numberOrNone("staged offset's expiry")
}

export const TRANSACTION_EFFECT_FIELDS: FieldsByKind<TransactionEffect> = {
  "producer-initialized": record({
    transactionalId,
    owner,
    timeoutMs,
    identity: identityField,
    previous: optional("previous identity", identityField),
    atMs
  }),
  "transaction-extended": record({
    producerId,
    partitions: list("transaction's partitions", 2, record({ topicId: topic("transaction's topic"), partition })),
    groups: list(
      "transaction's groups",
      2,
      record({
        groupId: text("group id"),
        offsets: list("staged offsets", 6, record({ topicId: topic("staged offset's topic"), ...OFFSET_FIELDS }))
      })
    ),
    atMs
  }),
  "transaction-ended": record({
    producerId,
    outcome: outcomeField,
    next: optional("next identity", identityField),
    atMs
  }),
  "transactional-ids-expired": record({ transactionalIds })
}

/** `stage-offsets` has no encoding, because a group command never leaves the sequencer's agent. */
export const TRANSACTION_COMMAND_FIELDS: FieldsByKind<Exclude<TransactionCommand, StageOffsets>> = {
  "init-producer": record({
    transactionalId,
    owner,
    timeoutMs,
    current: optional("current identity", identityField),
    seenSeq
  }),
  "extend-transaction": record({
    ...request,
    partitions: list("partitions", 17, record({ topicId: uuid("topic id"), partition })),
    groupIds: list("group ids", 1, text("group id"))
  }),
  "end-transaction": record({ ...request, outcome: outcomeField, bumpsEpoch: flag("epoch bump") }),
  "abort-transaction": record(request),
  "write-abort-marker": record({ producerId, producerEpoch, topicId: uuid("topic id"), partition, seenSeq }),
  "expire-transactional-ids": record({ transactionalIds, seenSeq })
}

export const transactionResultField: Field<TransactionResult> = record({
  result: oneOf("result", TRANSACTION_RESULTS),
  producerId: numberOrNone("producer id"),
  producerEpoch: numberOrNone("producer epoch")
})
