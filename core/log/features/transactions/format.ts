/**
 * The commands, results and effects of transactions [pure]. All of them require format level 5.
 *
 * There is no separate transaction coordinator. Any agent turns a client's request into a command, and the sequencer
 * decides it (transaction-rules.ts). One entry ends a transaction: it contains the markers of all partitions,
 * commits the group offsets, and bumps the epoch.
 *
 * Kafka has two transaction protocols. In protocol 2 (KIP-890), every transaction has its own producer epoch, so a late
 * request is recognized by its epoch. In protocol 1, consecutive transactions share an epoch. A late request is then
 * recognized by its `seenSeq`.
 */
import { type OffsetToCommit } from "#core/log/format/partition.ts"
import { type ProducerIdentity } from "#core/log/format/run.ts"
import { type Dated, type TransactionOutcome } from "#core/segment/run-summary.ts"
import {
  type Field,
  flag,
  list,
  number,
  numberOrNone,
  oneOf,
  optional,
  record,
  text,
  topic,
  uuid,
  type ValueOf
} from "#core/log/format/field.ts"
import { type AllTagged } from "#core/log/format/kinds.ts"

const transactionalId = text("transactional id")
const transactionalIds = list("transactional ids", 1, transactionalId)
const producerId = number("producer id")
const producerEpoch = number("producer epoch")
const partition = number("partition")
const seenSeq = number("seen seq")
const atMs = number("time of a transaction's change")
const owner = optional("owner", number("transactional id's owner"))
const timeoutMs = number("transaction timeout")
export const outcomeField: Field<TransactionOutcome> = oneOf("transaction's outcome", ["committed", "aborted"])
export const identityField = record<ProducerIdentity>({ producerId, producerEpoch })
const REQUEST_FIELDS = { transactionalId, producerId, producerEpoch, seenSeq }

/** The fields of an offset, except for its topic. */
export const OFFSET_FIELDS = {
  partition,
  offset: numberOrNone("staged offset"),
  leaderEpoch: numberOrNone("staged offset's leader epoch"),
  metadata: text("staged offset's metadata"),
  expiresAtMs: numberOrNone("staged offset's expiry")
}
const stagedOffsets = list("staged offsets", 6, record({ topicId: topic("staged offset's topic"), ...OFFSET_FIELDS }))

export const isSameIdentity = (known: ProducerIdentity | undefined, given: ProducerIdentity): boolean =>
  known?.producerId === given.producerId && known.producerEpoch === given.producerEpoch

/** Returns whether the log can store the identity. A client may send any numbers. */
export const isValidIdentity = ({ producerId, producerEpoch }: ProducerIdentity): boolean =>
  producerId >= 0 && producerId < Number.MAX_SAFE_INTEGER && producerEpoch >= 0

/** A request about the current transaction of one producer. */
export interface TransactionRequest extends ProducerIdentity, Dated {
  readonly transactionalId: string
}

export const TRANSACTION_COMMANDS = {
  /** Gives a transactional id a new epoch, which fences its previous producer and aborts that producer's transaction. */
  "init-producer": record({
    transactionalId,
    owner,
    timeoutMs,
    /** The identity of a running producer that bumps its own epoch (KIP-360). A new producer has none. */
    current: optional("current identity", identityField),
    seenSeq
  }),
  /**
   * Adds partitions and groups to a transaction, and begins the transaction if none is open. Only protocol 1 needs it.
   */
  "extend-transaction": record({
    ...REQUEST_FIELDS,
    partitions: list("partitions", 17, record({ topicId: uuid("topic id"), partition })),
    groupIds: list("group ids", 1, text("group id"))
  }),
  "end-transaction": record({
    ...REQUEST_FIELDS,
    outcome: outcomeField,
    /** True in protocol 2. */
    bumpsEpoch: flag("epoch bump")
  }),
  /** Aborts an open transaction against its producer's will, for example after its timeout, and bumps the epoch. */
  "abort-transaction": record(REQUEST_FIELDS),
  /**
   * An operator's request to abort a producer's transaction in one partition (KIP-664). If the transaction is still open
   * under a transactional id, it is aborted in all of its partitions, so that it stays atomic.
   */
  "write-abort-marker": record({
    producerId,
    producerEpoch,
    topicId: uuid("topic id"),
    partition,
    seenSeq
  }),
  /** Forgets transactional ids. An id is skipped if it has an open transaction, or was used after `seenSeq`. */
  "expire-transactional-ids": record({ transactionalIds, seenSeq })
}
type EncodedCommand = AllTagged<typeof TRANSACTION_COMMANDS>
export type InitProducer = Extract<EncodedCommand, { kind: "init-producer" }>
export type ExtendTransaction = Extract<EncodedCommand, { kind: "extend-transaction" }>
export type AbortTransaction = Extract<EncodedCommand, { kind: "abort-transaction" }>
export type WriteAbortMarker = Extract<EncodedCommand, { kind: "write-abort-marker" }>
export type ExpireTransactionalIds = Extract<EncodedCommand, { kind: "expire-transactional-ids" }>

