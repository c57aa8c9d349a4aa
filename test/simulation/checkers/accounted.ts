/**
 * The rules of a salvage (rebuilt.ts).
 *
 * - Each batch that the lost rows had accepted is in the new log, or in a refused object of its segment's set. Only if the
 *   command could not read it or make it durable may it stay in a skipped segment, as the copies of a mirror do.
 * - The batches of a carry-over stay in skipped segments too, because the operator repeats it and would get them twice.
 * - A batch without a producer id is refused only because of its topic.
 * - No record of a local set is restored to a topic that is not pinned there.
 * - Refused objects and skipped segments still exist at the end of the run.
 */
import { inlineModeOf } from "#core/log/features/inline/inline-mode.ts"
import { isMirrored, unconfirmedProblem } from "#core/log/features/ownership/topic-ownership.ts"
import { bucketSetOfTopic, isLocalSet, regionOfLocalSet } from "#core/model/topic-placement.ts"
import { parseSegmentKey, segmentKey } from "#core/segment/segment-key.ts"
import { parseRefusedKey, REFUSED_PREFIX } from "#replication/recovery/refused-keys.ts"
import { isInRange, readSkippedRanges } from "#replication/recovery/skipped-ranges.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type SimBucket } from "../outside/bucket.ts"
import { type Loss, type RebuildParts } from "./rebuilt.ts"
import { type CommittedBatch, INLINE, type Timeline } from "./timeline.ts"

interface RefusedObject {
  readonly key: string
  readonly body: Buffer
}

export class Accounting {
  readonly #parts: RebuildParts
  readonly #loss: Loss
  /** The buckets that had a valid copy of each segment of the lost log before the command. */
  readonly #holders = new Map<string, ReadonlyArray<SimBucket>>()
  /** The objects that have the only copies of lost records. */
  readonly #keptKeys = new Set<string>()

  constructor(parts: RebuildParts, loss: Loss) {
    this.#parts = parts
    this.#loss = loss
    for (const { effect } of loss.lost.references.segments.values()) {
      const key = segmentKey(effect)
      const body = parts.bodyOf(key)
      this.#holders.set(key, body ? parts.cluster.buckets.filter((bucket) => bucket.stored(key)?.equals(body)) : [])
    }
  }

  /** Call this right after the command. */
  check(rebuilt: Timeline, keptSeq: number): void {
    const { lost } = this.#loss
    const isLater = ({ seq, result }: CommittedBatch): boolean => seq > keptSeq && result === "accepted"
    const restored = rebuilt.batches.filter(isLater)
    for (const batch of restored) checkPlaced(rebuilt, batch)
    const refused = this.#readRefused()
    for (const batch of lost.batches.filter(isLater)) {
      const outcome = restored.some((other) => isSame(batch, other))
        ? "restored"
        : (this.#findRefused(rebuilt, batch, refused) ?? this.#skip(rebuilt, batch))
      this.#parts.count(`batches of lost rows that are ${outcome}`)
    }
    for (const { segmentKey: key, seq, isCopy } of lost.records.values().flatMap((records) => records.values()))
      if (isCopy && seq > keptSeq) this.#keep(rebuilt, key)
  }

  /** A later rebuild may have salvaged a skipped segment. It is then garbage like any other. */
  checkKept({ references }: Timeline): void {
    for (const key of this.#keptKeys) {
      const segmentId = parseSegmentKey(key)?.segmentId
      if (segmentId !== undefined && references.segments.has(segmentId)) continue
      if (!this.#parts.cluster.buckets.some((bucket) => bucket.everStored(key) !== undefined))
        throw new CheckFailed("accounted", "an object with the only copy of lost records is deleted", { key })
    }
  }

  #readRefused(): ReadonlyArray<RefusedObject> {
    return this.#parts.cluster.buckets.flatMap((bucket) =>
      bucket.keys(REFUSED_PREFIX).map((key) => {
        if ((regionOfLocalSet(parseRefusedKey(key)!.bucketSet) ?? bucket.region) !== bucket.region)
          throw new CheckFailed("resident", "refused records leave their region", { key, bucket: bucket.name })
        return { key, body: bucket.stored(key)! }
      })
    )
  }

