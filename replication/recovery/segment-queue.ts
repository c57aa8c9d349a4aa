/**
 * Reads the segments and inline commits that the log lacks, in the order of their creation. The queue normally holds one group of segments. It reads
 * further ahead on request, so that the recovery can look for the retry of a batch (retries.ts).
 */
import { Effect } from "effect"
import { type LogState } from "#core/log/state/log-state.ts"
import { type RecoveryFailed } from "#core/log/upkeep/log-recovery.ts"
import { type ObjectStoreError } from "#core/ports/object-store.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { type FoundSegment, weightOf } from "./found-segment.ts"
import { type InlineCommits } from "./inline-commits.ts"
import { recoveryLimits } from "./limits.ts"
import { groupLengthOf, type LoaderParts, loadSegment } from "./segment-loader.ts"
import { type NextSegments, segmentStatusOf, type StoredSegment } from "./unknown-segments.ts"

export interface QueuedSegment {
  readonly stored: StoredSegment
  /** The segment, or the reason why it cannot be restored. */
  readonly found: OrProblem<FoundSegment>
}

export interface SegmentQueue {
  /** Removes the oldest segment from the queue. Returns undefined after the last segment. */
  readonly take: Reading<QueuedSegment | undefined>
  /**
   * Reads the next group of segments into the queue. Returns false if the queue is full, or if all segments created up
   * to `untilMs` have been read.
   */
  readonly readAhead: (untilMs: number) => Reading<boolean>
  /** Returns whether a valid segment in the queue matches. */
  readonly has: (matches: (segment: FoundSegment) => boolean) => boolean
}

type Reading<A> = Effect.Effect<A, ObjectStoreError | RecoveryFailed>

/** `onRead` is called with each valid segment when it enters the queue. */
export const makeSegmentQueue = (
  parts: LoaderParts & { readonly state: Pick<LogState, "segments" | "abandoned"> },
  listNext: NextSegments,
  inlineCommits: InlineCommits,
  onRead: (segment: FoundSegment) => void
): SegmentQueue => {
  const queue: Array<QueuedSegment> = []
  let unread: Array<StoredSegment> = []
  /** The segments that have been read, and that wait for the inline commits before them. */
  let loaded: ReadonlyArray<QueuedSegment> = []
  let batches = 0

  const loadSegments = Effect.fnUntraced(function* (untilMs: number) {
    while (unread.length === 0) {
      const listed = yield* listNext
      if (listed === undefined) return
      unread = listed.filter(({ address }) => segmentStatusOf(parts.state, address) === "unknown")
    }
    if (unread[0]!.address.createdAtMs > untilMs) return
    const group = unread.splice(0, groupLengthOf(unread, recoveryLimits.recoveryBytesAtOnce))
    const found = yield* Effect.forEach(group, (stored) => loadSegment(parts, stored), { concurrency: "unbounded" })
    loaded = group.map((stored, index) => ({ stored, found: found[index]! }))
  })

  const readGroup = Effect.fnUntraced(function* (untilMs: number) {
    if (loaded.length === 0) yield* loadSegments(untilMs)
    const commits = yield* inlineCommits.take(loaded.length === 0 ? untilMs : createdAtMsOf(loaded.at(-1)!))
    // More commits may follow, so the segments after the last commit must wait.
    const beforeMs = commits.at(-1)?.createdAtMs ?? Infinity
    const segments = loaded.filter((each) => createdAtMsOf(each) < beforeMs)
    loaded = loaded.slice(segments.length)
    const group = [...commits.map((found) => ({ stored: found.stored, found })), ...segments]
    for (const each of group.sort((left, right) => createdAtMsOf(left) - createdAtMsOf(right))) {
      queue.push(each)
      batches += queuedWeightOf(each)
      if (typeof each.found !== "string") onRead(each.found)
    }
    return group.length > 0
  })

  return {
    take: Effect.gen(function* () {
      if (queue.length === 0) yield* readGroup(Infinity)
      const first = queue.shift()
      if (first !== undefined) batches -= queuedWeightOf(first)
      return first
    }),
    has: (matches) => queue.some(({ found }) => typeof found !== "string" && matches(found)),
    readAhead: (untilMs) =>
      Effect.suspend(() => (batches < recoveryLimits.recoveryBatchesAhead ? readGroup(untilMs) : Effect.succeed(false)))
  }
}

const queuedWeightOf = ({ found }: QueuedSegment): number => (typeof found === "string" ? 1 : weightOf(found))

const createdAtMsOf = ({ stored }: QueuedSegment): number => stored.address.createdAtMs
