// Goal: a byte that is wrong in the middle of one bucket's copy is never served, and soon is right again, without an operator.
// Method: agents of three regions in one process (cluster.ts) over buckets in memory; the byte is changed behind their back.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { buildBatch } from "#core/records/build-batch.ts"
import { segmentKeyPrefix } from "#core/segment/segment-key.ts"
import { changeLimits } from "../../support/limits.ts"
import { LogCollector } from "../../support/log-collector.ts"
import { untilEffect } from "../../support/until.ts"
import { REGIONS, startCluster } from "../cluster.ts"
import { connected, recordsOf } from "../connected-clients.ts"

const RECORDS = 20

let turnBack = (): void => {}
beforeAll(() => {
  turnBack = changeLimits({ repairCheckMs: 200 })
})
afterAll(() => turnBack())

describe("a wrong byte in one region's copies", () => {
  it.live("is not served, and is replaced while the cluster runs", () => {
    const logs = new LogCollector()
    return Effect.gen(function* () {
      const { agents, stores, metadata } = yield* startCluster({ isRepairing: true })
      // Who knows of nobody else thinks that every copy is its own to replace.
      yield* untilEffect("the agents know each other", () =>
        agents.every(({ memberCount }) => memberCount() === agents.length)
      )
      const [home, far] = [yield* connected(agents[0]!.port), yield* connected(agents[1]!.port)]
      yield* Effect.promise(async () => {
        await home.createTopic("t")
        for (let n = 0; n < RECORDS; n++) {
          const records = buildBatch({ records: [{ key: null, value: Buffer.from(`value ${n}`) }], timestampMs: 1 })
          assert.strictEqual((await home.produce("t", records)).baseOffset, n)
        }
      })
      const bucket = stores.find(({ region }) => region === REGIONS[1])!.store
      const heads = yield* bucket.list({ prefix: segmentKeyPrefix("quorum"), limit: 1_000 })
      assert.isAtLeast(heads.length, 1)
      const sound = new Map<string, Buffer>()
      for (const { key } of heads) {
        const { bytes } = yield* bucket.get(key)
        sound.set(key, Buffer.from(bytes))
        bytes[80]! ^= 0x10
        yield* bucket.deleteMany([key])
        yield* bucket.put(key, [bytes])
      }
      yield* Effect.promise(async () => {
        for (let offset = 0; offset < RECORDS;) {
          const { records } = await far.fetch("t", { offset, maxWaitMs: 500 })
          for (const record of recordsOf(records).filter((each) => each.offset >= offset)) {
            assert.strictEqual(record.value, `value ${record.offset}`)
            offset = record.offset + 1
          }
        }
      })
      const isMended = Effect.gen(function* () {
        if ((yield* metadata.missingCopies({ limit: 10 })).length > 0) return false
        for (const [key, bytes] of sound) {
          const copy = yield* Effect.orElseSucceed(bucket.get(key), () => undefined)
          if (copy?.bytes.equals(bytes) !== true) return false
        }
        return true
      })
      yield* untilEffect("every copy is repaired", isMended)
      const replaced = agents.reduce((sum, { repair }) => sum + repair.counters[REGIONS[1]]!.replaced, 0)
      assert.strictEqual(replaced, sound.size, "each once, by whoever")
      // It is logged after the rows are deleted.
      yield* untilEffect("the repair is logged", () => logs.events().includes("repair.copies_replaced"))
    }).pipe(Effect.provide(logs.layer))
  })
})
