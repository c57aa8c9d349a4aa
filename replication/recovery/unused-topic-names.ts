/** Finds the values of `--topic-name` whose topic id is in no segment, so that a mistyped id stops the command before it writes. */
import { Effect } from "effect"
import { type OrProblem } from "#core/model/problem.ts"
import { type FoundSegment } from "./found-segment.ts"
import { type LeftOutParts, listLeftOut } from "./gap-notes.ts"
import { isPurged, type TopicNames } from "./recovered-topics.ts"
import { pinChangesOf, type PinParts } from "./refill.ts"
import { type PartitionLoss } from "./survey.ts"
import { loadSegment } from "./segment-loader.ts"
import { openInlineCommits } from "./inline-commits.ts"
import { makeSegmentQueue } from "./segment-queue.ts"
import { committableRange, openListing, type StoredSegment } from "./unknown-segments.ts"

interface SearchParts extends LeftOutParts, Pick<PinParts, "lostSets"> {
  readonly topicNames: TopicNames
}

/** Returns the names whose topics the log does not have. */
export const namesWithoutTopic = ({ topicNames, state }: Pick<SearchParts, "topicNames" | "state">): TopicNames =>
  new Map([...topicNames].filter(([topicId]) => state.topicById(topicId) === undefined))

/**
 * Reads segments until it has seen every topic id of `--topic-name`, and returns the names whose ids it has not seen.
 * It changes nothing.
 */
export const findUnusedTopicNames = Effect.fnUntraced(function* (
  parts: SearchParts,
  losses: ReadonlyArray<PartitionLoss>
) {
  const { state, buckets } = parts
  const unused = new Map(namesWithoutTopic(parts))
  for (const { topic } of pinChangesOf(parts, losses)) unused.delete(topic.topicId)
  if (unused.size === 0) return unused
  const reader = { state, buckets, bucketSets: parts.bucketSets, isDryRun: true }
  const note = (found: OrProblem<FoundSegment>): void => {
    if (typeof found === "string") return
    for (const { topicId } of found.runs) if (!isPurged(state, topicId)) unused.delete(topicId)
  }
  const readLeftOut = (stored: StoredSegment) => Effect.map(loadSegment(reader, stored), note)
  yield* listLeftOut(parts, (some) => Effect.forEach(some, readLeftOut, { discard: true }))
  const listing = yield* openListing(buckets, committableRange(state))
  const queue = makeSegmentQueue(reader, listing, yield* openInlineCommits(buckets, state), note)
  while (unused.size > 0 && (yield* queue.take) !== undefined);
  return unused
})
