/**
 * Goal: a salvage keeps its promises when it is repeated, is large, or meets a damaged pack or a failing bucket.
 * Method: the commands run in the world of salvage-world.ts.
 */
import { assert, it } from "vitest"
import { setInlineOf } from "../../log/features/inline/inline-builders.ts"
import { promotionCommandOf } from "../../log/features/feeds/feed-builders.ts"
import { createTopicOf, idOf } from "../../log/log-builders.ts"
import { STARTS } from "../archive/archive-world.ts"
import { produced, sequenced } from "./recovery-world.ts"
import { lastSalvageOf, SALVAGED } from "#replication/recovery/salvage-times.ts"
import { SalvageWorld } from "./salvage-world.ts"
import { Effect } from "effect"
import { promotionResourceOf } from "#core/log/features/ownership/topic-ownership.ts"
import { archiveLimits } from "#replication/archive/limits.ts"
import { listKept } from "#replication/recovery/kept-objects.ts"
import { readSkippedRanges } from "#replication/recovery/skipped-ranges.ts"
import { openLog } from "../../../../bin/commands/shared/offline-log.ts"
import { buildConfigure } from "#core/log/state/resource-configs.ts"

it("a resumed salvage does not hide that records were refused", () => {
  const w = new SalvageWorld().endArchive()
  w.lose([sequenced("e", 0), sequenced("ahead", 5), produced("new", { topicId: idOf("topic", 3) })])
  const objects = w.allObjects()
  const silent: Array<number> = []
  for (let n = 0; ; n += 1) {
    w.crash()
    w.setAll(objects)
    if (!w.killBeforeWrite(n)) break
    const report = w.rebuild()
    if (!report.includes("`meridian metadata refused --config FILE`")) silent.push(n)
  }
  assert.deepEqual(silent, [])
})

it("a second recovery from the same backup does not reuse offsets", () => {
  const w = new SalvageWorld()
  w.write("a")
  const restore = w.log.snapshot()
  w.lose("b")
  assert.include(w.recover(), STARTS)
  const first = w.run(w.log.read())
  Object.assign(w.log.backup, { state: w.stateOf() })
  restore()
  w.pass(archiveLimits.claimWaitMs)
  w.lose("c")
  assert.include(w.recover(), STARTS)
  assert.isAbove(Number(w.run(w.log.read())[1]!.split(" ")[0]), Number(first[1]!.split(" ")[0]))
})

it("an older backup, recovered after an earlier incomplete rebuild, never lowers the end", () => {
  const w = new SalvageWorld()
  const agent = w.start()
  w.write("a")
  const restore = w.log.snapshot()
  agent.process.kill()
  w.pass(3_600_000)
  w.crash()
  // Killed once after the offsets were skipped, and resumed.
  const objects = w.allObjects()
  for (let n = 0; ; n += 1) {
    w.crash()
    w.setAll(objects)
    assert.isTrue(w.killBeforeWrite(n))
    const state = w.run(Effect.orElseSucceed(w.log.state, () => undefined))
    if (state?.topicByName("orders")?.partitions[0]!.highWatermark > 100) break
  }
  assert.include(w.rebuild(), STARTS)
  const before = w.stateOf().topicByName("orders")!.partitions[0]!.highWatermark
  w.pass(600_000)
  restore()
  assert.include(w.recover({ withoutArchive: true }), STARTS)
  assert.isAbove(w.stateOf().topicByName("orders")!.partitions[0]!.highWatermark, before)
})

it("round trips do not follow the number of fed-back or lost topics", () => {
  const count = (topics: number, kind: "fed" | "lost") => {
    const w = new SalvageWorld()
    if (kind === "fed")
      for (let n = 0; n < topics; n += 1) {
        w.submit(createTopicOf(`t${n}`, 10 + n, 1))
        const topicId = idOf("topic", 10 + n)
        w.submit({
          ...promotionCommandOf(w.state, { isFedBack: true, topicId }),
          resource: promotionResourceOf(topicId)
        })
      }
    w.endArchive()
    if (kind === "lost")
      w.lose(Array.from({ length: topics }, (_, n) => produced("x", { topicId: idOf("topic", 10 + n) })))
    w.crash()
    let calls = 0
    w.watched({ command: "rebuild" }, () => Effect.sync(() => void (calls += 1)))
    return calls
  }
  for (const kind of ["lost", "fed"] as const) assert.isAtMost(count(101, kind) - count(1, kind), 5, kind)
})

const keptOf = (w: SalvageWorld): Record<string, string> => {
  const kept: Record<string, string> = {}
  const { source } = w.run(openLog(w.log.store))
  const ranges = w.run(readSkippedRanges(w.log.store, 0))
  w.run(
    listKept({ source, buckets: w.log.buckets, ranges }, (all) =>
      Effect.sync(() => all.forEach((o) => (kept[o.key] = o.reason)))
    )
  )
  return kept
}

it("a pack that the salvage has skipped is listed", () => {
  const w = new SalvageWorld()
  w.submit(setInlineOf(w.state, "true"))
  w.endArchive().inline("intact", "damaged")
  const key = w.run<string>(w.log.pack())
  const bytes = Buffer.from(w.objects("b1", key).get(key)!)
  bytes[bytes.indexOf("damaged")]! ^= 1
  w.set(key, bytes)
  assert.include(w.salvage(), `skipped: ${key}`)
  assert.equal(w.values(), "")
  assert.equal(keptOf(w)[key], "skipped")
})

it("a first bucket that rejects writes does not stop a salvage, because the other two are a quorum", () => {
  const w = new SalvageWorld().endArchive()
  w.lose("x")
  w.crash()
  const fault = { kind: "fail", when: "before", reason: "StorageFull", outcome: "definite" } as const
  w.faults.b1.add({ fault, operation: "put" })
  const report = w.rebuild()
  assert.include(report, STARTS, report)
})

it("a second salvage does not put a segment that the first has skipped behind newer records", () => {
  const w = new SalvageWorld().endArchive()
  const key = w.lose("skipped", { holders: ["b3"] })
  w.salvage({ without: "b3" })
  Object.assign(w.log.backup, { state: w.stateOf() })
  w.pass(1_000)
  w.write("newer")
  w.endArchive().lose("newest")
  w.salvage()
  assert.equal(w.values(), "newer newest")
  assert.equal(keptOf(w)[key], "skipped")
})

it("a salvage ignores how far an earlier one has searched, if that time has not come yet", () => {
  const w = new SalvageWorld()
  const searched = new Map([["0", String(w.run<number>(w.log.store.now) + 3_600_000)]])
  w.submit(buildConfigure(SALVAGED, new Map(), searched))
  w.endArchive().lose("newest")
  w.salvage()
  assert.equal(w.values(), "newest")
  const state = w.run(w.log.state)
  assert.equal(lastSalvageOf(state)?.nextProducerId, state.nextProducerId)
})

it("a resumed salvage restores the segments of a bucket that is available again", () => {
  const w = new SalvageWorld().endArchive()
  w.lose("async", { holders: ["b3"] })
  const objects = w.allObjects()
  const isSearched = () => w.run(Effect.orElseSucceed(w.log.state, () => undefined))?.configsOf(SALVAGED).size > 0
  for (let n = 0; n === 0 || !isSearched(); n += 1) {
    w.crash()
    w.setAll(objects)
    assert.isTrue(w.killBeforeWrite(n, { without: "b3" }))
  }
  assert.include(w.rebuild(), STARTS)
  assert.equal(w.values(), "async")
})
