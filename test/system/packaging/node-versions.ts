/**
 * Goal: an agent works on the oldest Node that the launcher accepts, and on the included one.
 * Method: the launcher of a package without its own Node starts an agent. kcat writes small and large records with each
 * codec, with and without TLS, and reads them back. TLS connections run on worker threads, and the others on the main
 * thread.
 */
import { strict as assert } from "node:assert"
import { createHash } from "node:crypto"
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { OLDEST_NODE } from "../../../bin/launcher/node-versions.mjs"
import { TEST_AUTHORITY } from "../../samples/certificates.ts"
import { run, start, stop } from "../../peers/child-process.ts"
import { installNode } from "../../peers/node.ts"
import { until } from "../../support/until.ts"
import { build, freePorts } from "../harness.ts"
import { type Context, type SystemTest } from "../system-test.ts"
import { agentArguments, NO_AUTOMATIC_GUESTS } from "../../support/agent-process.ts"
import { repository } from "../../support/repository.ts"

const STEP_MS = 60_000
const REGIONS = ["east", "west", "north"]
const CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
const RECORD_BYTES = [8, 20_000, 100_000, 900_000]

export const nodeVersions: SystemTest = {
  name: "Node versions: the oldest and the included one carry large and compressed records, with and without TLS",
  needs: ["kcat", "meridian"],
  deadlineMs: 900_000,
  run: async (context) => {
    const launcher = await installWithoutNode(join(context.dir, "package"))
    for (const version of [OLDEST_NODE, process.versions.node]) {
      await checkAgent(context, launcher, version)
      context.say(`Node ${version} works`)
    }
  }
}

/** Returns the path of the `meridian` command. */
async function installWithoutNode(folder: string): Promise<string> {
  await build()
  for (const name of ["package.json", "dist", "bin/meridian.mjs", "bin/launcher"]) {
    cpSync(join(repository, name), join(folder, name), { recursive: true })
  }
  const { dependencies } = JSON.parse(readFileSync(join(repository, "package.json"), "utf8")) as {
    dependencies: object
  }
  for (const name of Object.keys(dependencies)) {
    const link = join(folder, "node_modules", name)
    mkdirSync(dirname(link), { recursive: true })
    symlinkSync(join(repository, "node_modules", name), link)
  }
  return join(folder, "bin/meridian.mjs")
}

async function checkAgent(context: Context, launcher: string, version: string): Promise<void> {
  const node = version === process.versions.node ? process.execPath : await installNode(version)
  const dir = join(context.dir, version)
  const [port, httpPort] = [await freePorts(), await freePorts()]
  const flags = {
    config: writeTopology(dir, port),
    region: "east",
    httpPort,
    peerPort: httpPort + 1,
    more: NO_AUTOMATIC_GUESTS
  }
  const args = [launcher, ...agentArguments(flags)]
  const logFile = join(dir, "agent.log")
  const agent = start(node, args, { logFile })
  context.onEnd(() => stop(agent))
  await until(`the agent on Node ${version} is ready`, STEP_MS, async () => {
    assert(agent.isRunning(), `the agent on Node ${version} exited`)
    return (await fetch(`http://127.0.0.1:${httpPort}/ready`).catch(() => undefined))?.ok
  })
  assert.match(readFileSync(logFile, "utf8"), new RegExp(`=v?${version}\\b`), "the agent logs another version of Node")

  const tls = ["-X", "security.protocol=ssl", "-X", `ssl.ca.location=${join(dir, "ca.pem")}`]
  await Promise.all([
    writeAndRead(["-b", `127.0.0.1:${port}`, "-t", "plain"]),
    writeAndRead(["-b", `127.0.0.1:${port + 1}`, "-t", "secure", ...tls])
  ])

  // A client's retry could hide the crash of a thread.
  const metrics = await (await fetch(`http://127.0.0.1:${httpPort}/metrics`)).text()
  assert.match(metrics, /^meridian_worker_threads\{.*foreground.*\} [1-9]/m)
  assert.match(metrics, /^meridian_worker_threads_lost_total\{.*foreground.*\} 0/m)
  await stop(agent)
}

/** Also creates the buckets and the certificates. Returns the path of the topology file. */
function writeTopology(dir: string, port: number): string {
  for (const region of REGIONS) mkdirSync(join(dir, region), { recursive: true })
  const identity = TEST_AUTHORITY.identity()
  for (const name of ["cert", "key", "ca"] as const) writeFileSync(join(dir, `${name}.pem`), identity[name])
  const topology = {
    cluster: "versions",
    regions: REGIONS.map((name) => ({ name })),
    buckets: REGIONS.map((name) => ({ name, region: name, url: `file:${name}` })),
    listeners: [
      { name: "plain", port },
      { name: "secure", port: port + 1, protocol: "SSL" }
    ],
    security: { tls: { certificate: "cert.pem", key: "key.pem" } },
    metadata: { url: "sqlite:metadata.db" },
    settings: { "worker.threads": 2, "inline.bytes.per.second": 0 }
  }
  const file = join(dir, "topology.yaml")
  writeFileSync(file, JSON.stringify(topology))
  return file
}

async function writeAndRead(target: ReadonlyArray<string>): Promise<void> {
  let written = ""
  for (const codec of CODECS) {
    const input = RECORD_BYTES.map((bytes) => `${makeValue(codec, bytes)}\n`).join("")
    const flags = ["-P", "-p", "0", "-z", codec, "-X", "max.in.flight=1"]
    await run("kcat", [...flags, ...target], { deadlineMs: STEP_MS, input })
    written += input
  }
  const { stdout } = await run("kcat", ["-C", "-p", "0", "-e", "-X", "check.crcs=true", ...target], {
    deadlineMs: STEP_MS
  })
  assert(stdout.toString() === written, `kcat ${target.join(" ")} read other records than it wrote`)
}

/** Half of the value is random, so that each codec shrinks it, and the request is still large. */
const makeValue = (seed: string, bytes: number): string =>
  createHash("shake128", { outputLength: bytes / 4 })
    .update(seed)
    .digest("hex")
    .padEnd(bytes, "x")
