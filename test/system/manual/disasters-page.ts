/**
 * Runs the commands of docs/disasters.md, and those for backups in docs/reference/recovery.md, exactly as written,
 * against a playground on a real PostgreSQL server.
 *
 * The database is lost three times. The first time, the agents and the archive are lost too, and the cluster is restored
 * from a backup. The second time, the agents survive, so the rebuild from the archive is complete. The third time, they are
 * lost again, and the archive brings the old backup up to date. disasters-regions.ts runs the remaining commands.
 */
import { strict as assert } from "node:assert"
import { existsSync, readdirSync } from "node:fs"
import { join } from "node:path"
import { RESTORE_GUARD_PREFIX } from "#replication/copies/scrub/restore-guard.ts"
import { run } from "../../peers/child-process.ts"
import { startPostgres } from "../../peers/postgres/postgres.ts"
import { until } from "../../support/until.ts"
import { bucketDirectory, type Cluster, firstAgentFlagsOf } from "../harness.ts"
import { metadata } from "../database/metadata-command.ts"
import { configOf, untilArchived } from "../database/rebuild-steps.ts"
import { commandsOf, makeEnvironment, shellOf } from "./disasters-shell.ts"
import { readPage, shellBlocksOf } from "./page-commands.ts"
import { deleteArchive } from "../database/delete-archive.ts"
import { type SystemTest } from "../system-test.ts"

export const disastersPage: SystemTest = {
  name: "disasters page: its commands rebuild a lost database, and restore a backup",
  needs: ["kcat", "postgresql", "meridian"],
  deadlineMs: 600_000,
  run: async ({ dir, onEnd, startCluster }) => {
    const [checkArchive, create, rebuild, check, ...more] = shellBlocksOf(readPage("disasters.md"))
    const [backUp, tryIt, restore, recover, ...others] = shellBlocksOf(readPage("reference/recovery.md"))
    assert.deepEqual([...more, ...others], [])
    const server = await startPostgres({ logFile: join(dir, "postgres.log") })
    onEnd(server.stop)
    const env = makeEnvironment(dir, server.port)
    await run("createdb", ["meridian"], { env, deadlineMs: 30_000 })
    const cluster = await startCluster({ metadata: server.url("meridian") })
    const shell = shellOf(cluster, env)
    const produce = (numbers: string, topic = "orders") =>
      shell(`seq ${numbers} | kcat -P -b "$AGENT" -t ${topic} -X enable.idempotence=true`)
    const consume = (topic: string) => shell(`kcat -C -b ${cluster.bootstrap[2]} -t ${topic} -e -q`)
    const loseDatabaseAndAgents = async (): Promise<void> => {
      await cluster.killEverything()
      await shell("dropdb --force meridian")
    }

    await produce("1 100")
    await shell(backUp)
    const guardsBefore = guardsOf(cluster)
    await produce("101 200")
    // Agents write one restore guard a minute.
    await until("a restore guard", 150_000, () => guardsOf(cluster).some((name) => !guardsBefore.includes(name)))
    assert.match(
      await shell(tryIt),
      /^(\d+) of \1 segments have 3 copies$[^]*^restored: 100 records[^]*^nothing was changed/m
    )

    await loseDatabaseAndAgents()
    deleteArchive(cluster)
    await shell(restore)
    const early = await shell(`meridian agent --config topology.yaml ${firstAgentFlagsOf(cluster).join(" ")}`, [1, 2])
    assert.match(early, /database\.older_than_buckets[^]*meridian metadata recover/)
    assert.match(await shell(recover), /^incomplete after [^]*^restored: 100 records[^]*^agents can start now$/m)
    const again = await metadata(["recover", "--config", configOf(cluster), "--accept-gaps"])
    assert.doesNotMatch(again.text, /later database/)

    await cluster.startAgain()
    await untilArchived(cluster)
    await produce("201 300")
    await produce("1 10", "newer")
    assert.match(await shell(checkArchive), /^the archive rebuilds the database$/m)
    await produce("301 400")
    await shell("dropdb --force meridian")
    await cluster.stop()
    await shell(create)
    assert.match(await shell(rebuild), /^nothing was changed[^]*^complete: [^]*^agents can start now$/m)

    await cluster.startAgain()
    await produce("401 500")
    await loseDatabaseAndAgents()
    await shell(restore)
    assert.match(
      await shell(commandsOf(/^meridian metadata recover/), [1]),
      /^incomplete after [^]*^nothing was changed/m
    )
    assert.match(await shell(recover), /the archive replaces its contents[^]*^agents can start now$/m)

    await cluster.startAgain()
    assert.equal(await consume("orders"), await shell("seq 1 500"))
    assert.equal(await consume("newer"), await shell("seq 1 10"))
    // A salvage writes its own segments only to a quorum, and agents then add the other copies.
    await until("the cluster is healthy", async () =>
      /healthy/.test(await shell(commandsOf(/^meridian status/), [0, 1]))
    )
    assert.match(await shell(check), /healthy[^]*^(\d+) of \1 segments have 3 copies$/m)
    await shell(commandsOf(/^meridian (status|scrub|(metadata|buckets|topology) check)/))
  }
}

function guardsOf({ dir }: Cluster): string[] {
  const folder = join(bucketDirectory(dir, 0), RESTORE_GUARD_PREFIX)
  return existsSync(folder) ? readdirSync(folder) : []
}
