/**
 * One member of a classic group [pure]. Byte fields are copies, because the memory of requests is reused.
 */
import { type JoinRequest, type MemberProtocol, type MemberSnapshot, type RequestToken } from "./group-types.ts"
import { groupLimits } from "./limits.ts"

export const NO_BYTES = new Uint8Array(0)

export interface GroupMember {
  readonly memberId: string
  readonly instanceId: string | null
  readonly clientId: string
  readonly clientHost: string
  readonly protocolType: string
  rebalanceTimeoutMs: number
  sessionTimeoutMs: number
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

export const newMember = (request: JoinRequest, memberId: string, token: RequestToken): GroupMember => ({
  memberId,
  instanceId: request.instanceId,
  clientId: request.clientId,
  clientHost: request.clientHost,
  protocolType: request.protocolType,
  rebalanceTimeoutMs: request.rebalanceTimeoutMs,
  sessionTimeoutMs: request.sessionTimeoutMs,
  protocols: protocolsOf(request.protocols),
  assignment: NO_BYTES,
  joinToken: token,
  syncToken: undefined,
  isNew: true,
  sessionEndsMs: 0
})

/** Restores a member from a snapshot, which contains only the selected protocol. */
export const loadedMember = (
  snapshot: MemberSnapshot,
  protocolType: string,
  protocol: string,
  nowMs: number
): GroupMember => ({
  memberId: snapshot.memberId,
  instanceId: snapshot.instanceId,
  clientId: snapshot.clientId,
  clientHost: snapshot.clientHost,
  protocolType,
  rebalanceTimeoutMs: snapshot.rebalanceTimeoutMs,
  sessionTimeoutMs: snapshot.sessionTimeoutMs,
  protocols: [{ name: protocol, metadata: snapshot.subscription }],
  assignment: snapshot.assignment,
  joinToken: undefined,
  syncToken: undefined,
  isNew: false,
  sessionEndsMs: nowMs + snapshot.sessionTimeoutMs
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

/** Returns the member's most preferred protocol among those that all members support. */
export const voteOf = (member: GroupMember, candidates: ReadonlySet<string>): string | undefined =>
  member.protocols.find(({ name }) => candidates.has(name))?.name

/**
 * Whether the member counts as alive without heartbeats. A member cannot send heartbeats while it waits for a JoinGroup
 * or SyncGroup response, so it counts as alive, unless it is new.
 */
export const isAlive = (member: GroupMember): boolean =>
  !member.isNew && (member.joinToken !== undefined || member.syncToken !== undefined)

/** Estimates the memory of the protocols, in bytes. */
export const protocolBytes = (protocols: ReadonlyArray<MemberProtocol>): number => {
  let bytes = 0
  for (const { name, metadata } of protocols)
    bytes += groupLimits.groupProtocolBytes + 2 * name.length + metadata.length
  return bytes
}

/** Estimates the memory of a member without its protocols and assignment, in bytes. */
export const identityBytes = (
  member: Pick<GroupMember, "memberId" | "instanceId" | "clientId" | "clientHost">
): number =>
  groupLimits.groupMemberBytes +
  2 * (member.memberId.length + (member.instanceId?.length ?? 0) + member.clientId.length + member.clientHost.length)

export const memberBytes = (member: GroupMember): number =>
  identityBytes(member) + protocolBytes(member.protocols) + member.assignment.length