/**
 * Stores offsets that the group gets if the transaction commits. The group's coordinator sends it (see ChangeGroup).
 */
export interface StageOffsets extends TransactionRequest {
  readonly kind: "stage-offsets"
  /** The sequencer's epoch. */
  readonly epoch: number
  readonly groupId: string
  readonly offsets: ReadonlyArray<OffsetToCommit>
  /** True in protocol 2. In protocol 1, the group must already be in the transaction. */
  readonly addsGroup: boolean
}

export interface EndTransaction extends Extract<EncodedCommand, { kind: "end-transaction" }> {
  /**
   * For a commit, the seq up to which the sender has checked that the transaction's records still exist
   * (core/agent/transactions/transaction-handler.ts). Requires format level 6.
   */
  readonly checkedSeq?: number
}

export type TransactionCommand = Exclude<EncodedCommand, { kind: "end-transaction" }> | EndTransaction

/** The array index is the number that agents send to each other, so an index must never be reused. */
export const TRANSACTION_RESULTS = [
  "done",
  /** The producer's epoch is not the current one. */
  "fenced",
  /** The transactional id is unknown, or has a different producer id. */
  "unknown-producer",
  /** The transaction's state does not allow the command, for example a commit after an abort. */
  "invalid-state",
  /** The request may belong to an earlier transaction or producer (see `seenSeq`). A new request will not be stale. */
  "stale",
  /** The entry or the memory for inline runs has no room for the markers at the moment. The client should retry. */
  "busy",
  "unknown-partition",
  /** A partition belongs to a mirror topic. */
  "mirrored",
  /** The transaction, or all open transactions together, would exceed a limit. */
  "too-large",
  /** The principal, or the cluster, has reached its limit of transactional ids. */
  "too-many-ids",
  /** No sequencer returns this. It keeps the number of the result after it. */
  "too-early",
  /** The group coordinator's epoch has ended. */
  "deposed"
] as const

/** The identity is the one that the producer must use from now on. It is -1 and -1 unless the result is `done`. */
export const transactionResultField = record({
  result: oneOf("result", TRANSACTION_RESULTS),
  producerId: numberOrNone("producer id"),
  producerEpoch: numberOrNone("producer epoch")
})
export type TransactionResult = ValueOf<typeof transactionResultField>

export const NO_PRODUCER: ProducerIdentity = { producerId: -1, producerEpoch: -1 }

export const TRANSACTION_EFFECTS = {
  /** Gives a transactional id a new identity, and creates the id if necessary. No transaction of the id is open. */
  "producer-initialized": record({
    transactionalId,
    owner,
    timeoutMs,
    identity: identityField,
    /** The identity with which the producer may repeat this request. */
    previous: optional("previous identity", identityField),
    atMs
  }),
  /** Adds to a producer's transaction, and begins one if none is open. An accepted transactional batch does so too. */
  "transaction-extended": record({
    producerId,
    partitions: list("transaction's partitions", 2, record({ topicId: topic("transaction's topic"), partition })),
    groups: list("transaction's groups", 2, record({ groupId: text("group id"), offsets: stagedOffsets })),
    atMs
  }),
  /**
   * Ends a producer's transaction. A commit also commits the staged offsets, unless their topics have been purged. The
   * markers are in the preceding `runs-inlined` effect of the same entry.
   */
  "transaction-ended": record({
    producerId,
    outcome: outcomeField,
    /** The producer's new identity, if the epoch is bumped. */
    next: optional("next identity", identityField),
    atMs
  }),
  "transactional-ids-expired": record({ transactionalIds })
}
export type TransactionEffect = AllTagged<typeof TRANSACTION_EFFECTS>
export type ProducerInitialized = Extract<TransactionEffect, { kind: "producer-initialized" }>
export type TransactionExtended = Extract<TransactionEffect, { kind: "transaction-extended" }>
export type TransactionEnded = Extract<TransactionEffect, { kind: "transaction-ended" }>
