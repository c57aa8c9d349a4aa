/** Finds the mirror topics that lost copied records with a region [pure]. They can be copied again until the promotion. */
import { type LogState, type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { termStartOf } from "#core/log/state/topic-ownership.ts"
import { namesText } from "./problems.ts"

export const abandonedCopyWarnings = (
  { abandoned }: Pick<LogState, "abandoned">,
  mirror: string,
  topics: ReadonlyArray<TopicState>
): ReadonlyArray<string> => {
  const lacksCopies = (state: PartitionState): boolean => {
    if (!abandoned.affects(state)) return false
    const { topic, partition, logStartOffset, highWatermark: nextOffset } = state
    const baseOffset = Math.max(logStartOffset, termStartOf(state))
    return abandoned.lastRangeIn({ topicId: topic.topicId, partition, baseOffset, nextOffset }) !== undefined
  }
  const names = topics.filter(({ partitions }) => partitions.some(lacksCopies)).map(({ name }) => name)
  if (names.length === 0) return []
  const fix = `before their promotion, \`meridian mirror restart ${mirror} --topic TOPIC\` copies them again`
  return [`these topics lack abandoned records that the source may still have: ${namesText(names.toSorted())}: ${fix}`]
}
