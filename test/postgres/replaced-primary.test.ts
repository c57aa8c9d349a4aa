/**
 * Goal: nothing relies on the reads of a replaced primary that keeps running, and a working primary pays little for that.
 * Method: a real primary and its synchronous standby, which is promoted. The store under test knows only the old primary.
 */
import { assert, it } from "@effect/vitest"
import { Effect, Exit } from "effect"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { make as makeMemoryBucket } from "#backends/object/memory.ts"
import { logLimits } from "#core/log/limits.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { agentOf, nonceOf, rowOf } from "../contract/metadata-store/rows.ts"
import { REGIONS, settingsOf, startAgent } from "../integration/cluster.ts"
import { connected } from "../integration/connected-clients.ts"
import { type PostgresServerProcess, sql } from "../peers/postgres/postgres.ts"
import { withLimits } from "../support/limits.ts"
import { untilEffect } from "../support/until.ts"
import { openStore, startEmptyPair } from "./replicated-pair.ts"

const LATEST = -1
const PAGE = { topicId: nonceOf(1), partition: 0, baseOffset: 0, nextOffset: 1, maxTimestampMs: 0, page: Buffer.of(1) }

/** Completes at the earliest moment at which a failover may let the new primary commit. */
const failOverTo = (standby: PostgresServerProcess) =>
  Effect.andThen(Effect.promise(standby.promote), Effect.sleep(metadataStoreLimits.postgresPromotionGapMs))

/** A call to a primary without a standby either fails or waits. */
const succeeds = (call: Effect.Effect<unknown, unknown>) => Effect.isSuccess(Effect.timeout(call, 2_000))

it.live("a store gets no outdated result from a replaced primary, but still finds the pages of fetches", () =>
  Effect.gen(function* () {
    const { west, urls } = yield* startEmptyPair
    const { store, reportStore } = yield* openStore(urls[0])
    yield* Effect.andThen(store.append(rowOf(1)), store.writeIndexPages([PAGE]))
    assert.equal((yield* store.tail(0)).seq, 1)
    yield* failOverTo(west)
    yield* (yield* openStore(urls[1])).store.append(rowOf(2))

    const range = { ...PAGE, fromOffset: 0, toOffset: 1, pagesMax: 1 }
    const reads = {
      tail: store.tail(0),
      emptyRead: store.read({ shard: 0, after: 1, limit: 1 }),
      agents: store.agents,
      progress: store.progress("scrub"),
      lists: store.segmentLists({ shard: 0, bucketSet: "a", fromMs: 0, beforeMs: 1, limit: 1 }),
      search: store.findIndexPage({ ...PAGE, query: { kind: "since", timestampMs: 1, fromOffset: 0 } }),
      searches: store.readIndexPages([{ ...range, search: { kind: "largest-timestamp", fromOffset: 0 } }], "request"),
      backgroundPages: store.readIndexPages([range]),
      fetchedPages: store.readIndexPages([range], "request"),
      fetchedPage: store.findIndexPage({ ...PAGE, query: { kind: "offset", offset: 0 } }),
      report: reportStore.tail(0)
    }
    const served = yield* Effect.filter(Object.entries(reads), ([, read]) => succeeds(read), { concurrency: 10 })
    assert.sameMembers(
      served.map(([name]) => name),
      ["fetchedPages", "fetchedPage", "report"]
    )
    assert.include((yield* Effect.flip(store.tail(0))).message, "synchronous standby is not confirming commits")
    assert.lengthOf(yield* Effect.promise(() => sql(urls[0], WAITING)), 1)
  })
)

const WAITING = "SELECT 1 FROM pg_stat_activity WHERE wait_event IN ('SyncRep', 'advisory')"

it.live("an agent at a replaced primary returns no latest offset, and gives up its state lease and its ACLs", () =>
  Effect.gen(function* () {
    yield* withLimits({ cutOffMs: 10_000 })
    const { west, urls } = yield* startEmptyPair
    const { log, port } = yield* startAgent({
      name: "alone",
      region: REGIONS[0],
      settings: settingsOf({ "acl.mode": "enforce", "allow.everyone.if.no.acl.found": true }),
      metadata: (yield* openStore(urls[0])).store,
      stores: REGIONS.map((name) => ({ name, region: name, zone: name, store: makeMemoryBucket({ bucket: name }) }))
    })
    const [client, reader] = [yield* connected(port), yield* connected(port)]
    const hasLatest = Effect.promise(async () => (await client.listOffset("orders", LATEST)).offset === 0)
    yield* Effect.promise(() => client.createTopic("orders"))
    assert.isTrue(yield* hasLatest)
    assert.isTrue(log.lease.isValid())

    yield* failOverTo(west)
    const [latest] = yield* Effect.all([Effect.timeoutOption(hasLatest, 2_000), Effect.sleep(logLimits.stateLeaseMs)], {
      concurrency: 2
    })
    assert.isFalse(latest._tag === "Some" && latest.value, "the agent has returned a latest offset")
    assert.isFalse(log.lease.isValid())
    const fetch = Effect.exit(Effect.tryPromise(() => reader.fetch("orders")))
    assert.deepEqual(
      Exit.map(yield* fetch, ({ errorCode }) => errorCode),
      Exit.succeed(errorCodes.NONE)
    )
    yield* untilEffect("the agent closes the connection", Effect.map(fetch, Exit.isFailure))
  })
)

it.live("reads write nothing after a renewal or without a synchronous standby, and otherwise share one write", () =>
  Effect.gen(function* () {
    // The lease must outlast the test on a slow machine.
    yield* withLimits({ postgresLeaseMs: 60_000 })
    const { west, urls } = yield* startEmptyPair
    const countWrites = Effect.fnUntraced(function* (url: string, isRenewed: boolean) {
      const { store } = yield* openStore(url)
      const agent = agentOf("reader", 1)
      if (isRenewed) yield* store.renew({ ...agent, nodeId: Number(yield* store.register(agent, 1_000)) }, 1_000)
      const nextId = Effect.promise(async () => Number((await sql(url, "SELECT txid_current() AS id"))[0]!["id"]))
      const before = yield* nextId
      yield* Effect.replicateEffect(store.tail(0), 20, { concurrency: 10 })
      return (yield* nextId) - before - 1
    })
    assert.deepEqual([yield* countWrites(urls[0], true), yield* countWrites(urls[0], false)], [0, 1])
    yield* Effect.promise(west.promote)
    assert.equal(yield* countWrites(urls[1], false), 0)
  })
)
