/**
 * One member of a classic group [pure]. Byte fields are copies, because the memory of requests is reused.
 */
import {
  type MemberProtocol,
  type RequestToken,
  type MemberClient,
  type MemberTimeouts,
  type MemberDetails
} from "./group-types.ts"
import { groupLimits } from "./limits.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"

export const NO_BYTES = new Uint8Array(0)

export interface GroupMember extends MemberClient, MemberTimeouts {
  readonly protocolType: string
  /** The protocols in the member's order of preference, without duplicate names. */
  protocols: ReadonlyArray<MemberProtocol>
  assignment: Uint8Array
  /**
   * The tokens of the JoinGroup that waits for the rebalance, and of the SyncGroup that waits for the leader's
   * assignments.
   */
  joinToken: RequestToken | undefined
  syncToken: RequestToken | undefined
  /**
   * True until the member's first join completes. The member sends no heartbeats until then, so its session lasts
   * `groupLimits.groupNewMemberJoinMs`.
   */
  isNew: boolean
  sessionEndsMs: number
}

/**
 * Copies the protocols and their metadata (`Buffer.slice` would not copy). If a name appears twice, its first
 * occurrence is used.
 */
export const protocolsOf = (given: ReadonlyArray<MemberProtocol>): ReadonlyArray<MemberProtocol> => {
  const names = new Set<string>()
  const protocols: Array<MemberProtocol> = []
  for (const { name, metadata } of given) {
    if (names.has(name)) continue
    names.add(name)
    protocols.push({ name, metadata: new Uint8Array(metadata) })
  }
  return protocols
}

export const detailsOf = (member: MemberDetails): MemberDetails => {
  const { memberId, instanceId, clientId, clientHost, rebalanceTimeoutMs, sessionTimeoutMs } = member
  return { memberId, instanceId, clientId, clientHost, rebalanceTimeoutMs, sessionTimeoutMs }
}

/** Returns a member without an assignment or a waiting request. The caller must start its session. */
export const newMember = (
  details: MemberDetails,
  protocolType: string,
  protocols: ReadonlyArray<MemberProtocol>
): GroupMember => ({
  ...detailsOf(details),
  protocolType,
  protocols,
  assignment: NO_BYTES,
  joinToken: undefined,
  syncToken: undefined,
  isNew: false,
  sessionEndsMs: 0
})

/** Returns undefined if the member does not support the protocol. */
export const metadataOf = (member: GroupMember, protocol: string | null): Uint8Array | undefined =>
  member.protocols.find(({ name }) => name === protocol)?.metadata

const isSameBytes = (a: Uint8Array, b: Uint8Array): boolean => Buffer.compare(a, b) === 0

/** Whether the member has the same protocols with the same metadata, in the same order. */
export const hasProtocols = (
  member: Pick<GroupMember, "protocols">,
  protocols: ReadonlyArray<MemberProtocol>
): boolean =>
  member.protocols.length === protocols.length &&
  member.protocols.every(
    ({ name, metadata }, index) => protocols[index]!.name === name && isSameBytes(metadata, protocols[index]!.metadata)
  )

/**
 * Whether the member counts as alive without heartbeats. A member cannot send heartbeats while it waits for a JoinGroup
 * or SyncGroup response, so it counts as alive, unless it is new.
 */
export const isAlive = (member: GroupMember): boolean =>
  !member.isNew && (member.joinToken !== undefined || member.syncToken !== undefined)

/** Estimates the memory of the protocols, in bytes. */
export const protocolBytes = (protocols: ReadonlyArray<MemberProtocol>): number =>
  sumOf(protocols, ({ name, metadata }) => groupLimits.groupProtocolBytes + 2 * name.length + metadata.length)

/** Estimates the memory of a member without its protocols and assignment, in bytes. */
export const identityBytes = (member: MemberClient): number =>
  groupLimits.groupMemberBytes +
  2 * (member.memberId.length + (member.instanceId?.length ?? 0) + member.clientId.length + member.clientHost.length)

export const memberBytes = (member: GroupMember): number =>
  identityBytes(member) + protocolBytes(member.protocols) + member.assignment.length
