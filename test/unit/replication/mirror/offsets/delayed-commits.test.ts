/**
 * Goal: a commit of the feed that the source stores late never replaces the group's offset in this cluster.
 * Method: single rounds of both directions in a chosen order. Offset 20 in this cluster is offset 15 at the source.
 */
import { Effect, Number } from "effect"
import { assert, describe, it } from "vitest"
import { writeBytesMax } from "#core/log/features/offset-writes/feature.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { mirrorLimits } from "#replication/mirror/limits.ts"
import { noteWrites, writeOf } from "#replication/mirror/offsets/sent-offsets.ts"
import { isOwnedHere } from "#replication/mirror/offsets/two-way-topics.ts"
import { readSourceGroups } from "#replication/mirror/source/source-groups.ts"
import { syncGroups } from "#replication/mirror/sync/mirror-groups.ts"
import { TOPIC } from "../../../log/log-builders.ts"
import { commitThere, join, leave, shifted, sync } from "./group-steps.ts"
import { type World } from "./offsets-world.ts"

describe("a commit of the feed that is delayed past a newer one", () => {
  const withDelayedCommit = async (world = shifted()): Promise<World> => {
    world.commit(20)
    world.source.isDelaying = true
    assert.equal(await world.feedOffsets(), "failed")
    world.source.isDelaying = false
    world.commit(25)
    assert.deepEqual(await sync(world), [25, 20])
    return world
  }

  it("is undone at the source, and is not copied back even if the first correction fails", async () => {
    const world = await withDelayedCommit()
    Object.assign(world.source, { committed: world.source.delayed[0], isDenied: true })
    assert.deepEqual(await sync(world), [25, 15])
    world.source.isDenied = false
    assert.deepEqual(await sync(world), [25, 20])
  })

  it.for([
    ["at once", 0],
    ["after a long pause of the mirror", 2 * mirrorLimits.mirrorUnconfirmedCommitMs]
  ] as const)("is undone by another controller %s", async ([, laterMs]) => {
    const world = await withDelayedCommit()
    world.replaceController()
    world.source.committed = world.source.delayed[0]
    world.nowMs += laterMs
    assert.deepEqual(await sync(world), [25, 20])
    world.nowMs += mirrorLimits.mirrorUnconfirmedCommitMs
    await sync(world)
    assert.isEmpty(world.state.offsetWrites.capture())
  })

  it("is undone if its sender has stopped before the response", async () => {
    const world = shifted()
    world.commit(20)
    await new Promise<void>((resolve) => {
      world.source.onCommit = () => new Promise(() => resolve())
      void world.feedByCommand()
    })
    world.source.onCommit = async () => {}
    join(world)
    world.commit(25)
    assert.deepEqual(await sync(world), [25, 20])
    leave(world)
    commitThere(world, 15)
    assert.deepEqual(await sync(world), [25, 20])
  })

  it("does not pass for a client's commit while a newer offset is waiting", async () => {
    const world = await withDelayedCommit()
    world.replaceController()
    await sync(world)
    world.commit(28)
    world.source.committed = world.source.delayed[0]
    await world.followOffsets()
    assert.isTrue(isOwnedHere(world.committed!))
    assert.deepEqual(await sync(world), [28, 23])
  })

  it.for([false, true])(
    "is not copied by a promotion (the controller undoes it after the read: %s)",
    async (isUndone) => {
      const world = await withDelayedCommit()
      world.source.committed = world.source.delayed[0]
      const found = await Effect.runPromise(readSourceGroups(world.mirror, new Set(["orders"])))
      if (isUndone) await world.followOffsets()
      const { groups } = await Effect.runPromise(syncGroups(world.mirror, [world.partition.topic], found))
      assert.deepEqual([world.committed?.offset, groups[0].state], [25, "waiting"])
    }
  )

  it("is not copied by a promotion on an agent that has not applied its listing yet", async () => {
    const world = await withDelayedCommit()
    world.source.committed = world.source.delayed[0]
    const { offsetWrites } = world.state
    const listed = offsetWrites.capture()
    offsetWrites.replaceWith([])
    Object.assign(world.mirror.log, { ownBarrier: Effect.sync(() => offsetWrites.replaceWith(listed)) })
    const found = await Effect.runPromise(readSourceGroups(world.mirror, new Set(["orders"])))
    await Effect.runPromise(syncGroups(world.mirror, [world.partition.topic], found))
    assert.equal(world.committed?.offset, 25)
  })

  it("is not copied back if the source rejects the first correction with a retriable error", async () => {
    const world = await withDelayedCommit()
    Object.assign(world.source, { committed: world.source.delayed[0], commitError: errorCodes.REQUEST_TIMED_OUT })
    assert.deepEqual(await sync(world), [25, 15])
    assert.equal(await world.followOffsets(), "waiting")
    world.source.commitError = errorCodes.NONE
    assert.equal(await world.followOffsets(), undefined)
    assert.deepEqual(await sync(world), [25, 20])
  })

  it("is undone each time, because the request may have been repeated", async () => {
    const world = await withDelayedCommit()
    for (let count = 0; count < 2; count++) {
      commitThere(world, 15)
      assert.deepEqual(await sync(world), [25, 20])
    }
  })

  it("is followed if the group already has members at the source", async () => {
    const world = await withDelayedCommit()
    Object.assign(world.source, { committed: world.source.delayed[0], hasMembers: true })
    assert.deepEqual(await sync(world), [20, 15])
  })

  it.for([
    ["to another offset", 16, 0],
    ["to the same offset much later", 15, mirrorLimits.mirrorUnconfirmedCommitMs]
  ] as const)("is not confused with a reset at the source %s", async ([, offset, laterMs]) => {
    const world = await withDelayedCommit()
    world.nowMs += laterMs
    await world.followOffsets()
    commitThere(world, offset)
    assert.deepEqual(await sync(world), [offset + 5, offset])
  })
})

it("lists the writes of groups with long ids in several commands that respect the size limit", async () => {
  const sizes = []
  const submit = (command) => Effect.sync(() => sizes.push(command.writes.length))
  const log = { ...shifted().mirror.log, submit }
  const write = writeOf({ groupId: "g".repeat(30_000), topicId: TOPIC, partition: 0 }, 15, TOPIC)
  await Effect.runPromise(noteWrites({ log }, "sending", Array(200).fill(write)))
  assert.equal(Number.sumAll(sizes), 200)
  assert.isAtMost(Math.max(...sizes) * writeBytesMax(write), mirrorLimits.mirrorCommandBytesMax)
})
