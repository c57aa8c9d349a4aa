/** Decides the commands that change the members and the start offsets of a share group [pure]. */
import { shareMembersMaxOf } from "#core/config/client-limits.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { type DecideContext, type SharedOverlay } from "../feature.ts"
import {
  type ChangeShareMember,
  memberBytesMax,
  type ResetShares,
  type ShareEffect,
  type ShareVerdict,
  type StartShares
} from "./format.ts"
import { shareLogLimits } from "./limits.ts"
import { type SharesState } from "./share-table.ts"

export type ShareContext = DecideContext<ShareEffect, SharedOverlay & SharesState>

export const emitShareEffect = ({ overlay, emit }: ShareContext, effect: ShareEffect): void => {
  overlay.shares.apply(effect)
  emit(effect)
}

export const changeMember = (context: ShareContext, { groupId, memberId, member }: ChangeShareMember): ShareVerdict => {
  const { shares } = context.overlay
  const { epoch = 0, members = [] } = shares.group(groupId) ?? {}
  const before = members.find((each) => each.memberId === memberId)
  if (member === undefined && before === undefined) return "done"
  const refusal = creationRefusalOf(context, groupId)
  if (refusal !== undefined) return refusal
  const membersMax = shareMembersMaxOf(context.overlay.applied.configsOf(ALL_BROKERS))
  if (before === undefined && members.length >= membersMax) return "group-full"
  const addedBytes = (member ? memberBytesMax(member) : 0) - (before ? memberBytesMax(before) : 0)
  if (addedBytes > 0 && shares.usage.groupBytes + addedBytes > shareLogLimits.groupsBytesMax) return "full"
  const groupEpoch = epoch + 1
  emitShareEffect(context, {
    kind: "share-member-changed",
    groupId,
    groupEpoch,
    memberId,
    member: member && { ...member, epoch: groupEpoch }
  })
  return "done"
}

export const startShares = (context: ShareContext, { groupId, offsets }: StartShares): ShareVerdict => {
  const { shares } = context.overlay
  if (shares.group(groupId) === undefined) return "unknown"
  const missing = offsets.filter((place) => shares.partition({ groupId, ...place }) === undefined)
  return missing.length === 0 ? "done" : reset(context, { groupId, offsets: missing, removed: [], ends: false })
}

export const resetShares = (context: ShareContext, command: ResetShares): ShareVerdict => {
  const group = context.overlay.shares.group(command.groupId)
  if (group !== undefined)
    return group.members.length > 0 || group.epoch !== command.groupEpoch ? "not-empty" : reset(context, command)
  return command.ends ? "done" : (creationRefusalOf(context, command.groupId) ?? reset(context, command))
}

const reset = (context: ShareContext, command: Omit<ResetShares, "kind" | "groupEpoch">): ShareVerdict => {
  const { overlay } = context
  const { groupId, removed, ends } = command
  const offsets = command.offsets.filter((place) => overlay.hasPartition(place))
  const added = offsets.filter((place) => overlay.shares.partition({ groupId, ...place }) === undefined)
  if (overlay.shares.usage.partitions + added.length > shareLogLimits.partitionsMax) return "full"
  emitShareEffect(context, { kind: "shares-reset", groupId, offsets, removed, ends })
  return "done"
}

/** Returns undefined if the group exists or can be created. */
const creationRefusalOf = ({ overlay }: ShareContext, groupId: string): ShareVerdict | undefined => {
  if (overlay.shares.group(groupId) !== undefined) return undefined
  if (overlay.groups.get(groupId) !== undefined) return "other-type"
  const { groups, groupBytes } = overlay.shares.usage
  return groups >= shareLogLimits.groupsMax || groupBytes >= shareLogLimits.groupsBytesMax ? "full" : undefined
}
