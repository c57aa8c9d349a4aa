// Goal: a recovery names the offsets that merging and freeing have taken from a log, and makes them readable again.
// Method: three agents in one process write and merge. Their database then goes back, and new agents read what it has.
import { assert, describe, it } from "@effect/vitest"
import { Effect, Result } from "effect"
import * as Entropy from "#backends/entropy.ts"
import { make as makeMemoryBucket } from "#backends/object/memory.ts"
import { isOutputId } from "#core/log/features/rewrites/format.ts"
import { pageKeyOf } from "#core/log/state/generations.ts"
import { Entropy as EntropyPort } from "#core/ports/entropy.ts"
import { type ObjectStore, ObjectStoreError } from "#core/ports/object-store.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { ARCHIVE_PREFIX } from "#replication/archive/layout.ts"
import { recoverOpened } from "../../../bin/commands/metadata/recover.ts"
import { openLog } from "../../../bin/commands/shared/offline-log.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { withLimits } from "../../support/limits.ts"
import { makeRestorableDatabase } from "../../fakes/restorable-database.ts"
import { untilEffect } from "../../support/until.ts"
import { REGIONS, startCluster, type TestCluster } from "../cluster.ts"
import { batchesOf, connected, recordsOf } from "../connected-clients.ts"
import { flushAll, merged, readyToRewrite } from "../rewritten-cluster.ts"

const RECORDS = 6
const ALL = Array.from({ length: RECORDS }, (_, n) => `${n}: value ${n}`)
const BUCKET_SETS = new Map([
  ["quorum", { name: "quorum", buckets: REGIONS, writes: 2, failureDomain: "region" } as const]
])

const produce = Effect.fnUntraced(function* ({ agents }: TestCluster) {
  const client = yield* connected(agents[0]!.port)
  yield* Effect.promise(async () => {
    await client.createTopic("t")
    for (let n = 0; n < RECORDS; n += 1) {
      await client.produce(
        "t",
        buildBatch({ records: [{ key: null, value: Buffer.from(`value ${n}`) }], timestampMs: Date.now() })
      )
    }
  })
})

interface Twists {
  readonly isMergeOld?: boolean
  readonly wrap?: (store: ObjectStore) => Partial<ObjectStore>
}

/** A database that is backed up when all records are in index pages, and goes on until they are merged. */
const mergedSinceBackup = Effect.gen(function* () {
  yield* withLimits({ mergePeriodDelays: 1e14, rewriteCheckMs: 10, hiddenPagesKeptMs: 0 })
  const { store, snapshot } = yield* makeRestorableDatabase
  const buckets = REGIONS.map((name) => ({ name, region: name, zone: name, store: makeMemoryBucket({ bucket: name }) }))
  const makeBucket = (region: string) => Effect.succeed(buckets.find(({ name }) => name === region)!.store)
  const deleteArchive = Effect.forEach(buckets, ({ store: bucket }) =>
    Effect.flatMap(bucket.list({ prefix: ARCHIVE_PREFIX, limit: 1_000 }), (all) =>
      bucket.deleteMany(all.map(({ key }) => key))
    )
  )
  const withAgents = <A, E, R>(isRewriting: boolean, work: (cluster: TestCluster) => Effect.Effect<A, E, R>) =>
    Effect.scoped(
      Effect.flatMap(
        startCluster({
          metadata: store,
          makeBucket,
          isRewriting,
          settings: { "merge.delay.ms": 1 }
        }),
        work
      )
    ).pipe(Effect.tap(deleteArchive))
  yield* withAgents(false, (cluster) => Effect.all([readyToRewrite(cluster), produce(cluster), flushAll(cluster)]))
  const putBack = snapshot()
  const { seq } = yield* store.tail(0)
  yield* withAgents(true, (cluster) =>
    Effect.andThen(
      merged(cluster, "t"),
      untilEffect("all swaps have ended", () => cluster.agents[0]!.log.state.rewrites.swapped.length === 0)
    )
  )
  const recover = Effect.fnUntraced(function* (
    acceptGaps: boolean,
    freeDelayMs: number,
    { isMergeOld, wrap }: Twists = {}
  ) {
    const log = yield* openLog(store, "up to a hole")
    if (isMergeOld === true) {
      // As if the orphan horizon had passed since.
      log.tail.state.segments.forgottenMs = Date.now()
      log.tail.state.timeMs = Date.now() + 1
    }
    const wrapped = buckets.map((bucket) => ({ ...bucket, store: { ...bucket.store, ...wrap?.(bucket.store) } }))
    const entropy = yield* Effect.provide(EntropyPort, Entropy.layer)
    const parts = {
      store,
      log,
      declared: { buckets, bucketSets: BUCKET_SETS },
      buckets: wrapped,
      entropy,
      region: REGIONS[0],
      freeDelayMs
    }
    let said = ""
    const say = (text: string) => Effect.sync(() => void (said += text))
    const ended = yield* Effect.result(recoverOpened(parts, { config: undefined, accept: true, acceptGaps }, say))
    return Result.isFailure(ended) ? said + ended.failure.message : said
  })
  const stored = yield* buckets[0]!.store.list({ prefix: "segments/", limit: 100 })
  const keys = stored.map(({ key }) => key)
  return {
    putBack,
    loseRows: store.cut({ shard: 0, after: seq }),
    deleteMergedPages: Effect.flatMap(openLog(store, "up to a hole"), ({ tail }) =>
      store.deleteIndexPagesBefore([{ ...pageKeyOf(tail.state.topicByName("t")!.topicId, 0, 1), offset: RECORDS }])
    ),
    inputs: keys.filter((key) => !isOutputId(key.slice(-32))),
    outputs: keys.filter((key) => isOutputId(key.slice(-32))),
    free: (some: ReadonlyArray<string>) => Effect.forEach(buckets, (bucket) => bucket.store.deleteMany(some)),
    recover,
    read: withAgents(false, readAll)
  }
})

