/** On a playground with only mutual TLS, a consumer must continue when its only bootstrap region is killed. */
import { strict as assert } from "node:assert"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { run, start, stop } from "../../peers/child-process.ts"
import { until } from "../../support/until.ts"
import { type SystemTest } from "../system-test.ts"

const deadlineMs = 90_000

export const tlsRegionLost: SystemTest = {
  name: "mutual TLS: a consumer outlives its region, and others are refused with a reason",
  needs: ["kcat", "meridian"],
  deadlineMs: 300_000,
  run: async ({ dir, startCluster, onEnd }) => {
    const flags = ["--listener", "SSL", "--setting", "ssl.client.auth=required"]
    const logFile = join(dir, "agents.log")
    const cluster = await startCluster({ restart: "never", flags, logFile })
    const [home = "", , far = ""] = cluster.bootstrap
    const file = (what: string, name: string) => ["-X", `ssl.${what}.location=${join(cluster.dir, "tls", name)}`]
    const trusting = ["-X", "security.protocol=SSL", ...file("ca", "ca.crt")]
    const known = [...trusting, ...file("certificate", "client.crt"), ...file("key", "client.key")]
    const write = async (input: string) =>
      await run("kcat", ["-P", "-b", far, "-t", "orders", ...known], { input, deadlineMs })

    for (const [options, reason] of [
      [[], "is not using TLS"],
      [trusting, "presented no certificate"]
    ] as const) {
      await run("kcat", ["-L", "-m", "3", "-b", home, ...options], { deadlineMs, exitCodes: [1] })
      await until(`the log says "${reason}"`, deadlineMs, () => readFileSync(logFile, "utf8").includes(reason))
    }

    await write("before\n")
    let read = ""
    const consumer = start("kcat", ["-C", "-u", "-E", "-b", home, "-t", "orders", "-o", "beginning", ...known], {
      logFile: join(dir, "consumer.log"),
      onStdout: (text) => void (read += text)
    })
    onEnd(async () => await stop(consumer))
    await until("the consumer reads at home", deadlineMs, () => read !== "")
    await cluster.killRegion(0)
    await write("after\n")
    await until("the consumer reads in another region", deadlineMs, () => read.includes("after\n"))
    assert.match(read, /^before\nafter\n/)
  }
}
