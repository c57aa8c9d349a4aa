/**
 * Keeps a delayed offset commit from undoing a later commit of the same writer [pure].
 *
 *     connection A:  commit 5 ....... delayed ....... arrives, and is refused
 *     connection B:                   commit 9
 *
 * A writer is a member, a transactional id, or a client that commits without being a member. A request is *overtaken*
 * if its writer has committed through another connection since the request may have been sent. Most such requests come
 * from a client that has merely returned to an older connection, so a plain commit is refused only if it lowers an
 * offset, or if its writer has deliberately lowered one since.
 *
 * This state is not in the log. The coordinator assumes that a writer which it does not know has committed just before
 * the coordinator started, or last forgot a writer.
 */
import { type LogState } from "#core/log/state/log-state.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { seedOf } from "#core/model/rendezvous.ts"
import { coordinatorLimits } from "./limits.ts"
import { type OffsetToCommit, partitionKeyOf } from "#core/log/format/partition.ts"

/** The place of a request among the requests of its client. */
export interface RequestOrigin {
  /** Identifies the client's connection in the whole cluster. It is empty if the origin is unknown. */
  readonly connectionId: string
  readonly requestNumber: number
  /** The log had reached this seq before the client sent the request (core/server/connection-history.ts). */
  readonly sentAfterSeq: number
}

export interface OrderedCommit {
  readonly groupId: string
  readonly writerId: string
  readonly isTransactional: boolean
  readonly origin: RequestOrigin
  readonly offsets: ReadonlyArray<OffsetToCommit>
}

export const writerIdOfMember = (memberId: string): string => `member ${memberId}`

interface Writer {
  /** The request of the writer's last commit. */
  last: RequestOrigin | undefined
  /** The seqs at which a commit last completed: any commit, one of another connection than `last`, and a lowering one. */
  seq: number
  otherSeq: number
  loweredSeq: number
  inFlight: ReadonlyArray<OrderedCommit>
}

export class CommitOrder {
  readonly #state: LogState
  readonly #writers = new BoundedMap<string, Writer>(coordinatorLimits.offsetWritersRemembered, ({ seq }) => {
    this.#unknownSeq = Math.max(this.#unknownSeq, seq)
  })
  #unknownSeq: number

  constructor(state: LogState) {
    this.#state = state
    this.#unknownSeq = state.seq
  }

  isLate(commit: OrderedCommit): boolean {
    const { connectionId, requestNumber, sentAfterSeq } = commit.origin
    if (connectionId === "") return false
    const { last, seq, otherSeq, loweredSeq, inFlight } = this.#writerOf(keyOf(commit))
    const isSameConnection = last?.connectionId === connectionId
    // The client's agent has proxied this request twice, and this copy was delayed between the agents.
    if (isSameConnection && requestNumber < last.requestNumber) return true
    const rivals = inFlight.filter(({ origin }) => origin.connectionId !== connectionId)
    if (rivals.some((rival) => commit.isTransactional || isBelow(commit, rival))) return true
    if ((isSameConnection ? otherSeq : seq) <= sentAfterSeq) return false
    return commit.isTransactional || loweredSeq > sentAfterSeq || this.#lowers(commit)
  }

  /** Records that the commit is being submitted. Returns a function to call when it has completed or failed. */
  begin(commit: OrderedCommit): () => void {
    const key = keyOf(commit)
    const writer = this.#writerOf(key)
    const { connectionId } = commit.origin
    const lowers = this.#lowers(commit)
    if (writer.last?.connectionId !== connectionId) writer.otherSeq = writer.seq
    writer.last = commit.origin
    writer.inFlight = [...writer.inFlight, commit]
    this.#writers.set(key, writer)
    return () => {
      writer.inFlight = writer.inFlight.filter((each) => each !== commit)
      writer.seq = this.#state.seq
      if (writer.last?.connectionId !== connectionId) writer.otherSeq = writer.seq
      if (lowers) writer.loweredSeq = writer.seq
    }
  }

  /** Records a member id that this coordinator has issued. Such a member cannot have committed before. */
  noteNewMember(groupId: string, memberId: string): void {
    const key = keyOf({ groupId, writerId: writerIdOfMember(memberId) })
    this.#writers.set(key, this.#writerOf(key, 0))
  }

  #writerOf(key: string, seq: number = this.#unknownSeq): Writer {
    return this.#writers.get(key) ?? { last: undefined, seq, otherSeq: seq, loweredSeq: 0, inFlight: [] }
  }

  #lowers({ groupId, offsets }: OrderedCommit): boolean {
    const committed = this.#state.group(groupId)?.offsets
    return offsets.some(({ topicId, partition, offset }) => offset < (committed?.get(topicId, partition)?.offset ?? -1))
  }
}

/** Clients choose both names, so long ones are hashed to limit the memory. */
const keyOf = ({ groupId, writerId }: Pick<OrderedCommit, "groupId" | "writerId">): string => {
  const key = `${groupId}\0${writerId}`
  return key.length <= KEY_LENGTH_MAX ? key : `${seedOf(groupId)} ${seedOf(writerId)}`
}

const KEY_LENGTH_MAX = 200

const isBelow = (commit: OrderedCommit, rival: OrderedCommit): boolean => {
  const ofRival = new Map(rival.offsets.map((each) => [partitionKeyOf(each), each.offset]))
  return commit.offsets.some((each) => each.offset < (ofRival.get(partitionKeyOf(each)) ?? -1))
}
