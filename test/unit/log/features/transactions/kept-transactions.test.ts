/**
 * Goal: a topic that is deleted during a transaction, and restored later, shows how the transaction ended. Method:
 * commands are decided and applied on a log state in memory.
 */
import { assert, describe, it } from "vitest"
import { encodeCheckpoint } from "#core/log/checkpoint/checkpoint.ts"
import { type Command } from "#core/log/format/command.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { MIRROR_CONFIG } from "#core/model/mirror-config.ts"
import { digest } from "../../../../support/log-digest.ts"
import { restored } from "../../checkpoint/checkpoint-builders.ts"
import { applyEffects, batchOf, commitOf, runOf, settle, TOPIC } from "../../log-builders.ts"
import { GROUP, offsetOf, producerOf, stateWithTransactions } from "./transaction-driver.ts"

const DELETE: Command = { kind: "delete-topic", topicId: TOPIC, mayBeDone: false }
const RESTORE: Command = { kind: "restore-topic", topicId: TOPIC, name: "orders" }

const summaryOf = (state: LogState) => {
  const { highWatermark, transactions } = state.topicById(TOPIC)!.partitions[0]!
  return {
    highWatermark,
    open: transactions?.open.size ?? 0,
    aborted: transactions?.aborts.resident.transactions ?? []
  }
}

describe.each(["committed", "aborted"] as const)("a transaction that is %s while its topic is deleted", (outcome) => {
  it.each([
    "delete | end | restore",
    "delete end | restore",
    "end delete | restore",
    "delete | end restore",
    "delete | restore end",
    "delete | restore delete end | restore",
    "delete end restore | restore"
  ])("has its marker and its offsets after the entries: %s", (entries) => {
    const producer = producerOf(2)
    const { state } = producer
    settle(state, [{ kind: "commit-offsets", epoch: 0, groupId: GROUP, offsets: [offsetOf(3), offsetOf(4, 1)] }])
    producer.produce(0)
    producer.stage(10)
    const commands = { delete: DELETE, restore: RESTORE, end: producer.commands.end(outcome) }
    for (const entry of entries.split(" | ")) {
      settle(
        state,
        entry.split(" ").map((name) => commands[name as keyof typeof commands])
      )
      assert.deepEqual(digest(restored(encodeCheckpoint(state))), digest(state))
    }
    const aborted = outcome === "aborted" ? [{ producerId: 0, firstOffset: 0, lastOffset: 1 }] : []
    assert.deepEqual(summaryOf(state), { highWatermark: 2, open: 0, aborted })
    const offsets = [0, 1].map((partition) => state.group(GROUP)!.offsets.get(TOPIC, partition)!.offset)
    assert.deepEqual(offsets, [outcome === "committed" ? 10 : 3, 4])
  })
})

describe("a deleted topic with transactions", () => {
  it("does not prevent a commit after it has been purged", () => {
    const producer = producerOf(2)
    producer.produce(0)
    producer.stage(10)
    producer.send(DELETE)
    const { deletedAtMs } = producer.state.keptTopics.get(TOPIC)!
    settle(producer.state, [{ kind: "purge-topic", topicId: TOPIC, deletedAtMs }, producer.commands.end("committed")])
    assert.deepEqual([producer.known.lastOutcome, producer.state.unpacked.byteLength], ["committed", 0])
  })

  it("gets an abort marker for each open transaction of its mirror when it is restored", () => {
    const state = stateWithTransactions()
    applyEffects(state, [
      { kind: "configured", resource: { type: "topic", name: TOPIC }, configs: [[MIRROR_CONFIG, "old"]] }
    ])
    const transactions = [7, 8].map((producerId, offset) => ({ kind: "begun", producerId, offset }) as const)
    settle(state, [
      commitOf(1, [runOf([batchOf({ offsetCount: 2 })], { copied: { expectedOffset: 0, transactions } })])
    ])
    settle(state, [DELETE])
    settle(state, [RESTORE, RESTORE])
    const aborted = [7, 8].map((producerId, offset) => ({ producerId, firstOffset: offset, lastOffset: offset + 2 }))
    assert.deepEqual(summaryOf(state), { highWatermark: 4, open: 0, aborted })
    assert.deepEqual(digest(restored(encodeCheckpoint(state))), digest(state))
  })
})
