/**
 * A simulated group member for random walks. It joins, syncs, sends heartbeats and commits, and it can misbehave.
 *
 * It reacts to errors as Kafka's own clients do. Requests and responses are delayed and may be lost, in which case it
 * retries.
 */
import {
  type GroupAction,
  type JoinResponse,
  type JoinRequest,
  type MemberProtocol,
  type SyncResponse
} from "#core/groups/rules/group-types.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"

export type ClientKind = "good" | "neverSyncs" | "joinsInLoop"

export interface ClientWorld {
  readonly nowMs: number
  random(): number
  /** Returns a unique number. */
  fresh(): number
  /** Runs later, unless the walk has ended. */
  after(ms: number, run: () => void): void
  join(client: WalkClient, request: JoinRequest, answered: (response: JoinResponse) => void): void
  sync(client: WalkClient, assignments: Map<string, Uint8Array>, answered: (response: SyncResponse) => void): void
  heartbeat(client: WalkClient, answered: (errorCode: number) => void): void
  leave(client: WalkClient): void
  commit(client: WalkClient): number
}

export type Answer = Exclude<GroupAction, { kind: "persist" | "schedule" | "rebalancing" }>

export const PARTITIONS = 12
export const SESSION_MS = 3_000
export const REBALANCE_MS = 8_000
const BEAT_MS = 1_000

export class WalkClient {
  readonly name: string
  readonly groupId: string
  readonly instanceId: string | null
  readonly version: number
  kind: ClientKind
  memberId = ""
  generation = -1
  assignment: string | undefined
  isAlive = false
  /** Increases with each join, failure and crash. Responses and timers of an earlier attempt are ignored. */
  private attempt = 0
  private metadata = 0
  private readonly world: ClientWorld

  constructor(world: ClientWorld, name: string, groupId: string, isStatic: boolean, version: number, kind: ClientKind) {
    this.world = world
    this.name = name
    this.groupId = groupId
    this.instanceId = isStatic ? `i-${name}` : null
    this.version = version
    this.kind = kind
  }

  start(): void {
    this.isAlive = true
    this.forget()
    this.join()
  }

  /** Stops sending requests, without leaving the group. */
  crash(): void {
    this.isAlive = false
    this.attempt += 1
    this.assignment = undefined
  }

  leave(): void {
    if (this.memberId !== "") this.world.leave(this)
    this.crash()
  }

  changeMetadata(): void {
    this.metadata += 1
    if (this.isAlive) this.join()
  }

  /** Joins or rejoins, as a leader also does when it sees new partitions. */
  join(): void {
    this.attempt += 1
    this.assignment = undefined
    const { attempt } = this
    const answered = (response: JoinResponse): void => {
      if (this.attempt === attempt) this.joined(response)
    }
    this.world.join(this, this.request(), answered)
    this.retryAfter(REBALANCE_MS * 3, attempt)
  }

  private request(): JoinRequest {
    const protocols: Array<MemberProtocol> = ["range", "sticky"].map((name) => ({
      name,
      metadata: Buffer.from(`${this.name} ${this.metadata}`)
    }))
    return {
      groupId: this.groupId,
      version: this.version,
      memberId: this.kind === "joinsInLoop" ? "" : this.memberId,
      instanceId: this.instanceId,
      clientId: this.name,
      clientHost: "/h",
      sessionTimeoutMs: SESSION_MS,
      rebalanceTimeoutMs: REBALANCE_MS,
      protocolType: "walk",
      protocols,
      reason: null,
      freshId: `${this.world.fresh()}`
    }
  }

  private joined(response: JoinResponse): void {
    if (response.errorCode === errorCodes.MEMBER_ID_REQUIRED) {
      this.memberId = response.memberId
      return this.join()
    }
    if (response.errorCode !== errorCodes.NONE) return this.failed(response.errorCode)
    this.memberId = response.memberId
    this.generation = response.generationId
    if (this.kind === "neverSyncs") return this.retryAfter(500, this.attempt)
    const isLeading = response.leader === response.memberId && !response.skipAssignment
    const { attempt } = this
    this.world.sync(this, isLeading ? this.assign(response) : new Map(), (synced) => {
      if (this.attempt === attempt) this.synced(synced)
    })
  }

  /** Spreads all partitions over the members. Each assignment names its generation, leader and computation. */
  private assign({ members, generationId }: JoinResponse): Map<string, Uint8Array> {
    const assignments = new Map<string, Uint8Array>()
    const work = this.world.fresh()
    for (const [index, { memberId }] of members.entries()) {
      const mine = Array.from({ length: PARTITIONS }, (_, partition) => partition).filter(
        (partition) => partition % members.length === index
      )
      assignments.set(memberId, Buffer.from(`${generationId}/${this.memberId}/${work}/${memberId}/${mine.join(",")}`))
    }
    return assignments
  }

  private synced(response: SyncResponse): void {
    if (response.errorCode !== errorCodes.NONE) return this.failed(response.errorCode)
    this.assignment = Buffer.from(response.assignment).toString()
    this.heartbeat(this.attempt)
  }

  private heartbeat(attempt: number): void {
    this.world.after(BEAT_MS * (0.8 + 0.4 * this.world.random()), () => {
      if (this.attempt !== attempt) return
      if (this.world.random() < 0.3) {
        const errorCode = this.world.commit(this)
        if (errorCode !== errorCodes.NONE) return this.failed(errorCode)
      }
      this.world.heartbeat(this, (errorCode) => {
        if (this.attempt === attempt && errorCode !== errorCodes.NONE) this.failed(errorCode)
      })
      this.heartbeat(attempt)
    })
  }

  private failed(errorCode: number): void {
    if (errorCode === errorCodes.FENCED_INSTANCE_ID) return this.crash()
    if (errorCode === errorCodes.UNKNOWN_MEMBER_ID) this.forget()
    if (errorCode === errorCodes.ILLEGAL_GENERATION) this.generation = -1
    this.assignment = undefined
    this.attempt += 1
    this.retryAfter(50 + 100 * this.world.random(), this.attempt)
  }

  private retryAfter(ms: number, attempt: number): void {
    this.world.after(ms, () => {
      if (this.isAlive && this.attempt === attempt && this.assignment === undefined) this.join()
    })
  }

  private forget(): void {
    this.memberId = ""
    this.generation = -1
  }
}
