/**
 * Goal: committed offsets flow from the cluster in which a group runs to the other one, and never back.
 * Method: single rounds of both directions in a chosen order. Offset 20 in this cluster is offset 15 at the source.
 */
import { Effect } from "effect"
import { assert, describe, it } from "vitest"
import { decide } from "#core/log/sequencer/decide.ts"
import { promotionOf } from "#core/log/features/ownership/topic-ownership.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { mirrorLimits } from "#replication/mirror/limits.ts"
import { checkGroupPermissions } from "#replication/mirror/source/write-permission.ts"
import { renewCommittedOffsets } from "#replication/mirror/sync/mirror-groups.ts"
import { feedOffsets, findUnfedGroups, localOffsetsOf, passToSource } from "#replication/mirror/offsets/group-feed.ts"
import { buildFeedEnd } from "#replication/mirror/ownership/promotion-records.ts"
import { applyEffects } from "../../../log/log-builders.ts"
import { GROUP, offsetOf, producerOf } from "../../../log/features/transactions/transaction-driver.ts"
import { commitThere, join, leave, offsetsOf, shifted, sync, synced } from "./group-steps.ts"
import { World } from "./offsets-world.ts"

const commitInTransaction = (world: World, offset: number): void => {
  const { commands } = producerOf(2, world.state)
  world.submit(commands.stage(offset))
  world.submit(commands.end("committed"))
}

const endTransaction = (world: World): void => {
  const producer = producerOf(1, world.state)
  producer.nowMs = ++world.nowMs
  producer.add()
  producer.end("committed")
}

/** Stops the archive, and calls the feed as a command does, without waiting for it. */
const stopArchive = (world: World): void => {
  world.settledSeq = world.state.seq
  Object.assign(world.mirror, { order: undefined })
}

