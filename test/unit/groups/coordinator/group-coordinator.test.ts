/**
 * Goal: whoever sequences coordinates, and nobody else; members of stable groups notice no change of the coordinator, others
 * are told of it in time. Method: agents on a log in memory with a test clock (coordinator-world.ts).
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit, Fiber, Option } from "effect"
import { TestClock } from "effect/testing"
import { vi } from "vitest"
import { offsetCommitApi } from "#core/agent/handlers/08-offset-commit.ts"
import { joinGroupApi } from "#core/agent/handlers/11-join-group.ts"
import { leaveGroupApi } from "#core/agent/handlers/13-leave-group.ts"
import { type AgentServices } from "#core/agent/handler.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { describeGroups, describeGroupsApi } from "#core/agent/handlers/15-describe-groups.ts"
import { consumerGroupDescribeApi } from "#core/agent/handlers/69-consumer-group-describe.ts"
import { Groups } from "#core/groups/rules/groups.ts"
import { coordinatorLimits } from "#core/groups/coordinator/limits.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { JoinGroup } from "#core/protocol/api/11-join-group.ts"
import { type DescribeGroups } from "#core/protocol/api/15-describe-groups.ts"
import { type ResponseInput } from "#core/protocol/schema.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { decodeRequestBody, encodeRequest, LENGTH_PREFIX_BYTES } from "#core/protocol/frame.ts"
import { collectGarbage } from "../../../support/collect-garbage.ts"
import { withLimits } from "../../../support/limits.ts"
import { TOPIC } from "../../log/log-builders.ts"
import {
  ask,
  beat,
  consumerBeat,
  CoordinatorWorld,
  join,
  joinAlone,
  type Joined,
  type WorldAgent
} from "./coordinator-world.ts"
import { decodeHeader } from "../../../samples/kafka-requests.ts"

/** Runs it while the clock goes on. */
const during = Effect.fnUntraced(function* <A>(ms: number, effect: Effect.Effect<A>) {
  const fiber = yield* Effect.forkChild(effect, { startImmediately: true })
  yield* advance(ms)
  return yield* Fiber.join(fiber)
})

/** In steps, so that what repeats itself does. */
const advance = Effect.fnUntraced(function* (ms: number) {
  for (let left = ms; left > 0; left -= STEP_MS) yield* TestClock.adjust(Math.min(STEP_MS, left))
})
const STEP_MS = 100

const start = Effect.fnUntraced(function* (settings: ConstructorParameters<typeof CoordinatorWorld>[0] = {}) {
  const world = new CoordinatorWorld(settings)
  const [first, second] = [yield* world.add(), yield* world.add()]
  world.sequence(0)
  yield* advance(100)
  return { world, first, second }
})

const commit = (agent: WorldAgent, groupId: string, committedOffset: number) =>
  Effect.map(
    ask(agent, offsetCommitApi, {
      groupId,
      generationIdOrMemberEpoch: -1,
      memberId: "",
      groupInstanceId: null,
      retentionTimeMs: -1,
      topics: [
        {
          name: "",
          topicId: TOPIC,
          partitions: [{ partitionIndex: 0, committedOffset, committedLeaderEpoch: 0, committedMetadata: null }]
        }
      ]
    } as never),
    ({ topics }) => errorName(topics![0]!.partitions![0]!.errorCode)
  )

const joinOf = (groupId: string) => ({
  groupId,
  sessionTimeoutMs: 10_000,
  rebalanceTimeoutMs: 10_000,
  memberId: "",
  protocolType: "test",
  protocols: [{ name: "range", metadata: Buffer.from("m") }]
})

const leave = (agent: WorldAgent, groupId: string, memberId: string) =>
  ask(agent, leaveGroupApi, { groupId, members: [{ memberId, groupInstanceId: null, reason: null }] })

const told = (errorCode: number | undefined): string => errorName(errorCode ?? errorCodes.NONE)

