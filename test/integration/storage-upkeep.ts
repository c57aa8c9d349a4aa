/**
 * Runs garbage collection and the eraser of an in-process cluster (cluster.ts) round by round, on a clock that the test
 * moves forward. The agents rewrite the records that the eraser lists.
 */
import { Clock, Effect, Layer } from "effect"
import { defaultSettings } from "#core/config/settings.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { SegmentBuilder } from "#core/segment/segment-builder.ts"
import { SEGMENTS_PREFIX, segmentKey } from "#core/segment/segment-key.ts"
import { summarizeBatch } from "#core/segment/segment-summary.ts"
import { deriveLocalSets } from "#regions/local-sets.ts"
import { Collector, collectOnce } from "#replication/garbage-collection/round.ts"
import { QuorumStatus } from "#replication/quorum/quorum.ts"
import { eraseOnce, makeEraser } from "#replication/rewrite/erasure/eraser.ts"
import { sharedBytesOf } from "#replication/rewrite/move/move-progress.ts"
import { endCleanMoves } from "#replication/rewrite/move/old-copies.ts"
import { unfit } from "#replication/rewrite/rewrite-kind.ts"
import { loadStoredRuns } from "#replication/rewrite/stored-runs.ts"
import { storageHandlers } from "../../bin/commands/storage/handlers.ts"
import { runCommand } from "../support/cluster-commands.ts"
import { untilEffect } from "../support/until.ts"
import { idOf } from "../unit/log/log-builders.ts"
import { REGIONS } from "./cluster.ts"
import { flushAll } from "./rewritten-cluster.ts"

export const HOUR_MS = 3_600_000
export const DAY_MS = 24 * HOUR_MS

export const upkeepOf = (cluster, settings = defaultSettings) => {
  const { metadata: store, stores } = cluster
  const [agent] = cluster.agents
  let aheadMs = 0
  const nowMs = () => Date.now() + aheadMs
  const log = { ...agent.log, databaseMs: nowMs, steadyMs: nowMs }
  const quorum = { name: "quorum", buckets: REGIONS, writes: 2, failureDomain: "region" }
  const bucketSets = new Map([["quorum", quorum], ...deriveLocalSets(stores, [quorum])])
  const self = { session: "1".repeat(32), name: "upkeep", region: REGIONS[0] }
  const directory = { self, members: () => [self], allMembers: () => [], allAgents: () => [] }
  const tools = { loadStoredRuns: (wanted) => loadStoredRuns({ store, loadPage: () => unfit("no page") }, wanted) }
  const buckets = new Map(stores.map((bucket) => [bucket.name, bucket]))
  const context = { log, store, buckets, bucketSets, namePrefixes: [], directory, tools }
  const parts = { store, log, bucketSets, buckets: stores, shard: 0, intervalMs: 1, owns: () => true }

  const collect = (delayMs = settings.freeDelayMs) => {
    const collector = new Collector({ ...parts, delayMs, isOurs: () => Effect.succeed(true) })
    return Effect.andThen(collectOnce(collector), collectOnce(collector))
  }
  /** Each round has a new eraser, as after a restart. */
  const erase = Effect.gen(function* () {
    const clock = Object.create(yield* Clock.Clock, { currentTimeMillis: { value: Effect.sync(nowMs) } })
    yield* Effect.provideService(eraseOnce(makeEraser(context, settings)), Clock.Clock, clock)
    const isIdle = () => sharedBytesOf(log.state) === 0 && log.state.rewrites.open.length === 0
    yield* untilEffect("the listed runs are rewritten", isIdle)
    yield* flushAll(cluster)
  })
  const services = Layer.mergeAll(
    Layer.succeed(CommitLog, log),
    Layer.succeed(MetadataStore, store),
    Layer.succeed(PeerDirectory, directory),
    Layer.succeed(QuorumStatus, agent.quorum)
  )
  return {
    nowMs,
    collect,
    erase,
    endCleanMoves: endCleanMoves(context),
    skip: (ms) => void (aheadMs += ms),
    /** Lets the time pass, with a round of both tasks after each step. A failed round is repeated in the next step. */
    pass: Effect.fnUntraced(function* (ms, stepMs = 12 * HOUR_MS) {
      for (let leftMs = ms; leftMs > 0; leftMs -= stepMs) {
        aheadMs += Math.min(leftMs, stepMs)
        yield* Effect.ignore(collect())
        yield* Effect.ignore(erase)
        yield* Effect.ignore(collect())
      }
    }),
    storageStatus: storageHandlers({ topology: { regions: [], buckets: [], settings }, bucketSets }).pipe(
      Effect.flatMap((handlers) => runCommand(handlers, "storage", { action: "status" })),
      Effect.provide(services)
    ),
    /** Commits one segment with these batches, each given as `[topic name, batch, partition]`. */
    commitSegment: Effect.fnUntraced(function* (batches) {
      const builder = new SegmentBuilder()
      for (const [name, batch, partition = 0] of batches) {
        const { topicId } = log.state.topicByName(name)
        builder.add({ topicId, partition, timestampType: "create", batch, summary: summarizeBatch(batch, 0, "create") })
      }
      const address = { segmentId: idOf("segment", log.state.seq), createdAtMs: log.nowMs(), bucketSet: "quorum" }
      const { chunks, segmentBytes, blockOffsets, runs } = builder.seal(address)
      for (const bucket of stores) yield* bucket.store.put(segmentKey(address), chunks)
      yield* log.submit({ kind: "commit-segment", ...address, ackedBuckets: REGIONS, segmentBytes, blockOffsets, runs })
    }),
    /** Returns the regions whose buckets have this text in a segment. */
    regionsWith: (text) =>
      Effect.filter(stores, (bucket) =>
        Effect.gen(function* () {
          const objects = yield* bucket.store.list({ prefix: SEGMENTS_PREFIX, limit: 1_000 })
          const bodies = yield* Effect.forEach(objects, ({ key }) => bucket.store.get(key))
          return bodies.some(({ bytes }) => bytes.includes(text))
        })
      ).pipe(Effect.map((found) => found.map(({ region }) => region)))
  }
}
