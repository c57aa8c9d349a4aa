/**
 * Goal: a controller whose log state is behind does not mistake the order of a group's commits in the two clusters.
 * Method: the barriers fail or are slow while the controller is cut off, and the test applies the missed entries afterwards.
 */
import { Effect } from "effect"
import { assert, expect, it } from "vitest"
import { ClusterError } from "#core/client/cluster.ts"
import { unavailable } from "#core/log/commit-log.ts"
import { GROUP } from "../../../log/features/transactions/transaction-driver.ts"
import { TOPIC } from "../../../log/log-builders.ts"
import { commitThere, join, leave, offsetsOf, sync, synced } from "./group-steps.ts"
import { type World } from "./offsets-world.ts"

/** Lets `successes` barriers pass, and fails the later ones. Returns the function that ends the outage. */
const cutOff = ({ mirror: { log } }: World, successes = 0) => {
  const barrier = Effect.suspend(() => (successes-- > 0 ? Effect.void : unavailable("definite", "cut off")))
  Object.assign(log, { ownBarrier: barrier })
  return () => Object.assign(log, { ownBarrier: Effect.void })
}

/** The feed's first barrier starts its round. These two follow its read of the source and its commit there. */
const [AFTER_READ, AFTER_COMMIT] = [2, 3]

/** Makes one of the next barriers take 10 s. */
const delayBarrier = (world: World, number: number, meanwhile = () => {}) => {
  let count = 0
  const ownBarrier = Effect.sync(() => {
    if (++count !== number) return
    world.nowMs += 10_000
    meanwhile()
  })
  Object.assign(world.mirror.log, { ownBarrier })
}

it("keeps the source's offset if it applies an older commit in this cluster only later", async () => {
  const world = await synced()
  const heal = cutOff(world)
  commitThere(world, 3)
  await expect(world.followOffsets()).rejects.toThrow()
  heal()
  world.commit(20)
  assert.deepEqual(await sync(world), [20, 3])
})

it.for([
  ["follows the source", 0, (world: World) => world.followOffsets().catch(() => undefined)],
  ["feeds the source", 1, (world: World) => world.feedOffsets().catch(() => undefined)]
] as const)(
  "keeps the source's offset if it %s before it learns that the members have left",
  async ([, successes, round]) => {
    const world = await synced()
    join(world)
    world.commit(20)
    await world.followOffsets()
    const heal = cutOff(world, successes)
    commitThere(world, 3)
    await round(world)
    heal()
    leave(world)
    assert.deepEqual(await sync(world), [3, 3])
  }
)

it("keeps both offsets if the group commits in both clusters between the read of the source and the barrier", async () => {
  const world = await synced()
  await world.followOffsets(async () => {
    commitThere(world, 3)
    world.commit(20)
  })
  assert.deepEqual(await sync(world), [20, 3])
})

it("feeds a commit that was made between the read of the source and the barrier", async () => {
  const world = await synced()
  await world.followOffsets(async () => world.commit(20))
  assert.deepEqual(await sync(world), [20, 15])
})

it("keeps a reset in this cluster that follows a commit at the source which the read has missed", async () => {
  const world = await synced()
  commitThere(world, 3)
  await world.followOffsets(async () => {
    commitThere(world, 24)
    world.commit(5)
  })
  assert.deepEqual(await sync(world), [5, 24])
  commitThere(world, 7)
  assert.deepEqual(await sync(world), [7, 7])
})

it("keeps a reset at the source that was made during a slow barrier", async () => {
  const world = await synced()
  world.commit(20)
  await world.followOffsets()
  delayBarrier(world, AFTER_READ, () => commitThere(world, 3))
  expect(await world.feedOffsets()).toBe("waiting")
  assert.deepEqual(await sync(world), [3, 3])
})