describe("a group that runs in this cluster", () => {
  it("has its offset and metadata copied to the source once, and not copied back", async () => {
    const world = shifted()
    world.commit(12, "stream time")
    assert.deepEqual(await sync(world), [12, 10])
    assert.deepEqual([world.source.committed?.metadata, world.source.commits], ["stream time", 1])
  })

  it("waits for the archive only with offsets that the feed first saw after the first marker", async () => {
    const world = shifted()
    world.commit(3)
    world.source.isDenied = true
    assert.equal(await world.feedOffsets(), "failed")
    world.source.isDenied = false
    stopArchive(world)
    endTransaction(world)
    assert.deepEqual([await world.feedOffsets(), ...offsetsOf(world)], ["synced", 3, 3])
    world.commit(5)
    assert.deepEqual([await world.feedOffsets(), ...offsetsOf(world)], ["waiting", 5, 3])
  })

  it("waits for an earlier marker after the clock is set back", async () => {
    const world = shifted()
    stopArchive(world)
    endTransaction(world)
    const { state } = world
    const commit = { kind: "commit-offsets", epoch: state.epoch, groupId: GROUP, offsets: [offsetOf(5)] } as const
    applyEffects(state, decide(state, [commit], { nowMs: world.nowMs, databaseMs: world.nowMs - 60_000 }).effects)
    assert.deepEqual([await world.feedOffsets(), ...offsetsOf(world)], ["waiting", 5, undefined])
    world.settledSeq = state.seq
    // A later marker does not delay the offset.
    endTransaction(world)
    assert.deepEqual([await world.feedOffsets(), ...offsetsOf(world)], ["synced", 5, 5])
  })

  it("does not send an offset that waits for a marker, even if the source becomes its owner meanwhile", async () => {
    const world = shifted()
    world.settledSeq = world.state.seq
    endTransaction(world)
    world.commit(20)
    const [{ offsets }] = localOffsetsOf(world.mirror, [world.partition.topic])
    Object.assign(world.mirror.log, { ownBarrier: passToSource(world.mirror, offsets) })
    await Effect.runPromise(feedOffsets(world.mirror, offsets, world.nowMs))
    assert.deepEqual(offsetsOf(world), [20, undefined])
  })

  it("does not send an offset that is reset while it waits for a marker", async () => {
    const world = shifted()
    world.settledSeq = world.state.seq
    endTransaction(world)
    world.commit(9)
    const feeding = world.feedOffsets()
    world.settledSeq = world.state.seq
    endTransaction(world)
    world.commit(2)
    assert.deepEqual([await feeding, ...offsetsOf(world)], ["waiting", 2, undefined])
  })

  it("never has an offset at the source that is ahead of the fed records", async () => {
    const world = shifted()
    world.produce(10)
    world.commit(35, "stream time")
    assert.deepEqual([await world.feedOffsets(), await world.feedOffsets()], ["waiting", "waiting"])
    assert.deepEqual([world.source.committed, world.source.commits], [{ offset: 25, metadata: "" }, 1])
    world.feed([[40, 35]])
    assert.deepEqual([await world.feedOffsets(), ...offsetsOf(world)], ["synced", 35, 30])
  })

  it("keeps an offset reset, even while the source still lists its old members", async () => {
    const world = shifted()
    commitThere(world, 20)
    await sync(world)
    world.source.hasMembers = true
    world.commit(5)
    assert.deepEqual([...(await sync(world)), await world.feedOffsets()], [5, 20, "moved"])
    world.source.hasMembers = false
    assert.deepEqual(await sync(world), [5, 5])
  })

  it("is reported as moved, not failed, if an older broker reports that its members are rebalancing", async () => {
    const world = shifted()
    Object.assign(world.source, { hasMembers: true, membersError: errorCodes.REBALANCE_IN_PROGRESS })
    world.commit(5)
    assert.equal(await world.feedOffsets(), "moved")
  })

  it("is not overwritten by a source offset that was read before its commit", async () => {
    const world = shifted()
    commitThere(world, 20)
    await sync(world)
    await world.followOffsets(async () => {
      world.commit(5)
      await world.feedOffsets()
    })
    assert.deepEqual(offsetsOf(world), [5, 5])
    world.commit(6)
    world.commit(25, "", { readAtSeq: world.state.seq })
    assert.equal(world.committed?.offset, 6, "the sequencer checks the owner too")
  })

  it("has its offset fed again if it commits while the previous offset is in flight", async () => {
    const world = shifted()
    world.commit(20)
    world.source.onCommit = async () => world.source.commits === 0 && world.commit(22)
    await world.feedOffsets()
    assert.deepEqual(await sync(world), [22, 17])
  })

  it("gets its newest offset back after a slow agent has overwritten it", async () => {
    const world = shifted()
    world.commit(20)
    world.source.onCommit = () => {
      world.source.onCommit = async () => {}
      world.commit(22)
      return world.feedOffsets()
    }
    await world.feedOffsets()
    assert.deepEqual(await sync(world), [22, 17])
  })

  it.for([
    ["a newer offset", 20, (world: World) => world.commit(22), [22, 17]],
    ["the final translation", 35, (world: World) => world.feed([[40, 35]]), [35, 30]]
  ] as const)("keeps %s that a slow agent overwrites before it is marked", async ([, first, change, expected]) => {
    const world = shifted()
    world.produce(10)
    world.commit(first)
    world.source.onCommit = async () => {
      world.source.onCommit = async () => {}
      change(world)
    }
    await world.feedOffsets()
    // The other agent's commit has reached the source before that of the slow agent.
    const [{ offsets }] = localOffsetsOf(world.mirror, [world.partition.topic])
    await Effect.runPromise(passToSource(world.mirror, offsets))
    assert.deepEqual(await sync(world), expected)
  })

  it("gets its provisional offset back after a slow command has overwritten it", async () => {
    const world = shifted()
    world.produce(10)
    join(world)
    world.commit(20)
    world.source.onCommit = () => {
      world.source.onCommit = async () => {}
      world.commit(35)
      return world.feedOffsets()
    }
    await world.feedByCommand()
    assert.deepEqual(await sync(world), [35, 25])
  })

  it("keeps the offset that an open transaction has staged, and feeds it after the commit", async () => {
    const world = shifted()
    const producer = producerOf(2, world.state)
    world.commit(20)
    producer.stage(22)
    assert.deepEqual(await sync(world), [20, 15])
    producer.end("committed")
    assert.deepEqual(await sync(world), [22, 17])
  })

  it("has its offset fed again when the source expires it, but only while the group has members", async () => {
    const world = shifted()
    world.commit(20)
    await sync(world)
    world.source.committed = undefined
    assert.deepEqual(await sync(world), [20, undefined])
    join(world)
    assert.deepEqual(await sync(world), [20, 15])
  })

  it("is reported as failed by the status and the dry run if the source denies the commit", async () => {
    const world = shifted()
    const check = () =>
      Effect.runPromise(checkGroupPermissions(world.mirror, { groups: [{ groupId: GROUP }] }, "orders"))
    assert.deepEqual([await check(), world.source.committed], [[], undefined])
    world.source.isDenied = true
    world.commit(20)
    assert.equal(await world.feedOffsets(), "failed")
    assert.match((await check())[0].message, /may not commit .*: ledger: grant it Read/)
  })
})

