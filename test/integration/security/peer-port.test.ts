/**
 * Goal: agents without any configuration close their peer port with one secret from the database. Method: whole agents
 * on real sockets, and connections to their peer ports with and without that secret.
 */
import { assert, it } from "@effect/vitest"
import { Context, Effect, Layer } from "effect"
import { TestClock } from "effect/testing"
import { make as makeMetadata } from "#backends/metadata/memory.ts"
import { make as makeBucket } from "#backends/object/memory.ts"
import { layer as secretLayer, SECRET_ROW } from "#core/peer/database-secret.ts"
import { connect } from "#core/peer/peer-connection.ts"
import { FollowedLog } from "#core/log/tail/followed-log.ts"
import { PeerSecurity } from "#core/peer/peer-security.ts"
import { peerLimits } from "#core/peer/limits.ts"
import { CLIENT, loopback } from "../../unit/peer/peer-world.ts"
import { REGIONS, settingsOf, startAgent } from "../cluster.ts"

it.live("a new cluster admits only a peer that has the database's secret", () =>
  Effect.gen(function* () {
    const metadata = yield* makeMetadata
    const stores = REGIONS.map((name) => ({ name, region: name, zone: name, store: makeBucket({ bucket: name }) }))
    const { log } = yield* startAgent({ name: "a", region: REGIONS[0], settings: settingsOf({}), metadata, stores })
    const peer = { host: "127.0.0.1", port: (yield* metadata.agents)[0]!.peerPort, self: CLIENT }
    const greet = (security: PeerSecurity) => connect({ ...peer, clusterId: log.state.clusterId!, security })
    assert.strictEqual((yield* Effect.flip(greet({ mode: "offer" }))).reason, "Closed")
    const guess = { mode: "offer", databaseSecret: () => Buffer.alloc(32) } as const
    assert.strictEqual((yield* Effect.flip(greet(guess))).reason, "Denied")
    const secret = Buffer.from((yield* metadata.readCheckpointChunk(SECRET_ROW))!)
    const member = yield* greet({ mode: "offer", databaseSecret: () => secret })
    assert.strictEqual(member.peer.name, "a")
  }).pipe(Effect.provide(loopback))
)

it.effect("agents that start together agree on a secret, and on a new one after its row is deleted", () =>
  Effect.gen(function* () {
    const metadata = yield* makeMetadata
    // Both agents find no secret before either writes one.
    const store = {
      ...metadata,
      readCheckpointChunk: (at: typeof SECRET_ROW) => Effect.tap(metadata.readCheckpointChunk(at), Effect.yieldNow)
    }
    const start = Layer.build(Layer.fresh(secretLayer)).pipe(
      Effect.provideService(FollowedLog, { store } as never),
      Effect.map((context) => Context.get(context, PeerSecurity).databaseSecret!)
    )
    const agents = yield* Effect.all([start, start], { concurrency: 2 })
    const secrets = () => [...new Set(agents.map((current) => current().toString("hex")))]
    const before = secrets()
    assert.lengthOf(before, 1)
    yield* metadata.deleteCheckpoints({ shard: SECRET_ROW.shard, before: 2, which: "all" })
    yield* TestClock.adjust(2 * peerLimits.secretCheckMs)
    assert.lengthOf(secrets(), 1)
    assert.notDeepEqual(secrets(), before)
  })
)
