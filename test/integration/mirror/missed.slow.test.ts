/**
 * Goal: what the source deleted before it was copied is named for good: as a loss with its offsets, or as expired.
 * Method: a mirror is paused while records of a minute ago come and are deleted. The copy keeps records for a second, so those that
 * another follows had expired; where nothing is left, they may have been young. All agents are started again before the last look.
 */
import { assert, describe, it } from "vitest"
import { until } from "../../support/until.ts"
import { apply, mirrorOf, startIn, startWith, untilCopied, writeDocument } from "./mirrored-playgrounds.ts"

const LOST = /orders\/0: the source deleted offsets 10 to 19 before they were copied/
const EXPIRED = /5 records .*older/

describe("a mirror whose source deletes records early", () => {
  it("tells losses with their offsets, and goes on telling them after a restart", async () => {
    const source = await startWith("old")
    const copy = await startWith("new")
    const admin = source.client.admin()
    const producer = source.client.producer()
    await Promise.all([admin.connect(), producer.connect()])
    await admin.createTopics({ topics: [{ topic: "orders", numPartitions: 2 }] })
    const timestamp = String(Date.now() - 60_000)
    const sendTen = () => {
      const messages = [0, 1].flatMap((partition) =>
        Array.from({ length: 10 }, () => ({ partition, value: "x", timestamp }))
      )
      return producer.send({ topic: "orders", messages })
    }
    await sendTen()
    const mirror = mirrorOf(copy)
    await apply(mirror, writeDocument(copy, source, { include: "orders", more: "settings: { retention.ms: 1000 }" }))
    await untilCopied(source, copy, "orders")

    assert.strictEqual((await mirror("pause", "old")).exitCode, 0)
    await until("no agent copies", async () => {
      return JSON.parse((await mirror("status", "old", "--json")).stdout).topics[0].partitions.every(
        ({ agent }) => agent === undefined
      )
    })
    await sendTen()
    const partitions = [
      { partition: 0, offset: "20" },
      { partition: 1, offset: "15" }
    ]
    // kafkajs has to know the leaders.
    await admin.fetchTopicOffsets("orders")
    await admin.deleteTopicRecords({ topic: "orders", partitions })
    assert.strictEqual((await mirror("resume", "old")).exitCode, 0)
    await untilCopied(source, copy, "orders")
    const told = (await mirror("status", "old")).stdout
    assert.match(told, LOST)
    assert.match(told, EXPIRED)

    await copy.playground.stop()
    const again = await startIn(copy.dir)
    const mirrorAgain = mirrorOf(again)
    const status = JSON.parse((await mirrorAgain("status", "old", "--json")).stdout)
    assert.deepStrictEqual(status.missed, {
      ranges: [
        { topic: "orders", partition: 0, fromOffset: 10, nextOffset: 20, kind: "lost" },
        { topic: "orders", partition: 1, fromOffset: 10, nextOffset: 15, kind: "expired" }
      ],
      others: { lost: 0, expired: 0 }
    })
    assert.strictEqual((await mirrorAgain("restart", "old", "--topic", "orders")).exitCode, 0)
    await until("they are forgotten with the copy", async () => {
      return !LOST.test((await mirrorAgain("status", "old")).stdout)
    })
    await Promise.all([admin, producer].map((each) => each.disconnect()))
  })
})
