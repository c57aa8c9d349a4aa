/**
 * Goal: `check --archive` ignores the unlisted segments of purged topics, but none that are in use.
 * Method: the real archiver and check (archive-world.ts).
 */
import { Effect } from "effect"
import { assert, it } from "vitest"
import { makeListsWriter } from "#core/log/upkeep/window-lists.ts"
import { nextWindowOf } from "#core/log/upkeep/window.ts"
import { compareDatabases } from "#replication/archive/compare.ts"
import { createTopicOf, idOf, TOPIC } from "../../log/log-builders.ts"
import { ArchiveWorld } from "./archive-world.ts"

const start = () => {
  const w = new ArchiveWorld()
  w.start()
  w.submit(createTopicOf("other", 2))
  w.write("a", "b")
  w.flushIndex()
  return w
}

const purge = (w: ArchiveWorld, topicId): void => {
  w.submit({ kind: "delete-topic", topicId, mayBeDone: false })
  w.submit({ kind: "purge-topic", topicId, deletedAtMs: w.state.keptTopics.get(topicId)!.deletedAtMs })
  assert.isTrue(w.state.deletedTopicIds.has(topicId))
}

it("accepts that a replay omits the segments of a topic that was purged during a flush", () => {
  const w = start()
  w.write("c")
  w.submit({ kind: "indexed", throughSeq: nextWindowOf(w.state).through })
  w.run(makeListsWriter({ shard: 0, store: w.log.store, state: () => w.state, window: nextWindowOf(w.state) }))
  purge(w, TOPIC)
  w.flushIndex()
  assert.isEmpty(w.check().differences)
})

const compareWithoutLists = (w: ArchiveWorld) => {
  const live = { store: w.log.store, state: w.state }
  const rebuilt = { ...live, store: { ...live.store, segmentLists: () => Effect.succeed([]) } }
  return w.run(compareDatabases(live, rebuilt, ["quorum"])).differences
}

it("reports unlisted segments that are in use, although another topic was purged", () => {
  const w = start()
  purge(w, idOf("topic", 2))
  assert.lengthOf(compareWithoutLists(w), 2)
})

it("reports the unlisted segments of earlier flushes, although their topic was purged", () => {
  const w = start()
  w.write("c")
  w.flushIndex()
  purge(w, TOPIC)
  assert.lengthOf(compareWithoutLists(w), 2)
})
