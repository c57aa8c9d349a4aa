/**
 * Goal: the log stores each revision of a feed's progress once, only for the current term, and in a fixed format.
 * Method: commands against a log state with the topic "orders", which has two partitions.
 */
import { assert, describe, it } from "vitest"
import { decodeCommand, decodeResult, encodeCommand, encodeResult } from "#core/log/format/command-bytes.ts"
import { decodeEntry, encodeEntry } from "#core/log/format/entry.ts"
import { captureSections, restoreSections } from "#core/log/checkpoint/checkpoint-sections.ts"
import { sortedConfigs } from "#core/log/state/resource-configs.ts"
import { feedProgressOf, type FeedUpdate } from "#core/log/features/feeds/feed-progress.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { MIRROR_CONFIG, MIRROR_RESUMED_CONFIG } from "#core/model/mirror-config.ts"
import { bodyOf } from "../../checkpoint/checkpoint-builders.ts"
import { feedUpdateOf, promotionCommandOf } from "./feed-builders.ts"
import { settle, TOPIC } from "../../log-builders.ts"
import { stateWithTransactions } from "../transactions/transaction-driver.ts"
import { readGolden } from "../../goldens.ts"

const promotedState = (): MutableLogState => {
  const state = stateWithTransactions()
  settle(state, [promotionCommandOf(state, { offsets: [40], sourceOffsets: [36] })])
  return state
}

const advance = (state: MutableLogState, ...updates: ReadonlyArray<FeedUpdate>) =>
  settle(state, [{ kind: "advance-feed", updates }])[0].areStored

const progressOf = (state: MutableLogState, partition = 0) =>
  feedProgressOf(state, state.topicById(TOPIC)!.partitions[partition]!)

describe("the progress of a feed", () => {
  it("starts at the offsets of the promotion, and at 0 in a partition that was added later", () => {
    const state = promotedState()
    assert.include(progressOf(state), { revision: 0, offset: 40, sourceOffset: 36, records: 0 })
    assert.include(progressOf(state, 1), { revision: 0, offset: 0, sourceOffset: 0 })
  })

  it("takes only the first of two updates with the same revision, and none that skips a revision", () => {
    const state = promotedState()
    const updates = [1, 1, 3, 2].map((revision, index) => feedUpdateOf({ revision, offset: 41 + index }))
    assert.deepEqual(advance(state, ...updates), [true, false, false, true])
    assert.deepEqual(advance(state, updates[3]!), [false])
    assert.include(progressOf(state), { revision: 2, offset: 44 })
  })

  it("starts again in a new term, and ignores the updates of an agent that is still in the old one", () => {
    const state = promotedState()
    advance(state, feedUpdateOf({ offset: 41 }))
    settle(state, [promotionCommandOf(state, { term: 1, offsets: [50], sourceOffsets: [46] })])
    assert.deepEqual(advance(state, feedUpdateOf({ revision: 1 }), feedUpdateOf({ revision: 2 })), [false, false])
    assert.include(progressOf(state), { term: 1, revision: 0, offset: 50 })
  })

  it("is not stored after the feed has ended, or after the topic has become a mirror topic in the same entry", () => {
    const [ended, mirrored] = [promotedState(), promotedState()]
    settle(ended, [promotionCommandOf(ended, { isFedBack: false })])
    assert.deepEqual(advance(ended, feedUpdateOf()), [false])
    const before = sortedConfigs(mirrored.topicById(TOPIC)!.configs)
    const results = settle(mirrored, [
      {
        kind: "configure",
        resource: { type: "topic", name: TOPIC },
        before,
        after: [
          [MIRROR_CONFIG, "old"],
          [MIRROR_RESUMED_CONFIG, "0,0"]
        ]
      },
      { kind: "advance-feed", updates: [feedUpdateOf()] }
    ])
    assert.deepEqual(results, [{ result: "configured" }, { areStored: [false] }])
  })

  it("is forgotten when its topic is purged", () => {
    const state = promotedState()
    advance(state, feedUpdateOf())
    settle(state, [{ kind: "delete-topic", topicId: TOPIC, mayBeDone: false }])
    const { deletedAtMs } = state.keptTopics.get(TOPIC)!
    settle(state, [{ kind: "purge-topic", topicId: TOPIC, deletedAtMs }])
    assert.isEmpty(state.feeds.capture())
  })
})

describe("the stored form of a feed's progress", () => {
  const update = {
    ...feedUpdateOf({
      offset: 300,
      sourceOffset: 297,
      records: 259,
      stop: { kind: "foreign", detail: " by producer id 7" },
      foreign: [{ offset: 300, sourceOffset: 295, count: 2 }]
    }),
    jumps: [
      { offset: 300, sourceOffset: 295 },
      { offset: 300, sourceOffset: 297 }
    ],
    bytes: 1_000
  }
  it("never changes in entries and checkpoints", () => {
    const effects = [{ kind: "feed-advanced", updates: [update] }] as const
    assert.equal(encodeEntry(effects).toString("hex"), readGolden("entry-v1-feeds"))
    assert.deepEqual(decodeEntry(encodeEntry(effects)), effects)
    const [state, restored] = [promotedState(), promotedState()]
    advance(state, update)
    assert.include(bodyOf(state).toString("hex"), readGolden("checkpoint-sections-feeds"))
    restoreSections(restored, captureSections(state))
    assert.deepEqual(progressOf(restored), update.progress)
  })

  it("survives the way to the sequencer and back", () => {
    const [command, result] = [{ kind: "advance-feed", updates: [update] } as const, { areStored: [true] }]
    assert.deepEqual(decodeCommand(encodeCommand(command)), command)
    assert.deepEqual(decodeResult(command, encodeResult(command, result)), result)
  })
})
