// Goal: a user's tests need no waiting period after the start of a playground.
// Method: the real program runs with its own limits, and a client connects as soon as the first port is open.
import { assert, it, onTestFinished } from "vitest"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { createTopic } from "../../goldens/format-1/history.ts"
import { runMeridian, startMeridian } from "../../unit/bin/meridian-process.ts"
import { temporaryDirectory } from "../../unit/bin/temporary-directory.ts"
import { until } from "../../support/until.ts"
import { readContents } from "../cluster-contents.ts"
import { KafkaClient } from "../kafka-client.ts"
import { beginTransaction, clusterCommand, endTransaction, produce } from "../requests.ts"
import { HOST, startBy } from "../started-playground.ts"

const recordOf = (key: number, value: string | null) => ({
  records: [{ key: Buffer.from(`key ${key}`), value: value === null ? null : Buffer.from(value) }],
  timestampMs: Date.now()
})

/** Scripts parse standard output, so the warning about a reused snapshot must go to standard error. */
const assertSnapshotReuseIsReported = async (port: number): Promise<void> => {
  const create = async () => {
    const flags = ["--topic=async", "--json", `--bootstrap-server=${HOST}:${port}`]
    const { exitCode, stdout, stderr } = await runMeridian("snapshot", "create", "daily", ...flags)
    assert.strictEqual(exitCode, 0, stderr)
    return { snapshot: JSON.parse(stdout), stderr }
  }
  const [first, second] = [await create(), await create()]
  assert.include(first.snapshot, { name: "daily", isReused: false })
  assert.notInclude(first.stderr, "daily")
  assert.deepEqual(second.snapshot, { ...first.snapshot, isReused: true })
  assert.include(second.stderr, 'snapshot "daily" already exists, and is unchanged')
}

it("a fresh playground has every feature, reports a reused snapshot, compacts, and applies retention", async () => {
  const port = Promise.withResolvers<number>()
  const starter = (...flags: ReadonlyArray<string>) => {
    port.resolve(Number(flags[flags.indexOf("--port-base") + 1]))
    return startMeridian("playground", ...flags)
  }
  const ready = startBy(starter, temporaryDirectory(), "--setting", "log.retention.check.interval.ms=500")
  const client = await until("the port is open", async () => {
    // The playground briefly opens the port itself, to check that it is free.
    const opened = await KafkaClient.connect(await port.promise).catch(() => undefined)
    return await opened?.request(ApiVersions, 0, {}).then(
      () => opened,
      () => undefined
    )
  })
  onTestFinished(() => client.close())
  await createTopic(client, "async", { "meridian.placement": "async" })
  await createTopic(client, "pinned", { "meridian.placement": "local:eu-west-1" })
  await createTopic(client, "inline", { "meridian.inline": "true" })
  await ready
  await clusterCommand(client, "snapshot", { action: "create", name: "first", topics: ["async"] })
  await endTransaction(client, await beginTransaction(client, "first", 1, ["inline"]), "committed")

  await createTopic(client, "expiring", { "retention.ms": "1000" })
  await produce(client, "expiring", recordOf(0, "old"))
  await createTopic(client, "compacted", {
    "cleanup.policy": "compact",
    "segment.ms": "100",
    "min.cleanable.dirty.ratio": "0.01",
    "min.compaction.lag.ms": "1",
    "delete.retention.ms": "100"
  })
  for (let offset = 0; offset < 40; offset++) {
    await produce(client, "compacted", recordOf(offset % 4, offset === 36 ? null : "value"))
  }
  await assertSnapshotReuseIsReported(await port.promise)
  const read = async (topic: string) =>
    (await readContents(client, (name) => name === topic)).topics[topic]!.partitions[0]!
  const offsets = await until("the old values and the tombstone are removed", async () => {
    const { records } = await read("compacted")
    return records.length <= 3 && records.map(([offset]) => offset)
  })
  assert.deepEqual(offsets, [37, 38, 39])
  await until("the old record is deleted", async () => (await read("expiring")).logStartOffset === 1)
})
