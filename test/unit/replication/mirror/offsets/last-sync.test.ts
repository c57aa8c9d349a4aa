/**
 * Goal: a promotion repeats its last sync of committed offsets only if an offset may be missing.
 * Method: the real sync, with a log and a source in memory (offsets-world.ts).
 */
import { Effect } from "effect"
import { assert, it } from "vitest"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { mirrorLimits } from "#replication/mirror/limits.ts"
import { syncLastOffsets } from "#replication/mirror/promotion/drain.ts"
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

it("stays incomplete if a topic may have been recreated, although its offsets then disappear", async () => {
  const { mirror, partition, source } = new World()
  source.committed = { offset: 0, metadata: "" }
  const checked = await Effect.runPromise(readSourceGroups(mirror, new Set(["orders"])))
  source.topicError = errorCodes.UNKNOWN_TOPIC_OR_PARTITION
  const readGroups = Effect.succeed({ ...checked, groups: [] })
  const sync = syncLastOffsets(mirror, [partition.topic], { checked, readGroups, allowsActiveClients: true })
  assert.isFalse((await Effect.runPromise(sync)).isComplete)
})

it("ignores the offsets of a topic that has left the mirror since they were read", async () => {
  const { mirror, source } = new World()
  source.committed = { offset: 0, metadata: "" }
  const groups = await Effect.runPromise(readSourceGroups(mirror, new Set(["orders"])))
  assert.lengthOf(groups.groups, 1)
  assert.isEmpty((await Effect.runPromise(syncGroups(mirror, [], groups))).outdated)
})

/** The source's offset is 1. After each of the first `overtaken` reads, another agent copies offset 2. */
const syncOvertaken = async (overtaken: number, { pending = [], reverse = true, allowsActiveClients = false } = {}) => {
  const world = new World()
  world.feed([[5, 5]])
  Object.assign(world.source, { hasMembers: true, committed: { offset: 1, metadata: "" } })
  const mirror = { ...world.mirror, document: { name: "old", reverse } }
  let reads = 0
  const read = Effect.map(readSourceGroups(mirror, new Set(["orders"])), (groups) => {
    if (++reads <= overtaken) world.commit(2, "", { readAtSeq: world.state.seq })
    return reads === 1 ? groups : { ...groups, pending }
  })
  const sync = Effect.flatMap(read, (checked) =>
    syncLastOffsets(mirror, [world.partition.topic], { checked, readGroups: read, allowsActiveClients })
  )
  const { isComplete } = await Effect.runPromise(sync)
  return { isComplete, reads, offset: world.committed.offset }
}

it("reads the source once if no other agent interferes", async () => {
  assert.deepEqual(await syncOvertaken(0), { isComplete: true, reads: 1, offset: 1 })
})

it("copies the rewind of an active group, although another agent has overtaken the first sync", async () => {
  assert.deepEqual(await syncOvertaken(1), { isComplete: true, reads: 2, offset: 1 })
})

it("does not hide a commit from a promotion that requires quiet groups", async () => {
  assert.deepEqual(await syncOvertaken(1, { reverse: false }), { isComplete: false, reads: 1, offset: 2 })
  assert.isTrue((await syncOvertaken(1, { reverse: false, allowsActiveClients: true })).isComplete)
})

it("stays incomplete if every sync is overtaken", async () => {
  const reads = mirrorLimits.mirrorLastSyncsMax
  assert.deepEqual(await syncOvertaken(Infinity), { isComplete: false, reads, offset: 2 })
})

it("stays incomplete if a transaction has started to commit offsets", async () => {
  assert.deepEqual(await syncOvertaken(1, { pending: ["billing"] }), { isComplete: false, reads: 2, offset: 2 })
})
