/**
 * Removes expired offsets (KIP-211), and groups that have neither offsets nor members.
 *
 * Ages are measured with the log's steady clock (log-clock.ts), which no single clock can advance. While that
 * clock has no reading yet, nothing expires. An offset that is committed again during the removal is not removed.
 * Neither is an offset for which an open transaction has staged a new value, or a group that is in an open transaction.
 */
import { Effect, type Scope } from "effect"
import { type Group } from "#core/groups/rules/group-event.ts"
import { offsetExpiry } from "#core/groups/rules/group-views.ts"
import { type PartitionOffset } from "#core/log/features/groups/group-offsets.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { copiedAtSeqOf } from "#core/model/copied-offset.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type ActingCoordinator } from "./acting-coordinator.ts"
import { coordinatorLimits } from "./limits.ts"
import { expiryTimeOf } from "#core/log/upkeep/clock-doubts.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"

/** Runs until the coordinator's scope closes. */
export const startOffsetExpiry = (coordinator: ActingCoordinator): Effect.Effect<void, never, Scope.Scope> => {
  const work = Effect.gen(function* () {
    let checked = 0
    const known = Array.from(coordinator.groups.all(), ({ groupId }) => groupId)
    for (const groupId of known) {
      if (coordinator.isOver) return
      // A defect in one group must not stop the expiry of the other groups' offsets.
      yield* Effect.catchDefect(
        expireGroupOffsets(coordinator, groupId, coordinator.settings.offsetsRetentionMs),
        (defect) => logEvent("group.offset_expiry_internal_error", { group: groupId, error: String(defect) })
      )
      checked += 1
      if (checked % coordinatorLimits.groupsLoadedPerTurn === 0) yield* Effect.yieldNow
    }
  })
  return startBackgroundTask({ work, pauseMs: coordinator.settings.offsetsRetentionCheckMs, pausesFirst: true })
}

const expireGroupOffsets = Effect.fnUntraced(function* (
  coordinator: ActingCoordinator,
  groupId: string,
  retentionMs: number
) {
  const { log, epoch, groups, counters } = coordinator
  // Find the expired offsets again after each command, so that a member that joins in between stops the removal.
  for (let old = findExpired(coordinator, groupId, retentionMs); old.length > 0;) {
    const offsets = old.slice(0, coordinatorLimits.offsetsRemovedPerCommand)
    const committedByMs = offsets.reduce((latest, { committedAtMs }) => Math.max(latest, committedAtMs), 0)
    const places = offsets.map(({ topicId, partition }) => ({ topicId, partition }))
    const removed = yield* Effect.result(
      log.submit({ kind: "remove-offsets", epoch, groupId, offsets: places, committedByMs })
    )
    if (removed._tag === "Failure" || removed.success.result !== "removed") return
    counters.offsetsExpired += offsets.length
    old = findExpired(coordinator, groupId, retentionMs)
  }
  if (coordinator.isOver || coordinator.isCommitting(groupId) || (log.state.group(groupId)?.offsets.size ?? 0) > 0)
    return
  if (log.state.transactions.stagingFor(groupId).length === 0)
    coordinator.carryOut(groups.collect(groupId, coordinator.nowMs))
})

const findExpired = (
  { log, groups }: ActingCoordinator,
  groupId: string,
  retentionMs: number
): ReadonlyArray<PartitionOffset> => {
  const group = groups.get(groupId)
  const record = log.state.group(groupId)
  const steadyMs = log.steadyMs()
  const nowMs = expiryTimeOf(log.state, steadyMs, retentionMs)
  if (steadyMs === undefined || group === undefined || record === undefined || isAhead(group)) return []
  const offsets = [...record.offsets]
  const isStaged = log.state.transactions.findStaged(groupId, offsets)
  return offsets.filter(({ topicId, partition, committedAtMs, expiresAtMs }) => {
    if (isStaged({ topicId, partition })) return false
    const topic = log.state.topicById(topicId)
    // The consumers of a mirror topic still run against the source cluster. Their group has no members in this cluster,
    // but its offsets must not expire.
    if (isMirrored(topic)) return false
    const since = offsetExpiry(group, topic?.name ?? "")
    if (since === "never") return false
    if (expiresAtMs >= 0 && copiedAtSeqOf({ expiresAtMs }) === undefined)
      return expiryTimeOf(log.state, steadyMs, expiresAtMs - committedAtMs) >= expiresAtMs
    const sinceMs = since === "sinceEmpty" ? Math.max(record.changedAtMs, committedAtMs) : committedAtMs
    return nowMs - sinceMs >= retentionMs
  })
}

/** Whether the group has changes that are not in the log yet. If so, its stored change time may be out of date. */
const isAhead = ({ unconfirmed, writeAgainMs }: Group): boolean => unconfirmed > 0 || writeAgainMs !== Infinity
