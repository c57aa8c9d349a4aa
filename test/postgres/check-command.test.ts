/**
 * Goal: `meridian metadata check` gives the verdict that an agent's start would.
 * Method: the program as users run it, on new databases of a real server.
 */
import { mkdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import * as Directory from "#backends/object/directory/store.ts"
import * as postgres from "#backends/metadata/postgres/store.ts"
import { sql } from "../peers/postgres/postgres.ts"
import { runMeridian } from "../unit/bin/meridian-process.ts"
import { temporaryDirectory } from "../unit/bin/temporary-directory.ts"
import { freePort } from "../support/free-ports.ts"
import { untilEffect } from "../support/until.ts"
import { startOwnServer } from "./own-server.ts"
import { optionsOf, POLICY, serverOf, serverUrl, temporaryDatabase } from "./postgres-store.ts"

const newDatabase = Effect.suspend(() => temporaryDatabase(serverUrl()))

const ONE_SERVER = { "metadata.standby.required": false }

const writeTopology = (directory: string, metadata: object, bucketUrl = "memory:", settings: object = ONE_SERVER) => {
  const regions = ["east", "west", "north"].map((name) => ({ name }))
  const buckets = regions.map(({ name }) => ({ name, region: name, url: name === "east" ? bucketUrl : "memory:" }))
  const file = join(directory, "topology.yaml")
  writeFileSync(file, JSON.stringify({ cluster: "test", regions, buckets, metadata, settings }))
  return file
}

const check = (...topology: Parameters<typeof writeTopology>) =>
  Effect.promise(() => runMeridian("metadata", "check", "--config", writeTopology(...topology)))

it.live("the check and an agent refuse a PostgreSQL without a standby for the same reason", ({ onTestFinished }) =>
  Effect.gen(function* () {
    const [url, directory] = [yield* newDatabase, temporaryDirectory(onTestFinished)]
    const checked = yield* check(directory, { url }, "memory:", {})
    const flags = ["--config", join(directory, "topology.yaml"), "--region", "east", "--host", "127.0.0.1"]
    const httpPort = String(yield* Effect.promise(freePort))
    const agent = yield* Effect.promise(() => runMeridian("agent", ...flags, "--http-port", httpPort))
    for (const { exitCode, stderr } of [checked, agent]) {
      assert.strictEqual(exitCode, 2, stderr)
      assert.match(
        stderr,
        /has no synchronous standby: add one in another region.*`metadata\.standby\.required: false` to the topology's settings/
      )
    }
    assert.isEmpty(yield* Effect.promise(() => sql(url, "TABLE agents")))
  })
)

it.live("an agent that can verify no database server exits and names the fix", ({ onTestFinished }) =>
  Effect.gen(function* () {
    const [selfSigned, plain] = yield* Effect.all([startOwnServer({ tls: "self-signed" }), newDatabase])
    const [untrusted, withoutTls] = [selfSigned.url(), plain].map((url) => `${url.split("?")[0]}?sslmode=verify-full`)
    for (const [metadata, fix] of [
      [{ url: untrusted }, /is not trusted.*sslrootcert=FILE/],
      [{ url: withoutTls }, /does not support TLS.*sslmode=disable/],
      [
        { endpoints: [untrusted, withoutTls].map((url) => ({ region: "east", url })) },
        /not trusted.*does not support TLS/
      ]
    ]) {
      const file = writeTopology(temporaryDirectory(onTestFinished), metadata)
      const flags = ["--region", "east", "--host", "127.0.0.1", "--http-port", String(yield* Effect.promise(freePort))]
      const { exitCode, stderr } = yield* Effect.promise(() => runMeridian("agent", "--config", file, ...flags))
      assert.strictEqual(exitCode, 2, stderr)
      assert.match(stderr, fix)
    }
  })
)

it.live("an empty database passes and stays empty, unless agents would not create the tables", ({ onTestFinished }) =>
  Effect.gen(function* () {
    const [url, directory] = [yield* newDatabase, temporaryDirectory(onTestFinished)]
    const { exitCode, stdout, stderr } = yield* check(directory, { url })
    assert.strictEqual(exitCode, 0, stderr)
    assert.include(stdout, "can be used: the first agent creates the tables")
    assert.isEmpty(yield* Effect.promise(() => sql(url, "SELECT 1 FROM pg_tables WHERE schemaname = 'public'")))
    assert.strictEqual((yield* check(directory, { url, migrate: "manual" })).exitCode, 2)

    const guest = Object.assign(new URL(url), { username: `guest_${new URL(url).pathname.slice(1)}`, password: "x" })
    yield* Effect.promise(() => sql(url, `CREATE ROLE ${guest.username} LOGIN PASSWORD 'x'`))
    const refused = yield* check(directory, { url: guest.href })
    yield* Effect.promise(() => sql(url, `DROP ROLE ${guest.username}`))
    assert.strictEqual(refused.exitCode, 2)
    assert.include(refused.stderr, "GRANT CREATE ON SCHEMA public")
  })
)

it.live("an empty database does not pass beside the segments of an existing cluster", ({ onTestFinished }) =>
  Effect.gen(function* () {
    const directory = temporaryDirectory(onTestFinished)
    mkdirSync(join(directory, "bucket"))
    const bucket = yield* Directory.make({ bucket: "east", directory: join(directory, "bucket"), fsync: false })
    yield* bucket.put("segments/old", [Buffer.from("records")])
    for (const url of [yield* newDatabase, "sqlite:metadata.db"]) {
      const { exitCode, stderr } = yield* check(directory, { url }, "file:bucket")
      assert.strictEqual(exitCode, 2)
      assert.include(stderr, "these buckets hold segments of an existing cluster: east")
    }
  })
)

it.live("a CockroachDB that does not report its goal is usable only by choice", ({ onTestFinished }) =>
  Effect.gen(function* () {
    const url = yield* newDatabase
    const options = optionsOf(serverOf(url))
    yield* postgres.make(options)
    // The server now introduces itself as CockroachDB, and rejects all of CockroachDB's own statements.
    yield* Effect.promise(() =>
      sql(
        url,
        "CREATE FUNCTION public.version() RETURNS TEXT LANGUAGE SQL AS $$ SELECT 'CockroachDB CCL v26.1.0' $$",
        `ALTER DATABASE ${new URL(url).pathname.slice(1)} SET search_path = public, pg_catalog`
      )
    )
    const { exitCode, stderr } = yield* check(temporaryDirectory(onTestFinished), { url }, "memory:", {})
    assert.strictEqual(exitCode, 2)
    assert.include(stderr, "the survival goal of CockroachDB is unknown")

    const { prepare, watchDurability, store } = yield* postgres.open(options)
    yield* prepare({ migrate: "auto" })
    assert.include((yield* Effect.flip(watchDurability(POLICY, "auto"))).message, "42601")
    const { survival } = yield* watchDurability({ ...POLICY, isRequired: false }, "auto")
    yield* untilEffect("the first read has failed", () => survival()?.why?.includes("42601"))
    assert.strictEqual((yield* store.tail(0)).seq, 0)
  })
)
