/**
 * Goal: a mirror reads a source whose listings exceed the limits of a message, keeps only what concerns it, and lets
 * other work run meanwhile.
 * Method: a cluster in memory, with a test clock.
 */
import { assert, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { fetchGroupOffsets, listGroups } from "#core/client/admin/groups.ts"
import { makeCluster } from "#core/client/cluster.ts"
import { atOnce } from "#core/model/at-once.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { protocolLimits } from "#core/protocol/limits.ts"
import { decodeBody, decodeBodyInSlices, encodeBody } from "#core/protocol/message-codec.ts"
import { findSourceTopics, listSourceTopics } from "#replication/mirror/source/source-cluster.ts"
import { withLimits } from "../../../support/limits.ts"
import { advanceUntil } from "../../../support/until.ts"
import { FakeCluster } from "../../client/fake-cluster.ts"

const TOO_MANY = protocolLimits.arrayElementsMax + 1

const connect = (fake: FakeCluster) =>
  Effect.provide(makeCluster({ bootstrap: [{ host: "broker", port: 1 }], clientId: "tester" }), fake.layer)

const finished = Effect.fnUntraced(function* <A, E>(effect: Effect.Effect<A, E>) {
  const fiber = yield* Effect.forkChild(effect, { startImmediately: true })
  yield* advanceUntil("the request ends", () => fiber.pollUnsafe() !== undefined, { stepMs: 1, withinMs: 5_000 })
  return yield* Fiber.join(fiber)
})

it.effect("lists the mirror's topics, one match of each pattern, and a limited number of others", () =>
  Effect.gen(function* () {
    yield* withLimits({ mirrorOtherTopicsMax: 1 })
    const fake = new FakeCluster([1], 3)
    fake.topics.set("huge", Array(TOO_MANY).fill(fake.logs[0]))
    for (const name of ["other", "old-1", "old-2", "known", "new-1"]) fake.addTopic(name, 2)
    const cluster = yield* connect(fake)
    const patterns = { include: ["orders", "new-*"], exclude: ["old-*"] }
    const { topics, count } = yield* finished(listSourceTopics(cluster, patterns, new Set(["known"])))
    assert.deepEqual(
      topics.map(({ name, partitions }) => `${name} ${partitions}`),
      [`huge ${TOO_MANY}`, "known 2", "new-1 2", "old-1 2", "orders 3"]
    )
    assert.equal(count, 7)
    assert.deepEqual([...(yield* finished(findSourceTopics(cluster, ["absent", "orders"]))).keys()], ["orders"])
  })
)

it.effect("reads a group's offsets in the mirror's topics, however many others it has", () =>
  Effect.gen(function* () {
    const fake = new FakeCluster([1])
    const partitions = Array(10_000).fill({ partitionIndex: 0, committedOffset: 5, metadata: "", errorCode: 0 })
    const others = Array(protocolLimits.messageElementsMax / partitions.length).fill({ name: "other", partitions })
    fake.committed = [...others, { name: "orders", partitions: partitions.slice(0, 1) }]
    const cluster = yield* connect(fake)
    const groups = yield* finished(listGroups(cluster, 1_000))
    const found = yield* finished(fetchGroupOffsets(cluster, groups, { topics: new Set(["orders"]) }))
    assert.deepEqual(found.get("billing"), [{ topic: "orders", partition: 0, offset: 5, metadata: "" }])
  })
)

it("a sliced decoder pauses regularly, and returns what the plain decoder returns", () => {
  const fake = new FakeCluster([1], 2 * protocolLimits.elementsPerSlice)
  for (const version of [1, Metadata.versionMax]) {
    const bytes = Buffer.concat(encodeBody(Metadata.response, version, fake.metadataAt(1, ["orders"])).chunks)
    const decode = (body: Buffer) => decodeBodyInSlices(Metadata.response, version, body, {})
    assert.lengthOf([...decode(bytes)], 2)
    assert.equal(JSON.stringify(atOnce(decode(bytes))), JSON.stringify(decodeBody(Metadata.response, version, bytes)))
    assert.throws(() => atOnce(decode(bytes.subarray(0, -9))), /MetadataResponse/)
  }
})
