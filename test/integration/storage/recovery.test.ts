// Goal: a backup whose segments have been merged and deleted since is readable after a recovery, because of the archive.
// Method: three agents in one process write and merge. Their database then goes back, and new agents read what it has.
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import * as Entropy from "#backends/entropy.ts"
import { make as makeMemoryBucket } from "#backends/object/memory.ts"
import { Entropy as EntropyPort } from "#core/ports/entropy.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { custodyIn } from "#replication/archive/key-shares.ts"
import { recoverFromArchive } from "../../../bin/commands/metadata/from-archive.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { withLimits } from "../../support/limits.ts"
import { makeRestorableDatabase } from "../../fakes/restorable-database.ts"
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

it.live("a recovered backup has the merged segments that have replaced its own", () =>
  Effect.gen(function* () {
    yield* withLimits({ mergePeriodDelays: 1e14, rewriteCheckMs: 10, hiddenPagesKeptMs: 0 })
    const { store, snapshot } = yield* makeRestorableDatabase
    const buckets = REGIONS.map((name) => ({
      name,
      region: name,
      zone: name,
      store: makeMemoryBucket({ bucket: name })
    }))
    const makeBucket = (region: string) => Effect.succeed(buckets.find(({ name }) => name === region)!.store)
    const options = { metadata: store, makeBucket, settings: { "merge.delay.ms": 1 } }
    const withAgents = <A, E, R>(isRewriting: boolean, work: (cluster: TestCluster) => Effect.Effect<A, E, R>) =>
      Effect.scoped(Effect.flatMap(startCluster({ ...options, isRewriting }), work))
    yield* withAgents(false, (cluster) => Effect.all([readyToRewrite(cluster), produce(cluster), flushAll(cluster)]))
    const restoreBackup = snapshot()
    const inputs = (yield* buckets[0]!.store.list({ prefix: "segments/", limit: 100 })).map(({ key }) => key)
    yield* withAgents(true, (cluster) => merged(cluster, "t"))
    for (const bucket of buckets) yield* bucket.store.deleteMany(inputs)
    restoreBackup()
    const cluster = {
      declared: { buckets, bucketSets: BUCKET_SETS },
      buckets,
      region: REGIONS[0],
      entropy: yield* Effect.provide(EntropyPort, Entropy.layer),
      custody: custodyIn(BUCKET_SETS, () => []),
      freeDelayMs: 0,
      claimWaitMs: 0,
      existing: store
    }
    yield* recoverFromArchive(cluster, { config: undefined, accept: true, acceptGaps: true }, () => Effect.void)
    assert.deepEqual(yield* withAgents(false, readAll), ALL)
  })
)
