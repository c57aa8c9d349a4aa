/**
 * Goal: a refused undelete names the topic that is in the way, and a fix that the user has not tried yet.
 * A topic that is pinned to a departed region is restored only if a move has left old copies of it.
 * Method: the sequencer's rules decide each command on a log state in memory.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { sortedConfigs } from "#core/log/state/resource-configs.ts"
import { localSetOf, PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { undelete } from "../../../../bin/commands/storage/handlers.ts"
import { batchOf, commitOf, createTopicOf, runOf, settle, stateWithTopic, TOPIC } from "../../log/log-builders.ts"

const logOf = (state: MutableLogState) =>
  ({ state, barrier: Effect.void, submit: (command) => Effect.sync(() => settle(state, [command])[0]) }) as never

/** Returns a commit log in which the topic `orders` is deleted, and a live topic has the given name. */
const logWith = (name: string) => {
  const state = stateWithTopic()
  settle(state, [{ kind: "delete-topic", topicId: TOPIC, mayBeDone: false }])
  settle(state, [createTopicOf(name, 2)])
  return logOf(state)
}

const refusalOf = (log: never, args: Readonly<Record<string, string>>): string =>
  Effect.runSync(Effect.flip(undelete(log, { topic: "orders", ...args }, () => Effect.undefined))).message

it("suggests --as if the old name is taken", () => {
  assert.match(refusalOf(logWith("orders"), {}), /^the name "orders" is taken by another topic: .* --as NAME$/)
})

it("names the colliding topic, and does not suggest --as if it was given", () => {
  const message = refusalOf(logWith("a.b"), { as: "a_b" })
  assert.match(message, /^the name "a_b" collides with the existing topic "a\.b", .*: choose another name$/)
})

it("mentions the live topic if the undelete is repeated", () => {
  const log = logWith("other")
  Effect.runSync(undelete(log, { topic: "orders" }, () => Effect.undefined))
  assert.include(refusalOf(log, {}), 'no deleted topic "orders" to restore (a live topic named "orders" exists)')
})

it.each([
  { bucketSet: localSetOf("west"), sources: [], expected: "is pinned to west, which has left the cluster" },
  { bucketSet: "quorum", sources: ["quorum"], expected: "restored orders" }
])(
  "restores a topic of a departed region only if its move has sources: $sources",
  ({ bucketSet, sources, expected }) => {
    const state = stateWithTopic()
    settle(state, [{ kind: "raise-format", level: FORMAT_LEVEL }])
    const resource = { type: "topic", name: TOPIC } as const
    const before = sortedConfigs(state.configsOf(resource))
    settle(state, [{ kind: "configure", resource, before, after: [[PLACEMENT_CONFIG, "local:west"]] }])
    settle(state, [commitOf(1, [runOf([batchOf()])], { bucketSet })])
    // A range that shares a segment with another topic's old copies starts a move, but adds no source.
    const range = { topicId: TOPIC, partition: 0, baseOffset: 0, nextOffset: 1, basePosition: 0, nextPosition: 9 }
    settle(state, [{ kind: "list-shared-ranges", ranges: [range] }])
    settle(state, [{ kind: "delete-topic", topicId: TOPIC, mayBeDone: false }])
    assert.deepEqual(state.moves.get(TOPIC)?.sources, sources)

    const outcome = undelete(logOf(state), { topic: "orders" }, () => Effect.undefined, new Map()).pipe(
      Effect.match({ onFailure: ({ message }) => message, onSuccess: ({ name }) => `restored ${name}` })
    )
    assert.include(Effect.runSync(outcome), expected)
  }
)