it("feeds an offset after a slow barrier if the source has not changed", async () => {
  const world = await synced()
  world.commit(20)
  delayBarrier(world, AFTER_READ)
  expect(await world.feedOffsets()).toBe("synced")
  assert.deepEqual(offsetsOf(world), [20, 15])
})

it.for([
  ["keeps a reset at the source", 3, 3],
  ["sends the newer offset at once if the source has not changed", 15, 17]
] as const)("%s while a slow barrier follows the feed's commit", async ([, there, expected]) => {
  const world = await synced()
  world.commit(20)
  delayBarrier(world, AFTER_COMMIT, () => {
    world.commit(22)
    commitThere(world, there)
  })
  await world.feedOffsets()
  assert.deepEqual(offsetsOf(world), [22, expected])
})

it.for([
  ["keeps a reset at the source", 3, 3],
  ["restores the newer offset that the request has overwritten", 15, 17]
] as const)("%s if a slow barrier follows a failed request", async ([, there, expected]) => {
  const world = await synced()
  world.commit(20)
  world.source.isDelaying = true
  delayBarrier(world, AFTER_COMMIT, () => {
    world.source.isDelaying = false
    world.commit(22)
    const offsets = [{ ...world.committed!, topicId: TOPIC, partition: 0 }]
    world.submit({ kind: "mark-fed-offsets", groups: [{ groupId: GROUP, offsets }] })
    commitThere(world, there)
  })
  await world.feedOffsets()
  assert.deepEqual(offsetsOf(world), [22, expected])
})

it("keeps a reset at the source that was made during a slow check of the topics", async () => {
  const world = await synced()
  world.commit(20)
  await world.followOffsets()
  world.source.onRequest = (api) => {
    if (api !== "Metadata") return
    world.source.onRequest = () => {}
    world.nowMs += 10_000
    commitThere(world, 3)
  }
  expect(await world.feedOffsets()).toBe("waiting")
  assert.deepEqual(await sync(world), [3, 3])
})

const failReads = (world: World): void => {
  world.nowMs += 10_000
  world.source.onRequest = (operation) => {
    if (operation === "OffsetFetch")
      throw new ClusterError({ reason: "GivenUp", outcome: "indefinite", operation, cause: "timeout" })
  }
}

it.for([
  ["the barrier", (world: World) => cutOff(world)],
  ["the read of the source", failReads]
] as const)("restores a reset that its own commit has overwritten, even if %s fails next", async ([, fail]) => {
  const world = await synced()
  join(world)
  world.commit(20)
  world.source.onCommit = async () => {
    world.source.onCommit = async () => {}
    world.commit(5)
    await world.feedByCommand()
    leave(world)
    fail(world)
  }
  await world.feedOffsets().catch(() => undefined)
  assert.deepEqual(offsetsOf(world), [5, 15])
  Object.assign(world.mirror.log, { ownBarrier: Effect.void })
  world.source.onRequest = () => {}
  assert.deepEqual(await sync(world), [5, 5])
})

it.for([
  ["this cluster", (world: World) => world.commit(25)],
  ["the source", (world: World) => commitThere(world, 20)]
] as const)("copies a reset to an offset that it has fed, after a later commit in %s", async ([, commit]) => {
  const world = await synced()
  world.commit(20)
  await world.feedOffsets()
  commit(world)
  assert.deepEqual(await sync(world), [25, 20])
  commitThere(world, 15)
  assert.deepEqual(await sync(world), [20, 15])
})

it("restores a reset that its correction of an earlier commit has overwritten", async () => {
  const world = await synced()
  join(world)
  world.commit(20)
  const reset = async () => {
    world.source.onCommit = async () => {}
    world.commit(5)
    await world.feedByCommand()
    leave(world)
  }
  world.source.onCommit = async () => {
    world.source.onCommit = reset
    world.commit(22)
  }
  await world.feedOffsets()
  assert.deepEqual(offsetsOf(world), [5, 17])
  assert.deepEqual(await sync(world), [5, 5])
})
