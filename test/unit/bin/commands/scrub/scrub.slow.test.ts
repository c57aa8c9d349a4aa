/**
 * Goal: `meridian scrub` finds and mends what is not as the log says, says what it did, and its exit code tells whether all
 * segments have all copies. Method: the real command on directories and an SQLite file, which a test fills through the
 * adapters.
 */
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import * as SqliteMetadata from "#backends/metadata/sqlite/store.ts"
import * as FileStore from "#backends/object/directory/store.ts"
import { limits } from "#core/model/limits.ts"
import { threadProgram } from "../../../../../bin/stores/thread-program.ts"
import { CLUSTER_KEY, encodeIdentity } from "#replication/buckets/bucket-identity.ts"
import { ScrubLog } from "../../../replication/copies/scrub/scrub-world.ts"
import { type Ended, runMeridian } from "../../meridian-process.ts"
import { temporaryDirectory } from "../../temporary-directory.ts"

const BUCKETS = ["b1", "b2", "b3"] as const

const markOf = (clusterId: string) => ({ clusterId, id: "0c".repeat(16), emptySinceMs: 0 })

const topologyText = (buckets: ReadonlyArray<string>): string => `
cluster: test
regions: [${buckets.map((_, index) => `{ name: r${index + 1} }`).join(", ")}]
buckets:
${buckets.map((name, index) => `  - { name: ${name}, region: r${index + 1}, url: "file:${name}?fsync=false" }`).join("\n")}
metadata: { url: "sqlite:meta.db" }
`

/** A cluster's directory; `lay` fills it, by a log that begins `agoMs` before now, and `scrub` runs the command on it. */
const clusterOf = (onTestFinished: (end: () => void) => void) => {
  const directory = temporaryDirectory(onTestFinished)
  for (const name of BUCKETS) mkdirSync(join(directory, name))
  const config = join(directory, "topology.yaml")
  writeFileSync(config, topologyText(BUCKETS))
  const lay = <A, E>(work: (log: ScrubLog) => Effect.Effect<A, E>, agoMs = 0): Promise<A> =>
    Effect.runPromise(
      Effect.scoped(
        Effect.gen(function* () {
          const buckets = yield* Effect.forEach(BUCKETS, (bucket) =>
            FileStore.make({ bucket, directory: join(directory, bucket), fsync: false, ...threadProgram("fs-worker") })
          )
          const file = join(directory, "meta.db")
          const store = yield* SqliteMetadata.make({ file, fsync: false, ...threadProgram("sqlite-worker") })
          const log = new ScrubLog({ store, buckets, nowMs: (yield* store.now) - agoMs })
          yield* log.begin()
          for (const bucket of buckets) yield* bucket.put(CLUSTER_KEY, [encodeIdentity(markOf(log.clusterId))])
          return yield* work(log)
        })
      )
    )
  const scrub = (...args: ReadonlyArray<string>): Promise<Ended> => runMeridian("scrub", "--config", config, ...args)
  return { directory, lay, scrub }
}

