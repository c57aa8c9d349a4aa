/**
 * Goal: the commands for topics, records, ACLs, quotas and configs do what they print, and nothing else.
 * Method: the command line runs in this process, against one cluster on real sockets that enforces ACLs.
 */
import { Readable } from "node:stream"
import * as NodeServices from "@effect/platform-node/NodeServices"
import { afterAll, assert, beforeAll, it, vi } from "@effect/vitest"
import { Effect, Exit, Scope } from "effect"
import { Command } from "effect/cli"
import { partitionOfKey } from "#core/client/partitioner.ts"
import { makeProducer } from "#core/client/producer.ts"
import { initTransactionalProducer } from "#core/client/transactional-producer.ts"
import { meridian } from "../../../bin/commands/root-command.ts"
import { withAdmin } from "../../../bin/commands/shared/admin-client.ts"
import { until } from "../../support/until.ts"
import { startCluster } from "../cluster.ts"

const scope = Scope.makeUnsafe()
let bootstrapServer: string

beforeAll(async () => {
  const settings = { "acl.mode": "enforce", "allow.everyone.if.no.acl.found": true }
  const { agents } = await Effect.runPromise(Scope.provide(startCluster({ settings }), scope))
  bootstrapServer = `127.0.0.1:${agents[0]!.port}`
})
afterAll(() => Effect.runPromise(Scope.close(scope, Exit.void)))

/** `input` has the chunks of standard input. The result's `notes` have standard error and the command's failure. */
const run = async (line: string, ...input: ReadonlyArray<string | Buffer>) => {
  const [stdout, stderr]: Array<Array<Buffer>> = [[], []]
  const collect = (chunks) => (chunk, done) => (chunks.push(Buffer.from(chunk)), done(), true)
  const spies = [
    vi.spyOn(process.stdout, "write").mockImplementation(collect(stdout)),
    vi.spyOn(process.stderr, "write").mockImplementation(collect(stderr)),
    vi.spyOn(process, "stdin", "get").mockReturnValue(Readable.from(input.map((each) => Buffer.from(each))) as never)
  ]
  const args = [...line.split(" "), "--bootstrap-server", bootstrapServer]
  const failure = await Command.runWith(meridian, { version: "" })(args)
    .pipe(
      Effect.match({ onSuccess: () => "", onFailure: ({ message }) => message }),
      Effect.provide(NodeServices.layer),
      Effect.runPromise
    )
    .finally(() => spies.forEach((spy) => spy.mockRestore()))
  const bytes = Buffer.concat(stdout!)
  return {
    bytes,
    text: bytes.toString(),
    notes: Buffer.concat(stderr!).toString() + failure,
    hasFailed: failure !== ""
  }
}
const text = async (line: string) => (await run(line)).text
const notes = async (line: string, ...input) => (await run(line, ...input)).notes
const json = async (line: string) => JSON.parse(await text(`${line} --json`))
const records = async (line: string) =>
  (await text(`topic consume ${line} --json`)).split("\n").flatMap((each) => (each === "" ? [] : JSON.parse(each)))

it.each(["none", "gzip", "snappy", "lz4", "zstd"])("JSON keeps every byte of a record (%s)", async (codec) => {
  const written = [
    { partition: 0, timestamp: Date.now() - 5, keyBase64: "/wA=", value: "\ufeffä\n\u009b", headers: [] },
    { partition: 0, timestamp: Date.now(), key: "", value: null, headers: [{ key: "h", value: null }] },
    {
      partition: 1,
      timestamp: Date.now(),
      key: null,
      valueBase64: "gAo=",
      headers: [{ key: "h", valueBase64: "/w==" }]
    }
  ]
  for (const name of [codec, `${codec}-copy`]) await run(`topic create ${name} --partitions 2`)
  await run(
    `topic produce ${codec} --format json --compression ${codec}`,
    written.map((each) => JSON.stringify(each)).join("\r\n \r\n")
  )
  const printed = await text(`topic consume ${codec} --json`)
  assert.notInclude(printed, "\u009b")
  await run(`topic produce ${codec}-copy --format json`, printed)
  assert.deepEqual(
    (await records(`${codec}-copy`)).map(({ topic: _topic, offset: _offset, ...rest }) => rest),
    written
  )
})

