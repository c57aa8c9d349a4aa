/**
 * One event in the group state machine, such as a request, a confirmed entry or a deadline. It holds the event's time
 * and collects the resulting actions [pure].
 *
 * Invariant: each waiting request gets exactly one response. Responding clears the member's token.
 */
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type ClassicGroup } from "./classic-group.ts"
import { type ResponseAction, type ConsumerGroup } from "./consumer/consumer-group.ts"
import { type ConsumerHeartbeatResponse } from "./consumer/consumer-types.ts"
import { type GroupMember, NO_BYTES } from "./group-member.ts"
import { CLASSIC_GROUP_KEY, encodeGroupSnapshot } from "./group-record.ts"
import {
  type GroupAction,
  type GroupRecords,
  type GroupSettings,
  type GroupSnapshot,
  type JoinResponse,
  type LeaveResponse,
  type MemberProtocol,
  type RequestToken,
  type SyncResponse
} from "./group-types.ts"

/** The purpose of a log entry, with the data needed to handle its confirmation or failure. */
export type Confirmation =
  /** A group's first entry. */
  | { readonly kind: "created" }
  | {
      readonly kind: "assigned"
      readonly generation: number
      readonly assignments: ReadonlyMap<string, Uint8Array>
      /** The size of the assignments. It is included in the memory total of all groups until the entry is confirmed. */
      readonly bytes: number
    }
  | Emptied
  /** A static member of a stable group has rejoined under a new id. */
  | {
      readonly kind: "replaced"
      readonly generation: number
      readonly memberId: string
      readonly token: RequestToken
      readonly version: number
      readonly oldMemberId: string
      readonly oldLeader: string | null
      readonly oldProtocols: ReadonlyArray<MemberProtocol>
      readonly oldRebalanceTimeoutMs: number
      readonly oldSessionTimeoutMs: number
    }
  | { readonly kind: "ended"; readonly token: RequestToken | undefined }
  /** The group was converted from a KIP-848 group. These responses wait for the entry. */
  | { readonly kind: "converted"; readonly responses: ReadonlyArray<ResponseAction> }

export interface Emptied {
  readonly kind: "emptied"
  readonly generation: number
  /** The LeaveGroup request that emptied the group. It gets its response when the entry is confirmed. */
  leave: { readonly token: RequestToken; readonly response: LeaveResponse } | undefined
}

type UnconfirmedEntry =
  | { readonly type: "classic"; readonly group: ClassicGroup; readonly confirmation: Confirmation }
  /** The records of a KIP-848 group, or its deletion with the responses that wait for it. */
  | {
      readonly type: "consumer"
      readonly group: ConsumerGroup
      readonly ended: ReadonlyArray<ResponseAction> | undefined
    }

/** The unconfirmed entries of all groups, by id. */
export class UnconfirmedEntries {
  private readonly byId = new Map<number, UnconfirmedEntry>()
  private lastId = 0

  get size(): number {
    return this.byId.size
  }

  add(entry: UnconfirmedEntry): number {
    this.lastId += 1
    this.byId.set(this.lastId, entry)
    entry.group.unconfirmed += 1
    return this.lastId
  }

  take(id: number): UnconfirmedEntry | undefined {
    const entry = this.byId.get(id)
    if (entry === undefined) return undefined
    this.byId.delete(id)
    entry.group.unconfirmed -= 1
    return entry
  }

  entries(): Iterable<UnconfirmedEntry> {
    return this.byId.values()
  }

  /** Drops all entries. Ids are never reused, so a late confirmation matches no entry. */
  clear(): void {
    this.byId.clear()
  }
}

/** The fields of a rejected JoinGroup response, apart from its error code. */
export const joinDefaults: JoinResponse = {
  errorCode: errorCodes.NONE,
  generationId: -1,
  protocolType: null,
  protocolName: null,
  leader: "",
  skipAssignment: false,
  memberId: "",
  members: []
}

const syncDefaults: SyncResponse = {
  errorCode: errorCodes.NONE,
  protocolType: null,
  protocolName: null,
  assignment: NO_BYTES
}

export class GroupEvent {
  readonly nowMs: number
  readonly settings: GroupSettings
  readonly actions: Array<GroupAction> = []
  /** Set when a group has become empty and the entry that records this is in flight. */
  emptied: Emptied | undefined
  private readonly unconfirmed: UnconfirmedEntries

  constructor(nowMs: number, settings: GroupSettings, unconfirmed: UnconfirmedEntries) {
    this.nowMs = nowMs
    this.settings = settings
    this.unconfirmed = unconfirmed
  }

  refuseJoin(token: RequestToken, errorCode: number, memberId: string): void {
    this.join(token, joinRefusal(errorCode, memberId))
  }

  join(token: RequestToken, response: JoinResponse): void {
    this.actions.push({ kind: "joinResponse", token, response })
  }

  /** Responds to the member's JoinGroup with the current generation. The leader also gets the list of members. */
  respondToJoin(group: ClassicGroup, member: GroupMember): void {
    this.endJoin(group, member, joinOfGeneration(group, member.memberId, group.isLeader(member.memberId)))
  }

