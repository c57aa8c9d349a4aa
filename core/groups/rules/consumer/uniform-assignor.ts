/**
 * The `uniform` assignor, which is the default [pure]. Members get the same number of partitions as far as their
 * subscriptions allow, and keep as many of their current partitions as possible.
 *
 * - If all members subscribe to the same topics, their loads differ by at most one, and only the necessary partitions
 *   move.
 * - Otherwise a partition moves to a subscriber that has at least two partitions fewer than its owner, until no such
 *   move remains or `ROUNDS_MAX` is reached. The loads of members that share no topic may differ by more than one.
 *
 * The result matches Kafka 4.3, except for the order of members and topics, which depends on hash tables in Kafka. As
 * in Kafka, racks are ignored. Kafka: UniformAssignor, UniformHomogeneousAssignmentBuilder,
 * UniformHeterogeneousAssignmentBuilder.
 */
import { type Uuid } from "#core/model/uuid.ts"
import { type AssignedMember, type Assignor } from "./assignor.ts"
import { isSameList, isSamePartitions, type TopicPartitions } from "./partitions.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"

const ROUNDS_MAX = 16
const FREE = -1

/** For each topic, the index of the member that owns each partition, or FREE. */
type Owners = Map<Uuid, Int32Array>

/** One partition: its topic's array in `Owners`, and its index there. */
type Place = readonly [Int32Array, number]

export const uniformAssignor: Assignor = (members, partitionsOf) => {
  if (members.length === 0) return []
  // Members with the same topics share one list, which is processed once.
  const subscribed = new Map(Array.from(new Set(members.map(({ topics }) => topics)), (list) => [list, new Set(list)]))
  const owners: Owners = new Map()
  for (const list of subscribed.keys()) {
    for (const id of list) if (!owners.has(id)) owners.set(id, new Int32Array(partitionsOf.get(id)!).fill(FREE))
  }
  const { topics } = members[0]!
  const loads = keep(members, subscribed, owners)
  if (members.every((member) => isSameList(member.topics, topics))) spreadEvenly(topics, owners, loads)
  else spreadMixed(members, owners, loads)
  return collect(members, owners)
}

/**
 * Lets members provisionally keep their current partitions of their subscribed topics. If two members claim a
 * partition, the first member keeps it.
 */
const keep = (
  members: ReadonlyArray<AssignedMember>,
  subscribed: ReadonlyMap<ReadonlyArray<Uuid>, ReadonlySet<Uuid>>,
  owners: Owners
): Int32Array => {
  const loads = new Int32Array(members.length)
  for (const [index, { topics, assigned }] of members.entries()) {
    const own = subscribed.get(topics)!
    for (const [topicId, partitions] of assigned) {
      if (!own.has(topicId)) continue
      const ofTopic = owners.get(topicId)!
      for (const partition of partitions) {
        if (partition >= ofTopic.length || ofTopic[partition] !== FREE) continue
        ofTopic[partition] = index
        loads[index]! += 1
      }
    }
  }
  return loads
}

/**
 * Balances members that all have the same subscription. Members with more than their share release their last
 * partitions. Members with less get the unassigned partitions first, and then the released ones.
 */
const spreadEvenly = (topics: ReadonlyArray<Uuid>, owners: Owners, loads: Int32Array): void => {
  const shares = computeShares(topics, owners, loads)
  const free: Array<Place> = []
  const givenUp = new Map<number, Array<Place>>()
  const kept = new Int32Array(loads.length)
  for (const topicId of topics) {
    const ofTopic = owners.get(topicId)!
    for (const [partition, owner] of ofTopic.entries()) {
      if (owner === FREE) free.push([ofTopic, partition])
      else if (kept[owner]! < shares[owner]!) kept[owner]! += 1
      else givenUp.getOrInsert(owner, []).push([ofTopic, partition])
    }
  }
  for (const index of loads.keys()) for (const place of givenUp.get(index) ?? []) free.push(place)
  let next = 0
  for (const [index, share] of shares.entries()) {
    for (let has = kept[index]!; has < share; has += 1, next += 1) {
      const [ofTopic, partition] = free[next]!
      ofTopic[partition] = index
    }
  }
}

/**
 * Computes how many partitions each member gets. If the partitions do not divide evenly, the remainder goes first to
 * members that already have more than the even share, and then to the last members in the list.
 */
const computeShares = (topics: ReadonlyArray<Uuid>, owners: Owners, loads: Int32Array): Int32Array => {
  const total = sumOf(topics, (topicId) => owners.get(topicId)!.length)
  const quota = Math.floor(total / loads.length)
  let withOneMore = total % loads.length
  return loads.map((load, index) => {
    if (withOneMore === 0 || (load <= quota && loads.length - index > withOneMore)) return quota
    withOneMore -= 1
    return quota + 1
  })
}

/**
 * Balances members with different subscriptions. Topics with the most partitions per subscriber come first, because
 * they leave the least choice.
 */
