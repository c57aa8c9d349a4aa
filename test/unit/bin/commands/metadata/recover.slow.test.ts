/**
 * Goal: after a database has lost acknowledged rows, one command says so, brings the records back from the buckets, and lets agents
 * go on. Method: the real command on directories and an SQLite file, which a test fills through the adapters and puts back.
 */
import { copyFileSync, existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs"
import { DatabaseSync } from "node:sqlite"
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect, Logger } from "effect"
import * as SqliteMetadata from "#backends/metadata/sqlite/store.ts"
import * as FileStore from "#backends/object/directory/store.ts"
import { isOpen, noteLoss, readLosses } from "#core/log/tail/log-history.ts"
import { LogTail } from "#core/log/tail/log-tail.ts"
import { logLimits } from "#core/log/limits.ts"
import { CLUSTER_KEY, encodeIdentity } from "#replication/buckets/bucket-identity.ts"
import { recoveryLimits } from "#replication/recovery/limits.ts"
import { recover as recoverLog } from "../../../../../bin/commands/metadata/recover-command.ts"
import { threadProgram } from "../../../../../bin/stores/thread-program.ts"
import { ScrubLog } from "../../../replication/copies/scrub/scrub-world.ts"
import { runMeridian } from "../../meridian-process.ts"
import { temporaryDirectory } from "../../temporary-directory.ts"

const BUCKETS = ["b1", "b2", "b3"]
/** Of all segments. */
const AGE_MS = 120_000
const TOPOLOGY = `
cluster: test
regions: [{ name: r1 }, { name: r2 }, { name: r3 }]
buckets:
${BUCKETS.map((name, index) => `  - { name: ${name}, region: r${index + 1}, url: "file:${name}?fsync=false" }`).join("\n")}
metadata: { url: "sqlite:meta.db" }
`

/** A cluster of three acknowledged segments whose database is put back to when it had one; `wasLost` then works on it. The backup has format level 1. */
const clusterOf = async (onTestFinished, wasLost) => {
  const directory = temporaryDirectory(onTestFinished)
  const [config, file, backup] = ["topology.yaml", "meta.db", "backup.db"].map((name) => join(directory, name))
  for (const name of BUCKETS) mkdirSync(join(directory, name))
  writeFileSync(config, TOPOLOGY)
  const onStore = (work) =>
    Effect.runPromise(
      Effect.scoped(
        Effect.flatMap(SqliteMetadata.make({ file, fsync: false, ...threadProgram("sqlite-worker") }), work)
      )
    )
  const buckets = BUCKETS.map((bucket) =>
    FileStore.make({ bucket, directory: join(directory, bucket), fsync: false, ...threadProgram("fs-worker") })
  )
  await onStore((store) =>
    Effect.gen(function* () {
      const log = new ScrubLog({ store, buckets: yield* Effect.all(buckets), nowMs: (yield* store.now) - AGE_MS })
      yield* log.begin(1)
      const identity = encodeIdentity({ clusterId: log.clusterId, id: "0c".repeat(16), emptySinceMs: 0 })
      for (const bucket of log.buckets) yield* bucket.put(CLUSTER_KEY, [identity])
      yield* log.lay()
      new DatabaseSync(file).exec(`VACUUM INTO '${backup}'`)
      yield* log.lay({ missing: ["b1"] })
      yield* log.lay()
      // One copy is no quorum, but the others may have been lost.
      yield* log.put({ missing: ["b1", "b2"] })
    })
  )
  for (const suffix of ["", "-wal", "-shm"]) rmSync(file + suffix, { force: true })
  copyFileSync(backup, file)
  await onStore((store) => wasLost(store, file))
  const recover = async (accept = false, acceptGaps = accept) => {
    const said = []
    const ended = await Effect.runPromise(
      Effect.result(
        Effect.scoped(recoverLog({ config, accept, acceptGaps }, (text) => Effect.sync(() => void said.push(text))))
      ).pipe(Effect.provide(Logger.layer([])))
    )
    const failure = ended._tag === "Failure" ? ended.failure : { exitCode: 0, message: "" }
    return { exitCode: failure.exitCode, stderr: failure.message, stdout: said.join("") }
  }
  const state = () =>
    onStore((store) =>
      Effect.gen(function* () {
        const tail = new LogTail({ store, shard: 0, pollIntervalMs: 1_000, clock: yield* Clock.Clock })
        while ((yield* tail.readOnce).rowCount > 0);
        const records = tail.state.topics()[0].partitions[0].highWatermark % recoveryLimits.offsetsSkipped
        return { records, isOpen: isOpen(yield* readLosses(store, 0)), next: tail.state.nextProducerId }
      })
    )
  return { recover, state, directory }
}

const noted = (store) => noteLoss(store, 0, { found: 0, accepted: 0 })

