/**
 * Lightweight members of classic groups, which use raw connections and fetch no records. Like a real client, each one
 * joins, assigns if it is the leader, sends heartbeats, and rejoins when the coordinator requires it.
 *
 * Requests use the last versions without tagged fields, as raw-connection.ts requires. To emulate a distant broker, a
 * member can delay each request and each response by the one-way latency.
 */
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { FindCoordinator } from "#core/protocol/api/10-find-coordinator.ts"
import { Heartbeat } from "#core/protocol/api/12-heartbeat.ts"
import { JoinGroup } from "#core/protocol/api/11-join-group.ts"
import { LeaveGroup } from "#core/protocol/api/13-leave-group.ts"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { SyncGroup } from "#core/protocol/api/14-sync-group.ts"
import { encodeSubscription } from "#core/protocol/consumer-protocol.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { encodeRequest } from "#core/protocol/frame.ts"
import { decodeBody } from "#core/protocol/message-codec.ts"
import { type Api, type RequestInput, type ResponseOf } from "#core/protocol/schema.ts"
import { delay } from "../../peers/child-process.ts"
import { RawConnection } from "../raw-connection.ts"

const clientId = "bench"
/** Longer than any pause between the requests of a member that sends no heartbeats. */
const sessionTimeoutMs = 300_000
const rebalanceTimeoutMs = 60_000
/**
 * The retry backoff while there is no coordinator yet. With a shorter one, the retries of thousands of members keep a
 * busy agent from becoming the coordinator.
 */
const retryMs = 500
/** The number of members that connect, or join their own groups, concurrently. */
const atOnce = 50
const retriable: ReadonlyArray<number> = [
  errorCodes.COORDINATOR_LOAD_IN_PROGRESS,
  errorCodes.COORDINATOR_NOT_AVAILABLE,
  errorCodes.NOT_COORDINATOR,
  errorCodes.UNKNOWN_TOPIC_OR_PARTITION
]

/** The address that a region's clients connect to, and their one-way latency to it. */
export interface Place {
  readonly address: string
  readonly oneWayMs: number
}

/** A group member or, without a generation and a member id, a client that commits for an empty group. */
export interface Committer {
  readonly groupId: string
  readonly generation: number
  readonly memberId: string
}

export class GroupConnection {
  readonly raw: RawConnection
  private readonly oneWayMs: number

  private constructor(raw: RawConnection, oneWayMs: number) {
    this.raw = raw
    this.oneWayMs = oneWayMs
  }

  static async open({ address, oneWayMs }: Place): Promise<GroupConnection> {
    return new GroupConnection(await RawConnection.open(address), oneWayMs)
  }

  async ask<A extends Api>(api: A, version: number, body: RequestInput<A>): Promise<ResponseOf<A>> {
    const { chunks } = encodeRequest({ api, version, correlationId: 0, clientId, body })
    if (this.oneWayMs > 0) await delay(this.oneWayMs)
    const answer = decodeBody(api.response, version, await this.raw.request(Buffer.concat(chunks)))
    if (this.oneWayMs > 0) await delay(this.oneWayMs)
    return answer as ResponseOf<A>
  }

  async createTopic(name: string, numPartitions: number): Promise<void> {
    const topic = { name, numPartitions, replicationFactor: 1, assignments: [], configs: [] }
    const { topics } = await this.ask(CreateTopics, 4, { topics: [topic] })
    const { errorCode } = topics[0]!
    if (errorCode === errorCodes.NONE || errorCode === errorCodes.TOPIC_ALREADY_EXISTS) return
    throw new Error(`no topic ${name}: error ${errorCode}`)
  }

  async findCoordinator(groupId: string): Promise<void> {
    while ((await this.ask(FindCoordinator, 2, { key: groupId })).errorCode !== errorCodes.NONE) await delay(retryMs)
  }

  /** Commits `offset` for the first `offsets` partitions of the topic, in one request. */
  async commit(by: Committer, topic: string, offsets: number, offset: number): Promise<void> {
    const partitions = Array.from({ length: offsets }, (_, partitionIndex) => {
      return { partitionIndex, committedOffset: offset, committedMetadata: "" }
    })
    const { groupId, generation: generationIdOrMemberEpoch, memberId } = by
    const body = { groupId, generationIdOrMemberEpoch, memberId, topics: [{ name: topic, partitions }] }
    while (true) {
      const { topics } = await this.ask(OffsetCommit, 7, body)
      const refused = topics[0]!.partitions.find(({ errorCode }) => errorCode !== errorCodes.NONE)
      if (refused === undefined) return
      if (!retriable.includes(refused.errorCode)) throw new Error(`a commit was refused: error ${refused.errorCode}`)
      await delay(retryMs)
    }
  }

