/**
 * A minimal member of a classic consumer group. It sends heartbeats and commits an increasing offset, through any of
 * its addresses that responds. It handles errors as the Java consumer does, and records every error that would have
 * cost a real consumer its partitions.
 */
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { OffsetFetch } from "#core/protocol/api/09-offset-fetch.ts"
import { JoinGroup } from "#core/protocol/api/11-join-group.ts"
import { Heartbeat } from "#core/protocol/api/12-heartbeat.ts"
import { SyncGroup } from "#core/protocol/api/14-sync-group.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { delay } from "../../peers/child-process.ts"
import { RotatingClient, lookAgain } from "./rotating-client.ts"

const sessionTimeoutMs = 10_000
const pauseMs = 250
const joinDeadlineMs = 60_000

export interface SteadyMemberOptions {
  /** One or more `host:port` addresses. */
  readonly bootstrap: string
  readonly groupId: string
  readonly topic: string
  /** The partition whose offset the member commits, regardless of its assignment. */
  readonly partition: number
}

export class SteadyMember {
  readonly options: SteadyMemberOptions
  generation = -1
  /** The last offset whose commit was acknowledged. */
  offset = 0
  /** When commits were acknowledged. */
  readonly commitsAtMs: number[] = []
  /** The errors that forced a rejoin while `isWatched` was set, and any committed offsets that went backwards. */
  readonly interruptions: string[] = []
  isWatched = false
  #memberId = ""
  readonly #client: RotatingClient
  #isOver = false
  readonly #running: Promise<void>

  constructor(options: SteadyMemberOptions) {
    this.options = options
    this.#client = new RotatingClient(options.bootstrap)
    this.#running = this.#run()
  }

  async stop(): Promise<void> {
    this.#isOver = true
    await this.#running
    this.#client.close()
  }

  async #run(): Promise<void> {
    while (!this.#isOver) {
      if (this.generation < 0) await this.#join()
      else {
        const { groupId } = this.options
        const beat = { groupId, generationId: this.generation, memberId: this.#memberId }
        const heard = await this.#client.ask(Heartbeat, 4, beat)
        if (heard !== undefined) this.#heed("Heartbeat", heard.errorCode)
        if (this.generation >= 0) await this.#commit()
      }
      await delay(pauseMs)
    }
  }

  async #join(): Promise<void> {
    const { groupId } = this.options
    const ask = {
      groupId,
      sessionTimeoutMs,
      rebalanceTimeoutMs: 30_000,
      protocolType: "test",
      memberId: this.#memberId
    }
    const protocols = [{ name: "none", metadata: Buffer.alloc(0) }]
    const joined = await this.#client.ask(JoinGroup, 9, { ...ask, protocols }, joinDeadlineMs)
    if (joined === undefined) return
    this.#memberId = joined.errorCode === errorCodes.UNKNOWN_MEMBER_ID ? "" : joined.memberId
    if (joined.errorCode !== errorCodes.NONE) return
    const { generationId, memberId, members } = joined
    const synced = await this.#client.ask(
      SyncGroup,
      5,
      {
        groupId,
        generationId,
        memberId,
        protocolType: "test",
        protocolName: "none",
        assignments: members.map((member) => ({ memberId: member.memberId, assignment: Buffer.from("x") }))
      },
      joinDeadlineMs
    )
    if (synced?.errorCode === errorCodes.NONE) this.generation = generationId
  }

  async #commit(): Promise<void> {
    const { groupId, topic, partition: partitionIndex } = this.options
    const partitions = [{ partitionIndex, committedOffset: this.offset + 1, committedMetadata: null }]
    const committed = await this.#client.ask(OffsetCommit, 8, {
      groupId,
      generationIdOrMemberEpoch: this.generation,
      memberId: this.#memberId,
      topics: [{ name: topic, partitions }]
    })
    if (committed === undefined) return
    const { errorCode } = committed.topics[0]!.partitions[0]!
    if (errorCode !== errorCodes.NONE) return this.#heed("OffsetCommit", errorCode)
    this.offset++
    this.commitsAtMs.push(Date.now())
    const groups = [{ groupId, topics: [{ name: topic, partitionIndexes: [partitionIndex] }] }]
    const told = await this.#client.ask(OffsetFetch, 8, { groups })
    const [group] = told?.groups ?? []
    if (group?.errorCode !== errorCodes.NONE) return
    const { committedOffset } = group.topics[0]!.partitions[0]!
    if (committedOffset < this.offset) this.interruptions.push(`offset ${this.offset} has become ${committedOffset}`)
  }

  #heed(what: string, errorCode: number): void {
    if (errorCode === errorCodes.NONE) return
    if (lookAgain.includes(errorCode)) return this.#client.elsewhere()
    if (this.isWatched) this.interruptions.push(`${what}: ${errorName(errorCode)}`)
    this.generation = -1
    if (errorCode !== errorCodes.REBALANCE_IN_PROGRESS) this.#memberId = ""
  }
}
