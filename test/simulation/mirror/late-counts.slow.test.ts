/**
 * Goal: `verify` and `delete` account for late records correctly after a carry-over or a recovery.
 * Method: scripts on simulated agents and a simulated source.
 */
import { assert, it, onTestFinished } from "vitest"
import { feedIdOf } from "#replication/mirror/source/source-producer-ids.ts"
import { carryOverTopics } from "../../../bin/commands/mirror/carry-over.ts"
import { deleteMirror } from "../../../bin/commands/mirror/mirror.ts"
import { changeLimits } from "../../support/limits.ts"
import { type ScriptedMirror } from "./scripted-mirror.ts"
import { rollBack, setUpPromoted, verify } from "./two-way-mirror.ts"

const carryOver = (m: ScriptedMirror) =>
  m.command((send) => carryOverTopics(send, { name: "old", topics: [], excludedTopics: [], dryRun: false }))

const remove = (m: ScriptedMirror) => m.command((send) => deleteMirror(send, "old", { deleteTopics: false })).output

it("`verify` accounts for every record after a carry-over, and after the next rollback", () => {
  const { m, orders } = setUpPromoted()
  m.write(orders, 2)
  m.untilStatus(/carry-over/)
  m.produce("orders")
  carryOver(m)
  m.pass(10_000)
  const expected = /^orders: equal \(4 records, .*\); 2 carried-over records not compared\n$/
  assert.match(verify(m).output, expected)
  assert.strictEqual(rollBack(m).exitCode, 0)
  assert.match(verify(m).output, expected)
})

it("`delete` does not list the records that have just been carried over", () => {
  onTestFinished(changeLimits({ mirrorLateCheckMs: 20_000 }))
  const { m, orders } = setUpPromoted({ fields: { reverse: false } })
  m.write(orders, 2)
  m.untilStatus(/2 records written/)
  carryOver(m)
  assert.strictEqual(remove(m), "mirror old is deleted\n")
})

it("a late record is found among the batches of a forgotten feed, and unread records make the count an upper bound", () => {
  onTestFinished(changeLimits({ mirrorSampleBytes: 200 }))
  const { m, orders } = setUpPromoted({ fields: { reverse: false } })
  const producerId = feedIdOf({ clusterId: m.state.clusterId, term: 0 }, 3)
  for (let baseSequence = 0; baseSequence < 200; baseSequence++) {
    m.write(orders, 1, { producerId, producerEpoch: 0, baseSequence })
    if (baseSequence === 130) m.write(orders, 1)
  }
  m.untilStatus(/orders\/0: 1 record written to the source after the promotion by a producer without an id:/)
  m.write(orders, 10)
  m.pass(5_000)
  assert.include(remove(m), "orders/0: up to 11 records written")
})

it.each([
  ["a remaining", 15, "1 record", /^(?!.*lost).*\b1 record/s],
  ["a deleted", 5, "up to 10 records", /up to 10 late offsets lost/]
])("%s late record is reported after the source has deleted a feed's first batches", (_, lateAfter, count, carried) => {
  const { m, orders } = setUpPromoted({ fields: { reverse: false } })
  const producerId = feedIdOf({ clusterId: m.state.clusterId, term: 0 }, 3)
  for (let baseSequence = 0; baseSequence < 20; baseSequence++) {
    m.write(orders, 1, { producerId, producerEpoch: 0, baseSequence })
    if (baseSequence === lateAfter) m.write(orders, 1)
  }
  orders.startOffset = 13
  m.untilStatus(/written to the source/)
  assert.include(m.statusText(), `orders/0: ${count} written`)
  assert.match(carryOver(m).output, carried)
})
