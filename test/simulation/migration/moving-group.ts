/**
 * A consumer group that moves between the two clusters, and the checks of its committed offsets.
 *
 * The group reads from the checker's ledgers, and remembers the names of the records that it has consumed. No offset
 * that is stored for it, in either cluster, may ever skip another record. When the group stops in one cluster, its
 * offsets in the other one must come to denote the same next record. Unless there has been a fault, the mirror must not
 * rewind the group where it runs. It must never overwrite the offsets with which the group has returned to the source
 * before the first promotion.
 */
import { Effect } from "effect"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type SourceCluster } from "../outside/source/source-cluster.ts"
import { type Actor } from "../workload/actor.ts"
import { call } from "./call.ts"
import { type MovedTopic } from "./moved-topic.ts"
import { type PartitionPair, type Side } from "./partition-pair.ts"

interface Progress {
  readonly consumed: Set<string>
  readonly committed: Record<Side, number>
  /** The next offset to read, in the cluster in which the group runs. */
  position: number
}

export interface Surroundings {
  readonly source: SourceCluster
  /** Whether a fault may have delayed a commit. */
  readonly hasHadFaults: () => boolean
  /** Whether the mirror's status reports that the group's offsets conflict. */
  readonly hasConflict: (groupId: string) => boolean
}

const MOVE_CHANCE = 0.2
const TRIAL_CHANCE = 0.3
const CHECK_MS = 200
/**
 * Late records have another order in each cluster, so their translation may repeat records. The group waits this long.
 */
const INEXACT_WAIT_MS = 2_000

export class MovingGroup {
  readonly groupId: string
  readonly topic: MovedTopic
  readonly #source: SourceCluster
  readonly #progress = new Map<PartitionPair, Progress>()
  readonly #surroundings: Surroundings
  #side: Side = "source"
  /** The partitions in which the group has returned from a trial, and has not continued yet. */
  readonly #returned = new Set<PartitionPair>()

  constructor(groupId: string, topic: MovedTopic, surroundings: Surroundings) {
    this.groupId = groupId
    this.topic = topic
    this.#source = surroundings.source
    this.#surroundings = surroundings
  }

  /** Is called for each offset that a cluster stores for the group. */
  committed(side: Side, partition: number, offset: number): void {
    const pair = this.topic.pairs[partition]!
    const { consumed, committed } = this.#progressOf(pair)
    const ledger = pair[side]
    this.#source.world.trace.add(this.groupId, () => `has offset ${offset} in ${ledger.name}`)
    const skipped = ledger
      .visible(0, offset)
      .find((entry) => !consumed.has(entry.name) && !pair.isLeftover(entry) && !pair.isAbortedAtSource(entry))
    if (skipped !== undefined || offset > ledger.endOffset) {
      const facts = { group: this.groupId, partition: ledger.name, offset, endOffset: ledger.endOffset, skipped }
      throw new CheckFailed("translated", "a group's offset skips a record that it has not consumed", facts)
    }
    const isOverwritten = side === "source" && this.#returned.has(pair) && offset !== committed.source
    if (isOverwritten) this.#fail("an old commit overwrites a newer one", pair)
    committed[side] = offset
  }

  readonly run = Effect.fnUntraced({ self: this }, function* (this: MovingGroup, actor: Actor) {
    const { random } = actor
    if (random.chance(TRIAL_CHANCE)) yield* this.#tryMeridian(actor)
    while (!actor.isOver()) {
      this.#source.groupNamed(this.groupId).hasMembers = this.#side === "source"
      yield* Effect.sleep(random.between(50, 600))
      for (const pair of this.topic.pairs) yield* this.#consume(actor, pair)
      // Offsets are not fed to the source before the first promotion.
      if (random.chance(MOVE_CHANCE) && (this.#side === "source" || this.topic.switches > 0)) yield* this.#move(actor)
    }
  })

  /**
   * Consumes in Meridian before the first promotion, starts to read the same records again at the source, and stops.
   */
  readonly #tryMeridian = Effect.fnUntraced({ self: this }, function* (this: MovingGroup, actor: Actor) {
    const [pair] = this.topic.pairs as [PartitionPair]
    const progress = this.#progressOf(pair)
    const waitWhile = Effect.fnUntraced(function* (isWaiting: () => boolean) {
      while (isWaiting() && !actor.isOver()) yield* Effect.sleep(CHECK_MS)
    })
    yield* waitWhile(() => pair.source.stableOffset === 0)
    yield* this.#consume(actor, pair, 1)
    yield* this.#move(actor)
    yield* waitWhile(() => pair.meridian.stableOffset <= 2)
    yield* this.#consume(actor, pair, pair[this.#side].stableOffset)
    if (this.topic.switches > 0 || this.#side === "source" || actor.isOver()) return
    this.#side = "source"
    progress.position = 1
    yield* this.#consume(actor, pair, 2)
    this.topic.count("groups that return before the first promotion")
    this.#returned.add(pair)
    yield* waitWhile(() => this.topic.switches < 2)
    this.#returned.clear()
    yield* this.#consume(actor, pair, pair.source.stableOffset)
  })

  #fail(what: string, { partition }: PartitionPair): never {
    throw new CheckFailed("translated", what, { group: this.groupId, partition })
  }

