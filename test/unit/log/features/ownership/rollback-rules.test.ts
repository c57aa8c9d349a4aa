/**
 * Goal: the sequencer enforces the hold of a rollback, and accepts the rollback only at the topic's end offsets.
 * Method: commands against a log state with the topic "orders", which has two partitions.
 */
import { assert, describe, it } from "vitest"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { sortedConfigs } from "#core/log/state/resource-configs.ts"
import {
  encodePromotion,
  lastPromotionOf,
  promotionOf,
  promotionResourceOf,
  shiftOf,
  termStartOf
} from "#core/log/features/ownership/topic-ownership.ts"
import {
  MIRROR_CONFIG,
  MIRROR_HOLD_CONFIG,
  MIRROR_RESUMED_CONFIG,
  MIRROR_SHIFT_CONFIG,
  MIRROR_TERM_CONFIG
} from "#core/model/mirror-config.ts"
import { changeLimits } from "../../../../support/limits.ts"
import { batchOf, commitOf, createTopicOf, idOf, runOf, settle, TOPIC } from "../../log-builders.ts"
import { type ProducerDriver, producerOf, stateWithTransactions } from "../transactions/transaction-driver.ts"
import { type CommitSegmentResult } from "#core/log/features/segments/format.ts"
import { type Configs } from "#core/log/format/resource.ts"

const OTHER = idOf("topic", 2)
const HELD: Configs = [[MIRROR_HOLD_CONFIG, "1 first"]]

const rolledBackAt = (offsets: string): Configs => [
  [MIRROR_CONFIG, "old"],
  [MIRROR_RESUMED_CONFIG, offsets],
  [MIRROR_SHIFT_CONFIG, "2,-1"],
  [MIRROR_TERM_CONFIG, "1"]
]

const configure = (state: MutableLogState, after: Configs): string => {
  const before = sortedConfigs(state.topicById(TOPIC)!.configs)
  const [{ result }] = settle(state, [{ kind: "configure-topics", changes: [{ topicId: TOPIC, before, after }] }])
  return result
}

let segments = 2_000_000

const send = (state: MutableLogState, batch: Parameters<typeof batchOf>[0] = {}): string => {
  const [result] = settle(state, [commitOf((segments += 1), [runOf([batchOf({ offsetCount: 1, ...batch })])])])
  return (result as CommitSegmentResult).runs[0]![0]!.result
}

/** Writes a transaction's next batch as a client does, and returns the first refusal or the batch's result. */
const write = (producer: ProducerDriver, partition = 0, topicId = TOPIC): string => {
  const added = producer.protocol === 1 ? producer.add({ partitions: [{ topicId, partition }], groupIds: [] }) : "done"
  if (!added.startsWith("done")) return added
  return producer.produceNext(partition, topicId)
}

describe("the hold of a rollback", () => {
  it("refuses writes until it is lifted, and does not let a second batch overtake a refused first batch", () => {
    const state = stateWithTransactions()
    const sequence = (baseSequence: number) => ({ producerId: 9, producerEpoch: 0, baseSequence })
    configure(state, HELD)
    assert.deepEqual([send(state), send(state, sequence(0))], ["held", "held"])
    configure(state, [])
    assert.deepEqual(
      [send(state, sequence(1)), send(state, sequence(0)), send(state)],
      ["outOfOrderSequence", "accepted", "accepted"]
    )
  })

  it.for([1, 2] as const)("lets only the open transactions of the topic continue, in protocol %i", (protocol) => {
    const state = stateWithTransactions()
    settle(state, [createTopicOf("other", 2)])
    const [early, late] = [producerOf(protocol, state, "early"), producerOf(protocol, state, "late")]
    const refused = protocol === 1 ? "busy" : "held"
    write(early)
    configure(state, HELD)
    assert.deepEqual([write(early, 1), write(late, 0, OTHER), write(late)], ["accepted", "accepted", refused])
    early.end("committed")
    assert.equal(write(early), refused)
  })
})

describe("a rollback", () => {
  it("is refused unless it states the end offset of every partition", () => {
    const state = stateWithTransactions()
    send(state, { offsetCount: 3 })
    configure(state, HELD)
    const results = ["2,0", "3", "3,0"].map((offsets) => configure(state, rolledBackAt(offsets)))
    assert.deepEqual(results, ["changed", "changed", "configured"])
    const { partitions } = state.topicById(TOPIC)!
    assert.deepEqual(partitions.map(termStartOf), [3, 0])
    assert.deepEqual(partitions.map(shiftOf), [2, -1])
  })

  it("gives a late write a retriable result, so that its retry can be forwarded", () => {
    const state = stateWithTransactions()
    configure(state, rolledBackAt("0,0"))
    assert.equal(send(state), "held")
  })
})

describe("the record of a promotion", () => {
  const record = {
    topicId: TOPIC,
    mirror: "old",
    topic: "orders",
    sourceTopic: "shop",
    sourceTopicId: "id",
    term: 0,
    isFedBack: true,
    offsets: [40, 7],
    sourceOffsets: [36, 8],
    aborted: [1, 0]
  }
  const after = sortedConfigs(encodePromotion(record))
  const store = (state: MutableLogState) =>
    settle(state, [{ kind: "configure", resource: promotionResourceOf(TOPIC), before: [], after }])

  it("keeps its stored format", () => {
    const facts = `{"topicId":"${TOPIC}","mirror":"old","topic":"orders","sourceTopic":"shop","sourceTopicId":"id","term":0,"isFedBack":true}`
    assert.deepEqual(Object.fromEntries(after), { aborted: "1,0", facts, offsets: "14,7", shifts: "4,-1" })
  })

  it("is stored even if the log has no room for other configs", ({ onTestFinished }) => {
    onTestFinished(changeLimits({ configResourcesMax: 0 }))
    const state = stateWithTransactions()
    store(state)
    assert.deepEqual(promotionOf(state, state.topicById(TOPIC)!), record)
  })

  it("does not apply after a rollback", () => {
    const state = stateWithTransactions()
    store(state)
    configure(state, rolledBackAt("0,0"))
    assert.isUndefined(promotionOf(state, state.topicById(TOPIC)!))
    assert.deepEqual(lastPromotionOf(state, TOPIC), record)
  })
})
