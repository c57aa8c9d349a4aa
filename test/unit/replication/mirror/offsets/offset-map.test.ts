/**
 * Goal: the offset map translates every position exactly, for any number of jumps, with bounded memory.
 * Method: the test builds both logs offset by offset, and compares the translations with what the logs show.
 */
import { readFileSync } from "node:fs"
import { Effect } from "effect"
import { assert, describe, expect, it } from "vitest"
import { captureSections, restoreSections } from "#core/log/checkpoint/checkpoint-sections.ts"
import { decodeCommand, decodeResult, encodeCommand, encodeResult } from "#core/log/format/command-bytes.ts"
import { decodeEntry, encodeEntry } from "#core/log/format/entry.ts"
import { logLimits } from "#core/log/limits.ts"
import { JUMPS_PER_PAGE, residentJumpsOf } from "#core/log/features/offset-maps/offset-maps.ts"
import { offsetForecastOf } from "#replication/mirror/offsets/forecast.ts"
import { pageOffsetMaps } from "#replication/mirror/offsets/translation.ts"
import { bodyOf } from "../../../log/checkpoint/checkpoint-builders.ts"
import { promotionCommandOf } from "../../../log/features/feeds/feed-builders.ts"
import { applyEffects, batchOf, commitOf, randomOf, runOf, TOPIC } from "../../../log/log-builders.ts"
import { World } from "./offsets-world.ts"

const PLACE = { topicId: TOPIC, partition: 0 }

const mapOf = ({ state }: World) => state.offsetMaps.get(TOPIC, 0)
const page = ({ mirror }: World) => Effect.runPromise(pageOffsetMaps(mirror, "old"))

/** Feeds transactions of one record and one marker. After n of them, offset 2n corresponds to source offset n. */
const feedTransactions = (world: World, count: number): boolean => {
  const { offset, sourceOffset } = world.progress
  return world.feed(Array.from({ length: count }, (_, index) => [offset + 2 * index + 2, sourceOffset + index + 1]))
}

describe("an offset map", () => {
  it("gives a consumer the same next record in both clusters, at every offset", async () => {
    const [world, random] = [new World(), randomOf(1)]
    // Each log holds the number of each record, and undefined for an offset that the other cluster lacks.
    const [here, there]: Array<Array<number | undefined>> = [[], []]
    for (let record = 0; record < 900; record++) {
      for (const log of [here, there]) log.push(record)
      const points = [here, there, here].flatMap((log) => {
        if (random() < 0.6) return []
        log.push(...Array.from({ length: 1 + Math.floor(random() * 3) }, () => undefined))
        return [[here.length, there.length] as const]
      })
      world.feed([...points, [here.length, there.length]])
      if (record % 100 === 0) await page(world)
    }
    const nextOf = (log: typeof here, offset: number) => log.find((record, at) => at >= offset && record !== undefined)
    assert.isAtLeast(world.pages.size, 3)
    for (const offset of here.keys()) assert.equal(nextOf(there, await world.toSource(offset)), nextOf(here, offset))
    for (const offset of there.keys()) assert.equal(nextOf(here, await world.toLocal(offset)), nextOf(there, offset))
  })

  it("stays empty while the offsets are identical, as the dry run reports", () => {
    const world = new World()
    const isIdentical = () => offsetForecastOf(world.state, world.partition.topic).isIdentical
    world.feed([[40, 40]])
    assert.deepEqual([world.state.offsetMaps.capture(), isIdentical()], [[], true])
    world.feed([[41, 40]])
    assert.isFalse(isIdentical())
  })

  it("includes the abort markers of each promotion, even if nothing is fed in between", async () => {
    const world = new World({ offsets: [12], sourceOffsets: [10], aborted: [2] })
    world.submit(promotionCommandOf(world.state, { term: 1, offsets: [23], sourceOffsets: [20], aborted: [1] }))
    assert.deepEqual(await Promise.all([9, 11, 12, 15, 22, 23].map(world.toSource)), [9, 10, 10, 13, 20, 20])
    assert.deepEqual(await Promise.all([9, 10, 13, 20].map(world.toLocal)), [9, 12, 15, 23])
  })

  it("keeps one page of jumps in memory, and finds an old offset with a few reads", async () => {
    const world = new World()
    for (let round = 0; round < 8; round++) {
      feedTransactions(world, 16 * JUMPS_PER_PAGE)
      await page(world)
      assert.isAtMost(residentJumpsOf(mapOf(world)), JUMPS_PER_PAGE)
    }
    world.pageReads = 0
    assert.deepEqual([await world.toSource(2_000), await world.toSource(2_000)], [1_000, 1_000])
    assert.isAtMost(world.pageReads, 8)
  })

  it("stops the feed's progress while too many jumps are not in pages", async () => {
    const world = new World()
    assert.deepEqual([feedTransactions(world, logLimits.residentJumpsMax), feedTransactions(world, 1)], [true, false])
    await page(world)
    assert.isTrue(feedTransactions(world, 1))
  })

  it("deletes only the pages that the log start offset and all groups have passed", async () => {
    const world = new World()
    feedTransactions(world, 16 * JUMPS_PER_PAGE)
    await page(world)
    world.commit(1_100)
    applyEffects(world.state, [{ kind: "log-start-moved", ...PLACE, logStartOffset: 4_000, position: 0 }])
    feedTransactions(world, 16 * JUMPS_PER_PAGE)
    await page(world)
    assert.equal(Math.min(...world.pages.keys()), 2)
    assert.deepEqual([await world.toSource(1_100), await world.toSource(100)], [550, 0])
  })

  it("keeps a page that a failover of the database loses without losing a log row", async () => {
    const world = new World()
    feedTransactions(world, JUMPS_PER_PAGE)
    const failOver = world.mirror.log.onApplied(() => (world.pages.clear(), (world.failovers += 1), failOver()))
    await expect(page(world)).rejects.toThrow(/may have lost index pages/)
    await page(world)
    assert.equal(await world.toSource(10), 5)
  })

  it("reports a damaged or missing page instead of guessing", async () => {
    const world = new World()
    feedTransactions(world, JUMPS_PER_PAGE)
    await page(world)
    world.pages.get(0)!.page[30] ^= 1
    await expect(world.toSource(10)).rejects.toThrow(/page 0 of the offset map .* cannot be read/)
    world.pages.clear()
    await expect(world.toSource(10)).rejects.toThrow(/the database does not have it/)
  })
})

