/** One agent as it runs in production: started by its launcher, with a TLS listener and three S3 buckets over HTTPS. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { MiB } from "#core/model/byte-units.ts"
import { PLAYGROUND_REGIONS } from "../../../bin/commands/playground/plan.ts"
import { TEST_AUTHORITY } from "../../samples/certificates.ts"
import { start, stop } from "../../peers/child-process.ts"
import { type LoadTarget } from "../../peers/load/load.ts"
import { type S3Sink, startS3Sink } from "../../peers/object-stores/s3-sink/s3-sink.ts"
import { type Agent, agentAt } from "../cluster-agent.ts"
import { freePorts } from "../harness.ts"
import { until } from "../../support/until.ts"
import { agentBelow, type Build, launcherArguments } from "../../bench/throughput/builds.ts"
import { agentArguments } from "../../support/agent-process.ts"

export interface ProductionAgent extends AsyncDisposable {
  readonly name: string
  readonly sink: S3Sink
  readonly pid: () => number
  readonly metrics: Agent["metrics"]
  readonly target: (topic: string) => LoadTarget
}

const READY_DEADLINE_MS = 60_000
/** This is the default for 2 GiB of memory. It is set so that all builds and machines have the same cache. */
const CACHE_BYTES = 256 * MiB

/** To add an agent to a cluster, pass the same directory, a build with another name, and the first agent's sink. */
export async function startProductionAgent(
  dir: string,
  build: Build,
  environment: Readonly<Record<string, string>>,
  sharedSink?: S3Sink
): Promise<ProductionAgent> {
  mkdirSync(dir, { recursive: true })
  await using started = new AsyncDisposableStack()
  const identity = TEST_AUTHORITY.identity()
  const sink = sharedSink ?? started.use(await startS3Sink(dir, identity))
  const port = await freePorts()
  const [tlsPort, peerPort, httpPort] = [port + 1, port + 2, port + 3]
  const [caFile, logFile] = [join(dir, "ca.pem"), join(dir, `${build.name}.log`)]
  if (sharedSink === undefined) {
    writeFileSync(caFile, identity.ca)
    writeFileSync(join(dir, "agent.pem"), `${identity.cert}\n${identity.key}`)
  }
  const topologyFile = `${build.name}.yaml`
  writeFileSync(join(dir, topologyFile), JSON.stringify(topologyOf(sink.endpoint, port, tlsPort), null, 2))

  const place = { config: topologyFile, region: PLAYGROUND_REGIONS[0], ...(sharedSink && { name: build.name }) }
  const args = agentArguments({ ...place, peerPort, httpPort, more: build.flags })
  const env = { ...environment, NODE_EXTRA_CA_CERTS: caFile, SINK_SECRET: "unchecked" }
  const launcher = start(process.execPath, launcherArguments(build, args), { cwd: dir, env, logFile })
  started.defer(() => stop(launcher))
  const pid = (): number => agentBelow(launcher.pid)
  const { http, metrics } = agentAt({ name: build.name, region: 0, httpPort, pid })
  await until(`the agent is ready (see ${logFile})`, READY_DEADLINE_MS, async () => {
    if (!launcher.isRunning()) throw new Error(`the agent exited:\n${readFileSync(logFile, "utf8").slice(-2_000)}`)
    return (await http("/ready")).status === 200
  })

  const owned = started.move()
  return {
    name: build.name,
    sink,
    pid,
    metrics,
    target: (topic) => ({ topic, brokers: `127.0.0.1:${tlsPort}`, caFile }),
    [Symbol.asyncDispose]: () => owned.disposeAsync()
  }
}

const topologyOf = (endpoint: string, port: number, tlsPort: number) => ({
  cluster: "production",
  regions: PLAYGROUND_REGIONS.map((name) => ({ name })),
  buckets: PLAYGROUND_REGIONS.map((name) => ({
    name,
    region: name,
    url: `s3://${name}?region=${name}&endpoint=${endpoint}`,
    credentials: { accessKeyId: "bench", secretAccessKey: "${env:SINK_SECRET}" }
  })),
  metadata: { url: "sqlite:metadata.db?fsync=false" },
  listeners: [
    { name: "plain", port },
    { name: "secure", port: tlsPort, protocol: "SSL" }
  ],
  security: { tls: { certificate: "agent.pem", key: "agent.pem" } },
  settings: { "cache.bytes": CACHE_BYTES, "inline.bytes.per.second": 0 }
})
