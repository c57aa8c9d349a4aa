/**
 * A topic with transactions is mirrored, promoted, and then compacted in both clusters. Consumers must read the same
 * records in both, at either isolation level. An aborted record is removed, and never replaces or deletes a committed
 * one.
 */
import { strict as assert } from "node:assert"
import { CompressionTypes, type Producer, type Transaction } from "kafkajs"
import { consoleConsume } from "../../peers/apache-kafka/console-clients.ts"
import { franzGoConsume } from "../../peers/franz-go/franz-go.ts"
import { kcatConsume } from "../../peers/kcat.ts"
import { until } from "../../support/until.ts"
import {
  configure,
  createTopic,
  EAGER,
  LAST_KEY,
  linesOf,
  producerOf,
  SHORT_TIMES,
  startCleaningKafka
} from "./compaction.ts"
import { build } from "../harness.ts"
import { applyMirror, askMirror } from "../mirror/mirror-commands.ts"
import { adminOf } from "../mirror/mirror-source.ts"
import { type SystemTest } from "../system-test.ts"

const deadlineMs = 120_000
const topic = "accounts"
const TRANSACTIONS = 60
const KEYS = 150

export const compactedTransactions: SystemTest = {
  name: "compaction: of a mirror's transactions the same records stay as in Kafka",
  needs: ["kafka", "kcat", "franz-go", "meridian"],
  deadlineMs: 400_000,
  run: async (context) => {
    const source = (await startCleaningKafka(context)).bootstrap[0]!
    const cluster = await context.startCluster(SHORT_TIMES)
    const [copy = "", second = "", third = ""] = cluster.bootstrap
    const read = async (bootstrap: string, isolation: "read_committed" | "read_uncommitted") =>
      linesOf(await kcatConsume({ bootstrap, topic, isolation, deadlineMs }))
    await createTopic(await adminOf(source, context), topic, { "segment.ms": EAGER["segment.ms"] })
    const producers = await Promise.all(["a", "b", "c"].map((id) => producerOf(context, source, id)))
    const open = await writeTransactions(producers)
    const written = await read(source, "read_uncommitted")

    await build()
    await applyMirror(cluster, source)
    await until("all is copied", deadlineMs, async () => {
      return (await read(copy, "read_uncommitted").catch(() => [])).length === written.length
    })
    await assert.rejects(askMirror(cluster, "promote", "old", "--allow-active-clients"), /is open at the source/)
    // With the flag, the promotion aborts the open transaction in Meridian.
    await askMirror(cluster, "promote", "old", "--allow-transactional", "--allow-active-clients")
    await open.abort()

    for (const bootstrap of [source, copy]) {
      await configure(await adminOf(bootstrap, context), topic, EAGER)
      const producer = await producerOf(context, bootstrap)
      await until(`${bootstrap} has one record a key, and none that was aborted`, deadlineMs, async () => {
        // Kafka cleans only closed segments.
        await producer.send({ topic, messages: [{ key: LAST_KEY, value: "." }] })
        const all = await read(bootstrap, "read_uncommitted")
        const keys = new Set(all.map((line) => line.split(" ")[1]))
        return keys.size === all.length && (await read(bootstrap, "read_committed")).length === all.length
      })
    }
    const expected = await read(source, "read_committed")
    assert.deepEqual(await read(copy, "read_committed"), expected, "kcat, committed")
    assert.deepEqual(await read(copy, "read_uncommitted"), expected, "kcat, uncommitted")
    assert.deepEqual(linesOf(await franzGoConsume({ bootstrap: second, topic, deadlineMs })), expected, "franz-go")
    await cluster.killEverything()
    await cluster.startAgain()
    assert.deepEqual(await read(second, "read_committed"), expected, "after a restart")
    const from = { partition: 0 }
    const ofJava = await consoleConsume({ bootstrap: third, topic, from, count: expected.length, deadlineMs })
    const offsets = expected.map((line) => Number.parseInt(line, 10))
    assert.deepEqual(
      ofJava.map(({ offset }) => offset),
      offsets,
      "Java"
    )
    context.say(`the same ${expected.length} of ${written.length} records at the same offsets`)
  }
}

/**
 * Writes overlapping transactions, and each producer commits some and aborts others. Every transaction has tombstones,
 * and shares keys with other transactions. Returns a last transaction, which is still open and has written to every
 * key.
 */
async function writeTransactions(producers: ReadonlyArray<Producer>): Promise<Transaction> {
  const write = async (transaction: Transaction, number: number, count: number, firstKey: number) => {
    const messages = Array.from({ length: count }, (_, index) => ({
      key: `key-${(firstKey + index) % KEYS}`,
      value: index % 5 === 4 ? null : `of transaction ${number}`
    }))
    const compression = number % 2 === 0 ? CompressionTypes.GZIP : CompressionTypes.None
    await transaction.send({ topic, messages, compression })
  }
  for (let first = 0; first < TRANSACTIONS; first += producers.length) {
    const open = await Promise.all(producers.map((producer) => producer.transaction()))
    for (const half of [0, 1]) {
      for (const [index, each] of open.entries()) await write(each, first + index, 6, (first + index) * 7 + half * 5)
    }
    await Promise.all(open.map((each, index) => ((first + index) % 5 < 2 ? each.abort() : each.commit())))
  }
  const last = await producers[0]!.transaction()
  await write(last, TRANSACTIONS, KEYS, 0)
  return last
}
