/**
 * One event in the group state machine, such as a request, a confirmed entry or a deadline. It holds the event's time
 * and collects the resulting actions [pure].
 *
 * Invariant: each waiting request gets exactly one response. Responding clears the member's token.
 */
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type ClassicGroup } from "./classic-group.ts"
import { type ConsumerGroup } from "./consumer/consumer-group.ts"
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
  type RequestToken,
  type SyncResponse,
  type ResponseAction
} from "./group-types.ts"
import { type Problem } from "./base-group.ts"

export type Group = ClassicGroup | ConsumerGroup

/** The purpose of a log entry, with the data needed to handle its confirmation or failure. `responses` wait for it. */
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
      readonly oldLeader: string | null
      /** The member as it was before. */
      readonly old: GroupMember
    }
  /** The group was deleted, or converted from a KIP-848 group. */
  | { readonly kind: "ended" | "converted"; readonly responses: ReadonlyArray<ResponseAction> }
  /** The changed records of a KIP-848 group (consumer/writes.ts). */
  | { readonly kind: "records" }

export interface Emptied {
  readonly kind: "emptied"
  readonly generation: number
  /** The response to the LeaveGroup request that emptied the group, if any. */
  readonly responses: Array<ResponseAction>
}

interface UnconfirmedEntry {
  readonly group: Group
  readonly confirmation: Confirmation
}

/** The unconfirmed entries of all groups, by id. */
export class UnconfirmedEntries {
  private readonly byId = new Map<number, UnconfirmedEntry>()
  private readonly deletionsByName = new Map<string, Map<number, Group>>()
  private lastId = 0

  get size(): number {
    return this.byId.size
  }

  add(entry: UnconfirmedEntry): number {
    this.lastId += 1
    this.byId.set(this.lastId, entry)
    entry.group.unconfirmed += 1
    if (entry.confirmation.kind === "ended")
      this.deletionsByName.getOrInsert(entry.group.groupId, new Map()).set(this.lastId, entry.group)
    return this.lastId
  }

  take(id: number): UnconfirmedEntry | undefined {
    const entry = this.byId.get(id)
    if (entry === undefined) return undefined
    this.byId.delete(id)
    entry.group.unconfirmed -= 1
    const deletions = this.deletionsByName.get(entry.group.groupId)
    if (deletions?.delete(id) && deletions.size === 0) this.deletionsByName.delete(entry.group.groupId)
    return entry
  }

  entries(): Iterable<UnconfirmedEntry> {
    return this.byId.values()
  }

  /** Returns the groups with this name whose deletion is unconfirmed, by entry id. */
  deletionsOf(groupId: string): ReadonlyMap<number, Group> {
    return this.deletionsByName.get(groupId) ?? new Map()
  }

  /** Drops all entries. Ids are never reused, so a late confirmation matches no entry. */
  clear(): void {
    this.byId.clear()
    this.deletionsByName.clear()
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

  /** Sends responses that have waited for a log entry, or replaces them with its error. */
  respond(responses: ReadonlyArray<ResponseAction>, errorCode: number): void {
    for (const each of responses) this.actions.push(errorCode === errorCodes.NONE ? each : failed(each, errorCode))
  }

  refuseJoin(token: RequestToken, errorCode: number, memberId: string): void {
    this.join(token, joinRefusal(errorCode, memberId))
  }

  join(token: RequestToken, response: JoinResponse): void {
    this.actions.push({ kind: "joinResponse", token, response })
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

  /** Fails all waiting JoinGroup and SyncGroup requests. */
  failMembers(group: ClassicGroup, errorCode: number): void {
    for (const member of group.members.values()) {
      this.failJoin(group, member, errorCode, member.memberId)
      this.endSync(member, { errorCode })
    }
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
    this.actions.push({ kind: "syncResponse", token, response: { ...syncRefusal(errorCodes.NONE), ...response } })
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

  refuseConsumer(token: RequestToken, { errorCode, message }: Problem): void {
    this.actions.push({ kind: "consumerHeartbeatResponse", token, response: heartbeatRefusal(errorCode, message) })
  }

  delete(token: RequestToken, errorCode: number): void {
    this.actions.push({ kind: "deleteResponse", token, errorCode })
  }

  persist(group: ClassicGroup, snapshot: GroupSnapshot, confirmation: Confirmation): void {
    const removed = group.leftovers.map((key) => [key, undefined] as const)
    this.write(group, [[CLASSIC_GROUP_KEY, encodeGroupSnapshot(snapshot)], ...removed], confirmation)
  }

  /** The records are already encoded, because an entry whose encoding throws would never be confirmed. */
  write(group: Group, records: GroupRecords, confirmation: Confirmation): void {
    const id = this.unconfirmed.add({ group, confirmation })
    this.actions.push({ kind: "persist", id, groupId: group.groupId, records, ends: confirmation.kind === "ended" })
  }

  rebalancing(group: Group, reason: string): void {
    const { groupId } = group
    const generation = group.type === "classic" ? group.generation : group.epoch
    this.actions.push({ kind: "rebalancing", groupId, generation, reason })
  }

  renewSession(group: ClassicGroup, member: GroupMember, lengthMs = member.sessionTimeoutMs): void {
    member.sessionEndsMs = this.nowMs + lengthMs
    group.wakeBy(member.sessionEndsMs)
  }

  /** Schedules the next `wake` if its time has changed. */
  schedule(group: Group): void {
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

export const syncRefusal = (errorCode: number): SyncResponse => ({
  errorCode,
  protocolType: null,
  protocolName: null,
  assignment: NO_BYTES
})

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

const failed = (action: ResponseAction, errorCode: number): ResponseAction => {
  switch (action.kind) {
    case "consumerHeartbeatResponse":
      return { ...action, response: heartbeatRefusal(errorCode, null) }
    case "joinResponse":
      return { ...action, response: joinRefusal(errorCode, action.response.memberId) }
    case "syncResponse":
      return { ...action, response: syncRefusal(errorCode) }
    case "leaveResponse":
      return { ...action, response: { errorCode, members: [] } }
    case "heartbeatResponse":
    case "deleteResponse":
      return { ...action, errorCode }
  }
}
