/**
 * Goal: a change of `movesTo` that makes records unreadable is refused, and one that makes them less durable is reported.
 * Method: topology files for a running agent's checks; tiering on memory buckets for what the database knows.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { CommitLog } from "#core/log/commit-log.ts"
import { limits } from "#core/model/limits.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { topologyWarnings } from "#regions/topology/warnings.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { KnownBuckets } from "#replication/buckets/known-buckets.ts"
import { LogCollector } from "../../../../support/log-collector.ts"
import { topologyOf, withChange } from "../../../regions/topology-document.ts"
import { begin, HOLD_MS, LEAVES_MS, pass, REGIONAL, SET, startWithOne, zonesWith } from "./tiering-world.ts"

const fileWith = (movesTo?: ReadonlyArray<string>): Topology =>
  topologyOf(
    withChange((document) => {
      const regions = document.buckets.map(({ region }) => region)
      for (const [index, name] of ["a", "b", "c"].entries()) {
        document.buckets.push({ name, region: regions[index], url: `file:///srv/${name}` })
      }
      document.bucketSets = { quorum: { buckets: ["east", "west", "ireland"], movesTo } }
    })
  )

const run = (known: KnownBuckets, topology: Topology, complete: ReadonlyArray<string> = []) =>
  Effect.provideService(
    known.attach(topology, () => complete),
    CommitLog,
    { state: { usedLocalSets: new Set(), configsOf: () => new Map() } } as never
  )

describe("a topology file with another movesTo", () => {
  it.effect("is refused until a bucket that stays has all moved segments", () =>
    Effect.gen(function* () {
      const known = new KnownBuckets()
      const complete = ["a"]
      yield* run(known, fileWith(["a", "b"]), complete)
      for (const movesTo of [undefined, ["c"]]) {
        assert.match(known.lackedBy(fileWith(movesTo))!, /^bucketSets\.quorum\.movesTo: a is missing.*put it back/)
      }
      assert.match(known.lackedBy(fileWith(["b"]))!, /when b has a copy/)
      assert.isUndefined(known.lackedBy(fileWith(["a", "b", "c"])))
      complete.push("b")
      assert.isUndefined(known.lackedBy(fileWith(["b"])))
    })
  )

  it.effect("gets a warning where old segments are in fewer regions than new ones, or than before", () =>
    Effect.gen(function* () {
      assert.match(topologyWarnings(fileWith(["a"])).join(), /written to 3 regions, but stay in only 1/)
      assert.deepStrictEqual(topologyWarnings(fileWith(["a", "b", "c"])), topologyWarnings(fileWith()))
      const [known, logs] = [new KnownBuckets(), new LogCollector()]
      for (const movesTo of [["a"], ["a", "b"], ["b"]]) {
        yield* Effect.provide(Effect.scoped(run(known, fileWith(movesTo))), logs.layer)
      }
      assert.lengthOf(logs.lines(), 1)
      assert.match(logs.lines()[0]!, /falls from 2 to 1/)
    })
  )
})

describe("tiering", () => {
  it.effect("deletes nothing until all agents have the topology", () =>
    Effect.gen(function* () {
      const { bench, laid } = yield* startWithOne()
      bench.isTopologyShared = false
      yield* begin(bench)
      yield* pass(LEAVES_MS)
      assert.strictEqual(yield* zonesWith(bench, laid), 3)
      bench.isTopologyShared = true
      yield* pass(limits.zoneCheckMs)
      assert.strictEqual(yield* zonesWith(bench, laid), 0)
    })
  )

  it.effect("knows which buckets are complete, and reports a topology that has none", () =>
    Effect.gen(function* () {
      const { bench } = yield* startWithOne()
      const first = yield* begin(bench)
      yield* pass(LEAVES_MS)
      assert.deepStrictEqual(first.status.problems(), [])
      yield* first.stop

      const { moves: _moves, ...withoutMoves } = SET
      const second = yield* begin(bench, { set: withoutMoves })
      yield* pass(1)
      assert.match(second.status.problems().join(), /removed from movesTo, put it back/)
      yield* second.stop

      const restore = bench.world.buckets[4]!.plan.add({ operation: "put", fault: { kind: "storage-full" } })
      const { status } = yield* begin(bench, { set: { ...SET, moves: { to: [REGIONAL, "b5"], holdMs: HOLD_MS } } })
      yield* pass(limits.zoneCheckMs)
      assert.deepStrictEqual([status.completeBuckets(QUORUM_SET), status.problems()], [[REGIONAL], []])
      restore()
      yield* pass(300_000)
      assert.deepStrictEqual(status.completeBuckets(QUORUM_SET), [REGIONAL, "b5"])
    })
  )
})
