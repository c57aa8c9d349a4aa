/**
 * Goal: any agent tells how the whole cluster is, by HTTP and to `meridian status`, and still does when a region is gone.
 * Method: the real commands on a playground; what it must be like is what the test does to it.
 */
import { assert, describe, it } from "@effect/vitest"
import { LIMIT_NAMES } from "#core/telemetry/capacity-limits.ts"
import { type ClusterStatus } from "#reports/status/cluster-status.ts"
import { PLAYGROUND_REGIONS } from "../../../bin/commands/playground/plan.ts"
import { runMeridian } from "../../unit/bin/meridian-process.ts"
import { temporaryDirectory } from "../../unit/bin/temporary-directory.ts"
import { until } from "../../support/until.ts"
import { HOST, freeBase, start } from "../started-playground.ts"

const [EAST, WEST] = PLAYGROUND_REGIONS

const statusAt = async (port: number): Promise<ClusterStatus> =>
  (await (await fetch(`http://${HOST}:${port}/status`)).json()) as ClusterStatus

describe("the status of a playground", () => {
  it("is healthy at every agent, then names the region that was killed, and exit codes follow", async () => {
    const { kafka, http, pidOf, meridian } = await start(temporaryDirectory(), "--no-restart")
    assert.include(meridian.output().stdout, `http://${HOST}:${http}\n`, "the page's address is printed")
    for (const region of [0, 1, 2]) {
      const status = await until(`agent ${region} sees all`, async () => {
        const seen = await statusAt(http + 100 * region)
        return seen.state === "healthy" && seen.regions.every(({ agents }) => agents[0]?.state === "ready") && seen
      })
      assert.deepStrictEqual(
        status.regions.map(({ name }) => name),
        [...PLAYGROUND_REGIONS]
      )
      assert.strictEqual(status.answeredBy, `${PLAYGROUND_REGIONS[region]}-1`)
      assert.isTrue(status.ifRegionLost.every(({ writes, reads }) => writes.goOn && reads.extent === "all"))
    }
    const limits = await until("the usage of every limit is known", async () => {
      const seen = (await statusAt(http)).limits!
      return seen.all.every(({ usage }) => usage !== null) && seen
    })
    assert.sameMembers([...limits.all.map(({ name }) => name), "database_connections"], [...LIMIT_NAMES])
    assert.isAbove(limits.all.find(({ name }) => name === "memory")!.usage!, 0.05)
    // The status has the highest usage of any agent, so this agent may not have taken its own first sample yet.
    const [, ratio] = await until("this agent exports its memory usage", async () => {
      const metrics = await (await fetch(`http://${HOST}:${http}/metrics`)).text()
      return /^meridian_limit_usage_ratio\{limit="memory".*\} (\S+)$/m.exec(metrics) ?? false
    })
    assert.match(ratio!, /^0\.\d+$/)
    const healthy = await runMeridian("status", "--json", "--bootstrap-server", `${HOST}:${kafka}`)
    assert.strictEqual(healthy.exitCode, 0, healthy.stderr)
    assert.strictEqual((JSON.parse(healthy.stdout) as ClusterStatus).cluster, "playground")

    // The peer port closes a connection that does not prove its membership.
    const other = await runMeridian("status", "--bootstrap-server", `${HOST}:${kafka + 50}`)
    assert.strictEqual(other.exitCode, 1)
    assert.match(other.stderr, /does not respond like a Kafka broker/)

    process.kill(pidOf(1)!, "SIGKILL")
    // The killed agent may have been the sequencer, if it started first. Writes are then unavailable until the takeover.
    const status = await until("the loss is seen, and another region has the sequencer", async () => {
      const seen = await statusAt(http)
      const isSequenced = seen.sequencer.region !== null && seen.sequencer.region !== WEST
      return isSequenced && seen.problems.some(({ kind, name }) => kind === "region" && name === WEST) && seen
    })
    assert.strictEqual(status.state, "degraded")
    assert.isNotNull(status.problems[0]!.since)
    // The first address is the dead agent's.
    const servers = [kafka + 100, kafka].map((port) => `${HOST}:${port}`).join(",")
    const degraded = await runMeridian("status", "--bootstrap-server", servers)
    assert.strictEqual(degraded.exitCode, 1)
    assert.match(degraded.stdout, new RegExp(`region ${WEST} has no live agent, for \\d+ s`))
    assert.match(degraded.stdout, new RegExp(`^${EAST}`, "m"))
    assert.match(degraded.stderr, /the cluster is degraded/)
  })

  it("is not there where no agent responds: the address and the fix are named", async () => {
    const port = await freeBase()
    const nobody = await runMeridian("status", "--bootstrap-server", `${HOST}:${port}`)
    assert.strictEqual(nobody.exitCode, 1)
    assert.match(nobody.stderr, new RegExp(`no agent responds: ${HOST}:${port} cannot be reached`))
  })
})
