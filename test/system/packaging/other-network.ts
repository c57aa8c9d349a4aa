/**
 * Starts a playground with `npm start`, as a supervisor would. An application in another network namespace reaches it
 * by host name alone. At the end, only npm gets SIGTERM, and no process may be left.
 */
import { strict as assert } from "node:assert"
import { readFileSync, readdirSync } from "node:fs"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { start, stop } from "../../peers/child-process.ts"
import { makeNetworkNamespace } from "../../peers/network-namespace.ts"
import { until } from "../../support/until.ts"
import { freePorts, isAgent } from "../harness.ts"
import { type SystemTest } from "../system-test.ts"

const name = "meridian.test"
const topic = "from-elsewhere"
const readyDeadlineMs = 60_000
const endDeadlineMs = 20_000

export const otherNetwork: SystemTest = {
  name: "other network: an application there reaches `npm start` by name, and SIGTERM to npm leaves nothing",
  needs: ["kcat", "network-namespaces", "meridian"],
  deadlineMs: 180_000,
  run: async ({ dir, onEnd }) => {
    const port = await freePorts()
    const flags = ["--port-base", String(port), "--http-port-base", String(await freePorts())]
    const address = ["--host", "0.0.0.0", "--advertised-host", name]
    const playground = join(dir, "playground")
    let told = ""
    const npm = start("npm", ["start", "--", "--dir", playground, ...flags, ...address], {
      cwd: fileURLToPath(new URL("../../..", import.meta.url)),
      logFile: join(dir, "playground-output.log"),
      onStdout: (text) => void (told += text)
    })
    onEnd(async () => await stop(npm))
    await until("the playground is ready", readyDeadlineMs, () => {
      assert(npm.isRunning(), "npm start ended")
      return /^ready in/m.test(told)
    })
    assert.match(told, new RegExp(`Kafka ${name}:${port} `))

    const elsewhere = await makeNetworkNamespace(dir, name)
    onEnd(elsewhere.remove)
    const [first, third] = [port, port + 200].map((region) => `${name}:${region}`) as [string, string]
    await elsewhere.run("sh", "-c", `echo hello | kcat -P -b ${first} -t ${topic}`)
    const { stdout } = await elsewhere.run("kcat", "-C", "-q", "-e", "-b", third, "-t", topic, "-o", "beginning")
    assert.equal(stdout.toString(), "hello\n")

    const folder = join(playground, "agents")
    const agents = readdirSync(folder).map((file) => Number(readFileSync(join(folder, file), "utf8")))
    assert.equal(agents.filter(isAgent).length, 3)
    process.kill(npm.pid, "SIGTERM")
    await until("npm ends", endDeadlineMs, () => !npm.isRunning())
    assert.deepEqual(agents.filter(isAgent), [], "agents are left")
    assert.throws(() => process.kill(-npm.pid, 0), "processes of npm's group are left")
  }
}
