/**
 * Goal: a relayed PUT lets the author send its command earlier, never weakens the quorum, and costs little if the
 * sequencer's agent fails. That agent accepts only valid PUTs, within its limits.
 * Method: a relay and a PUT server on the test clock, joined by a link that the test controls. The author is in r2,
 * and its PUTs take 65 ms to r1, where the sequencer is, 5 ms to r2 and 140 ms to r3.
 */
import { assert, describe, it } from "@effect/vitest"
import { Duration, Effect, Exit, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { CommitLog } from "#core/log/commit-log.ts"
import { SegmentCommits } from "#core/log/segment-commits.ts"
import { MiB } from "#core/model/byte-units.ts"
import { limits } from "#core/model/limits.ts"
import { PeerPut } from "#core/peer/api/10013-peer-put.ts"
import { PeerError } from "#core/peer/peer-error.ts"
import { PeerLinks } from "#core/peer/peer-links.ts"
import { makePutHandler } from "#core/peer/peer-puts.ts"
import { type RelayedPut } from "#core/ports/relayed-puts.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { SegmentStore } from "#core/ports/segment-store.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import * as PutRelay from "#replication/quorum/relay/put-relay.ts"
import { relayLimits } from "#replication/quorum/relay/limits.ts"
import * as PutServer from "#replication/quorum/relay/put-server.ts"
import { QuorumStatus } from "#replication/quorum/quorum.ts"
import { withLimits } from "../../../../support/limits.ts"
import { unpublishedMetrics } from "../../../../fakes/stand-in-layers.ts"
import { agentIn, holds, makeAddress, makeWorld, missingBuckets, peersOf, timed } from "../quorum-world.ts"

const SEGMENT = Buffer.alloc(1_000, 7)
const SET = { name: "quorum", buckets: ["b1", "b2", "b3"], writes: 2, failureDomain: "region" } as const
const PUT_MS = [65, 5, 140]
const SEQUENCER = agentIn("r1", 1)
const DENIED = { kind: "fail", when: "before", reason: "AccessDenied", outcome: "definite" } as const

const startServer = Effect.fnUntraced(function* (isEnabled = true) {
  const world = yield* makeWorld()
  const sets = new Map([["quorum", { ...SET, buckets: [...SET.buckets] }]])
  const options = { buckets: world.buckets.map(({ bucket }) => bucket), bucketSets: sets, region: "r1", isEnabled }
  const server = yield* Effect.provideService(PutServer.make(options), QuorumStatus, world.status)
  const put = Effect.fnUntraced(function* (changes: Partial<RelayedPut> = {}) {
    const address = yield* makeAddress
    const segment = changes.segment ?? SEGMENT
    const request = { key: segmentKey(address), bucket: "b1", crc: crc32c(segment), segment, ...changes }
    const fiber = yield* Effect.forkChild(server.put(request), { startImmediately: true })
    yield* TestClock.adjust(0)
    const quorumWith = (ackedBuckets: ReadonlyArray<string>, segmentBytes = segment.length) =>
      server.quorumOf({ ...address, segmentBytes, ackedBuckets })
    return {
      fiber,
      key: request.key,
      quorumWith,
      kind: () => Exit.getSuccess(fiber.pollUnsafe() ?? Exit.fail("")).value?.kind
    }
  })
  return { world, home: world.buckets[0]!, members: sets.get("quorum")!.buckets, server, put }
})

describe("the sequencer's agent", () => {
  it.effect("counts its copy only after the bucket has acknowledged it", () =>
    Effect.gen(function* () {
      const { home, put } = yield* startServer()
      home.plan.add({ fault: { kind: "delay", ms: 20 } })
      const { quorumWith, key, kind } = yield* put()
      assert.isUndefined(quorumWith(["b2"]))
      yield* TestClock.adjust(20)
      assert.deepEqual([kind(), quorumWith(["b2"])], ["stored", ["b2", "b1"]])
      assert.isTrue(yield* holds(home, key, SEGMENT))
      home.plan.add({ fault: DENIED })
      const denied = yield* put()
      yield* TestClock.adjust(20)
      assert.deepEqual([denied.kind(), denied.quorumWith(["b2"])], ["failed", undefined])
    })
  )

  it.effect(
    "finds a quorum only in distinct failure domains of the current members, for a copy of the right size",
    () =>
      Effect.gen(function* () {
        const { members, put } = yield* startServer()
        const { quorumWith } = yield* put()
        assert.isUndefined(quorumWith(["b1"]))
        assert.isUndefined(quorumWith(["unknown"]))
        assert.isUndefined(quorumWith(["b2"], SEGMENT.length + 1))
        members.splice(members.indexOf("b2"), 1)
        assert.isUndefined(quorumWith(["b2"]))
        assert.isDefined(quorumWith(["b3"]))
      })
  )

  for (const [what, changes] of [
    ["a wrong CRC", { crc: 1 }],
    ["a key that is not a segment's", { key: "meridian-cluster" }],
    ["a bucket in another region", { bucket: "b2" }],
    ["an unknown bucket set", { key: segmentKey({ segmentId: "a".repeat(32), createdAtMs: 1, bucketSet: "other" }) }],
    ["a segment that is too large", { segment: Buffer.alloc(MiB + 1) }]
  ] as const) {
    it.effect(`refuses ${what}, and writes nothing`, () =>
      Effect.gen(function* () {
        const { world, put } = yield* startServer()
        const { key, kind } = yield* put(changes)
        assert.strictEqual(kind(), "refused")
        for (const { inner } of world.buckets) assert.isTrue(Exit.isFailure(yield* Effect.exit(inner.head(key))))
      })
    )
  }

  it.effect("refuses every PUT if relaying is turned off", () =>
    Effect.gen(function* () {
      const { put } = yield* startServer(false)
      assert.strictEqual((yield* put()).kind(), "refused")
    })
  )

  it.effect("counts a hanging PUT against its limit until the PUT is stuck, even if the author has left", () =>
    Effect.gen(function* () {
      yield* withLimits({ relayedBytesInFlight: relayLimits.relayedBytesCharged })
      const { home, put } = yield* startServer()
      home.plan.add({ times: 1, fault: { kind: "hang", when: "before" } })
      yield* Fiber.interrupt((yield* put()).fiber)
      assert.strictEqual((yield* put()).kind(), "refused")
      yield* TestClock.adjust(limits.putStuckMs)
      assert.strictEqual((yield* put()).kind(), "stored")
    })
  )

  it.effect("limits the rate of small PUTs too", () =>
    Effect.gen(function* () {
      yield* withLimits({ relayedBytesPerSecond: 2 * relayLimits.relayedBytesCharged })
      const { put } = yield* startServer()
      const kinds = [(yield* put()).kind(), (yield* put()).kind(), (yield* put()).kind()]
      yield* TestClock.adjust(500)
      assert.deepEqual([...kinds, (yield* put()).kind()], ["stored", "stored", "refused", "stored"])
    })
  )
})

const startAuthor = Effect.fnUntraced(function* (isEnabled = true) {
  const remote = yield* startServer()
  const storeOf = (name: string) => remote.world.buckets.find((each) => each.name === name)!.inner
  const world = yield* makeWorld({ region: "r2", zone: "r2", storeOf })
  for (const [index, { plan }] of world.buckets.entries()) plan.add({ fault: { kind: "delay", ms: PUT_MS[index]! } })
  const state = { holder: SEQUENCER }
  const handle = makePutHandler(remote.server)
  const cause = "no response"
  const timedOut = new PeerError({ reason: "TimedOut", outcome: "indefinite", peer: "1", operation: "put", cause })
  const link = {
    agent: SEQUENCER,
    state: "connected",
    /** If true, the sequencer's agent performs the PUT, but its response never arrives. */
    isSilent: false,
    pings: 0,
    request: (api: unknown, body: RelayedPut, { timeoutMs }: { readonly timeoutMs: number }) => {
      if (api !== PeerPut) return Effect.sync(() => link.pings++)
      const response = Effect.tap(handle(body), link.isSilent ? Effect.never : Effect.sleep(PUT_MS[0]!))
      return Effect.timeoutOrElse(response, { duration: timeoutMs, orElse: () => Effect.fail(timedOut) })
    }
  }
  const options = { buckets: [], bucketSets: new Map([["quorum", SET]]), region: "r2", isEnabled, shard: 0 }
  const path = yield* PutRelay.make(options).pipe(
    Effect.provideService(SegmentStore, world.store),
    Effect.provideService(QuorumStatus, world.status),
    Effect.provideService(CommitLog, { state }),
    Effect.provideService(SegmentCommits, { submit: (_command, pendingQuorum) => Effect.succeed(pendingQuorum) }),
    Effect.provideService(PeerDirectory, peersOf(agentIn("r2", 2), [SEQUENCER])),
    Effect.provideService(PeerLinks, { link: () => link }),
    Effect.provide(unpublishedMetrics)
  )
  /** Writes a segment, and returns when its command could be sent and when its write ended. */
  const write = Effect.fnUntraced(function* (segment = SEGMENT) {
    const address = yield* makeAddress
    const submitted = Effect.flatMap(path(address, [segment]), ({ copies, submit }) =>
      Effect.map(submit(copies), (pendingQuorum) => ({ ...copies, pendingQuorum }))
    )
    const written = yield* Effect.forkChild(submitted, { startImmediately: true })
    const ended = Effect.flatMap(
      Fiber.join(written),
      (ready) => ready.pendingQuorum?.reached ?? Effect.succeed(ready.ackedBuckets)
    )
    const timing = yield* Effect.forkChild(Effect.timed(Fiber.join(written)), { startImmediately: true })
    const { exit, tookMs } = yield* timed(ended, 1_500)
    const [sentAfter, { pendingQuorum }] = yield* Fiber.join(timing)
    const missing = yield* missingBuckets(world, address.segmentId)
    const sentMs = Duration.toMillis(sentAfter)
    return { isEarly: pendingQuorum !== undefined, sentMs, quorumMs: tookMs, quorum: yield* exit, missing }
  })
  // The first write measures the buckets.
  if (path !== undefined) assert.isFalse((yield* write()).isEarly)
  return { remote, world, state, link, path, write }
})

describe("an author outside the sequencer's region", () => {
  it.effect("can send its command once its own bucket has the segment, and sends the bytes only once", () =>
    Effect.gen(function* () {
      const { remote, world, write } = yield* startAuthor()
      // A direct PUT would now be reported as missing.
      world.buckets[0]!.plan.add({ fault: DENIED })
      assert.deepEqual(yield* write(), { isEarly: true, sentMs: 5, quorumMs: 65, quorum: ["b1", "b2"], missing: [] })
      assert.strictEqual(world.status.counters.buckets["b1"]!.relayedBytesSent, SEGMENT.length)
      assert.strictEqual(remote.world.status.counters.buckets["b1"]!.relayedBytesStored, SEGMENT.length)
    })
  )

  it.effect("gets its quorum from the third bucket if the agent is silent, and avoids that agent for a while", () =>
    Effect.gen(function* () {
      const { link, write } = yield* startAuthor()
      link.isSilent = true
      // The direct PUT finds the object that the silent agent has written, and accepts it.
      assert.deepEqual(yield* write(), { isEarly: true, sentMs: 5, quorumMs: 140, quorum: ["b2", "b3"], missing: [] })
      link.isSilent = false
      assert.isFalse((yield* write()).isEarly)
      yield* TestClock.adjust(relayLimits.relayAvoidMs)
      assert.isTrue((yield* write()).isEarly)
    })
  )

  it.effect("writes the copy itself if the agent cannot, and reports it as missing if that fails too", () =>
    Effect.gen(function* () {
      const { remote, world, write } = yield* startAuthor()
      remote.home.plan.add({ fault: DENIED })
      world.buckets[2]!.plan.add({ times: 1, fault: DENIED })
      assert.deepInclude(yield* write(), { isEarly: true, quorumMs: 130, quorum: ["b1", "b2"], missing: ["b3"] })
      yield* TestClock.adjust(relayLimits.relayAvoidMs)
      world.buckets[0]!.plan.add({ fault: DENIED })
      assert.deepInclude(yield* write(), { isEarly: true, quorum: ["b2", "b3"], missing: ["b1"] })
    })
  )

  it.effect("reports the missing copies of a failed write, because the sequencer may have committed the segment", () =>
    Effect.gen(function* () {
      const { world, link, write } = yield* startAuthor()
      link.isSilent = true
      for (const index of [0, 2]) world.buckets[index]!.plan.add({ fault: DENIED })
      assert.deepInclude(yield* write(), { isEarly: true, quorum: undefined, missing: ["b1", "b3"] })
    })
  )

  it.effect("writes directly if the segment is large, or the sequencer is in its region", () =>
    Effect.gen(function* () {
      const { state, write } = yield* startAuthor()
      assert.isTrue((yield* write(Buffer.alloc(MiB))).isEarly)
      assert.isFalse((yield* write(Buffer.alloc(MiB + 1))).isEarly)
      Object.assign(state, { holder: { ...SEQUENCER, region: "r2" } })
      assert.isFalse((yield* write()).isEarly)
    })
  )

  it.effect("has no faster path if relaying is turned off", () =>
    Effect.map(startAuthor(false), ({ path }) => assert.isUndefined(path))
  )

  it.effect("writes directly while it has no connection, and opens one", () =>
    Effect.gen(function* () {
      yield* withLimits({ relayPingMs: 60_000 })
      const { link, write } = yield* startAuthor()
      link.state = "down"
      assert.deepEqual([(yield* write()).isEarly, link.pings], [false, 1])
    })
  )
})

describe("the choice to relay a PUT", () => {
  const choose = (putMs: ReadonlyArray<number | undefined>, changes = {}, suspended = "") => {
    const buckets = putMs.map((ms, index) => {
      const name = `b${index + 1}`
      return { name, region: `r${index + 1}`, putMs: ms, writes: name === suspended ? "suspended" : "healthy" } as const
    })
    return PutRelay.bucketToRelay({ ...SET, buckets: buckets.map(({ name }) => name), ...changes }, buckets, "r1")?.name
  }

  it("requires that the rest of a quorum is measurably faster than the bucket of the sequencer's region", () => {
    assert.strictEqual(choose([65, 5, 140]), "b1")
    assert.isUndefined(choose([14, 5, 140]))
    assert.isUndefined(choose([undefined, 5, 140]))
    assert.isUndefined(choose([65, 5, 140, 90, 200], { writes: 3 }))
    assert.strictEqual(choose([65, 5, 140, 20, 200], { writes: 3 }), "b1")
  })

  it("requires healthy members, and a quorum that spans regions", () => {
    assert.isUndefined(choose([65, 5, 140], {}, "b1"))
    assert.isUndefined(choose([65, 5, 140], {}, "b2"))
    assert.isUndefined(choose([65, 5, 140], { buckets: ["b2", "b3"] }))
    assert.isUndefined(choose([65, 5, 140], { writes: 1 }))
    assert.isUndefined(choose([65, 5, 140], { failureDomain: "zone" }))
  })
})