it("a pipe gets exact bytes, and a terminal gets no control character", async () => {
  await run("topic create bytes")
  await run(
    "topic produce bytes --key-separator \\t --header h=\u001b",
    "\ufeffk\u001b\t\u001b[2",
    "J\u009b\r\n\n\t",
    Buffer.of(0x9b)
  )
  const exact = Buffer.concat([Buffer.from("k\u001b:\u001b[2J\u009b\n:"), Buffer.of(0x9b, 0x0a)])
  assert.deepEqual((await run("topic consume bytes --key-separator :")).bytes, exact)
  const { isTTY } = process.stdout
  process.stdout.isTTY = true
  const shown = await text("topic consume bytes --verbose --key-separator :").finally(
    () => (process.stdout.isTTY = isTTY)
  )
  assert.match(shown, /^# partition 0, offset 0, .*, header h=\\u001b, .*\nk\\u001b:\\u001b\[2J\\u009b\n#.*\n:\\x9b\n$/)
})

it("selects records by offset, time and key, and follows a topic", async () => {
  await run("topic create select")
  const now = Date.now()
  const lines = [0, 1, 2, 3].map((at) => `{"key":"${at % 2}","value":"${at}","timestamp":${now - (4 - at) * 60_000}}\n`)
  await run("topic produce select --format json", ...lines)
  for (const [flags, expected] of [
    ["--partition 0 --offset 1 --count 1", "1\n"],
    ["--last 1", "3\n"],
    ["--key 1", "1\n3\n"],
    [`--since 210s --until ${new Date(now - 60_000).toISOString()}`, "1\n2\n"],
    ["--since 1s", ""]
  ]) {
    assert.strictEqual(await text(`topic consume select ${flags}`), expected, flags)
  }
  const late = { topic: "select", partition: 0, records: [{ key: null, value: Buffer.from("4") }], timestampMs: now }
  const following = text("topic consume select --offset 3 --count 2 --follow")
  await until("the first record", () => vi.mocked(process.stdout).write.mock.calls.length > 0)
  await Effect.runPromise(withAdmin({ bootstrapServer }, (cluster) => makeProducer(cluster).produce(late)))
  assert.strictEqual(await following, "3\n4\n")
  assert.include(await notes("topic consume select --offset 6"), "its next record gets offset 5")
  assert.include(await notes("topic consume selekt"), 'did you mean "select"')
})

it("hides open and aborted transactions unless asked, and says so", async () => {
  await run("topic create txn")
  const transactions = Effect.fnUntraced(function* (cluster) {
    const producer = yield* initTransactionalProducer(cluster, { transactionalId: "t", timeoutMs: 60_000 })
    for (const outcome of ["abort", "commit", "open"] as const) {
      const written = [{ key: null, value: Buffer.from(outcome) }]
      yield* producer.produce({ topic: "txn", partition: 0, records: written, timestampMs: Date.now() })
      if (outcome !== "open") yield* producer.end(outcome)
    }
  })
  await Effect.runPromise(withAdmin({ bootstrapServer }, transactions))
  const committed = await run("topic consume txn")
  assert.strictEqual(committed.text, "commit\n")
  assert.include(committed.notes, "an open transaction hides the records from offset 4")
  assert.strictEqual(await text("topic consume txn --read-uncommitted"), "abort\ncommit\nopen\n")
  for (const count of [1, 2, 9]) {
    const last = await run(`topic consume txn --last ${count}`)
    assert.strictEqual(last.text, "commit\n")
    assert.match(last.notes, /^partition 0: an open transaction hides the records from offset 4.*\n$/)
  }
  assert.strictEqual(await text("topic consume txn --last 2 --read-uncommitted"), "commit\nopen\n")
  assert.strictEqual(await text("topic consume txn --last 1 --follow --count 1"), "commit\n")
})

const produceJson = (topic: string, ...written) =>
  run(`topic produce ${topic} --format json`, written.map((each) => JSON.stringify(each)).join("\n"))

it("--last counts the selected records of each partition", async () => {
  await run("topic create tails --partitions 3")
  const keys = ["rare", "rare", "rare", ...Array(40).fill("other")]
  await produceJson("tails", ...keys.map((key, at) => ({ key, value: `${at}`, partition: 0 })))
  await produceJson("tails", { key: "rare", value: "x", partition: 1 })
  assert.strictEqual(await text("topic consume tails --last 2"), "41\n42\nx\n")
  assert.strictEqual(await text("topic consume tails --last 2 --key rare"), "1\n2\nx\n")
  assert.strictEqual(await notes("topic consume tails --last 0"), "no records\n")
})

it("a time window has exactly its records, although the timestamps are not in order", async () => {
  await run("topic create clocks")
  const now = Date.now()
  const produceAges = (...ages) =>
    produceJson("clocks", ...ages.map((age) => ({ value: `${age}`, timestamp: now - age * 60_000 })))
  await produceAges(60, 5, 40)
  await produceAges(90)
  await produceAges(35, 10, 50, 30)
  for (const [flags, expected] of [
    ["--since 45m --until 20m", "40 35 30"],
    ["--since 45m", "5 40 35 10 30"],
    ["--until 45m", "60 90 50"],
    ["--until 45m --last 2", "90 50"],
    ["--since 45m --last 3", "35 10 30"],
    ["--since 45m --until 20m --last 9", "40 35 30"],
    ["--offset 5 --until 20m --last 3", "50 30"],
    [`--since ${now - 40 * 60_000} --until ${now - 30 * 60_000}`, "40 35"]
  ]) {
    assert.strictEqual((await text(`topic consume clocks ${flags}`)).trim().replaceAll("\n", " "), expected, flags)
  }
  assert.include(await notes("topic consume clocks --since 20m --until 45m"), "must not be later")
  assert.include(await notes("topic consume clocks --since 20m --offset 1"), "only one of --offset and --since")
})

it("lines with keys end before a tombstone, and values alone get a note", async () => {
  await run("topic create users")
  await produceJson("users", { key: "ann", value: "" }, { key: "ann", value: null }, { key: "bob", value: "a\nb" })
  const keyed = await run("topic consume users --key-separator :")
  assert.deepInclude(keyed, { text: "ann:\n", hasFailed: true })
  assert.match(keyed.notes, /offset 1 of partition 0 is a tombstone.*--json.*--raw/)
  const raw = await run("topic consume users --key-separator : --raw")
  assert.deepInclude(raw, { text: "ann:\nann:\nbob:a\nb\n", notes: "" })
  const values = await run("topic consume users --partition 0 --offset 1")
  assert.deepInclude(values, { text: "\na\nb\n", hasFailed: false })
  assert.match(values.notes, /^the record at offset 1 of partition 0 is a tombstone.*--json.*\n$/)
  assert.strictEqual(await notes("topic consume users --key-separator : --verbose"), "")
  await produceJson("users", { key: "eve", value: "e", headers: [{ key: "h", value: "v" }] })
  const headed = await run("topic consume users --key eve --key-separator :")
  assert.deepInclude(headed, { text: "eve:e\n", hasFailed: false })
  assert.include(headed.notes, "has headers")
})

it("writes the lines before an invalid one, and none after it", async () => {
  await run("topic create invalid")
  for (const [line, problem] of [
    ['{"id":1}', 'excess property at ["id"]'],
    ['{"valueBase64":"a b"}', "valueBase64"],
    ['{"key":"k"}', "a tombstone has"],
    ['{"value":"","partition":1}', "no partition 1"],
    ['{"value":"\\ud83d"}', "surrogate"],
    [Buffer.of(0x22, 0xff, 0x22), "not UTF-8"]
  ] as const) {
    const failure = await notes("topic produce invalid --format json", '{"value":"a"}\n', line, '\n{"value":"b"}')
    assert.match(failure, /^line 2: .* wrote 1 record /)
    assert.include(failure, problem)
  }
  assert.include(await notes("topic produce invalid", Buffer.from("\ufeffa\n", "utf16le")), "UTF-16")
  for (const format of ["text", "json"])
    assert.match(
      await notes(`topic produce invalid --format ${format}`, '{"value":"b"}\r'.repeat(2)),
      /^line 1: .* CR /
    )
  assert.strictEqual((await run("topic produce invalid --dry-run", "c")).text, "would write 1 record to invalid\n")
  assert.strictEqual(await text("topic consume invalid"), "a\n".repeat(6))
})

it("splits a batch that is too large for the topic, and keeps the order", async () => {
  await run("topic create small --topic-config max.message.bytes=1000")
  const lines = Array.from({ length: 20 }, (_, index) => `${String(index).padEnd(100, ".")}\n`).join("")
  assert.include((await run("topic produce small", lines)).text, "up to offset 19 of partition 0")
  assert.include(await notes("topic produce small", "x".repeat(2_000)), "MESSAGE_TOO_LARGE")
  assert.strictEqual(await text("topic consume small"), lines)
})

// librdkafka's partitioner `murmur2_random` has chosen these of 100 partitions.
it("maps keys to the partitions that Kafka's clients choose", () => {
  const keys = ["a", "ab", "abc", "abcd", "order-17", "größe-12345"]
  assert.deepEqual(
    keys.map((key) => partitionOfKey(Buffer.from(key), 100)),
    [24, 34, 7, 0, 61, 27]
  )
})

it("alters a topic completely or not at all", async () => {
  await run("topic create altered --partitions 2")
  const before = await json("topic list altered")
  assert.include(
    await notes("topic alter altered --partitions 1 --topic-config retention.ms=5000"),
    "INVALID_PARTITIONS: The topic altered currently has 2"
  )
  assert.include(await notes("topic alter altered --partitions 3 --topic-config retention=1"), "INVALID_CONFIG")
  assert.include(await notes("topic alter altered --remove-config retention.ms"), "is not set")
  const alter = "topic alter altered --partitions 3 --topic-config retention.ms=5000"
  assert.match(await text(`${alter} --dry-run`), /^partitions +2 +3$/m)
  assert.deepEqual(await json("topic list altered"), before)
  await run(alter)
  assert.deepEqual(await json("topic list altered"), [{ ...before[0], partitions: 3, retentionMs: 5_000 }])
  await run("topic alter altered --remove-config retention.ms")
  assert.deepEqual(await json("topic list altered"), [{ ...before[0], partitions: 3 }])
})

it("deletes by a pattern only with a confirmation, and names a missing permission", async () => {
  for (const name of ["old-1", "old-2"]) await run(`topic create ${name}`)
  await run("topic produce old-1", "a\nb")
  assert.include(await notes("topic delete old-*"), "--confirm")
  assert.include(await notes("topic delete old-1 old-3"), "there is no topic")
  assert.match(await text("topic delete old-* --dry-run"), /^old-1 +1 +2$/m)
  assert.lengthOf(await json("topic list old-*"), 2)
  await run("acls add --allow-principal User:ANONYMOUS --operation describe --topic old-2")
  assert.include(await notes("topic consume old-2 --follow"), "needs Read on the topic")
  assert.include(await notes("topic alter old-2 --partitions 2"), "needs Alter on the topic")
  await run("acls add --allow-principal User:ANONYMOUS --operation Alter --cluster")
  const { text: table, notes: failure } = await run("topic delete old-* --confirm")
  assert.match(table, /^old-2 .* needs Delete on the topic$/m)
  assert.strictEqual(failure, "could not delete 1 topic")
  assert.deepEqual(
    (await json("topic list old-*")).map(({ name }) => name),
    ["old-2"]
  )
  await run("acls remove --allow-principal User:ANONYMOUS --confirm")
})

it("adds, lists and removes exactly the ACLs that the flags name", async () => {
  const consumer = "--allow-principal User:ann --consumer --topic acl.a --group g"
  assert.include(await text(`acls add ${consumer} --dry-run`), "would add 3 ACLs")
  assert.include(await text(`acls add ${consumer}`), "added 3 ACLs")
  assert.include(await text(`acls add ${consumer}`), "added 0 ACLs; 3 existed")
  await run("acls add --deny-principal User:ann --operation Read --topic acl. --resource-pattern-type prefixed")
  assert.lengthOf(await json("acls list --topic acl.a"), 3)
  for (const [flags, problem] of [
    ["add --allow-principal ann --operation Read --cluster", "write User:ann"],
    ["add --allow-principal User:ann --operation Read --topic acl.*", "would match nothing"],
    ["add --allow-principal User:ann --topic t", "give --operation"],
    ["add --deny-principal User:ann --operation All --topic t --host kafka-1", "would match no client"],
    ["remove --allow-principal User:ann --producer --group g", "--producer applies to"],
    ["remove --allow-principal User:an", "no ACL matches"],
    ["remove --topic acl.a", "--confirm"]
  ]) {
    assert.include(await notes(`acls ${flags}`), problem)
  }
  await run(`acls remove ${consumer} --dry-run`)
  assert.include(await text(`acls remove ${consumer}`), "removed 3 ACLs")
  assert.deepEqual(
    (await json("acls list --principal User:ann")).map(({ permissionType }) => permissionType),
    ["Deny"]
  )
})

it("sets and removes quotas of one entity", async () => {
  await run("quotas set --user ann producer_byte_rate=1000 consumer_byte_rate=2000")
  await run("quotas set --user ann --default client-id request_percentage=50")
  await run("quotas set --user bob request_percentage=50 --dry-run")
  assert.include(await notes("quotas set --user ann producer_byte_rate=1MB"), "without a unit")
  assert.lengthOf((await json("quotas remove --user ann")).changes, 2)
  assert.include(await notes("quotas remove --user ann"), "no such quota")
  assert.deepEqual(await json("quotas list"), [
    { entity: { user: "ann", "client-id": null }, name: "request_percentage", value: 50, isEnforced: true }
  ])
})

it.each([
  ["", "log.cleanup.policy", "compact,delete"],
  [" --group workers", "share.auto.offset.reset", "earliest"]
])("sets and removes a dynamic config%s", async (target, name, value) => {
  await run(`dynamic-config set${target} ${name}=${value}`)
  await run(`dynamic-config remove${target} ${name} --dry-run`)
  assert.deepEqual(await json(`dynamic-config list${target}`), [{ name, value }])
  await run(`dynamic-config remove${target} ${name}`)
  assert.deepEqual(await json(`dynamic-config list${target}`), [])
})
