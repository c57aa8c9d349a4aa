/**
 * A group member that never leaves by itself. Like a real client, it uses the agent that FindCoordinator returns, sends
 * commits and heartbeats on one connection, and drops that connection after the errors that mean a lost coordinator.
 */
import { Effect } from "effect"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { FindCoordinator } from "#core/protocol/api/10-find-coordinator.ts"
import { JoinGroup } from "#core/protocol/api/11-join-group.ts"
import { Heartbeat } from "#core/protocol/api/12-heartbeat.ts"
import { SyncGroup } from "#core/protocol/api/14-sync-group.ts"
import { ConsumerGroupHeartbeat } from "#core/protocol/api/68-consumer-group-heartbeat.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type PartitionsOfTopic } from "#core/groups/rules/consumer/consumer-types.ts"
import { type SimClient } from "../workload/client.ts"
import { type ScriptedCluster, SESSION_MS, TOPIC } from "./scripted-cluster.ts"

const NO_BYTES = Buffer.alloc(0)

export class SteadyMember {
  /** The times at which the accepted heartbeats were sent. */
  readonly heartbeatsAtMs: Array<number> = []
  committedAtMs = -Infinity
  readonly #script: ScriptedCluster
  readonly #client: SimClient
  /** Each protocol has one group, which is named after it. */
  readonly #groupId: "classic" | "consumer"
  #memberId = ""
  /** 0 while the member must join. */
  #generation = 0
  #owned: ReadonlyArray<PartitionsOfTopic> = []

  constructor(script: ScriptedCluster, region: string, protocol: "classic" | "consumer") {
    this.#script = script
    this.#groupId = protocol
    this.#client = script.client(region)
    const attempt = Effect.andThen(Effect.ignore(this.#useCoordinator()), this.#client.close)
    const work = Effect.forever(Effect.delay(attempt, 200))
    this.#client.process.fork(
      Effect.catchDefect(work, (defect) => Effect.sync(() => script.world.fail("stale-member", String(defect))))
    )
  }

  /** The longest time without an accepted heartbeat. A client gives up its partitions after the session timeout. */
  longestGapMs(sinceMs: number): number {
    const times = [sinceMs, ...this.heartbeatsAtMs.filter((atMs) => atMs > sinceMs), this.#script.world.nowMs]
    return Math.max(...times.slice(1).map((atMs, index) => atMs - times[index]!))
  }

  readonly #useCoordinator = Effect.fnUntraced(function* (this: SteadyMember) {
    const found = yield* this.#client.ask(FindCoordinator, 3, { key: this.#groupId, keyType: 0 })
    yield* this.#client.leave(found, found.answer)
    const { world, memberships } = this.#script
    while (true) {
      const sentAtMs = world.nowMs
      if (yield* this.#groupId === "classic" ? this.#classicHeartbeat() : this.#consumerHeartbeat()) {
        this.heartbeatsAtMs.push(sentAtMs)
        memberships.heartbeatAccepted(this.#groupId, this.#memberId, sentAtMs)
        if (yield* this.#commit()) this.committedAtMs = world.nowMs
      }
      yield* Effect.sleep(500)
    }
  })

  readonly #classicHeartbeat = Effect.fnUntraced(function* (this: SteadyMember) {
    const identity = () => ({ groupId: this.#groupId, memberId: this.#memberId, generationId: this.#generation })
    if (this.#generation === 0) {
      const { answer } = yield* this.#client.ask(JoinGroup, 3, {
        ...identity(),
        sessionTimeoutMs: SESSION_MS,
        rebalanceTimeoutMs: SESSION_MS / 2,
        protocolType: "simulated",
        protocols: [{ name: "range", metadata: NO_BYTES }]
      })
      if (!(yield* this.#isSuccess(answer))) return false
      this.#memberId = answer.memberId
      this.#generation = answer.generationId
      const assignments = answer.members.map(({ memberId }) => ({ memberId, assignment: NO_BYTES }))
      yield* this.#client.ask(SyncGroup, 2, { ...identity(), assignments })
    }
    return yield* this.#isSuccess((yield* this.#client.ask(Heartbeat, 2, identity())).answer)
  })

  readonly #consumerHeartbeat = Effect.fnUntraced(function* (this: SteadyMember) {
    const { answer } = yield* this.#client.ask(ConsumerGroupHeartbeat, 0, {
      groupId: this.#groupId,
      memberId: this.#memberId,
      memberEpoch: this.#generation,
      rebalanceTimeoutMs: SESSION_MS,
      subscribedTopicNames: [TOPIC],
      topicPartitions: this.#generation === 0 ? [] : this.#owned
    })
    if (!(yield* this.#isSuccess(answer))) return false
    this.#memberId = answer.memberId!
    this.#generation = answer.memberEpoch
    this.#owned = answer.assignment?.topicPartitions ?? this.#owned
    return true
  })

  readonly #commit = Effect.fnUntraced(function* (this: SteadyMember) {
    const { answer } = yield* this.#client.ask(OffsetCommit, 9, {
      groupId: this.#groupId,
      memberId: this.#memberId,
      generationIdOrMemberEpoch: this.#generation,
      topics: [
        {
          name: TOPIC,
          partitions: [{ partitionIndex: 0, committedOffset: this.heartbeatsAtMs.length, committedMetadata: "" }]
        }
      ]
    })
    return yield* this.#isSuccess(answer.topics[0]!.partitions[0]!)
  })

  #isSuccess({ errorCode }: { readonly errorCode: number }): Effect.Effect<boolean, "coordinator lost"> {
    if (errorCode === errorCodes.NOT_COORDINATOR || errorCode === errorCodes.COORDINATOR_NOT_AVAILABLE)
      return Effect.fail("coordinator lost")
    if (errorCode === errorCodes.UNKNOWN_MEMBER_ID) this.#memberId = ""
    if (errorCode !== errorCodes.NONE && errorCode !== errorCodes.COORDINATOR_LOAD_IN_PROGRESS) this.#generation = 0
    return Effect.succeed(errorCode === errorCodes.NONE)
  }
}
