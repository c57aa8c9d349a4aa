/**
 * A real consumer reads old records while PostgreSQL is down: first through a running agent, and then through the same
 * agent after a restart. Users and ACLs still apply. The agent accepts writes again when the server is back.
 */
import { strict as assert } from "node:assert"
import { mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { run, type Running, stop } from "../../peers/child-process.ts"
import { sql, startPostgres } from "../../peers/postgres/postgres.ts"
import { startAgentProcess } from "../../support/agent-process.ts"
import { freePort } from "../../support/free-ports.ts"
import { until } from "../../support/until.ts"
import { limitsEnv, sources } from "../harness.ts"
import { type SystemTest } from "../system-test.ts"

const deadlineMs = 120_000
const password = "password-of-the-test"

export const readsWithoutDatabase: SystemTest = {
  name: "database-reads: consumers read old records while the database is down, also after a restart",
  needs: ["postgresql", "kcat", "meridian"],
  deadlineMs: 400_000,
  run: async ({ dir, say }) => {
    const server = await startPostgres({ logFile: join(dir, "postgresql.log") })
    const ports = { plain: await freePort(), sasl: await freePort(), peer: await freePort(), http: await freePort() }
    const config = writeTopology(dir, server.url(), ports)
    const startAgent = (logFile: string): Running =>
      startAgentProcess(
        sources,
        { config, region: "r1", peerPort: ports.peer, httpPort: ports.http },
        {
          logFile: join(dir, logFile),
          env: limitsEnv({ indexFlushKeepMs: 200, indexFlushMaxMs: 1_000, stillMs: 1_000 })
        }
      )
    const untilLogged = (logFile: string, event: string) =>
      until(event, deadlineMs, () => readFileSync(join(dir, logFile), "utf8").includes(`eventName=${event}`))
    const readiness = async (): Promise<string> => await (await fetch(`http://127.0.0.1:${ports.http}/ready`)).text()
    const admin = loginOf(ports.sasl, password)
    const consume = async (): Promise<string> => (await kcat([...admin, ...CONSUME])).stdout
    const brokerId = async () => /broker (\d+) at/.exec((await kcat([...admin, "-L"])).stdout)![1]
    let agent = startAgent("first.log")
    try {
      await untilLogged("first.log", "user.first_created")
      await kcat([...admin, "-P"], "old\n")
      await until("an index page", deadlineMs, async () => (await sql(server.url(), "TABLE index_pages")).length > 0)
      await kcat([...admin, "-P"], "new\n")
      await untilLogged("first.log", "archive.base_written")
      const idBefore = await brokerId()

      await server.kill("SIGKILL")
      assert.equal(await consume(), "old\nnew\n")
      await untilLogged("first.log", "archive.pages_in_use")

      await stop(agent)
      agent = startAgent("second.log")
      await untilLogged("second.log", "archive.reader_started")
      assert.match(await readiness(), /not ready.*database cannot be used.*serves reads from the archive/)
      assert.equal(await consume(), "old\nnew\n")
      assert.equal(await brokerId(), idBefore)
      assert.match(await refusalOf([...loginOf(ports.sasl, "wrong"), ...CONSUME]), /SASL authentication error/)
      assert.match(await refusalOf(["-b", `127.0.0.1:${ports.plain}`, ...CONSUME]), /Topic authorization failed/)
      assert.match(await refusalOf([...admin, "-P", "-X", "retries=0"], "refused\n"), /Not enough in-sync replicas/)

      await server.startAgain()
      await untilLogged("second.log", "agent.ready")
      await kcat([...admin, "-P"], "after\n")
      assert.equal(await consume(), "old\nnew\nafter\n")
      assert.doesNotMatch(readFileSync(join(dir, "second.log"), "utf8"), /level=error/i)
      say("kcat read all records before and after the restart, and wrote again when the database was back")
    } finally {
      await stop(agent)
      await server.stop()
    }
  }
}

function writeTopology(dir: string, url: string, ports: { readonly plain: number; readonly sasl: number }): string {
  const [config, secretFile] = [join(dir, "topology.yaml"), join(dir, "secret")]
  mkdirSync(join(dir, "bucket"))
  writeFileSync(secretFile, "0123456789abcdef".repeat(4))
  writeFileSync(join(dir, "password"), password)
  const topology = {
    cluster: "reading",
    regions: [{ name: "r1" }],
    buckets: [{ name: "b1", region: "r1", url: "file:bucket" }],
    metadata: { url },
    listeners: [
      { name: "plain", port: ports.plain },
      { name: "sasl", port: ports.sasl, protocol: "SASL_PLAINTEXT" }
    ],
    security: {
      peers: { mode: "require", secret: `\${file:${secretFile}}` },
      firstUser: { name: "admin", password: `\${file:${join(dir, "password")}}` }
    },
    settings: { "acl.mode": "enforce", "allow.anonymous.http": true, "super.users": "User:admin" }
  }
  writeFileSync(config, JSON.stringify(topology))
  return config
}

const CONSUME = ["-C", "-e", "-o", "beginning"]

function loginOf(port: number, secret: string): string[] {
  const settings = [
    "security.protocol=SASL_PLAINTEXT",
    "sasl.mechanism=SCRAM-SHA-512",
    "sasl.username=admin",
    `sasl.password=${secret}`
  ]
  return ["-b", `127.0.0.1:${port}`, ...settings.flatMap((setting) => ["-X", setting])]
}

async function kcat(args: readonly string[], input = "", exitCodes = [0]) {
  const { stdout, stderr } = await run("kcat", [...args, "-t", "orders"], { deadlineMs, input, exitCodes })
  return { stdout: stdout.toString(), stderr }
}

async function refusalOf(args: readonly string[], input = ""): Promise<string> {
  return (await kcat(args, input, [1])).stderr
}
