/**
 * Goal: a database's password can be changed while agents run, and comes from wherever users keep theirs; why there is none is said
 * without it. Method: topologies as users write them, real files and real commands; AWS credentials in the environment.
 */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { Redacted, Result } from "effect"
import { assert, describe, it, vi } from "vitest"
import { readReferences } from "#regions/topology/references.ts"
import { parseTopology } from "#regions/topology/topology.ts"
import { passwordOf } from "../../../../bin/stores/database-password.ts"
import { changeLimits } from "../../../support/limits.ts"
import { temporaryDirectory } from "../temporary-directory.ts"

/** The password that an agent would give for its first connection, and for each later one. */
const asking = async (directory: string, metadata: object): Promise<() => Promise<string | undefined>> => {
  const text = JSON.stringify({
    cluster: "c",
    regions: [{ name: "r" }],
    buckets: [{ name: "b", region: "r", url: "file:b" }],
    metadata
  })
  const references = await readReferences(text, { directory, environment: process.env })
  const topology = Result.getOrThrow(parseTopology(text, join(directory, "topology.yaml"), references))
  if (topology.metadata.kind !== "postgres") return assert.fail(topology.metadata.kind)
  const { endpoints, passwordCommand } = topology.metadata
  const password = passwordOf(endpoints[0]!, passwordCommand)
  return async () => {
    const given = typeof password === "function" ? await password() : password
    return given === undefined ? undefined : Redacted.value(given)
  }
}

const whyNot = (asked: Promise<unknown>): Promise<string> =>
  asked.then(
    () => assert.fail("there is a password"),
    (error: unknown) => String(error)
  )

describe("the password of a database server", () => {
  it("that stands in a file is read for each connection", async ({ onTestFinished }) => {
    const directory = temporaryDirectory(onTestFinished)
    const file = join(directory, "secret")
    writeFileSync(file, "first/1\n")
    const ask = await asking(directory, { url: "postgres://app:${file:secret}@db/x" })
    assert.strictEqual(await ask(), "first/1")
    writeFileSync(file, "second%2\n")
    assert.strictEqual(await ask(), "second%2")
    writeFileSync(file, "")
    assert.match(await whyNot(ask()), /\$\{file:secret\} is empty/)
  })

  it("may come with the whole URL from a file", async ({ onTestFinished }) => {
    const directory = temporaryDirectory(onTestFinished)
    const file = join(directory, "url")
    writeFileSync(file, "postgres://app:one@db/x?sslmode=require")
    const ask = await asking(directory, { url: "${file:url}" })
    assert.strictEqual(await ask(), "one")
    writeFileSync(file, "postgres://app:two@db/x?sslmode=require")
    assert.strictEqual(await ask(), "two")
  })

  it("is what a command prints, which knows for whom", async ({ onTestFinished }) => {
    const directory = temporaryDirectory(onTestFinished)
    const count = join(directory, "count")
    const passwordCommand = ["sh", "-c", `echo run >> ${count}; echo "$PGUSER at $PGHOST:$PGPORT/$PGDATABASE"`]
    const ask = await asking(directory, { url: "postgres://app@db.example/orders", passwordCommand })
    assert.deepStrictEqual(await Promise.all([ask(), ask()]), Array(2).fill("app at db.example:5432/orders"))
    const own = await asking(directory, { url: "postgres://app:own@db.example/orders", passwordCommand })
    assert.strictEqual(await own(), "own", "a password in the URL comes first")
  })

  it("is not there where the command fails, with what it said; and it is run again", async ({ onTestFinished }) => {
    const directory = temporaryDirectory(onTestFinished)
    const url = "postgres://app@db/x"
    const fails = async (...passwordCommand: ReadonlyArray<string>) =>
      await whyNot((await asking(directory, { url, passwordCommand }))())
    assert.match(await fails("sh", "-c", "echo not logged in >&2; exit 3"), /sh exited with code 3: not logged in/)
    assert.match(await fails("no-such-program"), /passwordCommand: no-such-program cannot be run: ENOENT/)
    assert.match(await fails("true"), /true printed nothing/)
    const flag = join(directory, "flag")
    const ask = await asking(directory, { url, passwordCommand: ["cat", flag] })
    await whyNot(ask())
    writeFileSync(flag, "late")
    assert.strictEqual(await ask(), "late")
  })

  it("is asked for again after a command that hung and would not end", async ({ onTestFinished }) => {
    const directory = temporaryDirectory(onTestFinished)
    const restore = changeLimits({ passwordCommandMs: 300 })
    onTestFinished(restore)
    const flag = join(directory, "flag")
    const script = `trap '' TERM; cat ${flag} && exit; while :; do sleep 0.1; done`
    const ask = await asking(directory, { url: "postgres://app@db/x", passwordCommand: ["sh", "-c", script] })
    assert.match(await whyNot(ask()), /sh did not exit within 300 ms/)
    writeFileSync(flag, "late")
    restore()
    assert.strictEqual(await ask(), "late")
  })

  it("is a token of the agent's AWS credentials for Amazon RDS", async ({ onTestFinished }) => {
    onTestFinished(() => void vi.unstubAllEnvs())
    vi.stubEnv("AWS_ACCESS_KEY_ID", "AKIDEXAMPLE")
    vi.stubEnv("AWS_SECRET_ACCESS_KEY", "not-a-secret")
    const host = "orders.abc123.eu-west-1.rds.amazonaws.com"
    const url = `postgres://app@${host}/x?auth=aws-iam&sslmode=verify-full`
    const token = new URL(`https://${await (await asking("/", { url }))()}`)
    assert.strictEqual(token.host, `${host}:5432`)
    const [action, user] = [token.searchParams.get("Action"), token.searchParams.get("DBUser")]
    assert.deepStrictEqual([action, user], ["connect", "app"])
    assert.match(token.searchParams.get("X-Amz-Credential")!, /^AKIDEXAMPLE\/\d+\/eu-west-1\/rds-db\/aws4_request$/)
  })
})
