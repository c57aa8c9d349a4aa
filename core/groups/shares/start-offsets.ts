/**
 * Gives a share group its first start offset in some partitions, from `share.auto.offset.reset`.
 *
 * The offset is committed before any record is delivered. Otherwise another agent could resolve `latest` again, and
 * skip the records in between.
 */
import { Effect } from "effect"
import { type ShareGroupConfig, shareGroupConfigOf } from "#core/config/share-config.ts"
import { firstAtOrAfter, type SearchServices, withRunPermits } from "#core/fetch/timestamp-search.ts"
import { isInBothClusters } from "#core/log/features/ownership/topic-ownership.ts"
import { type ShareFloors, shareFloorsOf } from "#core/log/features/share-floors/feature.ts"
import { mayHaveLostStarts } from "#core/log/features/shares/lost-starts.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { limits } from "#core/model/limits.ts"
import { isForeignTopic } from "#core/model/topic-placement.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { SHARE_OUTCOMES } from "./share-errors.ts"
import { readableOffsetOf } from "./share-queues.ts"
import { type ShareSessions } from "./share-sessions.ts"

/** A partition whose search fails is left out, so that the others can start. */
export const startPartitions = Effect.fnUntraced(function* (
  services: SearchServices & { readonly shares: ShareSessions; readonly cluster: { readonly region: string } },
  groupId: string,
  partitions: ReadonlyArray<PartitionState>
) {
  const { log, cluster } = services
  // The config may just have been set through another agent.
  yield* log.barrier
  if (log.state.shares.group(groupId) === undefined) return "unknown"
  const config = shareGroupConfigOf(log.state, groupId)
  const nowMs = log.databaseMs()
  const isOverridden = ({ topic }: PartitionState): boolean =>
    config.offsetReset !== "earliest" && mayHaveLostStarts(log.state, nowMs, topic.topicId)
  const floorsOf = ({ topic }: PartitionState) => shareFloorsOf(log.state, topic.topicId, nowMs)
  // The group may also have a backlog at a mirror's source, whose start offset has not been copied.
  const mayHaveBacklog = (state: PartitionState): boolean =>
    isOverridden(state) || isInBothClusters(log.state, state.topic)
  const searching = withRunPermits(services)
  // A search reads records, and the topic may have been pinned to another region during a wait.
  const find = (state: PartitionState) => {
    if (isForeignTopic(state.topic, cluster.region)) return Effect.succeed([])
    const at = (offset: number) => [{ topicId: state.topic.topicId, partition: state.partition, offset }]
    if (mayHaveBacklog(state)) return Effect.succeed(at(state.logStartOffset))
    return Effect.match(findStartOffset(searching, state, config, floorsOf(state)), {
      onFailure: () => [],
      onSuccess: at
    })
  }
  const offsets = (yield* Effect.forEach(partitions, find, { concurrency: limits.indexPageReadsInFlight })).flat()
  const { result } = yield* log.submit({ kind: "start-shares", groupId, offsets })
  if (result === "full") services.shares.telemetry.noteLimitReached(groupId, SHARE_OUTCOMES.full)
  if (result === "done" && partitions.some((each) => isOverridden(each) || floorsOf(each) !== undefined))
    yield* logEvent("share.started_after_recovery", { group: truncate(groupId), partitions: offsets.length })
  return result
})

const findStartOffset = Effect.fnUntraced(function* (
  services: SearchServices,
  state: PartitionState,
  config: ShareGroupConfig,
  floors: ShareFloors | undefined
) {
  const { log } = services
  const { offsetReset } = config
  const floor = floors === undefined ? Infinity : Math.max(state.logStartOffset, floors.offsets[state.partition] ?? 0)
  const latest = Math.min(floor, readableOffsetOf(state, config))
  if (offsetReset === "earliest") return state.logStartOffset
  if (offsetReset === "latest") return latest
  const nowMs = Math.min(log.databaseMs(), floors?.sinceMs ?? Infinity)
  const { offset } = yield* firstAtOrAfter(services, state, Math.max(0, Math.floor(nowMs - offsetReset.ageMs)))
  return offset < 0 ? latest : Math.min(floor, offset)
})
