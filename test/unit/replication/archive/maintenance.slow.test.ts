/**
 * Goal: the sequencer keeps every needed object in every bucket, and deletes the others in time. Method: the real
 * archiver in simulated time (archive-world.ts).
 */
import { Effect } from "effect"
import { afterEach, assert, beforeEach, describe, it } from "vitest"
import { logLimits } from "#core/log/limits.ts"
import { Tally } from "#core/model/collections/tally.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { ArchiveWaits } from "#core/ports/archive-waits.ts"
import { BaseReader } from "#replication/archive/base-reader.ts"
import { listBases, readFirstBase } from "#replication/archive/base.ts"
import { claimKeyOf, prefixOf } from "#replication/archive/layout.ts"
import { archiveLimits } from "#replication/archive/limits.ts"
import { timelineIn } from "#replication/archive/timelines.ts"
import { unseal } from "#replication/archive/sealing.ts"
import { deleteSegments } from "#replication/garbage-collection/round.ts"
import { changeLimits } from "../../../support/limits.ts"
import { setInlineOf } from "../../log/features/inline/inline-builders.ts"
import { createTopicOf, idOf } from "../../log/log-builders.ts"
import { produced } from "../recovery/recovery-world.ts"
import { ArchiveWorld, BASE_MS, GRACE_MS, JUNK, SMALL_PARTS, STARTS } from "./archive-world.ts"

let restoreLimits: () => void
beforeEach(() => void (restoreLimits = changeLimits({ ...SMALL_PARTS, objectsVerifiedPerPass: 100 })))
afterEach(() => restoreLimits())

/** The archive has a base with index pages, and a log object after it. */
const start = () => {
  const w = new ArchiveWorld()
  w.write("a", "b", "c")
  w.flushIndex()
  const agent = w.start()
  w.write("d")
  return { w, agent }
}

/** Damages a bucket's responses in transit. `garble` also gets the number of reads of that key. */
const garbleReads = (bucket, garble) => {
  const { store } = bucket
  const [reads, replaced] = [new Tally<string>(), new Array<string>()]
  const get = (key) =>
    Effect.map(store.get(key), (read) => {
      reads.add(key, 1)
      return { ...read, bytes: garble(read.bytes, reads.of(key)) }
    })
  bucket.store = { ...store, get, replace: (key) => Effect.sync(() => void replaced.push(key)) }
  return { reads, replaced }
}

const garbleFirst = (bytes, count) => (count === 1 ? Buffer.alloc(bytes.length) : bytes)

describe("trimming", () => {
  it("keeps a replaced base and its rows for the grace period, and then only the new base", () => {
    const { w } = start()
    const before = w.keys()
    w.pass(BASE_MS + GRACE_MS - 5_000)
    assert.lengthOf(w.keys("/bases/"), 2)
    assert.includeMembers(w.keys(), before)
    w.write("e", "f", "g", "h")
    assert.deepEqual([w.keys("/bases/").length, w.keys("/log/").length], [1, 4])
    assert.isNotEmpty(before.filter((key) => key.includes("/parts/") && !w.keys().includes(key)))
    assert.isEmpty(w.check().differences)
  })

  it("continues although no sequencer stays for a whole grace period", () => {
    let { w, agent } = start()
    const before = [...w.keys("/bases/"), ...w.keys("/log/")]
    for (let passedMs = 0; passedMs < BASE_MS + 2 * GRACE_MS; passedMs += GRACE_MS / 2) {
      agent.process.kill()
      agent = w.start()
      w.pass(GRACE_MS / 2)
    }
    assert.isEmpty(before.filter((key) => w.keys().includes(key)))
    assert.isEmpty(w.check().differences)
  })

  it("reports for how long the newest base has lacked rows", () => {
    const { w, agent } = start()
    const end = w.cut("b2", "b3")
    w.pass(2 * BASE_MS)
    assert.isAbove(agent.status.baseLagMs(), 2 * BASE_MS)
    end()
    w.pass(2 * archiveLimits.retryMaxMs)
    assert.equal(agent.status.baseLagMs(), 0)
  })

  it("deletes nothing on a sequencer that has been deposed without noticing it", () => {
    const w = new ArchiveWorld()
    const agent = w.start()
    agent.process.freeze()
    w.start()
    w.pass(BASE_MS + 5_000)
    agent.process.thaw()
    w.world.runUntil(w.world.nowMs + 5_000)
    assert.lengthOf(w.keys("/bases/"), 2)
    assert.isEmpty(w.check().differences)
  })

  it("is not reported as a loss by a sequencer that has been deposed without noticing it", () => {
    const w = new ArchiveWorld()
    const agent = w.start()
    agent.process.freeze()
    w.start()
    w.pass(BASE_MS + GRACE_MS + 10_000)
    assert.lengthOf(w.keys("/bases/"), 1)
    agent.process.thaw()
    w.world.runUntil(w.world.nowMs + 5_000)
    assert.isEmpty(w.errors)
  })

  it("deletes the previous timeline after a rebuild, but keeps the parts that the new one uses", () => {
    const { w } = start()
    w.crash()
    w.rebuild()
    const parts = w.keys("/parts/")
    w.start()
    w.pass(GRACE_MS)
    assert.isEmpty(w.keys("0001/"))
    assert.includeMembers(parts, w.keys("/parts/"))
    assert.isEmpty(w.check().differences)
  })

  it("starts a new timeline if version 0.4.0 has turned the archive off, and deletes what is left of the old one", () => {
    const { w, agent } = start()
    agent.stop()
    w.appendAsOldVersion({ kind: "archive-set", timeline: 1, key: undefined, isExposed: false })
    w.start()
    w.pass(GRACE_MS + 2_000)
    assert.deepInclude(w.check(), { timeline: 2, differences: [] })
    assert.isEmpty(w.keys("0001/"))
  })
})

