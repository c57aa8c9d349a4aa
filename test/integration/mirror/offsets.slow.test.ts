/**
 * Goal: groups continue with the next record in either cluster, and late records are carried over exactly once.
 * Method: two playgrounds, one of which is the source. Transactions and a late writer make their offsets differ.
 */
import { assert, describe, it } from "vitest"
import { until } from "../../support/until.ts"
import { commitOffset } from "../commit-offset.ts"
import { endsOf, mirrorOf, type Started, startWith, untilCopied, writeDocument } from "./mirrored-playgrounds.ts"

const topic = "orders"

const connect = async (cluster: Started) => {
  const { client } = cluster
  const [admin, producer] = [client.admin(), client.producer()]
  const transactional = client.producer({ transactionalId: "app", idempotent: true })
  await Promise.all([admin.connect(), producer.connect(), transactional.connect()])
  const offsetOf = async (groupId: string) =>
    Number((await admin.fetchOffsets({ groupId, topics: [topic] }))[0].partitions[0].offset)
  return {
    admin,
    offsetOf,
    send: (...values: ReadonlyArray<string>) => producer.send({ topic, messages: values.map((value) => ({ value })) }),
    begin: async (value: string) => {
      const transaction = await transactional.transaction()
      await transaction.send({ topic, messages: [{ value }] })
      return transaction
    },
    commit: (groupId: string, offset: number) => commitOffset(cluster.port, { groupId, topic, offset }),
    untilOffset: (groupId: string, offset: number) =>
      until(`${groupId} is at offset ${offset}`, async () => (await offsetOf(groupId)) === offset),
    /** Returns `offset:value` for each committed record, and `offset:value@source offset` for a carried one. */
    read: async (last: string) => {
      const seen: Array<string> = []
      const consumer = client.consumer({ groupId: "reader", maxWaitTimeInMs: 100 })
      await consumer.subscribe({ topic, fromBeginning: true })
      await consumer.run({
        autoCommit: false,
        eachMessage: async ({ message: { offset, value, headers } }) => {
          const origin = headers["meridian.source.offset"]
          seen.push(`${offset}:${String(value)}${origin === undefined ? "" : `@${String(origin)}`}`)
        }
      })
      await until("the last record is read", () => seen.some((each) => each.includes(last)))
      await consumer.disconnect()
      return seen.join(" ")
    },
    close: () => Promise.all([admin.disconnect(), producer.disconnect(), transactional.disconnect()])
  }
}

const startMirror = async (more: string) => {
  const [source, copy] = await Promise.all([startWith("old"), startWith("new")])
  const [there, here] = await Promise.all([connect(source), connect(copy)])
  await there.admin.createTopics({ topics: [{ topic }] })
  await there.send("a", "b")
  await there.commit("stays", 1)
  const document = writeDocument(copy, source, { include: topic, more })
  await until("the mirror is applied", async () => (await mirrorOf(copy)("apply", document)).exitCode === 0)
  await untilCopied(source, copy, topic)
  const run = async (action: string, ...flags: ReadonlyArray<string>): Promise<string> => {
    const { exitCode, stdout, stderr } = await mirrorOf(copy)(action, "old", ...flags)
    assert.strictEqual(exitCode, 0, stdout + stderr)
    return stdout
  }
  return { source, copy, there, here, run, document }
}

describe("a promoted topic", () => {
  it("syncs committed offsets in both directions, across a carry-over and a rollback", async () => {
    const { source, copy, there, here, run, document } = await startMirror("reverse: true")
    const preview = await mirrorOf(copy)("apply", document, "--dry-run")
    assert.match(preview.stdout, /orders: identical in both clusters/)
    await run("promote", "--allow-active-clients")
    await (await here.begin("aborted")).abort()
    const transaction = await here.begin("c")
    const offsets = [{ topic, partitions: [{ partition: 0, offset: "4" }] }]
    await transaction.sendOffsets({ consumerGroupId: "moves", topics: offsets })
    await transaction.commit()
    await there.untilOffset("moves", 2)
    await until("c is fed", async () => String(await endsOf(source, topic)) === "0: 3")

    await there.send("late")
    assert.match(await run("carry-over", "--dry-run"), /orders\/0: 1 record to carry over/)
    await here.send("d")
    await here.commit("moves", 7)
    assert.match(await run("carry-over"), /orders\/0: 1 record carried over/)
    await here.send("e")
    assert.match(await run("rollback"), /its offsets differ/)
    assert.strictEqual(await there.offsetOf("moves"), 3, "the group has not consumed the late record")

    await there.send("f")
    await there.commit("stays", 5)
    await here.untilOffset("stays", 8)
    assert.strictEqual(await here.offsetOf("moves"), 7, "the rounded offset does not come back")
    await here.commit("moves", 9)
    await there.untilOffset("moves", 6)
    assert.strictEqual(await here.read("f"), "0:a 1:b 4:c 6:d 7:late@3 8:e 9:f")
    assert.strictEqual(await there.read("f"), "0:a 1:b 2:c 3:late 4:d 5:e 6:f")
    assert.match(await run("status"), /group, fed back[^]*moves +synced/)
    await Promise.all([here.close(), there.close()])
  })

  it("gets the committed late records once without reverse, and waits for an open transaction", async () => {
    const { there, here, run } = await startMirror("")
    await run("promote", "--allow-active-clients")
    await here.send("c")
    await there.send("late")
    await (await there.begin("aborted")).abort()
    const open = await there.begin("open")
    assert.match(await run("carry-over", "--dry-run"), /1 record to carry over\n.*would wait for a transaction/)
    await until("the status lists them", async () => /carry-over old/.test(await run("status")))
    const commands = Promise.all([run("carry-over"), run("carry-over")])
    assert.strictEqual(await here.read("late"), "0:a 1:b 2:c 3:late@2")
    await open.commit()
    await commands
    assert.match(await run("carry-over"), /no late records/)
    await here.send("last")
    assert.strictEqual(await here.read("last"), "0:a 1:b 2:c 3:late@2 4:open@5 5:last")
    await until("the status has no problem", async () => !/problems/.test(await run("status")))
    await Promise.all([here.close(), there.close()])
  })
})
