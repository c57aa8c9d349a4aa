/**
 * Goal: a base and the rows after it stand for the database, and a base copies only what the previous one lacks.
 * Method: seeded random histories, with the live database as the model, and real rewrites (fakes/merging-cluster.ts).
 */
import { Effect } from "effect"
import { afterEach, assert, beforeEach, describe, it, vi } from "vitest"
import { decide } from "#core/log/sequencer/decide.ts"
import { KiB } from "#core/model/byte-units.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { type LogRow } from "#core/ports/metadata-store.ts"
import { BaseReader } from "#replication/archive/base-reader.ts"
import { BaseWriter } from "#replication/archive/base-writer.ts"
import { compareDatabases } from "#replication/archive/compare.ts"
import { PARTS_PREFIX, prefixOf } from "#replication/archive/layout.ts"
import { archiveLimits } from "#replication/archive/limits.ts"
import { loadBase } from "#replication/archive/load.ts"
import { openArchive } from "#replication/archive/open-archive.ts"
import { replayRows } from "#replication/archive/replay.ts"
import { openView } from "#replication/archive/view.ts"
import { MERGE_DELAY_MS, MergingCluster } from "../../../fakes/merging-cluster.ts"
import { streamOf } from "../../../simulation/engine/prng.ts"
import { changeLimits } from "../../../support/limits.ts"
import { scaled, testSeed } from "../../../support/random-runs.ts"
import { NOW_MS, rowAfter, TOPIC } from "../../log/log-builders.ts"
import { produced } from "../recovery/recovery-world.ts"
import { ArchiveWorld, BASE_MS, GRACE_MS, JUNK, PAGE_RUNS, SMALL_PARTS, STARTS } from "./archive-world.ts"

const HOUR_MS = 3_600_000

let restoreLimits: () => void
beforeEach(() => void (restoreLimits = changeLimits({ ...SMALL_PARTS, layerBytes: 2 * KiB })))
afterEach(() => restoreLimits())

/** Stores differ in the order of fields, and in the class of their byte arrays. */
const textOf = (result: unknown): ReadonlyArray<string> =>
  [result ?? []].flat(2).map(({ page, list, ...fields }) => {
    return `${JSON.stringify(fields, Object.keys(fields).sort())} ${Buffer.from(page ?? list).toString("hex")}`
  })

it("a view responds to every query like the database, and a rebuild has the same records", () => {
  for (let seed = testSeed(); seed < testSeed() + scaled(2); seed++) {
    const [w, random] = [new ArchiveWorld({ seed }), streamOf(seed, "history")]
    let agent = w.start()
    for (let step = 0; step < 24; step++) {
      for (let count = random.whole(1, 6); count > 0; count--) {
        const batchOf = (partition: number) => produced(`v${step}`, { partition, timestampMs: random.whole(1, 20) })
        w.run(w.log.write([batchOf(0), batchOf(1)]))
      }
      if (random.chance(0.7)) w.flushIndex()
      if (random.chance(0.15)) {
        const offset = random.whole(0, w.state.topicById(TOPIC)!.partitions[1]!.highWatermark)
        w.submit({ kind: "delete-records", starts: [{ topicId: TOPIC, partition: 1, offset, position: 0 }] })
      }
      if (random.chance(0.2)) w.log.wait(random.whole(1, 30) * 3_600)
      if (random.chance(0.1)) {
        agent.process.kill()
        agent = w.start()
      }
      w.pass(random.chance(0.4) ? BASE_MS : 2_000)
    }
    // The last entries may have to wait for the next log object.
    w.pass(archiveLimits.trickleIntervalMs)
    const archive = w.run(openArchive(w.access()))!
    const view = w.run(openView(archive, { scratch: w.newDatabase(), pageRuns: PAGE_RUNS }))
    assert.equal(view.state.seq, w.state.seq)
    const assertSame = (call: string, query: unknown): void => {
      const [actual, expected] = [view.store, w.log.store].map((store) => textOf(w.run(store[call](query))))
      assert.deepEqual(actual, expected, `seed ${seed}: ${call} ${JSON.stringify(query)}`)
    }
    for (const { partition, logStartOffset, residentOffset } of w.state.topicById(TOPIC)!.partitions) {
      for (let offset = logStartOffset; offset < residentOffset; offset++) {
        const [place, fromOffset] = [{ topicId: TOPIC, partition }, offset]
        const since = { kind: "since", fromOffset, timestampMs: random.whole(1, 21) }
        for (const query of [{ kind: "offset", offset }, { kind: "largest-timestamp", fromOffset }, since])
          assertSame("findIndexPage", { ...place, query })
        assertSame("readIndexPages", [{ ...place, fromOffset: 0, toOffset: 0, pagesMax: 1, search: since }])
        const toOffset = offset + random.whole(0, 30)
        assertSame("readIndexPages", [{ ...place, fromOffset, toOffset, pagesMax: random.whole(1, 12) }])
      }
    }
    for (let round = 0; round < 30; round++) {
      const [fromMs, beforeMs] = [0, 1]
        .map(() => random.whole(NOW_MS - HOUR_MS, w.state.timeMs + HOUR_MS))
        .sort((a, b) => a - b)
      const after = random.chance(0.5) ? { after: { periodMs: fromMs, throughSeq: random.whole(0, 99) } } : {}
      const range = round === 0 ? { fromMs: 0, beforeMs: 2 * NOW_MS, limit: 99 } : { fromMs, beforeMs, ...after }
      assertSame("segmentLists", { shard: 0, bucketSet: QUORUM_SET, limit: random.whole(1, 9), ...range })
    }
    assert.isEmpty(w.check().differences)
    const values = w.values()
    w.crash()
    assert.include(w.rebuild(), STARTS)
    assert.equal(w.values(), values)
  }
})