describe("records", () => {
  /** Returns the folders of the objects that have this text when they are decrypted. */
  const foldersWith = (w: ArchiveWorld, text: string): ReadonlyArray<string> => {
    const access = { ...w.access(), timeline: timelineIn(w.state)! }
    const chunks = w
      .run(listBases(access.buckets, 1))
      .names.flatMap((name) =>
        w.run(Effect.flatMap(readFirstBase(access, [name]), (base) => new BaseReader({ ...access, base }).readChunks()))
      )
    const objects = [...w.objects("b1")].filter(([key]) => key.includes("/log/"))
    const rows = objects.map(([key, bytes]) => unseal(access.timeline.key, key, bytes)!)
    return Object.entries({ bases: chunks, log: rows }).flatMap(([name, all]) =>
      Buffer.concat(all).includes(text) ? [name] : []
    )
  }

  it.each(["idle", "busy"])(
    "leave the archive of a cluster that is %s within the 30 minutes that apply to the database",
    (load) => {
      const w = new ArchiveWorld()
      w.submit(setInlineOf(w.state, "true"))
      w.start({ times: {} })
      w.write("a")
      w.pass(archiveLimits.baseIntervalMs - 12_000)
      // In the worst case, the record is in a base's checkpoint, and in a log object that ends after that base.
      for (let second = 0; second < 20; second++) {
        w.run(w.log.writeInline([produced("inline record")]))
        w.pass(1_000)
      }
      w.run(w.log.pack())
      assert.deepEqual(foldersWith(w, "inline record"), ["bases", "log"])
      const parts = w.keys("/parts/")
      for (let minute = 1; minute < (2 * logLimits.inlineRowsKeptMs) / 60_000; minute++) {
        if (load === "busy") w.run(w.log.write([produced("b")]))
        w.pass(60_000)
      }
      assert.isEmpty(foldersWith(w, "inline record"))
      assert.isEmpty(parts.filter((key) => w.keys().includes(key)))
    }
  )

  it("of a pinned topic never enter the archive", () => {
    const w = new ArchiveWorld()
    const configs = [
      ["meridian.inline", "true"],
      ["meridian.placement", "local:b1"]
    ] as const
    w.submit({ ...createTopicOf("pinned", 2), configs })
    w.submit(setInlineOf(w.state, "true"))
    w.start()
    const pinned = produced("pinned record", { topicId: idOf("topic", 2) })
    for (const batch of [pinned, produced("other record")]) w.run(w.log.writeInline([batch]))
    w.run(w.log.write([pinned], { bucketSet: "local=b1", holders: ["b1"] }))
    w.pass(BASE_MS + 5_000)
    assert.equal(w.state.topicByName("pinned")!.partitions[0]!.highWatermark, 1)
    assert.deepEqual([foldersWith(w, "other record"), foldersWith(w, "pinned record")], [["bases", "log"], []])
  })
})

