/** Connects clients to the agents of a test cluster, and decodes the records that they fetch. */
import { Effect, type Scope } from "effect"
import { assert } from "@effect/vitest"
import * as batchHeader from "#core/records/batch-header.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { startCluster, type TestCluster } from "./cluster.ts"
import { KafkaClient } from "./kafka-client.ts"

export interface SeenRecord {
  readonly offset: number
  readonly timestampMs: number
  readonly value: string
}

/** Splits the records of a response into batches, and asserts that each CRC is valid. */
export const batchesOf = (records: Buffer | null): ReadonlyArray<Buffer> => {
  const batches: Array<Buffer> = []
  if (records === null) return batches
  batchHeader.walkBatches(records, (at, length) => {
    assert.strictEqual(batchHeader.computeCrc(records, at), batchHeader.crc(records, at), "every batch is whole")
    batches.push(records.subarray(at, at + length))
  })
  return batches
}

/** Decodes the records as a consumer would see them. */
export const recordsOf = (records: Buffer | null): ReadonlyArray<SeenRecord> => {
  const cursor = new RecordCursor()
  const seen: Array<SeenRecord> = []
  for (const batch of batchesOf(records)) {
    cursor.open(batch, 0)
    while (cursor.next()) {
      const value = cursor.bytes.toString("utf8", cursor.valueStart, cursor.valueEnd)
      seen.push({ offset: cursor.offset, timestampMs: cursor.timestamp, value })
    }
  }
  return seen
}

/** Runs a test with a cluster of three regions and a client in each region. */
export const withRegions = (
  story: (clients: readonly [KafkaClient, KafkaClient, KafkaClient], cluster: TestCluster) => Promise<void>
): Effect.Effect<void, unknown, Scope.Scope> =>
  Effect.gen(function* () {
    const cluster = yield* startCluster()
    const clients = yield* Effect.forEach(cluster.agents, (agent) => connected(agent.port))
    yield* Effect.promise(() => story([clients[0]!, clients[1]!, clients[2]!], cluster))
  })

/** Opens a connection that closes with the scope. */
export const connected = (port: number): Effect.Effect<KafkaClient, never, Scope.Scope> =>
  Effect.acquireRelease(
    Effect.promise(() => KafkaClient.connect(port)),
    (client) => Effect.sync(() => client.close())
  )