describe("the stored form of offset maps", () => {
  const step = { afterOffset: 0, fromOffset: 300, nextOffset: 305 }
  const ranges = [{ ...PLACE, firstPage: 0, nextPage: 1 }]
  const goldenOf = (name: string): string =>
    readFileSync(new URL(`../../../../goldens/log/${name}.hex`, import.meta.url), "utf8").trim()

  it("never changes in entries, pages and checkpoints", async () => {
    const effects = [
      { kind: "jumps-paged", ranges },
      { kind: "late-records-carried", ...PLACE, step, endOffset: 620 }
    ] as const
    const [world, restored] = [new World(), new World()]
    feedTransactions(world, JUMPS_PER_PAGE + 2)
    await page(world)
    applyEffects(world.state, effects)
    assert.equal(encodeEntry(effects).toString("hex"), goldenOf("entry-v1-offset-maps"))
    assert.deepEqual(decodeEntry(encodeEntry(effects)), effects)
    assert.equal(Buffer.from(world.pages.get(0)!.page).toString("hex"), goldenOf("jump-page-v1"))
    assert.include(bodyOf(world.state).toString("hex"), goldenOf("checkpoint-sections-offset-maps"))
    restoreSections(restored.state, captureSections(world.state))
    assert.deepEqual(mapOf(restored), mapOf(world))
  })

  it("is unchanged when commands and results are encoded and decoded", () => {
    const groups = [{ groupId: "g", offsets: [{ ...PLACE, offset: 7, committedAtMs: 9 }] }]
    for (const [command, result] of [
      [{ kind: "page-jumps", ranges }, "done"],
      [{ kind: "mark-fed-offsets", groups }, "done"],
      [{ kind: "skip-late-records", ...PLACE, step }, "notNext"]
    ] as const) {
      assert.deepEqual(decodeCommand(encodeCommand(command)), command)
      assert.deepEqual(decodeResult(command, encodeResult(command, { result })), { result })
    }
    const sequence = { producerId: 7, producerEpoch: 1, owner: 0, baseSequence: 4, offsetCount: 1 }
    for (const carried of [step, { ...step, sequences: [{ ...sequence, baseOffset: 0, appendTimeMs: -1 }] }]) {
      const commit = commitOf(1, [runOf([batchOf()], { carried })])
      assert.deepEqual(decodeCommand(encodeCommand(commit)), commit)
    }
  })
})