describe("the coordinator of groups", () => {
  it.effect("is the agent that sequences; the others pass requests on to it", () =>
    Effect.gen(function* () {
      const { first, second } = yield* start()
      const joined = yield* during(500, joinAlone(second, "g"))
      for (const agent of [first, second]) assert.strictEqual(yield* beat(agent, joined), errorCodes.NONE)
      assert.strictEqual(first.coordinator.nodeId(), first.member.nodeId)
      const { groups } = yield* ask(second, describeGroupsApi, { groups: ["g"], includeAuthorizedOperations: false })
      assert.deepStrictEqual([groups[0]!.groupState, groups[0]!.members[0]!.clientHost], ["Stable", "/10.0.0.1"])
    })
  )

  it.effect("asks the log to stay while a group rebalances, which would begin anew elsewhere", () =>
    Effect.gen(function* () {
      const { world, first, second } = yield* start()
      const isBusy = (agent: WorldAgent) => world.busy.get(agent.member.session)!()
      yield* during(500, joinAlone(first, "stable"))
      assert.isFalse(isBusy(first))
      const { memberId } = yield* join(first, "new")
      const joining = yield* Effect.forkChild(join(first, "new", memberId), { startImmediately: true })
      assert.isTrue(isBusy(first))
      assert.isFalse(isBusy(second), "it coordinates none")
      yield* Fiber.interrupt(joining)
    })
  )

  it.effect("describes also to clients of other agents more groups than one frame holds", () =>
    Effect.gen(function* () {
      const { first, second } = yield* start()
      const assignment = Buffer.alloc(3 * 1_024 * 1_024, 7)
      const names = ["a", "b", "c", "d", "e", "f"]
      for (const name of names) yield* during(500, joinAlone(first, name, assignment))
      const { coordinator } = second
      const handle = describeGroups.make({ coordinator } as unknown as AgentServices)
      const context = { apiVersion: 6, clientId: "c", peer: "10.0.0.1:1", park: () => {} } as unknown as RequestContext
      const answer = yield* handle({ groups: [...names, "a"], includeAuthorizedOperations: false }, context)
      assert.deepStrictEqual(
        (answer as ResponseInput<typeof DescribeGroups>).groups.map(({ groupId, members }) => [
          groupId,
          members[0]?.memberAssignment.length
        ]),
        names.map((name) => [name, assignment.length])
      )
    })
  )

  it.effect("may change without a stable group's members noticing; who waits is told to look for it", () =>
    Effect.gen(function* () {
      const { world, first, second } = yield* start()
      const joined = yield* during(500, joinAlone(first, "g"))
      const { memberId } = yield* join(second, "other")
      const waitsThere = yield* Effect.forkChild(join(second, "other", memberId), { startImmediately: true })
      const { memberId: local } = yield* join(first, "third")
      const waitsHere = yield* Effect.forkChild(join(first, "third", local), { startImmediately: true })
      world.sequence(1)
      yield* advance(100)
      for (const waiter of [waitsThere, waitsHere]) {
        assert.strictEqual(told((yield* Fiber.join(waiter)).errorCode), "NOT_COORDINATOR")
      }
      for (const agent of [first, second]) assert.strictEqual(yield* beat(agent, joined), errorCodes.NONE)
    })
  )

  it.effect("is asked again what can be asked twice, where it was lost with the first question", () =>
    Effect.gen(function* () {
      const { world, first, second } = yield* start()
      const joined = yield* during(500, joinAlone(first, "g"))
      first.isReached = false
      const [heartbeat, commits, joins] = [
        yield* Effect.forkChild(beat(second, joined), { startImmediately: true }),
        yield* Effect.forkChild(commit(second, "free", 7), { startImmediately: true }),
        yield* Effect.forkChild(join(second, "new"), { startImmediately: true })
      ]
      yield* advance(500)
      world.sequence(1)
      yield* advance(500)
      assert.strictEqual(yield* Fiber.join(heartbeat), errorCodes.NONE)
      assert.strictEqual(yield* Fiber.join(commits), "NONE")
      assert.strictEqual(told((yield* Fiber.join(joins)).errorCode), "NOT_COORDINATOR")
    })
  )

  it.effect("that does not answer any more is given up, also while nobody takes over", () =>
    Effect.gen(function* () {
      const { first, second } = yield* start()
      first.isReached = false
      const waits = yield* Effect.forkChild(commit(second, "g", 1), { startImmediately: true })
      yield* advance(
        coordinatorLimits.groupPeerRequestMs +
          coordinatorLimits.groupCoordinatorWaitMs +
          2 * coordinatorLimits.groupPeerRequestMs
      )
      assert.strictEqual(yield* Fiber.join(waits), "COORDINATOR_NOT_AVAILABLE")
    })
  )

  it.effect("gives its groups up while the database does not confirm it, and goes on with stable ones after that", () =>
    Effect.gen(function* () {
      const { world, first } = yield* start()
      const joined = yield* during(500, joinAlone(first, "g"))
      yield* during(500, joinAlone(first, "other"))
      const { memberId } = yield* join(first, "other")
      // For the first member, which does not join again.
      const waits = yield* Effect.forkChild(join(first, "other", memberId), { startImmediately: true })
      world.isDatabaseThere = false
      yield* advance(coordinatorLimits.groupCoordinatorDoubtMs + 2 * coordinatorLimits.groupConfirmMs)
      assert.strictEqual(told((yield* Fiber.join(waits)).errorCode), "NOT_COORDINATOR")
      const refused = yield* during(coordinatorLimits.groupCoordinatorWaitMs + 100, beat(first, joined))
      assert.strictEqual(told(refused), "COORDINATOR_NOT_AVAILABLE")
      // Much longer than the member's session.
      yield* advance(30_000)
      world.isDatabaseThere = true
      yield* advance(2 * coordinatorLimits.groupConfirmMs)
      assert.strictEqual(yield* beat(first, joined), errorCodes.NONE)
    })
  )

  it.effect("puts a member out that is silent for longer than its session", () =>
    Effect.gen(function* () {
      const { first } = yield* start()
      const joined = yield* during(500, joinAlone(first, "g"))
      yield* advance(9_000)
      assert.strictEqual(yield* beat(first, joined), errorCodes.NONE)
      yield* advance(10_500)
      assert.strictEqual(told(yield* beat(first, joined)), "UNKNOWN_MEMBER_ID")
    })
  )

  it.effect("goes on with that where the database is so slow that it is not sure all the time", () =>
    Effect.gen(function* () {
      const { world, first } = yield* start()
      const joined: Array<Joined> = []
      // One of these has its session end while nobody can be sure.
      for (const groupId of ["a", "b", "c", "d"]) joined.push(yield* during(1_000, joinAlone(first, groupId)))
      world.barrierMs = coordinatorLimits.groupCoordinatorDoubtMs - 2 * coordinatorLimits.groupConfirmMs
      yield* advance(15_000)
      world.barrierMs = 0
      yield* advance(5_000)
      for (const member of joined) assert.strictEqual(told(yield* beat(first, member)), "UNKNOWN_MEMBER_ID")
    })
  )

  it.effect("goes on with that where one group cannot be woken", () =>
    Effect.gen(function* () {
      const { first } = yield* start()
      yield* during(500, joinAlone(first, "a"))
      const joined = yield* during(500, joinAlone(first, "b"))
      const woken = vi.spyOn(Groups.prototype, "wake").mockImplementationOnce(() => {
        throw new Error("a defect")
      })
      yield* advance(11_000)
      woken.mockRestore()
      assert.strictEqual(told(yield* beat(first, joined)), "UNKNOWN_MEMBER_ID")
    })
  )

  it.effect("answers what other agents pass on also where that hits a defect: others' requests come the same way", () =>
    Effect.gen(function* () {
      const { first, second } = yield* start()
      const joined = yield* during(500, joinAlone(first, "a"))
      const beats = vi.spyOn(Groups.prototype, "heartbeat").mockImplementationOnce(() => {
        throw new Error("a defect")
      })
      assert.strictEqual(told(yield* beat(second, joined)), "COORDINATOR_NOT_AVAILABLE")
      beats.mockRestore()
      assert.strictEqual(told(yield* beat(second, joined)), "NONE")
    })
  )

  it.effect("answers those also where the answer cannot be encoded", () =>
    Effect.gen(function* () {
      const { first, second } = yield* start()
      const joined = yield* during(500, joinAlone(first, "a"))
      const beats = vi
        .spyOn(Groups.prototype, "heartbeat")
        .mockImplementationOnce((token) => [{ kind: "heartbeatResponse", token, errorCode: "none" as never }])
      assert.strictEqual(told(yield* beat(second, joined)), "COORDINATOR_NOT_AVAILABLE")
      beats.mockRestore()
    })
  )

  it.effect("describes a group that is not there, however long its name", () =>
    Effect.gen(function* () {
      const { first, second } = yield* start()
      const name = "g".repeat(32_760)
      for (const agent of [first, second]) {
        const classic = yield* ask(agent, describeGroupsApi, { groups: [name], includeAuthorizedOperations: false })
        const consumer = yield* ask(agent, consumerGroupDescribeApi, {
          groupIds: [name],
          includeAuthorizedOperations: false
        })
        const beaten = yield* consumerBeat(agent, name, "m", 1)
        for (const { errorCode, errorMessage } of [classic.groups[0]!, consumer.groups[0]!, beaten]) {
          assert.strictEqual(told(errorCode), "GROUP_ID_NOT_FOUND")
          assert.isBelow(errorMessage!.length, 2_000)
        }
      }
    })
  )

  it.effect("has room for as many requests as before where one hit a defect", () =>
    Effect.gen(function* () {
      yield* withLimits({ groupRequestsWaiting: 1 })
      const { first } = yield* start()
      const joined = yield* during(500, joinAlone(first, "a"))
      const beats = vi.spyOn(Groups.prototype, "heartbeat").mockImplementationOnce(() => {
        throw new Error("a defect")
      })
      assert.isTrue(Exit.isFailure(yield* Effect.exit(beat(first, joined))))
      beats.mockRestore()
      assert.strictEqual(told(yield* beat(first, joined)), "NONE")
    })
  )

  it.effect("begins once more where a defect ended it", () =>
    Effect.gen(function* () {
      const { world, second } = yield* start()
      assert.strictEqual(yield* commit(second, "g", 1), "NONE")
      const noted = vi.spyOn(Groups.prototype, "noteOffsets").mockImplementationOnce(() => {
        throw new Error("a defect")
      })
      world.sequence(1)
      yield* advance(2 * coordinatorLimits.groupConfirmMs)
      noted.mockRestore()
      assert.strictEqual(yield* during(coordinatorLimits.groupCoordinatorWaitMs + 100, commit(second, "g", 2)), "NONE")
    })
  )

  it.effect("answers also where the log finds an entry unsound", () =>
    Effect.gen(function* () {
      const { world, first } = yield* start()
      world.isUnsound = true
      const asked = Effect.timeoutOption(consumerBeat(first, "g", "x"), 1_000)
      const answered = yield* during(1_000, asked)
      assert.strictEqual(told(Option.getOrThrow(answered).errorCode), "UNKNOWN_SERVER_ERROR")
      world.isUnsound = false
      assert.strictEqual(told((yield* consumerBeat(first, "g", "x")).errorCode), "NONE")
    })
  )

  it.effect("begins anew only with what it had under way: else a partition would be two members' in the log", () =>
    Effect.gen(function* () {
      const { world, first, second } = yield* start()
      world.appends.closeUnsafe()
      const waits = yield* Effect.forkChild(consumerBeat(first, "g", "x"), { startImmediately: true })
      world.barrierMs = 10 * coordinatorLimits.groupCoordinatorDoubtMs
      yield* advance(coordinatorLimits.groupCoordinatorDoubtMs + 2 * coordinatorLimits.groupConfirmMs)
      assert.strictEqual(told((yield* Fiber.join(waits)).errorCode), "NOT_COORDINATOR")
      world.barrierMs = 0
      yield* advance(2 * coordinatorLimits.groupCoordinatorDoubtMs)
      world.appends.openUnsafe()
      yield* advance(2 * coordinatorLimits.groupConfirmMs)
      const { errorCode, memberEpoch } = yield* consumerBeat(first, "g", "y")
      assert.strictEqual(told(errorCode), "NONE")
      world.sequence(1)
      yield* advance(100)
      assert.strictEqual(told((yield* consumerBeat(second, "g", "y", memberEpoch)).errorCode), "NONE")
    })
  )
})