  #consume(actor: Actor, pair: PartitionPair, endOffset?: number): Effect.Effect<void> {
    const [progress, ledger] = [this.#progressOf(pair), pair[this.#side]]
    const { position } = progress
    if (position >= ledger.stableOffset) return Effect.void
    const { random } = actor
    progress.position =
      endOffset ?? (random.chance(0.5) ? ledger.stableOffset : random.whole(position + 1, ledger.stableOffset))
    for (const { name } of ledger.visible(position, progress.position)) progress.consumed.add(name)
    return this.#commit(actor, pair)
  }

  #commit(actor: Actor, pair: PartitionPair): Effect.Effect<void> {
    const [{ groupId, topic }, { partition }, { position: offset }] = [this, pair, this.#progressOf(pair)]
    if (this.#side === "source") {
      this.#source.groupNamed(groupId).commit(topic.sourceLogOf(partition)!, { offset, metadata: "" })
      return Effect.sync(() => this.committed("source", partition, offset))
    }
    const partitions = [{ partitionIndex: partition, committedOffset: offset, committedMetadata: "" }]
    const sent = call(actor, {
      api: OffsetCommit,
      version: 8,
      body: { groupId, generationIdOrMemberEpoch: -1, memberId: "", topics: [{ name: topic.name, partitions }] },
      errorOf: ({ topics }) => topics[0]!.partitions[0]!.errorCode
    })
    return Effect.map(sent, ({ errorCode }) => {
      if (errorCode !== errorCodes.NONE) throw new CheckFailed("group-goes-on", `a commit gets ${errorName(errorCode)}`)
    })
  }

  readonly #move = Effect.fnUntraced({ self: this }, function* (this: MovingGroup, actor: Actor) {
    const { world } = actor
    const [from, to] = [this.#side, this.#side === "source" ? "meridian" : "source"] as const
    const inexactAtMs = world.nowMs + INEXACT_WAIT_MS
    world.trace.add(this.groupId, () => `waits for its offsets in ${to}`)
    this.#source.groupNamed(this.groupId).hasMembers = false
    const isReady = ([pair, { consumed, committed }]: readonly [PartitionPair, Progress]): boolean =>
      pair[to].visible(0, committed[to]).length === consumed.size || (world.nowMs >= inexactAtMs && pair.hasLateRecords)
    while (!this.#progress.entries().every(isReady)) {
      yield* Effect.sleep(CHECK_MS)
      // The status advises that the group commits again.
      if (this.#surroundings.hasConflict(this.groupId))
        return this.topic.count("moves that a conflict of offsets delays")
      for (const [pair, { committed, position }] of this.#progress) {
        // A commit that its sender has abandoned can take effect after a later one.
        if (committed[from] >= position || pair.hasLateRecords) continue
        if (!this.#surroundings.hasHadFaults()) this.#fail(`a group's offset is rewound in ${from}`, pair)
        this.topic.count("offsets that a group has to commit again")
        yield* this.#commit(actor, pair)
      }
    }
    for (const progress of this.#progress.values()) {
      const isSame = progress.position === progress.committed[to]
      this.topic.count(`offsets that a group finds ${isSame ? "unchanged" : "translated"} in ${to}`)
      progress.position = progress.committed[to]
    }
    this.#side = to
    world.trace.add(this.groupId, () => `runs in ${to}`)
  })

  #progressOf(pair: PartitionPair): Progress {
    if (!this.#progress.has(pair)) {
      this.#progress.set(pair, { consumed: new Set(), committed: { source: 0, meridian: 0 }, position: 0 })
    }
    return this.#progress.get(pair)!
  }
}