describe.concurrent("meridian scrub", () => {
  it("shows what is missing, mends it, and then all is well", async ({ onTestFinished }) => {
    const { lay, scrub } = clusterOf(onTestFinished)
    await lay((log) =>
      Effect.gen(function* () {
        yield* log.lay()
        yield* log.lay({ missing: ["b2"] })
        yield* log.flushIndex()
        yield* log.flushIndex()
        yield* log.lay({ missing: ["b3"] })
      })
    )
    const dry = await scrub("--dry-run")
    assert.strictEqual(dry.exitCode, 1, dry.stderr)
    assert.match(dry.stdout, /^quorum +b2 +3 +2 +1 +0 +0 +0 +0 +0 +0$/m)
    assert.match(dry.stdout, /^1 of 3 segments have 3 copies$/m)
    const mended = await scrub()
    assert.strictEqual(mended.exitCode, 0, mended.stderr)
    assert.match(mended.stdout, /^quorum +b3 +3 +2 +1 +0 +1 +0 +0 +0 +0$/m)
    assert.match(mended.stdout, /^3 of 3 segments have 3 copies$/m)
    const again = await scrub("--deep")
    assert.strictEqual(again.exitCode, 0, again.stderr)
    assert.match(again.stdout, /^quorum +b2 +3 +3 +0 +0 +0 +0 +0 +0 +0$/m)
  })

  it("deletes orphans that have been settled for the grace, and leaves what is foreign", async ({ onTestFinished }) => {
    const { directory, lay, scrub } = clusterOf(onTestFinished)
    const [orphan, live] = await lay(
      (log) =>
        Effect.gen(function* () {
          const beforeMs = log.nowMs
          const laid = [yield* log.put(), yield* log.lay()] as const
          log.nowMs += 2 * limits.orphanHorizonMs
          yield* log.lay()
          yield* log.flushIndex()
          yield* log.flushIndex()
          // As agents have noted it two spans ago.
          for (const span of [0, 1, 2, 3]) {
            yield* log.store.noteProgress({ name: `scrub/settled/0/${span}`, value: beforeMs + 1 })
          }
          return laid
        }),
      4 * limits.orphanHorizonMs
    )
    writeFileSync(join(directory, "b1", "notes.txt"), "hello")
    assert.strictEqual((await scrub()).exitCode, 0)
    assert.isTrue(existsSync(join(directory, "b2", orphan.key)), "nobody said that it may be deleted")
    const { exitCode, stdout, stderr } = await scrub("--json", "--delete-orphans")
    assert.strictEqual(exitCode, 0, stderr)
    const report = JSON.parse(stdout)
    assert.deepInclude(report.sets[0].buckets[0], { bucket: "b1", orphans: 0, orphansDeleted: 1, leftOut: null })
    assert.deepInclude(report.foreign[0], { bucket: "b1", objects: 1, first: "notes.txt" })
    assert.isFalse(existsSync(join(directory, "b2", orphan.key)))
    assert.isTrue(existsSync(join(directory, "b2", live.key)))
    assert.isTrue(existsSync(join(directory, "b1", "notes.txt")))
  })

  it("goes on with the others where a bucket is away, and names it", async ({ onTestFinished }) => {
    const { directory, lay, scrub } = clusterOf(onTestFinished)
    await lay((log) => log.lay({ missing: ["b3"] }))
    renameSync(join(directory, "b1"), join(directory, "away"))
    const { exitCode, stdout, stderr } = await scrub()
    assert.strictEqual(exitCode, 1)
    assert.match(stdout, /^quorum +b1( +-)+$/m)
    assert.match(stdout, /^quorum +b3 +1 +0 +1 +0 +1 +/m)
    assert.match(stdout, /^bucket b1 was skipped: it cannot be opened: there is no directory .*mount or create it/m)
    assert.match(stdout, /^0 of 1 segments have 3 copies$/m)
    assert.include(stderr, "1 segment does not have all copies")
  })

  it("makes no bucket of an unmounted place, and a dry run leaves everything as it is", async ({ onTestFinished }) => {
    const { directory, lay, scrub } = clusterOf(onTestFinished)
    await lay((log) => log.lay({ missing: ["b3"] }))
    renameSync(join(directory, "b1"), join(directory, "away"))
    mkdirSync(join(directory, "b1"))
    rmSync(join(directory, "b2", CLUSTER_KEY))
    // Of a process that is gone: an agent removes it.
    writeFileSync(join(directory, "b3", ".tmp", "gone~1~1~0.1"), "x")
    const filesIn = (name: string) =>
      readdirSync(join(directory, name), { recursive: true })
        .map(String)
        .toSorted((left, right) => left.localeCompare(right))
    const before = BUCKETS.map(filesIn)
    const dry = await scrub("--dry-run")
    assert.strictEqual(dry.exitCode, 1)
    assert.match(dry.stdout, /^bucket b1 was skipped: it cannot be opened: .*is its volume mounted/m)
    assert.match(dry.stdout, /^bucket b2 was skipped: it does not have this cluster's bucket identity/m)
    assert.deepStrictEqual(BUCKETS.map(filesIn), before)
    await scrub()
    assert.deepStrictEqual(filesIn("b1"), [])
    assert.isFalse(existsSync(join(directory, "b2", CLUSTER_KEY)))
  })

  it("touches no bucket of another cluster", async ({ onTestFinished }) => {
    const { directory, lay, scrub } = clusterOf(onTestFinished)
    await lay((log) => log.lay({ missing: ["b2"] }))
    writeFileSync(join(directory, "b2", CLUSTER_KEY), encodeIdentity(markOf("ab".repeat(16))))
    const { exitCode, stdout } = await scrub()
    assert.strictEqual(exitCode, 1)
    assert.match(stdout, /^bucket b2 was skipped: it belongs to cluster abab/m)
    assert.match(stdout, /^0 of 1 segments have 3 copies$/m)
  })

  it("says what is wrong with what it was given", async ({ onTestFinished }) => {
    const { directory, lay, scrub } = clusterOf(onTestFinished)
    const early = await scrub()
    assert.strictEqual(early.exitCode, 2)
    assert.include(early.stderr, "meta.db does not exist")
    await lay(() => Effect.void)
    const wrong = await scrub("--set", "local")
    assert.strictEqual(wrong.exitCode, 2)
    assert.match(wrong.stderr, /--set local: .* it has quorum/)
    assert.isTrue(existsSync(directory))
  })
})
