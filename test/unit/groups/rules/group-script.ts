/**
 * Drives groups with a clock, client requests and a log, so that each step of a test is one line. Each request returns
 * a token, with which the test looks up its response.
 */
import { assert } from "vitest"
import {
  type GroupAction,
  type GroupSettings,
  type JoinResponse,
  type JoinRequest,
  type LeaveRequest,
  type LeaveResponse,
  type MemberProtocol,
  type RequestToken,
  type SyncResponse,
  type SyncRequest
} from "#core/groups/rules/group-types.ts"
import { type ClassicGroup } from "#core/groups/rules/classic-group.ts"
import { Groups } from "#core/groups/rules/groups.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { GroupLog, type Persist } from "./group-log.ts"
import { defaultGroupSettings, noTopics } from "./default-settings.ts"

export const GROUP = "g"
export const bytes = (text: string): Uint8Array => Buffer.from(text)
export const text = (given: Uint8Array | undefined): string => Buffer.from(given ?? []).toString()
export const protocols = (...names: ReadonlyArray<string>): ReadonlyArray<MemberProtocol> =>
  names.map((name) => ({ name, metadata: bytes(`of ${name}`) }))

/**
 * Encodes a consumer's subscription in version 1. The owned partitions follow the fields that the coordinator reads.
 */
export const subscription = (...topics: ReadonlyArray<string>): Uint8Array => {
  const parts = [Buffer.from([0, 1, 0, 0, 0, topics.length])]
  for (const topic of topics) parts.push(Buffer.from([0, topic.length]), Buffer.from(topic))
  return Buffer.concat([...parts, Buffer.from([255, 255, 255, 255, 0, 0, 0, 0])])
}

export type JoinFields = Partial<JoinRequest>

export class GroupScript {
  groups: Groups
  nowMs = 1_000
  /** The code with which entries are confirmed automatically. If false, the test must call `settle`. */
  confirmsWith: number | false = errorCodes.NONE
  readonly answers = new Map<RequestToken, Extract<GroupAction, { token: number }>>()
  readonly persisted: Array<Persist> = []
  log = new GroupLog()
  readonly reasons: Array<string> = []
  private readonly wakes = new Map<string, number>()
  private readonly settings: GroupSettings
  private lastToken = 0

  constructor(settings: Partial<GroupSettings> = {}) {
    this.settings = { ...defaultGroupSettings, ...settings }
    this.groups = new Groups(this.settings, noTopics)
  }

  join(fields: JoinFields = {}): RequestToken {
    const token = this.token()
    const request: JoinRequest = {
      groupId: GROUP,
      version: 9,
      memberId: "",
      instanceId: null,
      clientId: "c",
      clientHost: "/10.0.0.1",
      sessionTimeoutMs: 10_000,
      rebalanceTimeoutMs: 60_000,
      protocolType: "consumer",
      protocols: protocols("range"),
      reason: null,
      freshId: `id${token}`,
      ...fields
    }
    this.take(this.groups.join(token, request, this.nowMs))
    return token
  }

  sync(memberId: string, generationId: number, fields: Partial<SyncRequest> = {}): RequestToken {
    const token = this.token()
    const request: SyncRequest = {
      groupId: GROUP,
      version: 4,
      generationId,
      memberId,
      instanceId: null,
      protocolType: "consumer",
      protocolName: null,
      assignments: [],
      ...fields
    }
    this.take(this.groups.sync(token, request, this.nowMs))
    return token
  }

  heartbeat(memberId: string, generationId: number, instanceId: string | null = null): string {
    const token = this.token()
    this.take(this.groups.heartbeat(token, { groupId: GROUP, generationId, memberId, instanceId }, this.nowMs))
    return this.error(token)
  }

  leave(...members: ReadonlyArray<Partial<LeaveRequest["members"][number]>>): RequestToken {
    const token = this.token()
    const leaving = members.map((member) => ({ memberId: "", instanceId: null, reason: null, ...member }))
    this.take(this.groups.leave(token, { groupId: GROUP, members: leaving }, this.nowMs))
    return token
  }

  delete(groupId = GROUP): RequestToken {
    const token = this.token()
    this.take(this.groups.delete(token, groupId, this.nowMs))
    return token
  }

  collect(groupId = GROUP): void {
    this.take(this.groups.collect(groupId, this.nowMs))
  }

  mayCommit(generationId: number, memberId = "", instanceId: string | null = null): string {
    const claim = { groupId: GROUP, version: 9, memberId, instanceId, generationId, partitions: [] }
    return errorName(this.groups.mayCommit(claim, this.nowMs))
  }

