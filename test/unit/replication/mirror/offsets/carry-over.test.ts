/**
 * Goal: late records are carried over exactly once, and no group skips a record because of them.
 * Method: a promoted partition whose first 10 records are in both clusters. The test adds late batches at the source.
 */
import { Effect } from "effect"
import { assert, describe, it } from "vitest"
import { logLimits } from "#core/log/limits.ts"
import { lastPromotionOf } from "#core/log/features/ownership/topic-ownership.ts"
import { codec, recordCount } from "#core/records/batch-header.ts"
import { buildBatch, type NewBatch } from "#core/records/build-batch.ts"
import { isCarriedBatch } from "#core/records/carried-batch.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { carryOver } from "#replication/mirror/carry-over/carry-over.ts"
import { buildLateBatch } from "#replication/mirror/carry-over/late-records.ts"
import { findLateWrites } from "#replication/mirror/carry-over/late-writes.ts"
import { mirrorLimits } from "#replication/mirror/limits.ts"
import { feedLossesOf } from "#replication/mirror/status/problems.ts"
import { buildFeedStatus } from "#replication/mirror/reverse/feed-status.ts"
import { feedIdOf, forwardedIdOf } from "#replication/mirror/source/source-producer-ids.ts"
import { buildFeedEnd } from "#replication/mirror/ownership/promotion-records.ts"
import { TOPIC } from "../../../log/log-builders.ts"
import { World } from "./offsets-world.ts"

/** Stores what a recovery of version 0.4.0 has noted about the records that it restored. */
const noteRestored = (world: World, key: string, value: string): void =>
  world.submit({
    kind: "configure",
    resource: { type: "broker", name: "mirror/old/restored" },
    before: [],
    after: [[key, value]]
  })

const promoted = (fields: ConstructorParameters<typeof World>[0] = {}): World => {
  const world = new World({ offsets: [10], sourceOffsets: [10], isFedBack: false, ...fields })
  world.produce(10)
  return world
}

const writeLate = ({ source }: World, values: ReadonlyArray<string>, fields: Partial<NewBatch> = {}): void => {
  const records = values.map((value) => ({
    key: null,
    value: Buffer.from(value),
    headers: [{ key: "own", value: null }]
  }))
  source.batches.push(buildBatch({ records, timestampMs: 77, baseOffset: Math.max(10, source.endOffset), ...fields }))
}

const carry = ({ mirror, partition, source }: World, isDryRun = false) => {
  const late = { promoted: { sourceTopic: "orders", copiedOffsets: [10] }, state: partition }
  return Effect.runPromise(carryOver(mirror, late, { fromOffset: 0, endOffset: source.endOffset, isDryRun }))
}

/** Returns the first letter, the timestamp and the headers of each carried record. */
const carriedOf = ({ carried }: World): ReadonlyArray<string> =>
  carried.flatMap((batch) => {
    assert.isTrue(isCarriedBatch(batch, 0))
    const [cursor, lines] = [new RecordCursor(), [] as Array<string>]
    for (cursor.open(batch); cursor.next();) {
      const headers = cursor.headers().map(({ key, value }) => `${key}=${String(value)}`)
      lines.push([String(cursor.value())[0], cursor.timestamp, ...headers].join(" "))
    }
    return lines
  })

const lettersOf = (world: World): string =>
  carriedOf(world)
    .map((line) => line[0])
    .join("")

/** The feed has stopped at two late records, and this cluster has received offsets 10 to 14 meanwhile. */
const stoppedFeed = (): World => {
  const world = promoted({ isFedBack: true })
  writeLate(world, ["a", "b"])
  const foreign = [{ offset: 10, sourceOffset: 10, count: 2 }]
  world.feed([[10, 12]], { foreign, stop: { kind: "foreign", detail: "" } })
  world.produce(5)
  return world
}

