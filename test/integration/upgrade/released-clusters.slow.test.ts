// Goal: the clusters that the releases of formats 4 to 7 wrote open unchanged, and their clients continue.
// Method: one agent of the current program runs on a copy of the data in test/goldens. Everything that clients can read is compared with
// what the released program returned.
import { cpSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { Effect } from "effect"
import { assert, it, onTestFinished } from "vitest"
import * as tcpConnector from "#backends/network/tcp-connector.ts"
import { connect } from "#core/client/connection.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { createTopic } from "../../goldens/format-1/history.ts"
import { type Expected, type GoldenAgent, mirrorCommand, readState, startAgent } from "../../goldens/format-4/agent.ts"
import { missingFeatures, USERS } from "../../goldens/format-4/features.ts"
import { findMissingAdditions } from "../../goldens/format-5/features.ts"
import * as Format5 from "../../goldens/format-5/state.ts"
import * as Format6 from "../../goldens/format-6/state.ts"
import * as Format7 from "../../goldens/format-7/state.ts"
import { presentMeridian } from "../../peers/released-meridian.ts"
import { type TestUser } from "../../samples/scram-users.ts"
import { metadata } from "../../system/database/metadata-command.ts"
import { deleteSqlite } from "../../system/database/sqlite-backup.ts"
import { bundle } from "../../system/harness.ts"
import { temporaryDirectory } from "../../unit/bin/temporary-directory.ts"
import { until } from "../../support/until.ts"
import { type KafkaClient } from "../kafka-client.ts"
import { beat } from "./released-data.ts"
import { endTransaction, produce } from "../requests.ts"
import { goldens, unpacked } from "./stored-clusters.ts"

/** Authenticates, and returns the topics that the user's ACLs show. */
const topicsVisibleTo = (port: number, { user, password, mechanism }: Required<Omit<TestUser, "iterations">>) =>
  Effect.gen(function* () {
    const security = { protocol: "SASL_PLAINTEXT", sasl: { mechanism, username: user, password } } as const
    const connection = yield* connect({ host: "127.0.0.1", port, clientId: "test", security })
    const { topics } = yield* connection.request(Metadata, 12, { topics: null, allowAutoTopicCreation: false })
    return topics.map(({ name }) => name!).toSorted()
  }).pipe(Effect.scoped, Effect.provide(tcpConnector.layer), Effect.runPromise)

/** Returns the new record's offset, or the name of the error. */
const append = async (client: KafkaClient, name: string): Promise<number | string> => {
  const records = buildBatch({ records: [{ key: Buffer.from("key"), value: null }], timestampMs: Date.now() })
  const { errorCode, baseOffset } = await client.produce(name, records)
  return errorCode === errorCodes.NONE ? baseOffset : errorName(errorCode)
}

const readExpected = (folder: string): unknown =>
  JSON.parse(readFileSync(join(goldens, folder, "expected.json"), "utf8"))

const start = async (program: string, dir: string): Promise<GoldenAgent> => {
  const agent = await startAgent(program, dir, { env: { MERIDIAN_SETTING_ALLOW_ANONYMOUS_HTTP: "true" } })
  onTestFinished(agent.stop)
  return agent
}

/** Checks what all these formats have: merged and compacted records, groups, ACLs, users and a mirror. */
const openAndContinue = async (program: string, dir: string, { state, members }: Expected): Promise<GoldenAgent> => {
  const { topics } = state.contents
  assert.deepStrictEqual(missingFeatures(dir, topics), [])
  const agent = await start(program, dir)
  const { client, saslPort } = agent
  assert.deepStrictEqual(await readState(client), state)
  for (const member of members) assert.strictEqual(await beat(client, member), errorCodes.NONE, member.groupId)
  assert.deepStrictEqual(await topicsVisibleTo(saslPort, USERS[0]), ["bulk"])
  assert.deepStrictEqual(await topicsVisibleTo(saslPort, USERS[1]), ["codecs", "compacted"])
  for (const name of ["bulk", "compacted", "old.idempotent"]) {
    assert.strictEqual(await append(client, name), topics[name]!.partitions[0]!.highWatermark, name)
  }
  assert.strictEqual(await append(client, "old.bulk"), "POLICY_VIOLATION", "a mirror topic is still read-only")
  return agent
}

const batchOf = (value: string) => ({ records: [{ key: null, value: Buffer.from(value) }], timestampMs: Date.now() })

const continueTransactions = async (client: KafkaClient, { open }: Format5.Expected): Promise<void> => {
  assert.deepStrictEqual(await Format5.readCommitted(client, "ledger"), ["first committed"])
  for (const run of Format5.RUNS) {
    await produce(client, "ledger", { ...batchOf(`${run} continued`), baseSequence: 1 }, open[run])
    await endTransaction(client, open[run], "committed")
    const { groups } = (await readState(client)).contents
    assert.strictEqual(groups[run]!.offsets["bulk/0"]![0], Format5.STAGED_OFFSETS.open)
  }
  const stored = Format5.RUNS.flatMap((run) => [`${run} committed`, `${run} open`])
  assert.deepStrictEqual(await Format5.readCommitted(client, "ledger"), [
    ...stored,
    "first continued",
    "second continued"
  ])
}

const continueMirror = async (client: KafkaClient, source: GoldenAgent): Promise<void> => {
  const { TWO_WAY, readCommitted } = Format5
  await mirrorCommand(client, "apply", { ...TWO_WAY, document: Format5.twoWayDocumentOf(source) })
  await mirrorCommand(client, "resume", TWO_WAY)
  await until("the feed catches up", async () => (await Format5.readFeed(client)).lagRecords === 0)
  assert.deepStrictEqual(await readCommitted(source.client, "fed-back"), ["forwarded", "fed", "not fed yet"])
  await until("a write is forwarded", async () => (await append(client, "forwarded")) === 1)
  assert.lengthOf(await readCommitted(source.client, "forwarded"), 2)
  await until("that write is mirrored", async () => (await readCommitted(client, "forwarded")).length === 2)
}

it("data of 1fd4e1a opens unchanged, and its clients continue", async () => {
  await openAndContinue(bundle, await unpacked("format-4/sqlite.tar.zst"), readExpected("format-4") as Expected)
})

/** The open transactions would time out at once, and the move would wait a minute for its index flushes. */
const withoutTransactionTimeouts = (): Promise<string> =>
  presentMeridian({ transactionTimeoutCheckMs: 3_600_000, indexFlushKeepMs: 500 }, onTestFinished)

/** Checks what formats 5 to 7 have. `checkMore` runs before the transactions continue. */
const continueFormat5 = async (level: number, checkMore?: (agent: GoldenAgent) => Promise<void>): Promise<void> => {
  const folder = `format-${level}`
  const dir = await unpacked(`${folder}/sqlite.tar.zst`)
  const expected = readExpected(folder) as Format5.Expected
  assert.deepStrictEqual(await findMissingAdditions(dir, level), { inCheckpoint: [], atEnd: [] })
  const program = await withoutTransactionTimeouts()
  const agent = await openAndContinue(program, dir, expected)
  const { client } = agent
  await checkMore?.(agent)
  assert.deepStrictEqual(await Format5.readAddedState(client), expected.added)

  await continueTransactions(client, expected)
  await continueMirror(client, await start(program, await unpacked(`${folder}/source.tar.zst`)))
  await until("the level is raised, the inline runs are packed, and the records are moved", async () => {
    return (await findMissingAdditions(dir, level)).atEnd.length === 3
  })
  const { topics } = (await readState(client)).contents
  for (const name of ["inline", "async", "pinned", "moved-first", "moved-second"]) {
    const { records, highWatermark } = expected.state.contents.topics[name]!.partitions[0]!
    assert.deepStrictEqual(topics[name]!.partitions[0]!.records, records, name)
    assert.strictEqual(await append(client, name), highWatermark, name)
  }
}

it("data of fab56b2 opens unchanged, and its transactions, moves and two-way mirror continue", async () => {
  await continueFormat5(5)
})

const continueShareGroups = async (client: KafkaClient, { shares }: Format6.Expected): Promise<void> => {
  assert.deepStrictEqual(await Format6.readShareOffsets(client), shares)
  for (const run of Format5.RUNS) {
    assert.deepStrictEqual(await Format6.acquireJobs(client, run, "successor"), Format6.UNFINISHED_JOBS, run)
  }
}

it("data of 5021417 opens unchanged, and its share groups continue too", async () => {
  await continueFormat5(6, ({ client }) => continueShareGroups(client, readExpected("format-6") as Format6.Expected))
})

it("data of 0d77e0b opens unchanged, and keeps its users' two passwords and the restrictions of its deleted topics", async () => {
  const expected = readExpected("format-7") as Format7.Expected
  await continueFormat5(7, async ({ client, saslPort }) => {
    await continueShareGroups(client, expected)
    assert.deepStrictEqual(await Format7.readRestrictedNames(client), expected.restrictedNames)
    for (const run of Format5.RUNS) {
      for (const user of Format7.credentialsOf(run)) assert.deepStrictEqual(await topicsVisibleTo(saslPort, user), [])
      const name = Format7.restrictedNameOf(run)
      await createTopic(client, name)
      assert.include((await readState(client)).contents.topics[name]!.configs, Format7.RESTRICTIONS)
    }
  })
})

it.for([
  ["5021417", "format-6"],
  ["0d77e0b", "format-7"]
] as const)("the archive of %s rebuilds its database", async ([, folder]) => {
  const dir = await unpacked(`${folder}/sqlite.tar.zst`)
  const expected = readExpected(folder) as Format6.Expected & Partial<Format7.Expected>
  deleteSqlite(dir)
  await metadata(["rebuild", "--config", join(dir, "topology.yaml"), "--accept"])
  const { client } = await start(await withoutTransactionTimeouts(), dir)
  assert.deepStrictEqual(await readState(client), expected.state)
  assert.deepStrictEqual(await Format5.readAddedState(client), expected.added)
  assert.deepStrictEqual(await Format6.readShareOffsets(client), expected.shares)
  assert.deepStrictEqual(
    await Format7.readRestrictedNames(client),
    expected.restrictedNames ?? { names: [], matched: 0 }
  )
})

it("after the migration, the archive of 5021417 is complete only once the new agent has stopped", async () => {
  const dir = await unpacked("format-6/sqlite.tar.zst")
  const rebuild = async (of: string, ...flags: ReadonlyArray<string>): Promise<string> => {
    deleteSqlite(of)
    return (await metadata(["rebuild", "--config", join(of, "topology.yaml"), ...flags], [0, 1])).text
  }
  const agent = await start(bundle, dir)
  const offset = await append(agent.client, "bulk")
  const killed = temporaryDirectory()
  agent.whilePaused(() => cpSync(dir, killed, { recursive: true }))
  await agent.stop()
  assert.match(await rebuild(killed, "--dry-run"), /^incomplete after /m)
  assert.match(await rebuild(dir, "--accept"), /^complete: /m)
  assert.strictEqual(await append((await start(bundle, dir)).client, "bulk"), Number(offset) + 1)
})
