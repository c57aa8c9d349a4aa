/**
 * Restores a backup that is older than `storage.free.delay.ms`, in a cluster whose archive is lost. Merging has replaced the
 * segments that the backup refers to, and garbage collection has deleted them. Lowered limits shorten that work to seconds.
 *
 * The report names the risk, a scrub lists the segments, their records can be exported, and the cluster accepts new ones.
 */
import { strict as assert } from "node:assert"
import { globSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { isOutputId } from "#core/log/features/rewrites/format.ts"
import { produce } from "../../integration/requests.ts"
import { run } from "../../peers/child-process.ts"
import { until } from "../../support/until.ts"
import { build, bundle, type Cluster } from "../harness.ts"
import { type SystemTest } from "../system-test.ts"
import { deleteArchive } from "./delete-archive.ts"
import { metadata } from "./metadata-command.ts"
import { batchOf, configOf, withClient } from "./rebuild-steps.ts"
import { backUpSqlite, restoreSqlite } from "./sqlite-backup.ts"

const deadlineMs = 180_000
const VALUES = ["first", "second", "third", "fourth"]

export const oldBackup: SystemTest = {
  name: "rebuild: a backup whose segments were deleted opens, and the report names the risk",
  needs: ["meridian"],
  deadlineMs: 600_000,
  run: async (context) => {
    await build()
    const cluster = await context.startCluster({
      settings: { "merge.delay.ms": "3000", "storage.free.interval.ms": "500", "storage.free.delay.ms": "3000" },
      limits: {
        indexFlushMaxMs: 1_000,
        logClockReadMs: 500,
        clockSteadyMs: 2_000,
        rewriteCheckMs: 300,
        hiddenPagesKeptMs: 500,
        mergePeriodDelays: 1e9
      }
    })
    await withClient(cluster, async (client) => {
      await client.createTopic("orders")
      for (const value of VALUES) await produce(client, "orders", batchOf(value))
    })
    backUpSqlite(cluster.dir)
    const written = segmentsIn(cluster).filter((id) => !isOutputId(id))
    assert(written.length > 0, "the records are in no segment")
    await until("garbage collection has deleted a segment of the backup", deadlineMs, () =>
      written.some((id) => !segmentsIn(cluster).includes(id))
    )
    await cluster.killEverything()
    deleteArchive(cluster)
    await restoreSqlite(cluster.dir)

    const config = ["--config", configOf(cluster)]
    const { text } = await metadata(["recover", ...config, "--accept"], [1])
    assert.match(text, /^can be missing: .*garbage collection may have deleted their segments[^]*nothing was changed/m)
    await metadata(["recover", ...config, "--accept", "--accept-gaps"])
    const scrub = await run(process.execPath, [bundle, "scrub", ...config, "--dry-run"], { deadlineMs, exitCodes: [1] })
    assert(
      written.some((id) => scrub.stdout.includes(id)),
      `the scrub lists no deleted segment:\n${scrub.stdout.toString()}`
    )
    const file = join(cluster.dir, "refused.jsonl")
    await metadata(["refused", ...config, "--export", file])
    assert(readFileSync(file, "utf8").includes(btoa(VALUES[0]!)), "the export lacks the merged records")

    await cluster.startAgain()
    await withClient(cluster, async (client) => {
      await produce(client, "orders", batchOf("after the recovery"))
      const { offset } = await client.listOffset("orders", -1, 0)
      assert((await client.fetch("orders", { offset: offset - 1 })).records?.includes("after the recovery"))
    })
  }
}

/** Returns the ids of the segments in all buckets. */
const segmentsIn = ({ dir }: Cluster): ReadonlyArray<string> =>
  globSync("buckets/**/segments/**", { cwd: dir }).flatMap((path) => /[\da-f]{32}$/.exec(path) ?? [])