  /** Confirms the oldest unconfirmed entry with this code. */
  settle(code: number = errorCodes.NONE): void {
    const entry = this.persisted.find(({ id }) => !this.settledIds.has(id))
    assert.isDefined(entry, "there is an entry to settle")
    this.settleEntry(entry!, code)
  }

  /** Advances the clock, and wakes each group at the time that it scheduled. */
  pass(ms: number): void {
    const endMs = this.nowMs + ms
    for (let steps = 0; ; steps += 1) {
      assert.isBelow(steps, 10_000, "groups ask to be woken without end")
      const next = [...this.wakes].toSorted((a, b) => a[1] - b[1])[0]
      if (next === undefined || next[1] > endMs) break
      this.wakes.delete(next[0])
      this.nowMs = Math.max(this.nowMs, next[1])
      this.take(this.groups.wake(next[0], this.nowMs))
    }
    this.nowMs = endMs
  }

  /**
   * Simulates a coordinator failover: all waiting requests get a response, and the groups are reloaded from the log.
   */
  takeOver(): void {
    this.take(this.groups.unload())
    this.wakes.clear()
    this.groups = new Groups(this.settings, noTopics)
    for (const [groupId, records] of this.log.groups) this.take(this.groups.load(groupId, records, this.nowMs))
  }

  isWaiting(token: RequestToken): boolean {
    return !this.answers.has(token)
  }

  error(token: RequestToken): string {
    const response = this.answers.get(token)
    if (response === undefined) return "waits"
    if (response.kind === "heartbeatResponse" || response.kind === "deleteResponse")
      return errorName(response.errorCode)
    return errorName(response.response.errorCode)
  }

  joined(token: RequestToken): JoinResponse {
    const response = this.answers.get(token)
    assert(response?.kind === "joinResponse", "the join is answered")
    return response.response
  }

  synced(token: RequestToken): SyncResponse {
    const response = this.answers.get(token)
    assert(response?.kind === "syncResponse", "the sync is answered")
    return response.response
  }

  left(token: RequestToken): LeaveResponse {
    const response = this.answers.get(token)
    assert(response?.kind === "leaveResponse", "the leave is answered")
    return response.response
  }

  get classic(): ClassicGroup {
    const group = this.groups.get(GROUP)
    assert(group?.type === "classic", "it is a classic group")
    return group
  }

  get state(): string {
    return this.groups.get(GROUP)?.state ?? "none"
  }

  /**
   * Builds a stable group, and returns the member ids. The first member leads, and each member's assignment is its own
   * id. Members join with version 3, which needs no extra round trip for the member id.
   */
  stable(...fields: ReadonlyArray<JoinFields>): Array<string> {
    const tokens = fields.map((field) => this.join({ version: 3, ...field }))
    while (tokens.some((token) => this.isWaiting(token))) this.pass(500)
    const ids = tokens.map((token) => this.joined(token).memberId)
    this.syncAll(ids)
    return ids
  }

  /** Syncs all members of the current generation, starting with the leader. */
  syncAll(ids: ReadonlyArray<string>): void {
    const group = this.classic
    const assignments = ids.map((memberId) => ({ memberId, assignment: bytes(memberId) }))
    const instanceIdOf = (id: string): string | null => group.members.get(id)?.instanceId ?? null
    this.sync(group.leader!, group.generation, {
      assignments,
      instanceId: instanceIdOf(group.leader!),
      protocolType: null
    })
    for (const id of ids) {
      if (id !== group.leader) this.sync(id, group.generation, { instanceId: instanceIdOf(id), protocolType: null })
    }
    assert.strictEqual(this.state, "Stable")
  }

  private readonly settledIds = new Set<number>()

  private token(): RequestToken {
    this.lastToken += 1
    return this.lastToken
  }

  take(actions: ReadonlyArray<GroupAction>): void {
    for (const action of actions) {
      if (action.kind === "schedule") this.wakes.set(action.groupId, action.atMs)
      else if (action.kind === "rebalancing") this.reasons.push(action.reason)
      else if (action.kind === "persist") this.persisted.push(action)
      else {
        assert.isFalse(this.answers.has(action.token), "nothing is answered twice")
        this.answers.set(action.token, action)
      }
    }
    if (this.confirmsWith === false) return
    for (const action of actions) if (action.kind === "persist") this.settleEntry(action, this.confirmsWith)
  }

  private settleEntry(entry: Persist, code: number): void {
    this.settledIds.add(entry.id)
    if (code === errorCodes.NONE) this.log.apply(entry)
    this.take(this.groups.confirmed(entry.id, code, this.nowMs))
  }
}