describe("a group that runs at the source", () => {
  it("has its offset copied, whether it rises or falls, after it has returned, up to the fed records", async () => {
    const world = shifted()
    world.commit(20)
    await sync(world)
    for (const [there, here] of [
      [18, 23],
      [3, 3],
      [28, 30]
    ]) {
      commitThere(world, there)
      assert.deepEqual(await sync(world), [here, there])
    }
    assert.equal(world.source.commits, 1)
  })

  it("still has its offset copied after the promotion has renewed that offset", async () => {
    const world = shifted()
    commitThere(world, 3)
    await sync(world)
    world.nowMs += 2 * mirrorLimits.mirrorOffsetFreshMs
    await Effect.runPromise(renewCommittedOffsets(world.mirror, [world.partition.topic]))
    assert.isAbove(world.committed!.committedAtMs, world.nowMs - 10)
    commitThere(world, 8)
    assert.deepEqual(await sync(world), [8, 8])
  })

  it("is not rewound by an offset that was never fed, once it has passed that offset", async () => {
    const world = shifted()
    world.commit(20)
    world.source.hasMembers = true
    commitThere(world, 22)
    world.nowMs += mirrorLimits.mirrorGroupReturnMs + 1
    await sync(world)
    world.source.hasMembers = false
    assert.deepEqual(await sync(world), [27, 22])
  })
})