it("an idle cluster writes nothing, and deletes nothing", () => {
  const w = new ArchiveWorld()
  w.start({ times: { baseIntervalMs: BASE_MS, graceMs: GRACE_MS, freeDelayMs: 4 * BASE_MS } })
  w.write("a", "b", "c")
  w.flushIndex()
  w.pass(2 * BASE_MS)
  const calls = (["put", "replace", "deleteMany", "list"] as const).map((name) =>
    vi.spyOn(w.cluster.buckets[0].store, name)
  )
  w.pass(archiveLimits.maintenanceMs + BASE_MS)
  assert.deepEqual(
    calls.map(({ mock }) => mock.calls.length),
    [0, 0, 0, 1]
  )
})

it("a manifest whose PUT has seemed to fail never outlives its parts", () => {
  const w = new ArchiveWorld()
  for (const plan of Object.values(w.faults)) {
    const fault = { kind: "fail", when: "after", reason: "AccessDenied", outcome: "indefinite" } as const
    plan.add({ operation: "put", keyPrefix: prefixOf(1, "bases"), times: 1, fault })
  }
  w.start()
  w.pass(GRACE_MS + 5_000)
  assert.isEmpty(w.check().differences)
})

describe("a writer of bases", () => {
  const start = () => {
    const w = new ArchiveWorld()
    const cluster = w.run(MergingCluster.start({ topics: [2, 2], configs: [["retention.ms", "-1"]] }))
    const { state } = cluster
    const hooks = { beforeRead: Effect.void }
    const readIndexPages = (ranges) =>
      Effect.suspend(() => Effect.andThen(hooks.beforeRead, cluster.store.readIndexPages(ranges)))
    const bucketSets = () => [QUORUM_SET, "local=east"]
    const access = { ...w.access(), timeline: { number: 1, key: JUNK } }
    const parts = {
      ...access,
      store: { ...cluster.store, readIndexPages },
      state,
      barrier: Effect.void,
      epoch: 1,
      bucketSets
    }
    const wait = Effect.suspend(() => ((cluster.nowMs += MERGE_DELAY_MS), Effect.sleep(MERGE_DELAY_MS)))
    /** Runs all rewrites that are due, until their old pages are deleted. */
    const merge = Effect.gen(function* () {
      yield* Effect.all([cluster.plan(), wait, cluster.mergeAll()])
      while (state.rewrites.swapped.length > 0)
        yield* Effect.all([wait, ...cluster.agents.map(({ leader }) => leader.end)])
    })
    /** Loads the base into a new database, replays the rows, and compares the result with the live database. */
    const assertRebuilds = (base, rows: ReadonlyArray<LogRow> = []) => {
      const [reader, store] = [new BaseReader({ ...access, base }), w.newDatabase()]
      w.run(loadBase(reader, store, { isRebuild: true, onProgress: () => Effect.void, beforeFinish: Effect.void }))
      const rebuilt = { store, state: w.stateOf(store) }
      w.run(replayRows(rebuilt, rows, true))
      const { pages, differences } = w.run(compareDatabases(cluster, rebuilt, bucketSets()))
      assert.deepEqual([pages > 0, differences], [true, []])
      return rebuilt
    }
    w.run(cluster.write(3, KiB))
    return { w, cluster, hooks, merge, assertRebuilds, newWriter: () => new BaseWriter(parts) }
  }

  it("takes a newer checkpoint if a merge has replaced the pages of the first", () => {
    const { w, cluster, hooks, merge, assertRebuilds, newWriter } = start()
    const { seq } = cluster.state
    hooks.beforeRead = Effect.suspend(() => ((hooks.beforeRead = Effect.void), merge))
    const base = w.run(newWriter().write(false))
    assert.isAbove(base.seq, seq)
    assertRebuilds(base)
  })

  it("needs no new base for a merge and a move, because a replay writes and deletes the same pages", () => {
    const { w, cluster, merge, assertRebuilds, newWriter } = start()
    const base = w.run(newWriter().write(false))
    const [rows, submit] = [new Array<LogRow>(), cluster.submit.bind(cluster)]
    cluster.submit = (command) => {
      rows.push(rowAfter(cluster.state, decide(cluster.state, [command], cluster).effects))
      return submit(command)
    }
    w.run(merge)
    cluster.place(cluster.state.storedTopics()[0]!, "local:east")
    w.run(merge)
    assert.deepEqual([...new Set(cluster.planned.map(({ plan }) => plan.kind))], ["merge", "move"])
    const { store } = assertRebuilds(base, rows)
    const superseded = { topicId: TOPIC, partition: 0, query: { kind: "offset", offset: 0 } } as const
    assert.isUndefined(w.run(store.findIndexPage(superseded)))
  })

  it("reuses the layers and the unchanged parts of a predecessor, and drops a layer that is obsolete", () => {
    const { w, cluster, merge, assertRebuilds, newWriter } = start()
    w.run(cluster.store.noteProgress({ name: "n".repeat(200), value: 1 }))
    const [first, writer] = [w.run(newWriter().write(false)), newWriter()]
    const pageParts = w.run(new BaseReader({ ...w.access(), base: first }).readPagePartsOf(first.layers))
    w.run(Effect.andThen(writer.adopt(first), cluster.write(1, KiB)))
    const second = w.run(writer.write(false))
    assert.deepEqual([second.layers[0], second.notes], [first.layers[0], first.notes])
    assert.includeMembers(
      w.keys(),
      [pageParts[0], first.notes[0]].map(({ id }) => PARTS_PREFIX + id)
    )
    assertRebuilds(second)
    w.run(merge)
    const third = w.run(writer.write(false))
    assert.notDeepInclude(third.layers, first.layers[0])
    assertRebuilds(third)
  })
})