describe("meridian metadata recover", () => {
  it("reports what is lost and changes nothing without --accept", async ({ onTestFinished }) => {
    const { recover, state, directory } = await clusterOf(onTestFinished, noted)
    const temporaries = join(directory, "b1", ".tmp")
    rmSync(temporaries, { recursive: true })
    const told = await recover()
    assert.isFalse(existsSync(temporaries))
    assert.strictEqual(told.exitCode, 1)
    assert.match(told.stdout, /^incomplete after .*: the buckets have no archive/m)
    assert.match(told.stdout, /^restored: 6 records/m)
    assert.match(told.stdout, /recover --config .*--accept/)
    assert.deepInclude(await state(), { records: 1, isOpen: true })
  })

  it("brings back all segments, and lets agents go on", async ({ onTestFinished }) => {
    const { recover, state } = await clusterOf(onTestFinished, noted)
    const done = await recover(true)
    assert.strictEqual(done.exitCode, 0, done.stderr)
    assert.match(done.stdout, /^restored: 6 records/m)
    const after = await state()
    assert.deepInclude(after, { records: 4, isOpen: false })
    assert.isAtLeast(after.next, logLimits.producerIdsSkipped, "no producer id is given out twice")
    const again = await recover(true)
    assert.strictEqual(again.exitCode, 0)
    assert.include(again.stdout, "restored: 0 records")
    assert.deepInclude(await state(), { records: 4, isOpen: false })
  })

  it("refuses the dry run of a rebuild into a directory that does not exist", async ({ onTestFinished }) => {
    const config = join(temporaryDirectory(onTestFinished), "topology.yaml")
    writeFileSync(config, TOPOLOGY.replace("sqlite:meta.db", "sqlite:missing/meta.db"))
    const dryRun = recoverLog({ command: "rebuild", config, accept: false }, () => Effect.void)
    const { exitCode, message } = await Effect.runPromise(Effect.flip(Effect.scoped(dryRun)))
    assert.strictEqual(exitCode, 2)
    assert.match(message, /^metadata\.url refers to the directory .*missing, which does not exist: create it$/)
  })

  it("takes a bucket that is away for one that may have had a copy", async ({ onTestFinished }) => {
    const { recover, state, directory } = await clusterOf(onTestFinished, noted)
    rmSync(join(directory, "b3"), { recursive: true })
    const done = await recover(true)
    assert.strictEqual(done.exitCode, 0, done.stderr)
    assert.match(done.stdout, /bucket b3 is skipped/)
    assert.deepInclude(await state(), { records: 3, isOpen: false })
  })

  it("accepts nothing while too few buckets say what they have", async ({ onTestFinished }) => {
    const { recover, state, directory } = await clusterOf(onTestFinished, noted)
    for (const name of ["b2", "b3"]) rmSync(join(directory, name), { recursive: true })
    const refused = await recover(true)
    assert.strictEqual(refused.exitCode, 1)
    assert.match(refused.stderr, /^could not list meridian-archive/)
    assert.isTrue((await state()).isOpen)
  })

  it("deletes what lies behind a hole", async ({ onTestFinished }) => {
    const { recover, state } = await clusterOf(onTestFinished, (store, file) =>
      Effect.gen(function* () {
        const [row] = yield* store.read({ shard: 0, after: 2, limit: 1 })
        yield* store.append({ ...row, seq: 4, nonce: "aa".repeat(16), prevNonce: row.nonce })
        yield* store.append({ ...row, seq: 5, nonce: "bb".repeat(16), prevNonce: "aa".repeat(16) })
        new DatabaseSync(file).exec("DELETE FROM commit_log WHERE seq = 4")
      })
    )
    const done = await recover(true)
    assert.strictEqual(done.exitCode, 0, done.stderr + done.stdout)
    assert.match(done.stdout, /1 rows after a hole in the log were deleted/)
    assert.isFalse((await state()).isOpen)
  })

  it("changes nothing by default, and states the verdict in its JSON", async ({ onTestFinished }) => {
    const { state, directory } = await clusterOf(onTestFinished, noted)
    const told = await runMeridian("metadata", "recover", "--config", join(directory, "topology.yaml"), "--json")
    assert.strictEqual(told.exitCode, 1, told.stderr)
    const result = JSON.parse(told.stdout)
    assert.deepInclude(result, { isRecovered: false, verdict: "incomplete" })
    assert.isBelow(Date.parse(result.incompleteAfter), Date.now())
    assert.match(result.problem, /acknowledged commits may be lost/)
    assert.isTrue((await state()).isOpen)
  })

  it("refuses while an agent runs", async ({ onTestFinished }) => {
    const { recover, state } = await clusterOf(onTestFinished, (store) =>
      Effect.andThen(
        noted(store),
        store.register(
          {
            name: "a",
            session: "ab".repeat(16),
            region: "r1",
            zone: "z",
            host: "h",
            port: 1,
            peerHost: "h",
            peerPort: 2
          },
          600_000
        )
      )
    )
    const refused = await recover(true)
    assert.strictEqual(refused.exitCode, 2)
    assert.match(refused.stderr, /stop these agents first: a \(h:1\)/)
    assert.isTrue((await state()).isOpen)
  })
})
