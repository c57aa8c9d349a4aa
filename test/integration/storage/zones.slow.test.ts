// Goal: what is written to three zones is durable in two, moves on to the regional bucket, leaves the zones, and can be read by
// offset at every moment, whichever of them is away for a while and whoever of the agents dies meanwhile.
// Method: agents in one process over buckets that are directories, each behind a plan of faults; the product's times made small,
// so that half an hour takes some seconds. The log's runs all stay in memory, so its lists are whole with their first.
import { mkdirSync } from "node:fs"
import { join } from "node:path"
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { Effect, Exit, Scope } from "effect"
import { make as makeMemoryMetadata } from "#backends/metadata/memory.ts"
import { FaultPlan, make as makeFaulty } from "../../fakes/faulty-object-store.ts"
import * as FileStore from "#backends/object/directory/store.ts"
import { listsBegin } from "#core/log/format/segment-list.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { segmentKeyPrefix } from "#core/segment/segment-key.ts"
import { changeLimits } from "../../support/limits.ts"
import { type Knobs } from "../../simulation/knobs.ts"
import { temporaryDirectory } from "../../unit/bin/temporary-directory.ts"
import { untilEffect } from "../../support/until.ts"
import { settingsOf, startAgent } from "../cluster.ts"
import { type KafkaClient } from "../kafka-client.ts"
import { connected, recordsOf } from "../connected-clients.ts"

const ZONES = ["z1", "z2", "z3"]
const REGIONAL = "regional"
const REGION = "us-east-1"
// Longer than the horizon, as the product's own.
const HOLD_MS = 5_000
const SMALL: Knobs = {
  // A segment that is committed later than this is refused: on a busy machine one may take seconds.
  orphanHorizonMs: 4_000,
  segmentAheadMaxMs: 1_000,
  segmentListPeriodMs: 500,
  zoneGraceMs: 200,
  tieringCheckMs: 100,
  zoneCheckMs: 100,
  repairBackoffMs: 100,
  repairBackoffMaxMs: 400,
  bucketProbeDelayMs: 200,
  bucketProbeDelayMaxMs: 400
}
const BUCKET_SET = {
  buckets: ZONES,
  writes: 2,
  failureDomain: "zone",
  moves: { to: [REGIONAL], holdMs: HOLD_MS }
} as const

let turnBack = (): void => {}
beforeAll(() => {
  turnBack = changeLimits(SMALL)
})
afterAll(() => turnBack())

const openStores = Effect.fnUntraced(function* (directory: string) {
  const faults = new Map<string, FaultPlan>()
  const stores: Array<Bucket> = []
  for (const name of [...ZONES, REGIONAL]) {
    mkdirSync(join(directory, name))
    const inner = yield* FileStore.make({ bucket: name, directory: join(directory, name), fsync: false })
    const plan = new FaultPlan()
    faults.set(name, plan)
    stores.push({ name, region: REGION, zone: name === REGIONAL ? REGION : name, store: makeFaulty(inner, plan) })
  }
  return { stores, away: (name: string) => faults.get(name)!.add({ fault: { kind: "bucket-vanished" } }) }
})

const keysIn = (stores: ReadonlyArray<Bucket>, name: string) =>
  stores
    .find((bucket) => bucket.name === name)!
    .store.list({ prefix: segmentKeyPrefix("quorum"), limit: 1_000 })
    .pipe(Effect.map((heads) => new Set(heads.map(({ key }) => key))))

const isWithin = (some: ReadonlySet<string>, all: ReadonlySet<string>): boolean =>
  [...some].every((key) => all.has(key))

const produceOne = (client: KafkaClient, n: number) =>
  Effect.promise(async () => {
    const records = buildBatch({ records: [{ key: null, value: Buffer.from(`value ${n}`) }], timestampMs: 1_000 + n })
    const { errorCode, baseOffset } = await client.produce("t", records)
    assert.deepStrictEqual({ errorCode, baseOffset }, { errorCode: errorCodes.NONE, baseOffset: n })
  })

const checkAll = (client: KafkaClient, end: number) =>
  Effect.promise(async () => {
    for (let offset = 0; offset < end;) {
      const { errorCode, records } = await client.fetch("t", { offset })
      assert.strictEqual(errorCode, errorCodes.NONE)
      const seen = recordsOf(records).filter((record) => record.offset >= offset)
      assert.isAbove(seen.length, 0)
      for (const record of seen) {
        assert.strictEqual(record.value, `value ${record.offset}`)
        assert.strictEqual(record.offset, offset++)
      }
    }
  })

describe("three zones and a regional bucket", () => {
  it.live("hold every record between them, whatever is away, and the zones only what is young", () =>
    Effect.gen(function* () {
      const { stores, away } = yield* openStores(temporaryDirectory())
      const metadata = yield* makeMemoryMetadata
      yield* metadata.writeSegmentLists([listsBegin(0)])
      const begin = Effect.fnUntraced(function* (name: string) {
        const scope = yield* Scope.make()
        yield* Effect.addFinalizer((exit) => Scope.close(scope, exit))
        const settings = settingsOf({ "bucket.put.timeout.ms": 2_000 })
        const options = { name, region: REGION, settings, metadata, stores, bucketSet: BUCKET_SET }
        const agent = yield* startAgent(options).pipe(Scope.provide(scope))
        const client = yield* connected(agent.port)
        return { client, log: agent.log, kill: Scope.close(scope, Exit.void) }
      })
      let produced = 0
      /** Time goes on for the log with what is committed. */
      const produceUntil = (what: string, client: KafkaClient, isDone: Effect.Effect<boolean, unknown>) =>
        untilEffect(
          what,
          Effect.andThen(
            Effect.suspend(() => produceOne(client, produced++)),
            isDone
          )
        )
      const first = yield* begin("first")
      yield* Effect.promise(() => first.client.createTopic("t"))
      // One zone is away while records are written, and the regional bucket until long after it was due.
      const [zoneIsBack, regionalIsBack] = [away("z3"), away(REGIONAL)]
      for (; produced < 20; produced++) yield* produceOne(first.client, produced)
      zoneIsBack()
      const old = yield* keysIn(stores, "z1")
      assert.strictEqual(old.size, 20)
      const dueMs = first.log.state.timeMs + HOLD_MS + 1_500
      yield* produceUntil(
        "the log's time is past the hold time",
        first.client,
        Effect.sync(() => first.log.state.timeMs > dueMs)
      )
      assert.isTrue(isWithin(old, yield* keysIn(stores, "z1")), "nothing leaves before it has moved")
      yield* checkAll(first.client, produced)
      // The agent that moves ends in the middle of it; the next one has nothing in memory.
      regionalIsBack()
      yield* produceUntil(
        "the regional bucket has a segment",
        first.client,
        Effect.map(keysIn(stores, REGIONAL), ({ size }) => size > 0)
      )
      yield* first.kill
      const second = yield* begin("second")
      yield* checkAll(second.client, produced)
      const zonesAreRid = Effect.gen(function* () {
        for (const zone of ZONES) {
          const keys = yield* keysIn(stores, zone)
          if ([...old].some((key) => keys.has(key))) return false
        }
        return true
      })
      yield* produceUntil("the zones hold no old segment", second.client, zonesAreRid)
      assert.isTrue(isWithin(old, yield* keysIn(stores, REGIONAL)))
      yield* second.kill
      const third = yield* begin("third")
      yield* checkAll(third.client, produced)
    })
  )
})