describe("a member that waits for others", () => {
  it.effect("does not keep the bytes of its request", () =>
    Effect.gen(function* () {
      const { world, first } = yield* start()
      const waiting: Array<WeakRef<ArrayBufferLike>> = []
      const begin = (groupId: string, send: (frame: Buffer) => Effect.Effect<unknown>) => {
        const { chunks } = encodeRequest({
          api: JoinGroup,
          version: 3,
          correlationId: 0,
          clientId: "c",
          body: joinOf(groupId)
        })
        const frame = Buffer.from(new Uint8Array(Buffer.concat(chunks).subarray(LENGTH_PREFIX_BYTES)).buffer)
        waiting.push(new WeakRef(frame.buffer))
        return Effect.forkChild(send(frame), { startImmediately: true })
      }
      const park = (): void => {}
      yield* begin("here", (frame) => {
        const request = decodeRequestBody(JoinGroup, decodeHeader(frame), frame)
        return first.coordinator.submit(joinGroupApi, request, { apiVersion: 3, clientId: "c", clientHost: "" }, park)
      })
      yield* begin("passed on", (request) =>
        first.coordinator.proxied({ epoch: world.state.epoch, clientHost: "", request }, park)
      )
      yield* Effect.promise(() => new Promise((resolve) => setImmediate(resolve)))
      collectGarbage()
      assert.deepStrictEqual(
        waiting.map((bytes) => bytes.deref()),
        [undefined, undefined]
      )
    })
  )
})