const readAll = Effect.fnUntraced(function* ({ agents }: TestCluster) {
  const client = yield* connected(agents[1]!.port)
  const seen: Array<string> = []
  for (let offset = 0; offset < RECORDS;) {
    const { errorCode, records } = yield* Effect.promise(() => client.fetch("t", { offset }))
    assert.strictEqual(errorCode, errorCodes.NONE)
    seen.push(...recordsOf(records).map((record) => `${record.offset}: ${record.value}`))
    offset = Number(batchesOf(records).at(-1)!.readBigInt64BE()) + 1
  }
  return seen
})

describe("a recovery after merges", () => {
  it.live("takes the records of freed segments from the merged ones", () =>
    Effect.gen(function* () {
      const { putBack, inputs, free, recover, read } = yield* mergedSinceBackup
      putBack()
      yield* free(inputs)
      assert.match(yield* recover(false, 0), /^t\/0 offsets 0 to 5 come back from merged[^]*agents can start now/m)
      assert.deepEqual(yield* read, ALL)
    })
  )

  it.live("mends the index where a lost swap has deleted its pages, however young the log is", () =>
    Effect.gen(function* () {
      const { loseRows, recover, read } = yield* mergedSinceBackup
      yield* loseRows
      const said = yield* recover(false, 1e9)
      assert.match(said, /^t\/0 offsets 0 to 5 come back .*: their index pages are deleted[^]*agents can start now/m)
      assert.deepEqual(yield* read, ALL)
    })
  )

  it.live("finds the runs of a lost join whose pages a recovery has cut before it was stopped", () =>
    Effect.gen(function* () {
      const { deleteMergedPages, inputs, free, recover, read } = yield* mergedSinceBackup
      yield* free(inputs)
      yield* deleteMergedPages
      const said = yield* recover(false, 1e9, { isMergeOld: true })
      assert.match(said, /^t\/0 offsets 0 to 5 come back .*: their index pages are deleted[^]*agents can start now/m)
      assert.deepEqual(yield* read, ALL)
    })
  )

  it.live("reads no output whole, tells of its progress, and goes on after a put whose answer is lost", () =>
    Effect.gen(function* () {
      const { putBack, inputs, outputs, free, recover } = yield* mergedSinceBackup
      yield* withLimits({ scrubRetryMs: 1 })
      putBack()
      yield* free(inputs)
      const whole: Array<string> = []
      const lost = { reason: "TimedOut", outcome: "indefinite", operation: "put", cause: "no answer" } as const
      const wrap = ({ bucket, get, put }: ObjectStore): Partial<ObjectStore> => ({
        get: (key, range) => {
          if (range === undefined && outputs.includes(key)) whole.push(key)
          return get(key, range)
        },
        put: (key, chunks) =>
          key.startsWith("segments/")
            ? Effect.andThen(put(key, chunks), Effect.fail(new ObjectStoreError({ ...lost, bucket, key })))
            : put(key, chunks)
      })
      const said = yield* recover(false, 0, { wrap })
      assert.isEmpty(whole)
      assert.match(said, /^(\d+) of \1 merged or compacted segments are searched$[^]*agents can start now/m)
    })
  )

  it.live("leaves a gap that consumers pass where no segment has the records, and keeps those around it", () =>
    Effect.gen(function* () {
      const { putBack, inputs, outputs, free, recover, read } = yield* mergedSinceBackup
      putBack()
      yield* free([inputs[2]!, ...outputs])
      const [, offset] = /^t\/0 offsets (\d) to \1 are lost[^]*add --accept-gaps$/m.exec(yield* recover(false, 0))!
      assert.include(yield* recover(true, 0), "agents can start now")
      assert.deepEqual(yield* read, ALL.toSpliced(Number(offset), 1))
    })
  )
})