describe("repair", () => {
  it("gives a bucket the objects and the share that it missed during an outage", () => {
    const w = new ArchiveWorld()
    const end = w.cut("b3")
    const { status } = w.start({ times: {} })
    w.write("a")
    w.pass(5_000)
    assert.deepEqual([status.repairLagMs() > 0, status.failure()?.includes("b3")], [true, true])
    end()
    w.pass(archiveLimits.maintenanceRetryMs + 5_000)
    assert.deepEqual([status.repairLagMs(), status.failure()], [0, undefined])
    assert.deepEqual(w.keys("", "b3"), w.keys())
    w.crash()
    assert.include(w.rebuild({ without: "b1" }), STARTS)
  })

  it("keeps the earlier shares while a bucket that missed two rebuilds lacks the new one", () => {
    const { w } = start()
    const end = w.cut("b3")
    for (const value of ["e", "f"]) {
      w.crash()
      w.rebuild({ without: "b3" })
      w.start()
      w.write(value)
      w.pass(BASE_MS + GRACE_MS)
    }
    w.crash()
    end()
    assert.include(w.rebuild({ without: "b1" }), STARTS)
    assert.equal(w.values(), "a b c d e f")
    w.start()
    w.pass(archiveLimits.maintenanceMs + GRACE_MS)
    for (const bucket of ["b1", "b2", "b3"]) assert.deepEqual(w.keys("/keys/", bucket), [`${prefixOf(4, "keys")}share`])
  })

  it("replaces damaged copies", () => {
    const { w, agent } = start()
    agent.process.kill()
    const objects = [...w.objects("b2")].filter(([key]) => key !== claimKeyOf(1))
    for (const [key] of objects) w.set(key, JUNK, ["b2"])
    w.start()
    assert.includeDeepMembers([...w.objects("b2")], objects)
  })

  it.each([
    { fault: "cuts every response short", garble: (bytes) => bytes.subarray(0, 1) },
    { fault: "garbles every response differently", garble: (bytes, count) => Buffer.alloc(bytes.length, count) },
    {
      fault: "garbles every other response",
      garble: (bytes, count) => (count % 2 ? Buffer.alloc(bytes.length) : bytes)
    }
  ])("replaces no copy if the network $fault", ({ garble }) => {
    const { w, agent } = start()
    agent.process.kill()
    const { reads, replaced } = garbleReads(w.cluster.buckets[1], garble)
    w.start()
    w.pass(GRACE_MS)
    assert.isAbove(reads.of(w.keys("/parts/")[0]), 1)
    assert.isEmpty(replaced)
  })

  it("reports no loss if the first response of every copy is garbled", () => {
    const { w, agent } = start()
    agent.process.kill()
    for (const bucket of w.cluster.buckets) garbleReads(bucket, garbleFirst)
    w.start()
    w.pass(GRACE_MS)
    assert.isEmpty(w.errors)
  })

  it.each(["/parts/", "/log/"])("writes a new base if all buckets have lost the objects in %s", (folder) => {
    const { w } = start()
    for (const key of w.keys(folder)) w.set(key, undefined)
    w.pass(GRACE_MS)
    assert.lengthOf(w.keys("/bases/"), 2)
    assert.isEmpty(w.check().differences)
  })
})

it("garbage collection deletes no segment while the archive is behind", () => {
  const { w, agent } = start()
  const { buckets, store, backup } = w.log
  const { bucketSets } = w.cluster.declared
  const { address, key } = w.run(backup.put())
  const deletion = deleteSegments(
    { store, buckets, bucketSets, isOurs: () => Effect.succeed(true) },
    bucketSets.get(QUORUM_SET),
    [address]
  )
  const collect = () => w.run(Effect.provideService(deletion, ArchiveWaits, agent.waits), agent.process)
  const end = w.cut("b2", "b3")
  w.write("e")
  assert.throws(collect, /archive is behind/)
  assert.equal(w.objects("b1", key).size, 1)
  end()
  collect()
  assert.equal(w.objects("b1", key).size, 0)
})

it("a rebuild reads every object again whose first response is garbled", () => {
  const { w } = start()
  w.crash()
  for (const bucket of w.cluster.buckets) garbleReads(bucket, garbleFirst)
  const report = w.rebuild()
  assert.include(report, STARTS)
  assert.notInclude(report, "is ignored")
})
