/**
 * A mirror's source loses one broker, and then all of them. The reader must resume by itself within ten seconds of the
 * source's recovery, and read each record exactly once.
 *
 * A producer runs throughout, and each record's value is its offset. A lost or duplicated record therefore shows up as
 * a wrong number.
 */
import { strict as assert } from "node:assert"
import { join } from "node:path"
import { Effect } from "effect"
import { eachRecord } from "#core/client/reading/consumer.ts"
import { makeProducer } from "#core/client/producer.ts"
import { makeReader, type PartitionProblem } from "#core/client/reading/reader.ts"
import { createTopic } from "#core/client/admin/topics.ts"
import { startKafka } from "../../peers/apache-kafka/kafka.ts"
import { freePorts } from "../harness.ts"
import { clusterAt, run, stepDeadlineMs } from "./source-reader.ts"
import { type SystemTest } from "../system-test.ts"

const topic = "orders"
const partitions = Array.from({ length: 6 }, (_, partition) => partition)
const recoveryMs = 10_000
/** How long Kafka takes to replace a dead leader (`broker.session.timeout.ms`). Its default is nine seconds. */
const takeoverMs = 3_000

export const sourceOutage: SystemTest = {
  name: "source client: brokers vanish and return",
  needs: ["kafka"],
  deadlineMs: 400_000,
  run: async ({ dir, onEnd, say }) => {
    const properties = { "broker.session.timeout.ms": String(takeoverMs), "broker.heartbeat.interval.ms": "500" }
    const options = { dir: join(dir, "kafka"), port: await freePorts(), nodes: 3, properties }
    let kafka = await startKafka(options)
    onEnd(async () => await kafka.stop())
    await run(
      Effect.gen(function* () {
        const cluster = yield* clusterAt(kafka.bootstrap[0]!)
        yield* createTopic(cluster, { name: topic, partitions: partitions.length, replicas: 3 }, stepDeadlineMs)
        const written = partitions.map(() => 0)
        const next = partitions.map(() => 0)
        const problems: Array<PartitionProblem> = []
        const producer = makeProducer(yield* clusterAt(kafka.bootstrap[1]!))
        const write = Effect.fnUntraced(function* (partition: number) {
          const records = [{ key: null, value: Buffer.from(String(written[partition])) }]
          const offset = yield* producer.produce({ topic, partition, records, timestampMs: Date.now() })
          assert.equal(offset, written[partition], "the writer is alone, so its records are numbered like the offsets")
          written[partition]! += 1
          yield* Effect.sleep(10)
        })
        for (const partition of partitions) yield* Effect.forkScoped(Effect.forever(write(partition)))

        const reader = yield* makeReader(cluster, {
          onFetched: (fetched) =>
            Effect.sync(() => {
              const { partition } = fetched
              assert.equal(fetched.fromOffset, next[partition], `where partition ${partition} goes on`)
              eachRecord(fetched, (record) => {
                assert.equal(record.value()!.toString(), String(next[partition]))
                next[partition]! += 1
              })
              assert.equal(fetched.nextOffset, next[partition])
            }),
          onProblem: (problem) => Effect.sync(() => void problems.push(problem))
        })
        for (const partition of partitions) reader.read({ topic, partition, fromOffset: 0 })

        /** Waits until the reader has read a newly written record from every partition. */
        const goesOn = Effect.fnUntraced(function* (what: string, withinMs: number) {
          const startedAtMs = performance.now()
          const wanted = written.map((count) => count + 1)
          while (next.some((offset, partition) => offset < wanted[partition]!)) {
            const elapsedMs = performance.now() - startedAtMs
            assert(elapsedMs < withinMs, `${what}: read to ${next.join()}, ${wanted.join()} is wanted`)
            yield* Effect.sleep(20)
          }
          say(`${what}: all partitions go on after ${Math.round(performance.now() - startedAtMs)} ms`)
        })
        const work = Effect.gen(function* () {
          yield* goesOn("at first", stepDeadlineMs)
          kafka.kill(2, "SIGKILL")
          yield* goesOn("one broker is gone", takeoverMs + recoveryMs)
          for (const node of [0, 1]) kafka.kill(node, "SIGKILL")
          yield* Effect.promise(async () => await kafka.stop())
          yield* Effect.sleep(recoveryMs)
          kafka = yield* Effect.promise(async () => await startKafka(options))
          yield* goesOn("all were gone", recoveryMs)
        })
        yield* Effect.raceFirst(work, reader.ended)
        assert.deepEqual(problems, [])
      })
    )
  }
}
