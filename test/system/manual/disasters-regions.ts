/**
 * Runs the commands of docs/disasters.md that disasters-page.ts omits, against a playground on PostgreSQL with a standby.
 * Only the placeholder `STANDBY` is replaced, and `--accept-gaps` is added where the page asks for it.
 *
 * The primary fails, and the standby is promoted. An incomplete rebuild then holds a promoted topic until its owner is
 * confirmed. Finally a region is drained, restored, lost, and abandoned. Its evacuation takes 20 minutes, so the test
 * interrupts that command once it reports progress.
 */
import { strict as assert } from "node:assert"
import { join } from "node:path"
import { PLAYGROUND_REGIONS, topologyText } from "../../../bin/commands/playground/plan.ts"
import { configureTopic } from "../../integration/requests.ts"
import { sql, startPostgres } from "../../peers/postgres/postgres.ts"
import { until } from "../../support/until.ts"
import { allReady } from "../cluster-agent.ts"
import { startDatabase } from "../database/database-cluster.ts"
import { untilArchived, withClient } from "../database/rebuild-steps.ts"
import { createTopic, startPlayground } from "../harness.ts"
import { applyMirror, askMirror, untilStatus } from "../mirror/mirror-commands.ts"
import { type SystemTest } from "../system-test.ts"
import { commandsOf, makeEnvironment, shellOf } from "./disasters-shell.ts"
import { readPage, shellBlocksOf } from "./page-commands.ts"

const deadlineMs = 240_000
const LOST = PLAYGROUND_REGIONS.indexOf("us-west-2")

export const disastersRegions: SystemTest = {
  name: "disasters page: its commands promote a standby, confirm an owner, and give up a region",
  needs: ["kcat", "postgresql", "meridian"],
  deadlineMs: 900_000,
  run: async (context) => {
    const { dir, onEnd } = context
    const page = readPage("disasters.md")
    const source = await startPlayground(join(dir, "source"))
    onEnd(source.stop)
    const primary = await startDatabase(context)
    const standby = await startPostgres({ logFile: join(dir, "standby.log"), primary })
    onEnd(standby.stop)
    await sql(primary.url(), "ALTER SYSTEM SET synchronous_standby_names = '*'", "SELECT pg_reload_conf()")
    await sql(primary.url(), "CREATE DATABASE meridian")
    const endpoints = `  endpoints: [{ region: eu-west-1, url: "${standby.url("meridian")}" }]\n`
    const topology = () => topologyText(primary.url("meridian")).replace("settings:", `${endpoints}settings:`)
    const cluster = await context.startCluster({ topology })
    const shell = shellOf(cluster, makeEnvironment(dir, standby.port), deadlineMs)
    const produce = (numbers: string, topic = "orders", address = "$AGENT") =>
      shell(`seq ${numbers} | kcat -P -b "${address}" -t ${topic} -X enable.idempotence=true`)

    await produce("1 10", "orders", source.bootstrap[0])
    await applyMirror(cluster, source.bootstrapOfAll, { forward: true, reverse: true })
    await untilStatus(cluster, "the mirror has no lag", ({ topics, lag }) => topics.length > 0 && lag?.records === 0)
    await askMirror(cluster, "promote", "old")
    await source.stop()

    await primary.kill("SIGQUIT")
    const [compare, promote] = Array.from(page.matchAll(/`(psql -h STANDBY .*?)`/g), ([, command]) =>
      command!.replace("STANDBY", "127.0.0.1")
    )
    assert.match(await shell(compare), /^ +\d{8,}$/m)
    assert.match(await shell(promote), /^ t$/m)
    await allReady(cluster.agents)
    await produce("11 20")

    await untilArchived(cluster)
    await cluster.killEverything()
    const [, create, rebuild] = shellBlocksOf(page)
    assert.match(await shell(`dropdb --force meridian\n${create}\n${rebuild}`, [1]), /^incomplete after /m)
    const accept = `${rebuild!.trimEnd().split("\n").at(-1)} --accept-gaps`
    assert.match(await shell(accept), /^held: .*confirm-owner[^]*^agents can start now$/m)
    await cluster.startAgain()
    await shell(commandsOf(/^meridian mirror confirm-owner/))
    await produce("21 30")

    assert.match(await shell(commandsOf(/^meridian region (drain|restore)/)), /is drained[^]*serves clients again/)

    await createTopic(cluster.bootstrapOfAll, "pinned", 1, 1, { "meridian.placement": "local:us-west-2" })
    await produce("1 3", "pinned", cluster.bootstrap[LOST])
    await cluster.takeRegionDown(LOST)
    const lostOffsets = /^pinned +0 +0 +2 +3$/m
    await until("the region's agents are known to be down", deadlineMs, async () =>
      lostOffsets.test(await shell(`sleep 3\n${commandsOf(/^meridian region abandon .*--dry-run/)}`, [0, 1, 2]))
    )
    assert.match(await shell(commandsOf(/^meridian region abandon .*--accept/)), lostOffsets)
    await withClient(cluster, (client) => configureTopic(client, "pinned", { "meridian.placement": "quorum" }))
    let printed = ""
    // The command refuses until the topic has moved.
    await until(
      () => `the evacuation makes progress:\n${printed}`,
      deadlineMs,
      async () => {
        printed = await shell(`sleep 10\ntimeout 20 ${commandsOf(/^meridian region evacuate/)}`, [1, 2, 124])
        return /^us-west-2 is drained[^]*min until all earlier segments can be checked/m.test(printed)
      }
    )
    await produce("31 40")
    assert.equal(await shell(`kcat -C -b "$AGENT" -t orders -e -q`), await shell("seq 1 40"))
  }
}
