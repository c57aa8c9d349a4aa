/**
 * Goal: a promotion repeats its last sync of committed offsets only if an offset may be missing.
 * Method: the real sync, with a log and a source in memory (offsets-world.ts).
 */
import { Effect } from "effect"
import { assert, it } from "vitest"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { readSourceGroups } from "#replication/mirror/source/source-groups.ts"
import { syncGroups } from "#replication/mirror/sync/mirror-groups.ts"
import { World } from "./offsets-world.ts"

it("does not let a promotion complete without the offsets of a topic that the source has not identified", async () => {
  const { mirror, partition, source } = new World()
  source.committed = { offset: 0, metadata: "" }
  const sync = Effect.flatMap(readSourceGroups(mirror, new Set(["orders"])), (groups) =>
    syncGroups(mirror, [partition.topic], groups)
  )
  source.topicError = errorCodes.LEADER_NOT_AVAILABLE
  assert.isFalse((await Effect.runPromise(sync)).isComplete)
  source.topicError = errorCodes.NONE
  assert.isTrue((await Effect.runPromise(sync)).isComplete)
})

it.each([
  { hasMembers: true, reverse: true, isComplete: true },
  { hasMembers: false, reverse: true, isComplete: false },
  { hasMembers: true, reverse: false, isComplete: false }
])("repeats a sync that another agent has overtaken, unless the group stays at the source: %o", async (each) => {
  const world = new World()
  world.feed([[5, 5]])
  const mirror = { ...world.mirror, document: { name: "old", reverse: each.reverse } }
  Object.assign(world.source, { hasMembers: each.hasMembers, committed: { offset: 1, metadata: "" } })
  const groups = await Effect.runPromise(readSourceGroups(mirror, new Set(["orders"])))
  world.commit(2, "", { readAtSeq: world.state.seq })
  const { isComplete } = await Effect.runPromise(syncGroups(mirror, [world.partition.topic], groups))
  assert.deepEqual([isComplete, world.committed.offset], [each.isComplete, 2])
})