const spreadMixed = (members: ReadonlyArray<AssignedMember>, owners: Owners, loads: Int32Array): void => {
  const subscribers = new Map<Uuid, Array<number>>()
  for (const [index, { topics }] of members.entries())
    for (const topicId of topics) subscribers.getOrInsert(topicId, []).push(index)
  const topics = Array.from(subscribers, ([topicId, indexes]) => ({ topicId, indexes, ofTopic: owners.get(topicId)! }))
  const density = ({ indexes, ofTopic }: (typeof topics)[number]): number => ofTopic.length / indexes.length
  topics.sort(
    (a, b) => density(b) - density(a) || a.indexes.length - b.indexes.length || (a.topicId < b.topicId ? -1 : 1)
  )
  for (const { ofTopic, indexes } of topics) if (ofTopic.includes(FREE)) dealOut(ofTopic, new Ranks(indexes, loads))
  for (let round = 0, hasMoved = true; hasMoved && round < ROUNDS_MAX; round += 1) {
    hasMoved = false
    for (const { ofTopic, indexes } of topics) {
      if (!isEven(indexes, loads) && balance(ofTopic, new Ranks(indexes, loads))) hasMoved = true
    }
  }
}

const isEven = (indexes: ReadonlyArray<number>, loads: Int32Array): boolean => {
  let [least, most] = [Infinity, 0]
  for (const index of indexes) {
    least = Math.min(least, loads[index]!)
    most = Math.max(most, loads[index]!)
  }
  return most - least <= 1
}

/**
 * The subscribers of a topic, sorted by load (their number of partitions). Among members with equal load, `nextLeast`
 * starts with the first member and `nextMost` with the last. Each method cycles through all members with that load
 * before it returns one of them again.
 */
class Ranks {
  readonly loads: Int32Array
  private readonly sorted: Array<number>
  /**
   * The members before index `leastEnd` had the lowest load when the current pass over them started. `least` is the
   * index of the next one to return.
   */
  private leastEnd = 0
  private least = 0
  /**
   * The members from index `mostStart` up to `mostEnd` had the highest load. The members from `mostEnd` on have no
   * partition of this topic that could be moved.
   */
  private mostStart: number
  private mostEnd: number
  private most: number

  constructor(indexes: ReadonlyArray<number>, loads: Int32Array) {
    this.loads = loads
    this.sorted = indexes.toSorted((a, b) => loads[a]! - loads[b]! || a - b)
    this.mostStart = this.mostEnd = this.sorted.length
    this.most = this.mostEnd - 1
  }

  nextLeast(): number {
    if (this.least === this.leastEnd) {
      while (this.leastEnd < this.sorted.length && this.loadAt(this.leastEnd) === this.loadAt(0)) this.leastEnd += 1
      this.least = 0
    }
    return this.sorted[this.least++]!
  }

  /** Returns the next most loaded member, or undefined if no member has a partition to give. */
  nextMost(hasAny: (index: number) => boolean): number | undefined {
    for (;;) {
      if (this.most < this.mostStart) {
        if (this.mostEnd === 0) return undefined
        const load = this.loadAt(this.mostEnd - 1)
        while (this.mostStart > 0 && this.loadAt(this.mostStart - 1) === load) this.mostStart -= 1
        this.most = this.mostEnd - 1
      }
      const at = this.most--
      const index = this.sorted[at]!
      if (hasAny(index)) return index
      this.mostEnd -= 1
      this.sorted[at] = this.sorted[this.mostEnd]!
      this.sorted[this.mostEnd] = index
    }
  }

  private loadAt(rank: number): number {
    return this.loads[this.sorted[rank]!]!
  }
}

/** Gives unassigned partitions to the members with the lowest load. */
const dealOut = (ofTopic: Int32Array, ranks: Ranks): void => {
  for (const [partition, owner] of ofTopic.entries()) {
    if (owner !== FREE) continue
    const to = ranks.nextLeast()
    ofTopic[partition] = to
    ranks.loads[to]! += 1
  }
}

/**
 * Moves partitions from the most loaded to the least loaded member while their loads differ by at least two. Returns
 * whether any partition moved.
 */
const balance = (ofTopic: Int32Array, ranks: Ranks): boolean => {
  const owned = new Map<number, Array<number>>()
  for (const [partition, owner] of ofTopic.entries()) owned.getOrInsert(owner, []).push(partition)
  const { loads } = ranks
  for (let hasMoved = false; ; hasMoved = true) {
    const from = ranks.nextMost((index) => (owned.get(index) ?? []).length > 0)
    if (from === undefined) return hasMoved
    const to = ranks.nextLeast()
    if (loads[from]! - loads[to]! <= 1) return hasMoved
    ofTopic[owned.get(from)!.pop()!] = to
    loads[from]! -= 1
    loads[to]! += 1
  }
}

const collect = (members: ReadonlyArray<AssignedMember>, owners: Owners): ReadonlyArray<TopicPartitions> => {
  const assignments = members.map(() => new Map<Uuid, Array<number>>())
  for (const [topicId, ofTopic] of owners) {
    for (const [partition, owner] of ofTopic.entries()) assignments[owner]!.getOrInsert(topicId, []).push(partition)
  }
  return members.map(({ assigned }, index) =>
    isSamePartitions(assigned, assignments[index]!) ? assigned : assignments[index]!
  )
}
