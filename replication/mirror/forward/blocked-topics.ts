/**
 * Finds the topics whose writes a mirror cannot forward, for the cluster status [pure].
 *
 * The evidence is the copiers' contact with the source, which needs no further request. Failed writes are not used,
 * because the status would then change whenever a producer starts or gives up.
 */
import { type PartitionState } from "#core/log/state/log-state.ts"
import { type BlockedForwarding } from "#regions/status/placement-facts.ts"
import { type CollectedReports } from "../status/collected-reports.ts"
import { divergedOf, goneText, isSealed, placeText } from "../mirrored-topic.ts"
import { type Mirror, topicsOfMirror } from "../mirrors-in-log.ts"
import { forwardLimits } from "./limits.ts"

/** A topic is blocked if one of its partitions is. */
export const findBlockedTopics = (
  { document: { name: mirror, forward }, isPaused }: Mirror,
  { state, atMs, reports }: CollectedReports
): ReadonlyArray<BlockedForwarding> => {
  if (forward !== true) return []
  const all = [...reports.values()]
  const byPlace = Map.groupBy(
    all.flatMap(({ partitions }) => partitions),
    placeText
  )
  // A problem alone proves nothing, because an agent that cannot read new secrets continues with its old ones.
  const isCutOff =
    all.some(({ problem }) => problem !== undefined) &&
    all.every(({ partitions }) => partitions.every(({ lastContactAtMs }) => lastContactAtMs === undefined))
  const hasStoppedAgent = all.some(({ isStopped }) => isStopped === true)
  const isBlocked = ({ topic, partition }: PartitionState): boolean => {
    if (isPaused || divergedOf(topic).includes(partition)) return true
    // An agent that is cut off may still report a partition that another agent has taken over.
    const reported = byPlace.get(placeText({ topic: topic.name, partition })) ?? []
    const contacts = reported.flatMap(({ lastContactAtMs }) => lastContactAtMs ?? [])
    if (contacts.length > 0) return atMs - Math.max(...contacts) >= forwardLimits.forwardBlockedMs
    if (reported.length === 0 && hasStoppedAgent && !isSealed(topic)) return true
    // A partition has no contact for a moment whenever it changes its agent.
    const gone = goneText(mirror, topic.name)
    return (
      isCutOff ||
      reported.some(({ awaitedMs = 0, trouble }) => awaitedMs >= forwardLimits.forwardBlockedMs || trouble === gone)
    )
  }
  const topics = topicsOfMirror(state, mirror).flatMap(({ name, partitions }) =>
    partitions.some(isBlocked) ? name : []
  )
  return topics.length === 0 ? [] : [{ mirror, isPaused, topics }]
}