describe("a group that commits in both clusters", () => {
  it.for([4, 9])("keeps its later commit of %i at the source", async (offset) => {
    const world = await synced()
    world.commit(6)
    await world.followOffsets()
    commitThere(world, offset)
    assert.deepEqual([await world.feedOffsets(), ...(await sync(world))], ["waiting", offset, offset])
  })

  it.for([
    ["here", (world: World) => world.commit(6), 6],
    ["at the source", (world: World) => commitThere(world, 5), 5]
  ] as const)("keeps both offsets if their order is unknown, until it commits %s", async ([, commit, offset]) => {
    const world = await synced()
    world.commit(6)
    commitThere(world, 4)
    assert.deepEqual([await world.feedOffsets(), ...(await sync(world))], ["waiting", 6, 4])
    world.nowMs += 2 * mirrorLimits.mirrorOffsetFreshMs
    await Effect.runPromise(renewCommittedOffsets(world.mirror, [world.partition.topic]))
    assert.deepEqual(await sync(world), [6, 4])
    commit(world)
    assert.deepEqual(await sync(world), [offset, offset])
  })

  it("is not confused with the feed's own commit, if a read of the source has just missed that", async () => {
    const world = await synced()
    world.commit(6)
    await world.followOffsets(() => world.feedOffsets())
    world.commit(8)
    assert.deepEqual(await sync(world), [8, 8])
  })

  it.for([4, 9])(
    "keeps offset %i at the source when the controller changes, until it commits again",
    async (offset) => {
      const world = await synced()
      world.commit(6)
      await world.followOffsets()
      world.mirror.order.clear()
      commitThere(world, offset)
      assert.deepEqual([await world.feedOffsets(), ...(await sync(world))], ["waiting", 6, offset])
      world.commit(7)
      assert.deepEqual(await sync(world), [7, 7])
    }
  )

  it.for([
    [[], "waiting"],
    [[[GROUP, { state: "failed", why: "denied" }]], "failed"]
  ])("is left to the controller by a command that has the report %j", async ([reported, state]) => {
    const world = await synced()
    world.commit(6)
    commitThere(world, 4)
    Object.assign(world.mirror, { order: undefined, reportedGroups: new Map(reported) })
    assert.deepEqual([await world.feedOffsets(), ...offsetsOf(world)], [state, 6, 4])
  })

  it("counts as unfed while it runs, if the controller's last sync is old", async () => {
    const world = await synced()
    join(world)
    world.commit(6)
    const reportedGroups = new Map([[GROUP, { group: GROUP, state: "synced", syncedAtMs: world.nowMs }]])
    const findUnfed = () => findUnfedGroups({ ...world.mirror, reportedGroups }, [world.partition.topic])
    world.nowMs += mirrorLimits.mirrorGroupReportAgeMs
    assert.isEmpty(findUnfed())
    world.nowMs += 1
    assert.deepEqual(findUnfed(), [{ group: GROUP, state: "waiting", why: "offset 6 of orders/0 is not fed yet" }])
  })

  it.for([1, 2 * mirrorLimits.mirrorSentOffsetsKept])(
    "has no conflict with the offset that a command has fed, if it stops after %i more commits",
    async (commits) => {
      const world = await synced()
      world.feed([[100, 95]])
      join(world)
      world.commit(20)
      await world.feedByCommand()
      for (let count = 1; count <= commits; count++) world.commit(20 + count)
      leave(world)
      assert.deepEqual(await sync(world), [20 + commits, 15 + commits])
    }
  )

  it("has no conflict with the offset that a command has fed, if a read of the source has just missed that", async () => {
    const world = await synced()
    join(world)
    world.commit(20)
    await world.followOffsets(() => world.feedByCommand())
    world.commit(22)
    leave(world)
    assert.deepEqual(await sync(world), [22, 17])
  })

  it.for([
    ["without a transaction", (world: World, offset: number) => world.commit(offset)],
    ["in transactions", commitInTransaction]
  ] as const)("has no conflict with an offset that a command could not mark, if it commits %s", async ([, commit]) => {
    const world = await synced()
    const later = [22, 24]
    join(world)
    commit(world, 20)
    world.source.onCommit = async () => later.splice(0, 1).forEach((offset) => commit(world, offset))
    await world.feedByCommand()
    leave(world)
    assert.deepEqual(offsetsOf(world), [24, 17])
    assert.deepEqual(await sync(world), [24, 19])
  })

  it("has no conflict after a command has found its offset ahead of the fed records", async () => {
    const world = await synced()
    world.produce(10)
    join(world)
    world.commit(35)
    await world.feedByCommand()
    world.feed([[40, 35]])
    world.commit(38)
    leave(world)
    assert.deepEqual(await sync(world), [38, 33])
  })

  it("has no conflict with the first offset at the source, if a command has fed it for a group without members", async () => {
    const world = shifted()
    world.commit(18)
    world.source.isDenied = true
    await world.feedOffsets()
    world.source.isDenied = false
    world.commit(20)
    await world.feedByCommand()
    world.commit(22)
    assert.deepEqual(await sync(world), [22, 17])
  })

  it("keeps a conflict if the source is reset to an offset that the group has committed here, but nobody has fed", async () => {
    const world = shifted()
    world.commit(18)
    world.source.isDenied = true
    await world.feedOffsets()
    world.source.isDenied = false
    world.commit(20)
    commitThere(world, 4)
    assert.deepEqual(await sync(world), [20, 4])
    world.commit(22)
    // The source's offset 15 is offset 20 here.
    commitThere(world, 15)
    assert.deepEqual(await sync(world), [22, 15])
  })

  it.for([
    ["between its commits here", 16],
    ["that only an aborted transaction has staged here", 18],
    ["that it has committed here before the fed one", 13]
  ] as const)("has a conflict if a client at the source follows a command with an offset %s", async ([, offset]) => {
    const world = await synced()
    const { commands } = producerOf(2, world.state)
    world.produce(10)
    join(world)
    world.commit(18)
    world.commit(20)
    await world.feedByCommand()
    world.submit(commands.stage(23))
    world.submit(commands.end("aborted"))
    world.commit(35)
    leave(world)
    commitThere(world, offset)
    assert.deepEqual([await world.feedOffsets(), ...(await sync(world))], ["waiting", 35, offset])
  })

  it.for([2, 6])("has a conflict with a reset to its earlier offset %i, which no command has sent", async (offset) => {
    const world = await synced()
    world.commit(6)
    world.commit(8)
    commitThere(world, 4)
    await sync(world)
    world.commit(9)
    commitThere(world, offset)
    assert.deepEqual(await sync(world), [9, offset])
  })

  it("is not confused with another agent that has fed a provisional offset", async () => {
    const world = await synced()
    world.produce(10)
    world.commit(38)
    await sync(world)
    commitThere(world, 28)
    world.feed([[40, 35]])
    assert.deepEqual(await sync(world), [38, 33])
  })
})

it.for([0, 25])("exchanges no offsets with another topic of the same name, whose group is at %i", async (offset) => {
  const world = new World({ sourceTopicId: "original" })
  world.source.topicId = "original"
  world.feed([[30, 30]])
  world.commit(10)
  assert.deepEqual(await sync(world), [10, 10])
  world.source.topicId = "other"
  commitThere(world, offset)
  assert.deepEqual(await sync(world), [10, offset])
  world.commit(12)
  assert.deepEqual(await sync(world), [12, offset])
})

it("copies no offset while the source does not describe the topic", async () => {
  const world = shifted()
  world.commit(5)
  await sync(world)
  world.source.topicError = errorCodes.LEADER_NOT_AVAILABLE
  commitThere(world, 9)
  assert.deepEqual(await sync(world), [5, 9])
})

it("sends no offset beyond the fed records if the feed ends during a round", async () => {
  const world = shifted()
  world.produce(10)
  world.commit(35)
  const feedEnd = buildFeedEnd(world.state, promotionOf(world.state, world.partition.topic))
  world.source.onCommit = async () => world.submit(feedEnd)
  await world.feedOffsets()
  assert.deepEqual(offsetsOf(world), [35, 25])
})
