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
import { type ProducerOwner } from "#core/security/rules/producer-owner.ts"
import { type OffsetToCommit, type TopicPartition } from "#core/log/format/partition.ts"
import { type ProducerIdentity } from "#core/log/format/run.ts"
import { type Dated, type TransactionOutcome } from "#core/segment/run-summary.ts"

export const isSameIdentity = (known: ProducerIdentity | undefined, given: ProducerIdentity): boolean =>
  known?.producerId === given.producerId && known.producerEpoch === given.producerEpoch

/** Returns whether the log can store the identity. A client may send any numbers. */
export const isValidIdentity = ({ producerId, producerEpoch }: ProducerIdentity): boolean =>
  producerId >= 0 && producerId < Number.MAX_SAFE_INTEGER && producerEpoch >= 0

/** A request about the current transaction of one producer. */
export interface TransactionRequest extends ProducerIdentity, Dated {
  readonly transactionalId: string
}

/** Gives a transactional id a new epoch, which fences its previous producer and aborts that producer's transaction. */
export interface InitProducer extends Dated {
  readonly kind: "init-producer"
  readonly transactionalId: string
  readonly owner: ProducerOwner
  readonly timeoutMs: number
  /** The identity of a running producer that bumps its own epoch (KIP-360). A new producer has none. */
  readonly current: ProducerIdentity | undefined
}

/**
 * Adds partitions and groups to a transaction, and begins the transaction if none is open. Only protocol 1 needs it.
 */
export interface ExtendTransaction extends TransactionRequest {
  readonly kind: "extend-transaction"
  readonly partitions: ReadonlyArray<TopicPartition>
  readonly groupIds: ReadonlyArray<string>
}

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

export interface EndTransaction extends TransactionRequest {
  readonly kind: "end-transaction"
  readonly outcome: TransactionOutcome
  /** True in protocol 2. */
  readonly bumpsEpoch: boolean
  /**
   * For a commit, the seq up to which the sender has checked that the transaction's records still exist
   * (core/agent/transactions/transaction-handler.ts). Requires format level 6.
   */
  readonly checkedSeq?: number
}

/** Aborts an open transaction against its producer's will, for example after its timeout, and bumps the epoch. */
export interface AbortTransaction extends TransactionRequest {
  readonly kind: "abort-transaction"
}

/**
 * An operator's request to abort a producer's transaction in one partition (KIP-664). If the transaction is still open
 * under a transactional id, it is aborted in all of its partitions, so that it stays atomic.
 */
export interface WriteAbortMarker extends ProducerIdentity, TopicPartition, Dated {
  readonly kind: "write-abort-marker"
}

/** Forgets transactional ids. An id is skipped if it has an open transaction, or was used after `seenSeq`. */
export interface ExpireTransactionalIds extends Dated {
  readonly kind: "expire-transactional-ids"
  readonly transactionalIds: ReadonlyArray<string>
}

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
export interface TransactionResult extends ProducerIdentity {
  readonly result: (typeof TRANSACTION_RESULTS)[number]
}

export const NO_PRODUCER: ProducerIdentity = { producerId: -1, producerEpoch: -1 }

/** Gives a transactional id a new identity, and creates the id if necessary. No transaction of the id is open. */
export interface ProducerInitialized {
  readonly kind: "producer-initialized"
  readonly transactionalId: string
  readonly owner: ProducerOwner
  readonly timeoutMs: number
  readonly identity: ProducerIdentity
  /** The identity with which the producer may repeat this request. */
  readonly previous: ProducerIdentity | undefined
  readonly atMs: number
}

export interface GroupOffsetsToCommit {
  readonly groupId: string
  readonly offsets: ReadonlyArray<OffsetToCommit>
}

/** Adds to a producer's transaction, and begins one if none is open. An accepted transactional batch does so too. */
export interface TransactionExtended {
  readonly kind: "transaction-extended"
  readonly producerId: number
  readonly partitions: ReadonlyArray<TopicPartition>
  readonly groups: ReadonlyArray<GroupOffsetsToCommit>
  readonly atMs: number
}

/**
 * Ends a producer's transaction. A commit also commits the staged offsets, unless their topics have been purged. The
 * markers are in the preceding `runs-inlined` effect of the same entry.
 */
export interface TransactionEnded {
  readonly kind: "transaction-ended"
  readonly producerId: number
  readonly outcome: TransactionOutcome
  /** The producer's new identity, if the epoch is bumped. */
  readonly next: ProducerIdentity | undefined
  readonly atMs: number
}

export interface TransactionalIdsExpired {
  readonly kind: "transactional-ids-expired"
  readonly transactionalIds: ReadonlyArray<string>
}

export type TransactionEffect = ProducerInitialized | TransactionExtended | TransactionEnded | TransactionalIdsExpired
