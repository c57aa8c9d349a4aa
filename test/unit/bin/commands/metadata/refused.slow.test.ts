/**
 * Goal: `meridian metadata refused` lists, exports and deletes exactly what a salvage has kept, and nothing else deletes it.
 * Method: the real commands on directories and an SQLite file, which a test fills as a salvage would.
 */
import { existsSync, mkdirSync, readFileSync, renameSync, statSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import * as SqliteMetadata from "#backends/metadata/sqlite/store.ts"
import * as FileStore from "#backends/object/directory/store.ts"
import { outputIdOf } from "#core/log/features/rewrites/format.ts"
import { acceptLoss, openLoss } from "#core/log/tail/log-history.ts"
import { limits } from "#core/model/limits.ts"
import { uuidToBase64 } from "#core/model/uuid.ts"
import { portLimits } from "#core/ports/limits.ts"
import { buildBatch, type NewBatch } from "#core/records/build-batch.ts"
import { CODEC_BY_NAME } from "#core/records/codec-id.ts"
import { SegmentBuilder } from "#core/segment/segment-builder.ts"
import { packIdOf } from "#core/segment/segment-id.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { CLUSTER_KEY, encodeIdentity } from "#replication/buckets/bucket-identity.ts"
import { restoreGuardKey } from "#replication/copies/scrub/restore-guard.ts"
import { type Refusal, refusedKeyOf } from "#replication/recovery/refused-keys.ts"
import { noteSkipped } from "#replication/recovery/skipped-ranges.ts"
import { programLimits } from "../../../../../bin/limits.ts"
import { threadProgram } from "../../../../../bin/stores/thread-program.ts"
import { idOf, TOPIC } from "../../../log/log-builders.ts"
import { ScrubLog } from "../../../replication/copies/scrub/scrub-world.ts"
import { runMeridian } from "../../meridian-process.ts"
import { temporaryDirectory } from "../../temporary-directory.ts"

const BUCKETS = ["b1", "b2", "b3"]
const TOPOLOGY = `
cluster: test
regions: [{ name: r1 }, { name: r2 }, { name: r3 }]
buckets:
${BUCKETS.map((name, index) => `  - { name: ${name}, region: r${index + 1}, url: "file:${name}?fsync=false" }`).join("\n")}
metadata: { url: "sqlite:meta.db" }
`
const UNKNOWN_TOPIC = idOf("topic", 7)
const RANGE_MS = 5_000

type Batch = NewBatch & { readonly topicId?: string }

const batchOf = (value: string, more: Partial<Batch> = {}): Batch => ({
  records: [{ key: null, value: Buffer.from(value) }],
  timestampMs: 5,
  ...more
})

interface Stored {
  /** The creation time, from the start of the skipped range. */
  readonly atMs: number
  /** Without a reason, the object is an ordinary segment. */
  readonly reason?: Refusal
  readonly segmentId?: string
  readonly bucketSet?: string
  readonly buckets?: ReadonlyArray<string>
}

/** A cluster with one skipped range, which contains one committed segment. An ordinary orphan follows the range. */
const start = async (onTestFinished: (end: () => void) => void, { isClosed = true, isFinished = true } = {}) => {
  const directory = temporaryDirectory(onTestFinished)
  const config = join(directory, "topology.yaml")
  writeFileSync(config, TOPOLOGY)
  for (const name of BUCKETS) mkdirSync(join(directory, name))
  const fill = Effect.gen(function* () {
    const buckets = yield* Effect.forEach(BUCKETS, (bucket) =>
      FileStore.make({ bucket, directory: join(directory, bucket), fsync: false, ...threadProgram("fs-worker") })
    )
    const file = join(directory, "meta.db")
    const store = yield* SqliteMetadata.make({ file, fsync: false, ...threadProgram("sqlite-worker") })
    const fromMs = Math.floor(yield* store.now) - 4 * limits.orphanHorizonMs
    const log = new ScrubLog({ store, buckets, nowMs: fromMs })
    yield* log.begin()
    const identity = encodeIdentity({ clusterId: log.clusterId, id: "0c".repeat(16), emptySinceMs: 0 })
    for (const bucket of buckets) yield* bucket.put(CLUSTER_KEY, [identity])
    const [live, orphan] = [yield* log.lay(), yield* log.put({ createdAtMs: fromMs + RANGE_MS + 1 })]
    const losses = yield* openLoss(store, 0)
    yield* noteSkipped(store, 0, { fromMs, untilMs: fromMs + RANGE_MS })
    if (isFinished) yield* acceptLoss(store, 0, losses)
    if (isClosed) {
      log.nowMs += 2 * limits.orphanHorizonMs
      yield* log.lay()
      yield* log.flushIndex()
      yield* log.flushIndex()
      for (const span of [0, 1, 2, 3]) yield* store.noteProgress({ name: `scrub/settled/0/${span}`, value: log.nowMs })
    }
    return { fromMs, live: live.key, orphan: orphan.key }
  })
  const { fromMs, live, orphan } = await Effect.runPromise(Effect.scoped(fill))
  const write = (key: string, bytes: Buffer, buckets: ReadonlyArray<string> = BUCKETS): void => {
    for (const path of buckets.map((bucket) => join(directory, bucket, key))) {
      mkdirSync(dirname(path), { recursive: true })
      writeFileSync(path, bytes)
    }
  }
  const put = ({ atMs, reason, buckets, ...more }: Stored, ...batches: ReadonlyArray<Batch>): string => {
    const address = { segmentId: idOf("segment", 100 + atMs), createdAtMs: fromMs + atMs, bucketSet: "quorum", ...more }
    const builder = new SegmentBuilder()
    for (const { topicId = TOPIC, ...batch } of batches) {
      const { producerId = -1, producerEpoch = -1, baseSequence = -1, records } = batch
      const summary = { offsetCount: records.length, maxTimestampMs: 5, producerId, producerEpoch, baseSequence }
      builder.add({ topicId, partition: 1, timestampType: "create", batch: buildBatch(batch), summary })
    }
    const key = reason === undefined ? segmentKey(address) : refusedKeyOf({ ...address, reason })
    write(key, builder.seal(address).chunks[0], buckets)
    return key
  }
  /** Changes one byte of a copy, at this text. */
  const damage = (key: string, bucket: string, text: string): void => {
    const bytes = readFileSync(join(directory, bucket, key))
    bytes[bytes.lastIndexOf(text)]! ^= 1
    write(key, bytes, [bucket])
  }
  const refused = (...args: ReadonlyArray<string>) => runMeridian("metadata", "refused", "--config", config, ...args)
  let exports = 0
  const exported = async (...args: ReadonlyArray<string>) => {
    const file = join(directory, `export-${++exports}`)
    const ended = await refused("--export", file, ...args)
    const lines = readFileSync(file, "utf8").split("\n").slice(0, -1)
    const records = lines.map((line) => JSON.parse(line))
    return { ...ended, file, records, values: records.map(({ value }) => atob(value ?? "")).join(" ") }
  }
  const scrub = (...args: ReadonlyArray<string>) => runMeridian("scrub", "--config", config, ...args)
  const copiesOf = (key: string): number => BUCKETS.filter((bucket) => existsSync(join(directory, bucket, key))).length
  return { directory, fromMs, live, orphan, write, put, damage, refused, exported, scrub, copiesOf }
}

describe.concurrent("meridian metadata refused", () => {
  it("lists and exports both kinds once, in the order of creation", async ({ onTestFinished }) => {
    const { put, refused, exported, fromMs } = await start(onTestFinished)
    assert.include(await refused(), { exitCode: 0, stdout: "nothing is kept\n" })
    put({ atMs: 1, reason: "sequence", buckets: ["b2", "b3"] }, batchOf("a"), batchOf("b"))
    put({ atMs: 1 }, batchOf("a"), batchOf("b"))
    put({ atMs: 2, buckets: ["b3"] }, batchOf("c"))
    put({ atMs: 3, reason: "topic", buckets: ["b1", "b2"] }, batchOf("d", { topicId: UNKNOWN_TOPIC }))
    put({ atMs: 4, segmentId: outputIdOf(idOf("segment", 50)) }, batchOf("e"))
    put({ atMs: 5, segmentId: packIdOf(idOf("segment", 51)) }, batchOf("packed"))
    put({ atMs: 6, reason: "sequence" }, batchOf("f"))
    const [listed, json] = [await refused(), JSON.parse((await refused("--json")).stdout)]
    assert.strictEqual(listed.exitCode, 0, listed.stderr)
    assert.match(listed.stdout, /^orders +sequence +3 +207 B +\d{4}-.*Z +\d{4}-.*Z$/m)
    assert.match(listed.stdout, /^sequence: earlier records of their producer are missing/m)
    assert.deepEqual(
      json.topics.map((row) => [row.topic ?? row.topicId, row.reason, row.records, row.untilMs - fromMs]),
      [
        [uuidToBase64(UNKNOWN_TOPIC), "topic", 1, 3],
        ["orders", "rewritten", 1, 4],
        ["orders", "sequence", 3, 6],
        ["orders", "skipped", 1, 2]
      ]
    )
    assert.include(await exported(), { exitCode: 0, values: "a b c d e f" })
    assert.include(await exported("--topic", "ord*"), { values: "a b c e f" })
    assert.include(await exported("--topic", "typo"), { exitCode: 1, values: "" })
    assert.include(await exported("--topic", uuidToBase64(UNKNOWN_TOPIC)), { values: "d" })
  })

  it("exports every field for every codec, to a private file that it never overwrites", async ({ onTestFinished }) => {
    const { directory, put, refused, exported } = await start(onTestFinished)
    const binary = Buffer.from(Array.from({ length: 5_000 }, (_, index) => index % 256))
    const records = [
      { key: binary, value: null, headers: [{ key: "trace", value: binary }] },
      { key: null, value: binary, timestampMs: 4 }
    ]
    const producer = { producerId: 9, producerEpoch: 2, baseSequence: 2 ** 31 - 1, isTransactional: true }
    const codecs = Object.values(CODEC_BY_NAME)
    for (const codec of codecs)
      put({ atMs: codec, reason: "transaction" }, batchOf("", { records, codec, ...producer }))
    const done = await exported()
    const place = { topic: "orders", topicId: uuidToBase64(TOPIC), partition: 1, reason: "transaction" }
    const common = { ...place, producerId: 9, producerEpoch: 2, isTransactional: true }
    const text = binary.toString("base64")
    const expected = codecs.flatMap(() => [
      {
        ...common,
        timestamp: 5,
        sequence: 2 ** 31 - 1,
        key: text,
        value: null,
        headers: [{ key: "trace", value: text }]
      },
      { ...common, timestamp: 4, sequence: 0, key: null, value: text, headers: [] }
    ])
    assert.deepEqual(done.records, expected)
    assert.strictEqual(statSync(done.file).mode & 0o777, 0o600)
    writeFileSync(done.file, "mine")
    const again = await refused("--export", done.file)
    assert.deepEqual([again.exitCode, readFileSync(done.file, "utf8")], [2, "mine"])
    assert.include(again.stderr, "already exists")
    assert.include(await refused("--export", join(directory, "dry"), "--dry-run"), { exitCode: 0 })
    assert.isFalse(existsSync(join(directory, "dry")))
  })

  it("reads another copy of a damaged object, or else its intact batches", async ({ onTestFinished }) => {
    const { put, damage, refused, exported } = await start(onTestFinished)
    const partly = put({ atMs: 1, reason: "sequence" }, batchOf("first"), batchOf("second"))
    damage(partly, "b1", "MSEGTAIL")
    damage(partly, "b2", "first")
    assert.include(await refused(), { exitCode: 0 })
    assert.include(await exported(), { exitCode: 0, values: "first second" })
    const [inData, inFooter] = [
      put({ atMs: 2 }, batchOf("lost"), batchOf("third")),
      put({ atMs: 3 }, batchOf("fourth"))
    ]
    for (const bucket of BUCKETS) {
      damage(inData, bucket, "lost")
      damage(inFooter, bucket, "MSEGTAIL")
    }
    const [listed, done] = [await refused(), await exported()]
    assert.strictEqual(listed.exitCode, 1)
    assert.include(listed.stdout, `${inFooter}: it is damaged`)
    assert.include(done, { exitCode: 1, values: "first second third fourth" })
    assert.include(done.stdout, `${inData}: it is damaged`)
    assert.include(done.records.at(-1), { topic: null, partition: null })
  })

  it("names an unavailable bucket, does not report that nothing is kept, and deletes nothing", async (test) => {
    const { directory, put, refused, exported, copiesOf } = await start(test.onTestFinished)
    renameSync(join(directory, "b1"), join(directory, "away"))
    const { exitCode, stdout } = await refused()
    assert.strictEqual(exitCode, 1)
    assert.match(stdout, /^ +b1: it cannot be opened/m)
    assert.notInclude(stdout, "nothing")
    const key = put({ atMs: 1, reason: "time", buckets: ["b2"] }, batchOf("a"))
    assert.include(await exported(), { exitCode: 1, values: "a" })
    assert.include(await refused("--delete", "--accept"), { exitCode: 1 })
    assert.strictEqual(copiesOf(key), 1)
  })

  it("exports pinned records only with their set", async ({ onTestFinished }) => {
    const { put, refused, exported, copiesOf } = await start(onTestFinished)
    const pinned = { bucketSet: "local=r2", buckets: ["b2"] }
    const keys = [
      put({ atMs: 1, reason: "placement", ...pinned }, batchOf("a")),
      put({ atMs: 2, ...pinned }, batchOf("b"))
    ]
    put({ atMs: 3, reason: "mirror" }, batchOf("c"))
    assert.include((await refused()).stdout, "3 records found in 3 objects")
    const others = await exported()
    assert.include(others, { exitCode: 1, values: "c" })
    assert.include(others.stdout, "in r2, use --set local=r2")
    assert.include(await exported("--set", "local=r2"), { exitCode: 0, values: "a b" })
    assert.include(await refused("--delete", "--accept"), { exitCode: 0 })
    assert.deepEqual(keys.map(copiesOf), [0, 0])
  })

  it("alone deletes what is kept, and then ends the protection", async ({ onTestFinished }) => {
    const { put, refused, scrub, copiesOf, live, orphan } = await start(onTestFinished)
    const keys = [put({ atMs: 1, reason: "sequence" }, batchOf("a")), put({ atMs: RANGE_MS }, batchOf("b"))]
    const { stdout } = await scrub("--delete-orphans")
    assert.match(stdout, /^quorum +b1 +2 +2 +0 +0 +0 +0 +1 +0 +0$/m)
    assert.match(stdout, /^3 objects kept.*meridian metadata refused/m)
    assert.strictEqual(copiesOf(orphan), 0)
    const unconfirmed = await refused("--delete")
    assert.strictEqual(unconfirmed.exitCode, 1)
    assert.include(unconfirmed.stderr, "--accept")
    assert.include(await refused("--delete", "--dry-run"), { exitCode: 0 })
    for (const flags of [["--dry-run"], ["--topic", "orders"]]) {
      assert.include(await refused("--delete", "--accept", ...flags), { exitCode: 2 })
    }
    assert.deepEqual(keys.map(copiesOf), [3, 3])
    assert.include(await refused("--delete", "--accept"), { exitCode: 0 })
    assert.deepEqual([...keys, live].map(copiesOf), [0, 0, 3])
    const late = put({ atMs: 2 }, batchOf("c"))
    await scrub("--delete-orphans")
    assert.strictEqual(copiesOf(late), 0)
  })

  it("keeps a segment that the log may still commit, and its protection", async ({ onTestFinished }) => {
    const { put, refused, exported, copiesOf } = await start(onTestFinished, { isClosed: false })
    const key = put({ atMs: 1 }, batchOf("a"))
    const { exitCode, stderr } = await refused("--delete", "--accept")
    assert.deepEqual([exitCode, copiesOf(key)], [1, 3])
    assert.include(stderr, "1 segment cannot be deleted yet")
    assert.include(await exported(), { values: "a" })
  })

  it("deletes nothing with a database that is not the newest", async ({ onTestFinished }) => {
    const { put, write, refused, copiesOf, fromMs } = await start(onTestFinished)
    const key = put({ atMs: 1, reason: "sequence" }, batchOf("a"))
    write(restoreGuardKey("ab".repeat(16), fromMs), Buffer.from("{}\n"), ["b3"])
    const { exitCode, stderr } = await refused("--delete", "--accept")
    assert.deepEqual([exitCode, copiesOf(key)], [1, 3])
    assert.include(stderr, "was used with a later log")
  })

  it("is refused while a salvage is unfinished, as is the deletion of orphans", async ({ onTestFinished }) => {
    const { refused, scrub, copiesOf, orphan } = await start(onTestFinished, { isFinished: false })
    for (const { stderr } of [await refused(), await scrub("--delete-orphans")])
      assert.include(stderr, "first complete")
    assert.strictEqual(copiesOf(orphan), 3)
  })

  it("processes more than a page of objects, and limits the rows of its report", async ({ onTestFinished }) => {
    const { put, refused } = await start(onTestFinished)
    const count = portLimits.listKeysMax + 10
    for (let atMs = 1; atMs <= count; atMs++) {
      const buckets = atMs % 200 === 0 ? ["b2"] : ["b1"]
      put({ atMs, reason: "topic", buckets }, batchOf("a", { topicId: idOf("topic", atMs) }))
    }
    const { stdout } = await refused()
    assert.match(stdout, new RegExp(`^\\(other topics\\) +topic +${count - programLimits.refusedRowsMax} `, "m"))
    assert.include((await refused("--delete", "--accept")).stdout, `${count} of ${count} objects deleted`)
    assert.include(await refused(), { stdout: "nothing is kept\n" })
  })
})