  #findRefused(rebuilt: Timeline, batch: CommittedBatch, refused: ReadonlyArray<RefusedObject>): string | undefined {
    const segment = parseSegmentKey(batch.segmentKey)
    const found = refused.find(
      ({ key, body }) => key.includes(segment?.segmentId ?? "") && body.includes(batch.recordBytes)
    )
    if (found === undefined) return undefined
    const { bucketSet, reason } = parseRefusedKey(found.key)!
    if (bucketSet !== (segment?.bucketSet ?? bucketSet))
      throw new CheckFailed("resident", "refused records are in another bucket set", { key: found.key })
    if (!batch.isSequenced && !mayRefuseAll(rebuilt, batch) && !mayDecline(rebuilt, this.#loss.lost, batch))
      throw new CheckFailed("accounted", "a batch is refused without a reason", { ...factsOf(batch), reason })
    this.#keptKeys.add(found.key)
    return `refused (${reason})`
  }

  #skip(rebuilt: Timeline, batch: CommittedBatch): string {
    const { lost } = this.#loss
    const key = lost.objectKeyOf(batch)
    if (key === undefined) return "lost, because no pack had them"
    if (!batch.isCarried && this.#isSalvageable(key))
      throw new CheckFailed("accounted", "a batch is neither restored nor in a refused object", factsOf(batch))
    // A rewrite may have replaced the segment.
    const run = lost.references
      .runsOf(batch)
      .find(({ baseOffset, nextOffset }) => baseOffset < batch.nextOffset && batch.nextOffset <= nextOffset)
    const current = run && lost.references.segments.get(run.segmentId)
    if (current !== undefined && this.#keep(rebuilt, segmentKey(current.effect))) return "skipped"
    return "gone from all buckets"
  }

  /** Returns whether a bucket has the segment. An operator must be able to list it then. */
  #keep(rebuilt: Timeline, key: string): boolean {
    const { database } = this.#parts.cluster
    if (!this.#holders.get(key)?.length) return false
    if (this.#keptKeys.has(key)) return true
    const address = parseSegmentKey(key)!
    const ranges = database.readTruth(readSkippedRanges(database.truth, 0))
    if (!isInRange(ranges, address) && !rebuilt.references.segments.has(address.segmentId))
      throw new CheckFailed("accounted", "a skipped segment is in no recorded range", { key, ranges })
    this.#keptKeys.add(key)
    return true
  }

  #isSalvageable(key: string): boolean {
    const { cluster } = this.#parts
    const isAvailable = ({ truth, region }: SimBucket): boolean =>
      truth.bucket !== this.#loss.away && region !== cluster.lostRegion
    const { bucketSet } = parseSegmentKey(key)!
    const members = isLocalSet(bucketSet) ? cluster.bucketSetNamed(bucketSet) : undefined
    const hasQuorum =
      members === undefined ||
      members.buckets.filter((name) => isAvailable(cluster.bucketNamed(name))).length >= members.writes
    return hasQuorum && this.#holders.get(key)!.some(isAvailable)
  }
}

/** An inline commit has another key in each log. */
const isSame = (lost: CommittedBatch, other: CommittedBatch): boolean =>
  lost.topicId === other.topicId &&
  lost.partition === other.partition &&
  (lost.segmentKey === other.segmentKey || [lost, other].every((each) => each.segmentKey.startsWith(INLINE))) &&
  lost.recordBytes.equals(other.recordBytes)

const isMisplaced = ({ state }: Timeline, { segmentKey: key, topicId }: CommittedBatch): boolean => {
  const bucketSet = parseSegmentKey(key)?.bucketSet
  return (
    bucketSet !== undefined &&
    isLocalSet(bucketSet) &&
    bucketSetOfTopic(state.topicById(topicId)!.configs) !== bucketSet
  )
}

const checkPlaced = (rebuilt: Timeline, batch: CommittedBatch): void => {
  if (isMisplaced(rebuilt, batch))
    throw new CheckFailed("resident", "pinned records are restored to a topic without that pin", factsOf(batch))
}

/** Returns whether the new log's topic does not take such a batch from any producer. */
const mayRefuseAll = (rebuilt: Timeline, batch: CommittedBatch): boolean => {
  const topic = rebuilt.state.topicById(batch.topicId)
  if (topic === undefined) return rebuilt.deletedTopicIds.has(batch.topicId)
  return isMirrored(topic) || unconfirmedProblem(topic) !== undefined || isMisplaced(rebuilt, batch)
}

/** The log declines a whole inline commit if one of its topics must not be inline. */
const mayDecline = ({ state }: Timeline, lost: Timeline, { segmentKey: key }: CommittedBatch): boolean =>
  key.startsWith(INLINE) &&
  lost.batches.some(({ segmentKey: other, topicId }) => {
    const configs = state.topicById(topicId)?.configs
    return other === key && (configs === undefined || inlineModeOf(state, configs) === "never")
  })

const factsOf = ({ recordBytes: _recordBytes, ...facts }: CommittedBatch) => facts
