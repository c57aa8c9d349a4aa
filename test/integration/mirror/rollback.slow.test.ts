/**
 * Goal: a topic moves between two clusters several times while a producer writes, and both keep every record once.
 * Method: two playgrounds, one of which is the source. Transactions make the offsets of the two clusters differ.
 */
import { assert, describe, it } from "vitest"
import { until } from "../../support/until.ts"
import { endsOf, mirrorOf, readUntilLast, startWith, writeDocument } from "./mirrored-playgrounds.ts"

describe("a mirror with forward and reverse", () => {
  it("is promoted and rolled back twice under a running producer", async () => {
    const [source, copy] = await Promise.all([startWith("old"), startWith("new")])
    const admin = source.client.admin()
    await admin.createTopics({ topics: [{ topic: "orders" }] })
    await admin.disconnect()
    const run = async (action: string, ...flags: ReadonlyArray<string>): Promise<string> => {
      const { exitCode, stdout, stderr } = await mirrorOf(copy)(action, "old", ...flags)
      assert.strictEqual(exitCode, 0, stdout + stderr)
      return stdout
    }
    const document = writeDocument(copy, source, { include: "orders", more: "forward: true\nreverse: true" })
    await until("the mirror is applied", async () => (await mirrorOf(copy)("apply", document)).exitCode === 0)
    await until("the mirror topic exists", async () => (await endsOf(copy, "orders")).length > 0)

    const producer = copy.client.producer({ idempotent: true, retry: { retries: 1 } })
    await producer.connect()
    const send = (value: string) => producer.send({ topic: "orders", messages: [{ value }] })
    const sent: Array<string> = []
    const stopped = new AbortController()
    const producing = (async () => {
      while (!stopped.signal.aborted) await send(String(sent.push(String(sent.length + 1))))
    })()
    const transactional = copy.client.producer({ transactionalId: "app", idempotent: true })
    await transactional.connect()
    for (const outcome of ["commit", "abort"] as const) {
      assert.match(await run("promote", "--allow-active-clients"), /orders is writable here/)
      const transaction = await transactional.transaction()
      await transaction.send({ topic: "orders", messages: [{ value: outcome }] })
      await transaction[outcome]()
      assert.match(await run("rollback"), /orders is a mirror topic again; its offsets differ/)
    }
    stopped.abort()
    await producing
    await send("last")
    await Promise.all([producer.disconnect(), transactional.disconnect()])

    const [here, there] = await Promise.all([readUntilLast(copy, "orders"), readUntilLast(source, "orders")])
    assert.deepEqual(here, there)
    assert.deepEqual(here.toSpliced(here.indexOf("commit"), 1), [...sent, "last"])
    assert.match(await run("verify"), /orders: equal/)
  })
})
