/**
 * Goal: a controller whose log state is behind does not mistake the order of a group's commits in the two clusters.
 * Method: the barriers fail or are slow while the controller is cut off, and the test applies the missed entries afterwards.
 */
import { Effect } from "effect"
import { assert, expect, it } from "vitest"
import { unavailable } from "#core/log/commit-log.ts"
import { commitThere, join, leave, offsetsOf, sync, synced } from "./group-steps.ts"
import { type World } from "./offsets-world.ts"

/** Lets `successes` barriers pass, and fails the later ones. Returns the function that ends the outage. */
const cutOff = ({ mirror: { log } }: World, successes = 0) => {
  const barrier = Effect.suspend(() => (successes-- > 0 ? Effect.void : unavailable("definite", "cut off")))
  Object.assign(log, { ownBarrier: barrier })
  return () => Object.assign(log, { ownBarrier: Effect.void })
}

/** Makes the feed's second barrier, which follows its read of the source, take 10 s. */
const delayBarrier = (world: World, meanwhile = () => {}) => {
  let count = 0
  const ownBarrier = Effect.sync(() => {
    if (++count !== 2) return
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
  delayBarrier(world, () => commitThere(world, 3))
  expect(await world.feedOffsets()).toBe("waiting")
  assert.deepEqual(await sync(world), [3, 3])
})

it("feeds an offset after a slow barrier if the source has not changed", async () => {
  const world = await synced()
  world.commit(20)
  delayBarrier(world)
  expect(await world.feedOffsets()).toBe("synced")
  assert.deepEqual(offsetsOf(world), [20, 15])
})
