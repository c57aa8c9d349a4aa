/**
 * Goal: a failover that loses the index pages of a rewrite, but no log row, loses no records.
 * Method: the real leaders run on one log state (test/fakes/merging-cluster.ts), and the database fails over once.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { KiB } from "#core/model/byte-units.ts"
import { type IndexPage } from "#core/ports/metadata-store.ts"
import { MergingCluster } from "../../../fakes/merging-cluster.ts"
import { memoryStore, type Store } from "../../log/log-harness.ts"

it.effect.each(["before", "after"])(
  "merged records stay reachable after a failover %s the read of their pages",
  (moment) =>
    Effect.gen(function* () {
      const store = yield* memoryStore
      /** The standby has the pages once a row follows them. */
      let last: { readonly pages: ReadonlyArray<IndexPage>; readonly seq: number } | undefined
      let isFailoverDue = false
      const failOverAt = Effect.fnUntraced(function* (now: string) {
        if (!isFailoverDue || now !== moment || last === undefined) return
        isFailoverDue = false
        if (last.seq < cluster.state.seq) return
        for (const page of last.pages) yield* store.cutIndexPages({ ...page, offset: page.baseOffset })
      })
      const failing: Store = {
        ...store,
        serverId: Effect.sync(() => (isFailoverDue ? "primary" : "standby")),
        writeIndexPages: (pages) =>
          Effect.map(store.writeIndexPages(pages), () => void (last = { pages, seq: cluster.state.seq })),
        readIndexPages: (ranges) =>
          failOverAt("before").pipe(Effect.andThen(store.readIndexPages(ranges)), Effect.tap(failOverAt("after")))
      }
      const cluster: MergingCluster = new MergingCluster(failing, { topics: [1] })
      yield* cluster.write(256, 1_024 * KiB)
      yield* cluster.plan()
      assert.isNotEmpty(cluster.planned)
      last = undefined
      isFailoverDue = true
      yield* Effect.retry(cluster.finish(), { times: 1 })
      assert.deepEqual([isFailoverDue, cluster.state.rewrites.open], [false, []])
      const partition = cluster.partitions[0]!
      const runs = yield* cluster.runsOf(partition)
      assert.deepEqual([runs[0]?.baseOffset, runs.at(-1)?.nextOffset], [0, partition.highWatermark])
    })
)