  close(): void {
    this.raw.close()
  }
}

/** Spreads `count` connections evenly over `places`. They open in batches, so that they do not overload a server. */
export async function openAll(places: ReadonlyArray<Place>, count: number): Promise<ReadonlyArray<GroupConnection>> {
  const wanted = Array.from({ length: count }, (_, index) => places[index % places.length]!)
  return await inTurns(wanted, (place) => GroupConnection.open(place))
}

/** Joins each connection to its own group, and waits for its assignment. */
export async function joinAlone(connections: ReadonlyArray<GroupConnection>): Promise<ReadonlyArray<GroupMember>> {
  return await inTurns(connections, async (connection, index) => {
    const member = new GroupMember(connection)
    while (!(await member.join(`alone-${index}`)));
    return member
  })
}

async function inTurns<A, B>(
  all: ReadonlyArray<A>,
  one: (each: A, index: number) => Promise<B>
): Promise<ReadonlyArray<B>> {
  const done: Array<B> = []
  while (done.length < all.length) {
    const first = done.length
    const some = all.slice(first, first + atOnce).map((each, index) => one(each, first + index))
    done.push(...(await Promise.all(some)))
  }
  return done
}

/** The subscription and the assignment of a consumer of one topic. */
const protocols = [{ name: "range", metadata: encodeSubscription(0, { topics: ["group"] }) }]
const assignment = Buffer.alloc(40)

export class GroupMember {
  readonly connection: GroupConnection
  memberId = ""
  /** The generation of the member's assignment, or -1 if it has none. */
  generation = -1
  groupId = ""

  constructor(connection: GroupConnection) {
    this.connection = connection
  }

  /** Makes one attempt to join and sync. Returns false if the member must retry, for example in a new rebalance. */
  async join(groupId: string): Promise<boolean> {
    this.groupId = groupId
    this.generation = -1
    const common = { groupId, sessionTimeoutMs, rebalanceTimeoutMs, protocolType: "consumer", protocols }
    const joined = await this.connection.ask(JoinGroup, 5, { ...common, memberId: this.memberId })
    if (joined.errorCode === errorCodes.MEMBER_ID_REQUIRED) this.memberId = joined.memberId
    if (!(await this.isFine(joined.errorCode))) return false
    const { generationId, memberId, members } = joined
    this.memberId = memberId
    const assignments = members.map((member) => ({ memberId: member.memberId, assignment }))
    const synced = await this.connection.ask(SyncGroup, 3, { groupId, generationId, memberId, assignments })
    if (!(await this.isFine(synced.errorCode))) return false
    if (synced.assignment.length !== assignment.length) throw new Error("a member has another assignment than its own")
    this.generation = generationId
    return true
  }

  /** Sends a heartbeat. Returns false if the member must rejoin. */
  async beat(): Promise<boolean> {
    const { groupId, generation: generationId, memberId } = this
    const { errorCode } = await this.connection.ask(Heartbeat, 3, { groupId, generationId, memberId })
    return await this.isFine(errorCode)
  }

  async leave(): Promise<void> {
    const { groupId, memberId } = this
    this.memberId = ""
    this.generation = -1
    while (true) {
      const { errorCode } = await this.connection.ask(LeaveGroup, 3, { groupId, members: [{ memberId }] })
      if (errorCode === errorCodes.NONE) return
      if (!retriable.includes(errorCode)) throw new Error(`a member may not leave: error ${errorCode}`)
      await delay(retryMs)
    }
  }

  private async isFine(errorCode: number): Promise<boolean> {
    if (errorCode === errorCodes.NONE) return true
    if (errorCode === errorCodes.UNKNOWN_MEMBER_ID) this.memberId = ""
    else if (retriable.includes(errorCode)) await delay(retryMs)
    else if (!expected.includes(errorCode)) throw new Error(`a member was refused: error ${errorCode}`)
    return false
  }
}

const expected: ReadonlyArray<number> = [
  errorCodes.MEMBER_ID_REQUIRED,
  errorCodes.REBALANCE_IN_PROGRESS,
  errorCodes.ILLEGAL_GENERATION
]
