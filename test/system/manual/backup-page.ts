/**
 * Runs the commands of docs/disasters.md exactly as written, against a playground on a real PostgreSQL server.
 *
 * Records are written before and after the backup. Then the database and the agents are lost together, so that no agent
 * has observed the loss.
 */
import { strict as assert } from "node:assert"
import { existsSync, mkdirSync, readdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { RESTORE_GUARD_PREFIX } from "#replication/scrub/restore-guard.ts"
import { run } from "../../peers/child-process.ts"
import { POSTGRES_PASSWORD, POSTGRES_USER, startPostgres } from "../../peers/postgres/postgres.ts"
import { until } from "../../support/until.ts"
import { bucketDirectory, bundle, type Cluster } from "../harness.ts"
import { metadata } from "../database/metadata-command.ts"
import { readPage, shellBlocksOf } from "./page-commands.ts"
import { type SystemTest } from "../system-test.ts"

export const backupPage: SystemTest = {
  name: "backup page: its commands restore a lost database, with the records that came after the backup",
  needs: ["kcat", "postgresql", "meridian"],
  deadlineMs: 400_000,
  run: async ({ dir, onEnd, startCluster }) => {
    const [backUp, tryIt, restore, recover, check, ...more] = shellBlocksOf(readPage("disasters.md"))
    assert.deepEqual(more, [])
    const server = await startPostgres({ logFile: join(dir, "postgres.log") })
    onEnd(server.stop)
    const env = {
      PATH: `${writeMeridian(join(dir, "tools"))}:${process.env["PATH"]}`,
      PGHOST: "127.0.0.1",
      PGPORT: String(server.port),
      PGUSER: POSTGRES_USER,
      PGPASSWORD: POSTGRES_PASSWORD
    }
    await run("createdb", ["meridian"], { env, deadlineMs: 30_000 })
    const cluster = await startCluster({ metadata: server.url("meridian") })
    const shell = async (script: string | undefined, exitCodes = [0]): Promise<string> => {
      const options = { cwd: cluster.dir, env: { ...env, AGENT: cluster.bootstrap[0]! }, deadlineMs: 90_000, exitCodes }
      return (await run("sh", ["-ec", `exec 2>&1\n${script!}`], options)).stdout.toString()
    }
    const produce = (numbers: string) =>
      shell(`seq ${numbers} | kcat -P -b "$AGENT" -t orders -X enable.idempotence=true`)
    await produce("1 100")
    await shell(backUp)
    const guardsBefore = guardsOf(cluster)
    await produce("101 200")
    // Agents write one restore guard a minute.
    await until("a restore guard", 150_000, () => guardsOf(cluster).some((name) => !guardsBefore.includes(name)))
    assert.match(await shell(tryIt), /^(\d+) of \1 segments have 3 copies$[^]*segments .* that the log does not know/m)

    await cluster.killEverything()
    await shell("dropdb --force meridian")
    await shell(restore)
    const early = await shell("meridian agent --config topology.yaml --region us-east-1 " + portsOf(cluster), [1, 2])
    assert.match(early, /database\.older_than_buckets[^]*meridian metadata recover/)
    assert.match(await shell(recover), /^100 records are back\nagents can start now$/m)
    const again = await metadata(["recover", "--config", join(cluster.dir, "topology.yaml")])
    assert.doesNotMatch(again.text, /later database/)

    await cluster.startAgain()
    await produce("201 300")
    assert.equal(await shell(`kcat -C -b ${cluster.bootstrap[2]} -t orders -e -q`), await shell("seq 1 300"))
    assert.match(await shell(check), /healthy[^]*^(\d+) of \1 segments have 3 copies$/m)
  }
}

function writeMeridian(folder: string): string {
  mkdirSync(folder)
  writeFileSync(join(folder, "meridian"), `#!/bin/sh\nexec '${process.execPath}' '${bundle}' "$@"\n`, { mode: 0o755 })
  return folder
}

function guardsOf({ dir }: Cluster): string[] {
  const folder = join(bucketDirectory(dir, 0), RESTORE_GUARD_PREFIX)
  return existsSync(folder) ? readdirSync(folder) : []
}

/** Returns flags for the ports of the playground's first agent, which are free while that agent is down. */
function portsOf({ bootstrap, httpPort }: Cluster): string {
  const port = Number(bootstrap[0]!.split(":")[1])
  return `--host 127.0.0.1 --port ${port} --peer-port ${port + 50} --http-port ${httpPort}`
}