describe("committed offsets", () => {
  const retention = { offsetsRetentionMinutes: 1, offsetsRetentionCheckIntervalMs: 1_000 }

  it.effect("go when nobody has needed them for their retention, and their group with them", () =>
    Effect.gen(function* () {
      const { world, first } = yield* start(retention)
      assert.strictEqual(yield* commit(first, "g", 5), "NONE")
      world.nowMs += 59_000
      yield* advance(2_000)
      assert.strictEqual(world.state.group("g")?.offsets.get(TOPIC, 0)?.offset, 5)
      assert.strictEqual(yield* commit(first, "other", 6), "NONE")
      world.nowMs += 1_000
      yield* advance(2_000)
      assert.deepStrictEqual(
        Array.from(world.state.groups(), ({ groupId }) => groupId),
        ["other"]
      )
    })
  )

  it.effect("stay as long as it is not known for sure how late it is", () =>
    Effect.gen(function* () {
      const { world, first } = yield* start(retention)
      assert.strictEqual(yield* commit(first, "g", 5), "NONE")
      world.isTimeSteady = false
      world.nowMs += 30 * 86_400_000
      yield* advance(2_000)
      assert.strictEqual(world.state.group("g")?.offsets.size, 1)
      world.isTimeSteady = true
      yield* advance(2_000)
      assert.isUndefined(world.state.group("g"))
    })
  )

  it.effect("go also where the look at another group hits a defect", () =>
    Effect.gen(function* () {
      const { world, first } = yield* start(retention)
      for (const groupId of ["g", "h"]) assert.strictEqual(yield* commit(first, groupId, 5), "NONE")
      world.nowMs += 60_000
      const collected = vi.spyOn(Groups.prototype, "collect").mockImplementationOnce(() => {
        throw new Error("a defect")
      })
      yield* advance(3_000)
      collected.mockRestore()
      assert.isEmpty([...world.state.groups()])
    })
  )

  it.effect("stay where their group has members that may read them", () =>
    Effect.gen(function* () {
      const { world, first } = yield* start(retention)
      assert.strictEqual(yield* commit(first, "g", 5), "NONE")
      const joined = yield* during(500, joinAlone(first, "g"))
      world.nowMs += 120_000
      yield* advance(2_000)
      assert.strictEqual(yield* beat(first, joined), errorCodes.NONE)
      assert.strictEqual(world.state.group("g")?.offsets.size, 1)
    })
  )

  it.effect("stay where their group became empty just now, and the log does not have that yet", () =>
    Effect.gen(function* () {
      const { world, first } = yield* start(retention)
      assert.strictEqual(yield* commit(first, "g", 5), "NONE")
      const { memberId } = yield* during(500, joinAlone(first, "g"))
      world.nowMs += 120_000
      world.appends.closeUnsafe()
      const leaves = yield* Effect.forkChild(leave(first, "g", memberId), { startImmediately: true })
      yield* advance(2_000)
      world.appends.openUnsafe()
      assert.strictEqual(told((yield* Fiber.join(leaves)).errorCode), "NONE")
      yield* advance(2_000)
      assert.strictEqual(world.state.group("g")?.offsets.size, 1)
    })
  )

  it.effect("stay where they are committed while their group, which had none, would go", () =>
    Effect.gen(function* () {
      const { world, first } = yield* start(retention)
      const { memberId } = yield* during(500, joinAlone(first, "g"))
      yield* leave(first, "g", memberId)
      world.appends.closeUnsafe()
      const commits = yield* Effect.forkChild(commit(first, "g", 5), { startImmediately: true })
      yield* advance(2_000)
      world.appends.openUnsafe()
      assert.strictEqual(yield* Fiber.join(commits), "NONE")
      yield* advance(2_000)
      assert.strictEqual(world.state.group("g")?.offsets.size, 1)
    })
  )

  it.effect("that fit into one command are asked about once", () =>
    Effect.gen(function* () {
      const { first } = yield* start()
      const asked = vi.spyOn(Groups.prototype, "mayCommit")
      assert.strictEqual(yield* commit(first, "g", 5), "NONE")
      assert.strictEqual(asked.mock.calls.length, 1)
      asked.mockRestore()
    })
  )

  it.effect("of one request that takes several commands are refused from where their member left the group", () =>
    Effect.gen(function* () {
      const { world, first } = yield* start()
      const { memberId, generationId } = yield* during(500, joinAlone(first, "g"))
      const committedMetadata = "m".repeat(4_000)
      const partitions = Array.from(
        { length: 2 * Math.ceil(coordinatorLimits.offsetsCommandLength / 4_000) },
        (_, index) => ({
          partitionIndex: 0,
          committedOffset: index,
          committedLeaderEpoch: 0,
          committedMetadata
        })
      )
      const request = { groupId: "g", memberId, groupInstanceId: null, generationIdOrMemberEpoch: generationId }
      const topics = [{ name: "", topicId: TOPIC, partitions }]
      world.appends.closeUnsafe()
      const commits = yield* Effect.forkChild(
        ask(first, offsetCommitApi, { ...request, retentionTimeMs: -1, topics } as never),
        { startImmediately: true }
      )
      yield* Effect.forkChild(leave(first, "g", memberId), { startImmediately: true })
      world.appends.openUnsafe()
      const answered = (yield* Fiber.join(commits)).topics![0]!.partitions!
      assert.deepStrictEqual(
        [answered[0], answered.at(-1)].map((answer) => told(answer!.errorCode)),
        ["NONE", "UNKNOWN_MEMBER_ID"]
      )
    })
  )

  it.effect("of a topic that is not there are refused", () =>
    Effect.gen(function* () {
      const { first } = yield* start()
      const { topics } = yield* ask(first, offsetCommitApi, {
        groupId: "g",
        topics: [
          {
            name: "",
            topicId: UUID_ZERO,
            partitions: [{ partitionIndex: 0, committedOffset: 1, committedMetadata: "" }]
          }
        ]
      } as never)
      assert.strictEqual(told(topics![0]!.partitions![0]!.errorCode), "UNKNOWN_TOPIC_ID")
    })
  )
})
