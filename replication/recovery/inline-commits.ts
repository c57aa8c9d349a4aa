/**
 * Rebuilds the inline commits that a restored database lacks from the packs, in the order of their creation.
 *
 * Each batch in a pack carries the id and the creation time of its commit (core/log/features/inline/inline-id.ts), so the replay
 * can treat a commit like a small segment. The log recognizes a commit that it already has, whether from the backup or
 * from an interrupted recovery, and the commit takes its place among the segments by its creation time.
 *
 * Invariant: a commit is returned at most once, although it is in several packs if a pack had to be written again.
 */
import { Effect } from "effect"
import { sealInline } from "#core/log/features/inline/inline-command.ts"
import { readInlineId } from "#core/log/features/inline/inline-id.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { assert } from "#core/model/assert.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { limits } from "#core/model/limits.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { stampBatch } from "#core/records/stamp-batch.ts"
import { REFUSED, SegmentBuilder } from "#core/segment/segment-builder.ts"
import { bytesOfRun, type FoundSegment, foundSegmentOf, weightOf } from "./found-segment.ts"
import { recoveryLimits } from "./limits.ts"
import { openPacks, type StoredPack } from "./pack-reader.ts"

type State = Pick<LogState, "segments" | "abandoned">

export class InlineCommits {
  /** The creation time of the newest pack that could not be read. pack-reader.ts reports such packs. */
  unreadablePackMs = -1
  readonly #state: State
  /** Undefined after the last pack. */
  #nextPack: Effect.Effect<StoredPack | undefined, ObjectStoreError> | undefined
  /** The commits that have been read and not taken, newest first, and their total weight. */
  readonly #waiting: Array<FoundSegment> = []
  #weight = 0
  /** The ids of the last commits that have been read. The replay may not have committed them yet. */
  readonly #seen = new BoundedMap<Uuid, true>(recoveryLimits.recoveryInlineIdsRemembered)
  #newestMs = -1

  constructor(state: State, nextPack?: Effect.Effect<StoredPack | undefined, ObjectStoreError>) {
    this.#state = state
    this.#nextPack = nextPack
  }

  /** Removes and returns some of the oldest commits that were created by this time. It is empty if there are no more. */
  readonly take = Effect.fnUntraced(function* (this: InlineCommits, untilMs: number) {
    while (this.#nextPack !== undefined && this.#mayLackOlder(untilMs)) {
      const pack = yield* this.#nextPack
      if (pack === undefined) this.#nextPack = undefined
      else this.#add(pack)
    }
    const taken: Array<FoundSegment> = []
    while (
      taken.length < recoveryLimits.recoverySegmentsAtOnce &&
      (this.#waiting.at(-1)?.createdAtMs ?? NaN) <= untilMs
    ) {
      if (taken.length > 0 && this.#nextPack !== undefined && this.#mayLackOlder(untilMs)) break
      const commit = this.#waiting.pop()!
      this.#weight -= weightOf(commit)
      taken.push(commit)
    }
    return taken
  })

  /**
   * Returns whether an unread pack may have a commit that must be taken next. Packs are in the order of the log, and a
   * commit is decided within `limits.commandResolveMs` of its creation.
   */
  #mayLackOlder(untilMs: number): boolean {
    const nextMs = Math.min(untilMs, this.#waiting.at(-1)?.createdAtMs ?? Infinity)
    const isPassed = this.#newestMs > nextMs + limits.commandResolveMs + recoveryLimits.recoveryClockSkewMs
    return !isPassed && this.#weight < recoveryLimits.recoveryBatchesAhead
  }

  #add({ stored, copy }: StoredPack): void {
    if (typeof copy === "string") return void (this.unreadablePackMs = stored.address.createdAtMs)
    const lacking = new Map<Uuid, { readonly builder: SegmentBuilder; readonly createdAtMs: number }>()
    for (const run of copy.summary.runs) {
      const bytes = bytesOfRun(copy.bytes, run)
      let index = 0
      batchHeader.walkBatches(bytes, (at, length) => {
        const summary = run.batches[index++]!
        if (batchHeader.isControl(bytes, at)) return
        const { segmentId, createdAtMs } = readInlineId(bytes, at)
        this.#newestMs = Math.max(this.#newestMs, createdAtMs)
        if (this.#isKnown(segmentId, createdAtMs)) return
        if (!lacking.has(segmentId)) lacking.set(segmentId, { builder: new SegmentBuilder(), createdAtMs })
        // The batch must look as its producer sent it, or it would be mistaken for a mirror's copy.
        const batch = Buffer.from(bytes.subarray(at, at + length))
        stampBatch(batch, 0, { baseOffset: 0, leaderEpoch: -1 })
        const { topicId, partition, timestampType } = run
        const ticket = lacking.get(segmentId)!.builder.add({ topicId, partition, timestampType, batch, summary })
        assert(ticket !== REFUSED, "the batches of an inline commit must fit into one builder")
      })
    }
    for (const [segmentId, { builder, createdAtMs }] of lacking) {
      const { command } = sealInline(builder, { segmentId, createdAtMs })
      const address = { ...stored.address, segmentId, createdAtMs }
      const found = foundSegmentOf(command, { ...stored, address }, command.bytes)
      this.#seen.set(segmentId, true)
      this.#waiting.push(found)
      this.#weight += weightOf(found)
    }
    this.#waiting.sort((left, right) => right.createdAtMs - left.createdAtMs)
  }

  #isKnown(segmentId: Uuid, createdAtMs: number): boolean {
    const { segments } = this.#state
    return createdAtMs <= segments.forgottenMs || segments.has(segmentId) || this.#seen.has(segmentId)
  }
}

export const openInlineCommits = (buckets: ReadonlyArray<Bucket>, state: State) =>
  Effect.map(openPacks(buckets, state), (nextPack) => new InlineCommits(state, nextPack))

/** Returns the number of inline commits that the log lacks, and whether an unreadable pack is newer than the log. */
export const countInlineCommits = Effect.fnUntraced(function* (
  buckets: ReadonlyArray<Bucket>,
  state: State & Pick<LogState, "timeMs">
) {
  const commits = yield* openInlineCommits(buckets, state)
  let count = 0
  for (let some = yield* commits.take(Infinity); some.length > 0; some = yield* commits.take(Infinity))
    count += some.length
  return { count, mayBeMore: commits.unreadablePackMs > state.timeMs }
})
