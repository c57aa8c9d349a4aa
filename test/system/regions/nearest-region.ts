/**
 * Agents measure the distances between regions, and send the clients of a region without agents to the nearest other
 * one. Here that is `west`, although the topology lists `eu` first. The test runs this file as a program in a network
 * of its own.
 */
import { strict as assert } from "node:assert"
import { chmodSync, mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { stop } from "../../peers/child-process.ts"
import { kcatMetadata } from "../../peers/kcat.ts"
import { startInOwnNetwork } from "../../peers/own-network.ts"
import { until } from "../../support/until.ts"
import { startDistantRegions } from "./distant-regions.ts"
import { build } from "../harness.ts"
import { type SystemTest } from "../system-test.ts"

export const nearestRegion: SystemTest = {
  name: "nearest region: it serves the clients of a region without agents",
  needs: ["network-namespaces", "postgresql", "kcat", "meridian"],
  deadlineMs: 300_000,
  run: async ({ dir, onEnd }) => {
    await build()
    // PostgreSQL's user cannot enter the test's own folder.
    const openDir = mkdtempSync(join(tmpdir(), "meridian-regions-"))
    chmodSync(openDir, 0o755)
    onEnd(async () => rmSync(openDir, { recursive: true, force: true }))
    const running = startInOwnNetwork(process.execPath, [import.meta.filename, dir, openDir], {
      logFile: join(dir, "test.log")
    })
    onEnd(() => stop(running))
    assert.equal(await running.exited, 0, "see test.log")
  }
}

if (import.meta.main) {
  const [dir = "", openDir = ""] = process.argv.slice(2)
  const regions = await startDistantRegions({ dir, openDir, settings: { "inline.bytes.per.second": 0 } })
  await regions.createTopic("orders", 1)
  await regions.distancesMeasured()
  regions.agents.home.signal("SIGKILL")
  for (const at of ["west", "eu"] as const) {
    await until(`${at} sends the clients of home to west`, async () => {
      const { brokers, topics } = await kcatMetadata(regions.guestAddress({ at, of: "home" }), "orders")
      const leader = brokers.find(({ id }) => id === topics[0]?.partitions[0]?.leader)
      return leader?.name === regions.guestAddress({ at: "west", of: "home" })
    })
  }
  process.exit(0)
}
