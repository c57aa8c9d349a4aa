/** Writes batches and reads them back with the mirror's source client, for tests against real Kafka clusters. */
import { strict as assert } from "node:assert"
import { Deferred, Effect, type Scope } from "effect"
import * as tcpConnector from "#backends/network/tcp-connector.ts"
import { type Cluster, makeCluster } from "#core/client/cluster.ts"
import { parseAddress } from "#core/client/address-book.ts"
import { leaderIn } from "#core/client/leaders.ts"
import { type Fetched, makeReader } from "#core/client/reading/reader.ts"
import { type ClientSecurity } from "#core/client/security.ts"
import { createTopic } from "#core/client/admin/topics.ts"
import { type Connector } from "#core/ports/connector.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { buildBatch, type NewRecord } from "#core/records/build-batch.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"

export const stepDeadlineMs = 60_000
const timestampMs = 1_700_000_000_000

export const run = <A, E>(work: Effect.Effect<A, E, Connector | Scope.Scope>): Promise<A> =>
  Effect.runPromise(Effect.scoped(Effect.provide(work, tcpConnector.layer)))

export const clusterAt = (bootstrap: string, security?: ClientSecurity) =>
  makeCluster({
    bootstrap: [parseAddress(bootstrap)!],
    clientId: "source-test",
    ...(security === undefined ? {} : { security })
  })

/** Every third record has no key, and every fifth has no value. */
const recordOf = (number: number): NewRecord => ({
  key: number % 3 === 0 ? null : Buffer.from(`key-${number}`),
  value: number % 5 === 0 ? null : Buffer.from(`value ${number} `.repeat(20)),
  timestampMs: timestampMs + number
})

/**
 * Creates a topic and writes one batch for each codec, with records numbered from `firstNumber`. Returns their count.
 */
export const writeBatches = Effect.fnUntraced(function* (
  cluster: Cluster,
  topic: { readonly name: string; readonly configs?: Readonly<Record<string, string>> },
  codecs: ReadonlyArray<number>,
  firstNumber = 0
) {
  const recordsPerBatch = 50
  yield* createTopic(cluster, { partitions: 1, replicas: 1, ...topic }, stepDeadlineMs)
  for (const [index, codec] of codecs.entries()) {
    const numbers = Array.from({ length: recordsPerBatch }, (_, number) => index * recordsPerBatch + number)
    const batch = buildBatch({ codec, records: numbers.map((number) => recordOf(firstNumber + number)) })
    yield* write(cluster, topic.name, batch)
  }
  return codecs.length * recordsPerBatch
})

/** Retries until the new topic has a leader. Failed attempts write nothing, so the retries cannot create duplicates. */
const write = Effect.fnUntraced(function* (cluster: Cluster, topic: string, batch: Buffer) {
  for (let attempt = 0; attempt < 100; attempt++) {
    const view = yield* cluster.viewAfter(attempt === 0 ? 0 : cluster.view()!.number, topic)
    const leader = leaderIn(view, topic, 0)
    const topicData = [{ name: topic, partitionData: [{ index: 0, records: batch }] }]
    const body = { acks: -1, timeoutMs: 10_000, topicData }
    const answer =
      leader === undefined ? undefined : yield* cluster.request(leader, { api: Produce, versionMax: 9, body })
    const errorCode = answer?.responses[0]?.partitionResponses[0]?.errorCode
    if (errorCode === 0) return
    yield* Effect.sleep(100)
  }
  return assert.fail(`nothing can be written to ${topic}`)
})

/** Reads all batches of partition 0 up to `endOffset`. The reader keeps running until the scope closes. */
export const readBatches = Effect.fnUntraced(function* (
  cluster: Cluster,
  topic: string,
  endOffset: number,
  onRetry: (error: Error) => void = () => {}
) {
  const all: Array<Fetched> = []
  const done = yield* Deferred.make<Buffer, Error>()
  const reader = yield* makeReader(cluster, {
    onFetched: (fetched) => {
      all.push(fetched)
      if (fetched.nextOffset < endOffset) return Effect.void
      return Effect.asVoid(Deferred.succeed(done, Buffer.concat(all.map(({ batches }) => batches))))
    },
    onProblem: ({ error }) => Effect.asVoid(Deferred.fail(done, error)),
    onRetry
  })
  reader.read({ topic, partition: 0, fromOffset: 0 })
  return yield* Effect.timeoutOrElse(Deferred.await(done), {
    duration: stepDeadlineMs,
    orElse: () => Effect.fail(new Error(`${topic} is not read to ${endOffset}`))
  })
})

/**
 * Checks that the batches contain what `writeBatches` wrote. Message format 0 has no timestamps, so it needs "none".
 */
export const checkRecords = (batches: Buffer, count: number, timestamps: "kept" | "none" = "kept"): void => {
  const cursor = new RecordCursor()
  let number = 0
  batchHeader.walkBatches(batches, (at) => {
    assert.equal(batchHeader.computeCrc(batches, at), batchHeader.crc(batches, at))
    cursor.open(batches, at)
    while (cursor.next()) {
      const { key, value, timestampMs: written } = recordOf(number)
      assert.equal(cursor.offset, number)
      assert.equal(cursor.timestamp, timestamps === "kept" ? written : -1)
      assert.deepEqual([cursor.key(), cursor.value()], [key, value])
      number += 1
    }
  })
  assert.equal(number, count)
}

export const codecsOf = (batches: Buffer): ReadonlyArray<number> => {
  const codecs: Array<number> = []
  batchHeader.walkBatches(batches, (at) => void codecs.push(batchHeader.codec(batches, at)))
  return codecs
}
