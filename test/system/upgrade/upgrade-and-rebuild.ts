/**
 * A playground of a released version is upgraded, loses its database, and is rebuilt from the archive.
 *
 * A backup that the release has written is recovered twice: in a copy of the cluster from before the upgrade, without
 * an archive, and in the rebuilt cluster, whose archive replaces it.
 */
import { strict as assert } from "node:assert"
import { appendFileSync, cpSync } from "node:fs"
import { join } from "node:path"
import { addUser } from "../../goldens/format-4/writer.ts"
import { readContents } from "../../integration/cluster-contents.ts"
import { produce } from "../../integration/requests.ts"
import {
  FORMAT_4_COMMIT,
  FORMAT_5_COMMIT,
  FORMAT_6_COMMIT,
  FORMAT_7_COMMIT,
  RELEASED_COMMIT,
  releasedMeridian
} from "../../peers/released-meridian.ts"
import { deleteArchive } from "../database/delete-archive.ts"
import { metadata } from "../database/metadata-command.ts"
import {
  addAccessAndSnapshot,
  batchOf,
  configOf,
  ENFORCED_ACLS,
  readVisibleState,
  removeGaps,
  skippedOffsetsOf,
  untilArchived,
  withClient,
  writeDay
} from "../database/rebuild-steps.ts"
import { backUpSqlite, deleteSqlite, restoreSqlite } from "../database/sqlite-backup.ts"
import { build, bundle, type Cluster, startPlayground } from "../harness.ts"
import { SOON_READY } from "../mirror/mirror-commands.ts"
import { type SystemTest } from "../system-test.ts"

const rebuildOf = (commit: string): SystemTest => ({
  name: `rebuild: a cluster of ${commit.slice(0, 7)} is upgraded and rebuilt, and its backup is recovered`,
  needs: ["released-meridian", "meridian"],
  deadlineMs: 400_000,
  run: async (context) => {
    await build()
    // The first release has only one format level, and rejects the setting that shortens an upgrade.
    const isFirst = commit === RELEASED_COMMIT
    const program = await releasedMeridian({}, commit)
    const cluster = await context.startCluster({ program, ...(!isFirst && { settings: SOON_READY }) })
    // The later releases accept a user once they have raised the log to their own format level.
    if (!isFirst) await withClient(cluster, (client) => addUser(client, { user: "bob", password: "bob's password" }))
    await writeDay(cluster, 1)
    backUpSqlite(cluster.dir)
    await withClient(cluster, (client) => produce(client, "bulk", batchOf("newer")))
    const released = await readTopics(cluster)
    await cluster.killEverything()

    const dir = join(context.dir, "without-archive")
    cpSync(cluster.dir, dir, { recursive: true })
    deleteArchive({ dir })
    const report = await recoverBackup({ dir }, "--accept-gaps")
    assert.match(report, /^restored: 1 record, /m)
    const recovered = await startPlayground(dir)
    context.onEnd(recovered.stop)
    assert.deepEqual(removeGaps(await readTopics(recovered), skippedOffsetsOf(report)), released)
    await recovered.killEverything()

    // The settings are the last section of the topology file.
    for (const [name, value] of Object.entries({ ...ENFORCED_ACLS, ...(isFirst && SOON_READY) }))
      appendFileSync(configOf(cluster), `  ${name}: ${value}\n`)
    await cluster.startAgain({ program: bundle })
    await untilArchived(cluster)
    assert.deepEqual(await readTopics(cluster), released)
    await writeDay(cluster, 2)
    await addAccessAndSnapshot(cluster)
    const upgraded = await readVisibleState(cluster)
    await untilArchived(cluster)
    await cluster.stop()

    deleteSqlite(cluster.dir)
    await metadata(["rebuild", "--config", configOf(cluster), "--accept"])
    await cluster.startAgain({ program: bundle })
    assert.deepEqual(await readVisibleState(cluster), upgraded)
    await cluster.stop()

    assert.match(await recoverBackup(cluster), /the archive replaces its contents/)
    await cluster.startAgain({ program: bundle })
    assert.deepEqual(await readVisibleState(cluster), upgraded)
  }
})

export const rebuildsOfReleases = [
  RELEASED_COMMIT,
  FORMAT_4_COMMIT,
  FORMAT_5_COMMIT,
  FORMAT_6_COMMIT,
  FORMAT_7_COMMIT
].map(rebuildOf)

const readTopics = async (cluster: Cluster) => (await withClient(cluster, (client) => readContents(client))).topics

async function recoverBackup(cluster: Pick<Cluster, "dir">, ...flags: readonly string[]): Promise<string> {
  await restoreSqlite(cluster.dir)
  return (await metadata(["recover", "--config", configOf(cluster), "--accept", ...flags])).text
}