describe("a carry-over", () => {
  it("marks each record with its origin, and a dry run only counts", async () => {
    const world = promoted()
    writeLate(world, ["a"])
    assert.deepEqual([(await carry(world, true)).records, world.carried], [1, []])
    await carry(world)
    assert.deepEqual(carriedOf(world), ["a 77 own=null meridian.mirror=old meridian.source.offset=10"])
  })

  it("keeps each record's codec", async () => {
    const world = promoted()
    for (const each of [1, 1, 0, 4]) writeLate(world, ["a"], { codec: each })
    await carry(world)
    assert.deepEqual(
      world.carried.map((batch) => [codec(batch, 0), recordCount(batch, 0)]),
      [
        [1, 2],
        [0, 1],
        [4, 1]
      ]
    )
  })

  it("appends each record once if commands run at the same time or are repeated, also within a large batch", async () => {
    const world = promoted()
    writeLate(
      world,
      ["a", "b", "c"].map((letter) => letter.repeat(mirrorLimits.mirrorCarryBytes * 0.4))
    )
    writeLate(world, ["d"])
    const results = [...(await Promise.all([carry(world), carry(world)])), await carry(world)]
    assert.deepEqual([lettersOf(world), world.carried.length], ["abcd", 2])
    assert.equal(results[0].records + results[1].records + results[2].records, 4)
  })

  it("does not split the batch of an idempotent producer, whose retry has to be recognized", async () => {
    const world = promoted()
    const large = ["b", "c", "d"].map((letter) => letter.repeat(mirrorLimits.mirrorCarryBytes * 0.4))
    writeLate(world, ["a"])
    writeLate(world, large, { producerId: 7, producerEpoch: 0, baseSequence: 0 })
    writeLate(world, ["e"])
    await carry(world)
    assert.deepEqual([lettersOf(world), ...world.carried.map((batch) => recordCount(batch, 0))], ["abcde", 1, 3, 1])
  })

  it("skips the offsets that a recovery of 0.4.0 has restored", async () => {
    const world = promoted()
    writeLate(world, ["a", "b", "c", "d"])
    noteRestored(world, `${TOPIC}/0`, "11-12 13-14")
    assert.deepEqual([(await carry(world)).offsetsLeft, lettersOf(world)], [0, "ac"])
  })

  it("repeats neither the fed records nor the copies that followed a lost rollback", async () => {
    const world = promoted()
    for (const [letter, clusterId] of [
      ["a", world.state.clusterId!],
      ["b", "another cluster"]
    ])
      writeLate(world, [letter], { producerId: feedIdOf({ clusterId, term: 1 }), producerEpoch: 0, baseSequence: 0 })
    await carry(world)
    writeLate(world, ["c"])
    noteRestored(world, TOPIC, "unknown")
    assert.include(await carry(world).catch(String), "after a rollback")
    assert.equal(lettersOf(world), "b")
  })

  it("reports the late records that the source has deleted", async () => {
    const world = promoted()
    for (const letter of "abc") writeLate(world, [letter])
    world.source.logStartOffset = 12
    assert.deepEqual([(await carry(world)).lost, lettersOf(world)], [2, "c"])
  })

  it.for([
    [undefined, { records: 0, retried: 1, unacknowledged: 1 }],
    [true, { records: 1, retried: 1, unacknowledged: 0 }]
  ] as const)(
    "never repeats a forwarded write that was retried here (isUndrained: %s)",
    async ([isUndrained, counts]) => {
      const world = promoted({ isUndrained })
      const scope = { clusterId: world.state.clusterId!, term: 0 }
      world.submit({ kind: "allocate-producer-ids" })
      world.produce(1, { producerId: 7, producerEpoch: 0, baseSequence: 0 })
      for (const baseSequence of [0, 1]) {
        writeLate(world, ["a"], { producerId: forwardedIdOf(scope, 7), producerEpoch: 0, baseSequence })
      }
      writeLate(world, ["fed"], { producerId: feedIdOf(scope), producerEpoch: 0, baseSequence: 0 })
      assert.include(await carry(world), { ...counts, offsetsLeft: 0 })
    }
  )

  it("lets the feed resume, and no group skips a record when it moves to either cluster", async () => {
    const world = stoppedFeed()
    world.commit(10)
    assert.deepEqual([await world.feedOffsets(), world.source.committed?.offset], ["waiting", 10])
    await carry(world)
    assert.deepEqual([world.progress.stop, world.progress.foreign], [undefined, []])
    // This cluster has its own records at 10 to 14, and the late ones at 15 and 16. The source has them at 12 to 16, and
    // at 10 and 11.
    world.feed([
      [17, 17],
      [18, 18]
    ])
    assert.deepEqual(await Promise.all([9, 10, 15, 16, 17, 18].map(world.toSource)), [9, 10, 10, 10, 17, 18])
    assert.deepEqual(await Promise.all([9, 10, 11, 12, 16, 17].map(world.toLocal)), [9, 10, 10, 10, 14, 17])
  })

  it("recovers a forwarded write if the topic was promoted after `forward` was turned off", () => {
    const { state } = promoted()
    const issuer = { clusterId: state.clusterId!, nextProducerId: 8, configsOf: () => new Map() }
    const producer = { producerId: forwardedIdOf({ ...issuer, term: 0 }, 7), producerEpoch: 0, baseSequence: 0 }
    const batch = buildBatch({ ...producer, timestampMs: 77, records: [{ key: null, value: null }] })
    const to = { mirror: "old", issuer, promotion: undefined, producers: undefined }
    assert.include(buildLateBatch(to, batch, { fromOffset: 0, nextOffset: 1 }), { records: 1, unacknowledged: 0 })
  })

  it("is still reported as due when a stopped feed is ended, or its mirror is deleted", async () => {
    const world = stoppedFeed()
    const status = { name: "old", fedBack: buildFeedStatus(world.state, "old", new Map()) }
    assert.match(feedLossesOf(status).join(), /^orders\/0: 2 records written to the source/)

    world.submit(buildFeedEnd(world.state, lastPromotionOf(world.state, TOPIC)!))
    const findLate = (before) =>
      Effect.runPromise(findLateWrites(world.mirror, [{ name: "orders", partitions: 1 }], before)).then(
        ({ watched }) => watched
      )
    const late = await findLate([])
    assert.deepEqual(
      late.map(({ records }) => records),
      [2]
    )
    await carry(world)
    assert.isEmpty(await findLate(late))
  })

  it("finds as many records as the status reports after a recovery has lost the feed's progress", async () => {
    const world = promoted()
    const fed = { producerId: feedIdOf({ clusterId: world.state.clusterId ?? "", term: 0 }, 10) }
    const countLate = async () => {
      const { watched } = await Effect.runPromise(findLateWrites(world.mirror, [{ name: "orders", partitions: 1 }], []))
      return watched.map(({ records, producerIds }) => ({ records, producerIds }))
    }
    writeLate(world, ["fed", "fed", "fed"], fed)
    writeLate(world, ["late", "restored", "restored"])
    noteRestored(world, `${TOPIC}/0`, "14-16")
    assert.deepEqual(await countLate(), [{ records: 1, producerIds: [-1] }])
    writeLate(world, ["fed"], fed)
    assert.deepEqual(await countLate(), [{ records: 1, producerIds: [-1] }])
    assert.strictEqual((await carry(world)).records, 1)
  })

  it("keeps a limited number of detours, and still makes no group skip a late record", async () => {
    const world = promoted()
    for (let late = 0; late < logLimits.detoursMax + 5; late++) {
      writeLate(world, ["a"])
      await carry(world)
    }
    assert.lengthOf(world.state.offsetMaps.get(TOPIC, 0).detours, logLimits.detoursMax)
    assert.deepEqual(await Promise.all([10, 11, 12, 13, 40].map(world.toSource)), [10, 10, 12, 12, 40])
  })
})