  /** Responds to the member's waiting JoinGroup, if it has one. */
  endJoin(group: ClassicGroup, member: GroupMember, response: JoinResponse): void {
    const token = member.joinToken
    if (token === undefined) return
    group.setJoinToken(member, undefined)
    this.join(token, response)
  }

  failJoin(group: ClassicGroup, member: GroupMember, errorCode: number, memberId = ""): void {
    this.endJoin(group, member, joinRefusal(errorCode, memberId))
  }

  /**
   * Makes a JoinGroup request wait. If the member already has a waiting JoinGroup, that older request gets an error.
   * Kafka would never respond to the older request.
   */
  waitForJoin(group: ClassicGroup, member: GroupMember, token: RequestToken): void {
    this.failJoin(group, member, errorCodes.REBALANCE_IN_PROGRESS, member.memberId)
    group.setJoinToken(member, token)
  }

  waitForSync(member: GroupMember, token: RequestToken): void {
    this.endSync(member, { errorCode: errorCodes.REBALANCE_IN_PROGRESS })
    member.syncToken = token
  }

  sync(token: RequestToken, response: Partial<SyncResponse>): void {
    this.actions.push({ kind: "syncResponse", token, response: { ...syncDefaults, ...response } })
  }

  /** Responds to the member's waiting SyncGroup. Returns whether it had one. */
  endSync(member: GroupMember, response: Partial<SyncResponse>): boolean {
    const token = member.syncToken
    if (token === undefined) return false
    member.syncToken = undefined
    this.sync(token, response)
    return true
  }

  heartbeat(token: RequestToken, errorCode: number): void {
    this.actions.push({ kind: "heartbeatResponse", token, errorCode })
  }

  leave(token: RequestToken, response: LeaveResponse): void {
    this.actions.push({ kind: "leaveResponse", token, response })
  }

  refuseConsumer(token: RequestToken, errorCode: number, message: string): void {
    this.actions.push({ kind: "consumerHeartbeatResponse", token, response: heartbeatRefusal(errorCode, message) })
  }

  delete(token: RequestToken, errorCode: number): void {
    this.actions.push({ kind: "deleteResponse", token, errorCode })
  }

  persist(group: ClassicGroup, snapshot: GroupSnapshot | undefined, confirmation: Confirmation): void {
    const { groupId, leftovers } = group
    const ends = snapshot === undefined
    const records = ends ? [] : [[CLASSIC_GROUP_KEY, encodeGroupSnapshot(snapshot)] as const]
    // Register the entry only after encoding. If encoding threw, the entry would never be confirmed.
    const id = this.unconfirmed.add({ type: "classic", group, confirmation })
    this.actions.push({
      kind: "persist",
      id,
      groupId,
      records: ends ? records : [...records, ...leftovers.map((key) => [key, undefined] as const)],
      ends
    })
  }

  /** Like `persist`, but writes the records of a KIP-848 group. */
  write(group: ConsumerGroup, records: GroupRecords): void {
    const id = this.unconfirmed.add({ type: "consumer", group, ended: undefined })
    this.actions.push({ kind: "persist", id, groupId: group.groupId, records, ends: false })
  }

  writeEnd(group: ConsumerGroup, responses: ReadonlyArray<ResponseAction>): void {
    const id = this.unconfirmed.add({ type: "consumer", group, ended: responses })
    this.actions.push({ kind: "persist", id, groupId: group.groupId, records: [], ends: true })
  }

  rebalancing(group: ClassicGroup | ConsumerGroup, reason: string): void {
    const { groupId } = group
    const generation = group.type === "classic" ? group.generation : group.epoch
    this.actions.push({ kind: "rebalancing", groupId, generation, reason })
  }

  renewSession(group: ClassicGroup, member: GroupMember, lengthMs = member.sessionTimeoutMs): void {
    member.sessionEndsMs = this.nowMs + lengthMs
    group.wakeBy(member.sessionEndsMs)
  }

  /** Schedules the next `wake` if its time has changed. */
  schedule(group: ClassicGroup | ConsumerGroup): void {
    if (group.wakeMs === group.scheduledMs || group.wakeMs === Infinity) return
    group.scheduledMs = group.wakeMs
    this.actions.push({ kind: "schedule", groupId: group.groupId, atMs: group.wakeMs })
  }
}

/** Builds the JoinGroup response for a member of the current generation. */
export const joinOfGeneration = (group: ClassicGroup, memberId: string, withMembers: boolean): JoinResponse => ({
  errorCode: errorCodes.NONE,
  generationId: group.generation,
  protocolType: group.protocolType,
  protocolName: group.protocol,
  leader: group.leader ?? "",
  skipAssignment: false,
  memberId,
  members: withMembers ? group.joinedMembers() : []
})

export const syncRefusal = (errorCode: number): SyncResponse => ({ ...syncDefaults, errorCode })

export const joinRefusal = (errorCode: number, memberId: string): JoinResponse => ({
  ...joinDefaults,
  errorCode,
  memberId
})

export const heartbeatRefusal = (errorCode: number, errorMessage: string | null): ConsumerHeartbeatResponse => ({
  errorCode,
  errorMessage,
  memberId: null,
  memberEpoch: 0,
  heartbeatIntervalMs: 0,
  assignment: null
})
