/**
 * Checks the offset commits of consumer groups against the log and against what the members have processed.
 *
 * Every commit has the number of its attempt in the offset's metadata, so each log entry can be traced to its member.
 * In each generation, only one member commits a partition. A committed offset may decrease only between two attempts
 * that were both abandoned, so an acknowledged commit is never undone. Every record before a committed offset must have
 * been processed by some member.
 */
import { CheckFailed } from "../engine/check-failed.ts"
import { type PartitionTruth } from "./truth.ts"
import { Memberships } from "./memberships.ts"
import { type OffsetsCommitted } from "#core/log/features/groups/group-log.ts"

export interface CommitAttempt {
  readonly groupId: string
  readonly member: string
  readonly generation: number
  /** The member has stopped waiting without receiving a response. */
  isGivenUp: boolean
}

interface GroupPartition {
  /** Indexed by offset. */
  readonly processed: Array<boolean>
  /** The member that has committed the partition in each generation. */
  readonly owners: Map<number, string>
  /** All offsets that were ever committed, in log order. */
  readonly committed: Array<number>
  lastAttempt?: CommitAttempt
}

export class GroupsTruth {
  readonly #attempts: Array<CommitAttempt> = []
  readonly #partitions = new Map<string, GroupPartition>()
  readonly #partitionOf: (topicId: string, partition: number) => PartitionTruth
  readonly memberships = new Memberships()
  commits = 0
  /** The number of commits that arrived after their member had abandoned them, and rewound an offset. */
  setBack = 0

  constructor(partitionOf: (topicId: string, partition: number) => PartitionTruth) {
    this.#partitionOf = partitionOf
  }

  /** Registers a commit that a member is about to send. Returns the metadata that the offset must carry. */
  begin(attempt: Omit<CommitAttempt, "isGivenUp">): { readonly metadata: string; readonly attempt: CommitAttempt } {
    const begun = { ...attempt, isGivenUp: false }
    this.#attempts.push(begun)
    return { metadata: String(this.#attempts.length - 1), attempt: begun }
  }

  /** Records that a member has processed this offset range. */
  processed(groupId: string, partition: PartitionTruth, from: number, to: number): void {
    const { processed } = this.#of(groupId, partition)
    for (let offset = from; offset < to; offset++) processed[offset] = true
  }

  /** Checks an offset commit that has just appeared in the log. */
  committed({ groupId, offsets }: OffsetsCommitted): void {
    for (const { topicId, partition, offset, metadata } of offsets) {
      const truth = this.#partitionOf(topicId, partition)
      const attempt = this.#attempts[Number(metadata)]
      const facts = { groupId, partition: truth.name, offset, ...attempt }
      if (attempt?.groupId !== groupId) throw new CheckFailed("simulator", "a commit of nobody is in the log", facts)
      const known = this.#of(groupId, truth)
      const owner = known.owners.get(attempt.generation) ?? attempt.member
      known.owners.set(attempt.generation, owner)
      if (owner !== attempt.member) {
        throw new CheckFailed("one-owner", "two members of a generation commit a partition", { ...facts, owner })
      }
      const before = known.committed.at(-1) ?? 0
      if (offset < before && !(attempt.isGivenUp && known.lastAttempt?.isGivenUp === true)) {
        throw new CheckFailed("offsets-forward", `a committed offset goes back from ${before}`, facts)
      }
      if (offset < before) this.setBack++
      for (let each = before; each < offset; each++) {
        if (known.processed[each] !== true) {
          throw new CheckFailed("consumed", `an offset is committed, and record ${each} was never processed`, facts)
        }
      }
      known.committed.push(offset)
      known.lastAttempt = attempt
      this.commits++
    }
  }

  /** Call this before an OffsetFetch request is sent, and pass the result to `told`. */
  ticket(groupId: string, partition: PartitionTruth): number {
    return Math.max(0, this.#of(groupId, partition).committed.length - 1)
  }

  /** Checks that an OffsetFetch response is not stale. The offset is -1 if the group has none. */
  told(groupId: string, partition: PartitionTruth, ticket: number, offset: number): void {
    const { committed } = this.#of(groupId, partition)
    if (committed.slice(ticket).includes(offset) || (offset === -1 && ticket === 0)) return
    const facts = { groupId, partition: partition.name, offset, wasThen: committed[ticket], isNow: committed.at(-1) }
    throw new CheckFailed("offsets-forward", "a committed offset is told that was over when it was asked for", facts)
  }

  /** Whether the group has committed the end offset of every partition. */
  isCaughtUp(groupId: string, partitions: ReadonlyArray<PartitionTruth>): boolean {
    return partitions.every((each) => (this.#of(groupId, each).committed.at(-1) ?? 0) >= each.records.length)
  }

  #of(groupId: string, { name }: PartitionTruth): GroupPartition {
    const key = `${groupId} ${name}`
    let known = this.#partitions.get(key)
    if (known === undefined) {
      known = { processed: [], owners: new Map(), committed: [] }
      this.#partitions.set(key, known)
    }
    return known
  }
}
