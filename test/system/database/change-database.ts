/**
 * Follows docs/operations.md#change-the-database from SQLite to PostgreSQL. A transaction stays open during the move.
 *
 * The cluster then moves to a third database while its agents are still running, which must stop them.
 */
import { strict as assert } from "node:assert"
import { copyFileSync, globSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { readCommitted } from "../../goldens/format-5/state.ts"
import { beginTransaction, endTransaction, produce } from "../../integration/requests.ts"
import { run } from "../../peers/child-process.ts"
import { makeDatabase } from "../../peers/postgres/postgres.ts"
import { until } from "../../support/until.ts"
import { bundle, type Cluster, firstAgentFlagsOf } from "../harness.ts"
import { type SystemTest } from "../system-test.ts"
import { startDatabase } from "./database-cluster.ts"
import { metadata } from "./metadata-command.ts"
import {
  addAccessAndSnapshot,
  batchOf,
  configOf,
  ENFORCED_ACLS,
  readVisibleState,
  untilArchived,
  withClient,
  writeDay
} from "./rebuild-steps.ts"

export const changeDatabase: SystemTest = {
  name: "rebuild: a playground moves from SQLite to PostgreSQL, and cannot use the old database",
  needs: ["postgresql", "meridian"],
  deadlineMs: 400_000,
  run: async (context) => {
    const [server, cluster] = await Promise.all([
      startDatabase(context),
      context.startCluster({ restart: "never", settings: ENFORCED_ACLS })
    ])
    await writeDay(cluster, 1)
    await addAccessAndSnapshot(cluster)
    const transaction = await withClient(cluster, async (client) => {
      await client.createTopic("ledger")
      const begun = await beginTransaction(client, "open", 2, ["ledger"])
      await produce(client, "ledger", { ...batchOf("before the move"), baseSequence: 0 }, begun)
      return begun
    })
    const onSqlite = await readVisibleState(cluster)
    await cluster.stop()

    const oldConfig = join(cluster.dir, "old.yaml")
    copyFileSync(configOf(cluster), oldConfig)
    const config = writeConfig(cluster, await makeDatabase(server.url()))
    assert.match((await metadata(["rebuild", "--config", config])).text, /^complete: /m)
    await metadata(["rebuild", "--config", config, "--accept"])
    await requireNoUserChange(cluster, oldConfig)
    const oldAgent = [bundle, "agent", "--config", oldConfig, ...firstAgentFlagsOf(cluster)]
    const { stdout, stderr } = await run(process.execPath, oldAgent, { deadlineMs: 60_000, exitCodes: [1, 2] })
    assert.match(stdout.toString() + stderr, /database\.replaced[^]*correct metadata\.url/)
    await startWith(cluster, config)
    assert.deepEqual(await readVisibleState(cluster), onSqlite)
    await withClient(cluster, async (client) => {
      await endTransaction(client, transaction, "committed")
      assert.deepEqual(await readCommitted(client, "ledger"), ["before the move"])
    })

    await writeDay(cluster, 2)
    const onPostgres = await readVisibleState(cluster)
    await untilArchived(cluster)
    const rebuild = ["rebuild", "--config", writeConfig(cluster, await makeDatabase(server.url())), "--accept"]
    assert.match((await metadata(rebuild, [1])).text, /^incomplete after [^]*^nothing was changed/m)
    // The sequencer completes the archive when it stops, so the command has no gap to accept in the end.
    const { text } = await metadata([...rebuild, "--accept-gaps"])
    assert.match(text, /^incomplete after [^]*^complete: .*\nagents can start now$/m)
    await until("the agents of the old database have exited", () =>
      cluster.agents.every(({ region }) => cluster.pidsOf(region).length === 0)
    )
    assert.match(readFileSync(join(cluster.dir, "playground-output.log"), "utf8"), /database\.replaced/)
    await cluster.stop()
    await startWith(cluster, config)
    assert.deepEqual(await readVisibleState(cluster), onPostgres)
  }
}

/** The command marks its database as replaced, so it gets a copy. An agent must find that out by itself. */
async function requireNoUserChange({ dir }: Cluster, oldConfig: string): Promise<void> {
  const [config, password] = [join(dir, "copy.yaml"), join(dir, "password")]
  for (const file of globSync("metadata.db*", { cwd: dir })) copyFileSync(join(dir, file), join(dir, `copy-${file}`))
  writeFileSync(config, readFileSync(oldConfig, "utf8").replace("metadata.db", "copy-metadata.db"))
  writeFileSync(password, "a password of this test")
  const command = [bundle, "users", "set", "late", "--password-file", password, "--config", config]
  const { stderr } = await run(process.execPath, command, { deadlineMs: 60_000, exitCodes: [1, 2] })
  assert.match(stderr, /buckets belong to a later database/)
}

/** Writes a copy of the topology file with another database, and returns its path. */
function writeConfig(cluster: Cluster, url: string): string {
  const file = join(cluster.dir, "new.yaml")
  writeFileSync(file, readFileSync(configOf(cluster), "utf8").replace(/^  url: .*$/m, `  url: ${JSON.stringify(url)}`))
  return file
}

async function startWith(cluster: Cluster, config: string): Promise<void> {
  copyFileSync(config, configOf(cluster))
  await cluster.startAgain()
}
