/**
 * One agent with one bucket, for the benchmarks of merging and compaction.
 *
 * Records can be rewritten only when they are in index pages, which normally takes minutes. The agent therefore starts
 * from the sources with shorter limits, and is replaced by an unchanged build before anything is measured.
 */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { type Admin, Kafka, logLevel } from "kafkajs"
import { TEST_AUTHORITY } from "../../samples/certificates.ts"
import { start, stop } from "../../peers/child-process.ts"
import { startS3Sink } from "../../peers/object-stores/s3-sink/s3-sink.ts"
import { agentAt } from "../../system/cluster-agent.ts"
import { freePorts, limitsEnv, sources } from "../../system/harness.ts"
import { until } from "../../support/until.ts"
import { agentBelow, type Build, launcherArguments } from "../throughput/builds.ts"
import { agentArguments } from "../../support/agent-process.ts"

/** An HTTPS bucket delays each request by `delayMs`. */
export type BucketKind = { readonly kind: "directory" } | { readonly kind: "https"; readonly delayMs: number }

export interface RewritingAgent extends AsyncDisposable {
  readonly address: string
  readonly pid: () => number
  readonly readMetric: (name: string) => Promise<number>
  /** Waits until all records are in index pages, and then replaces the agent. */
  readonly switchTo: (build: Build, environment?: Readonly<Record<string, string>>) => Promise<void>
}

const DEADLINE_MS = 60_000
/** Kafka's resource type for topics. */
const TOPIC_RESOURCE = 2

export async function startRewritingAgent(dir: string, bucket: BucketKind): Promise<RewritingAgent> {
  mkdirSync(join(dir, "bucket"), { recursive: true })
  await using started = new AsyncDisposableStack()
  const identity = TEST_AUTHORITY.identity()
  const sink = bucket.kind === "https" ? started.use(await startS3Sink(dir, identity, bucket.delayMs)) : undefined
  const [caFile, logFile] = [join(dir, "ca.pem"), join(dir, "agent.log")]
  writeFileSync(caFile, identity.ca)
  writeFileSync(join(dir, "topology.yaml"), JSON.stringify(topologyOf(sink?.endpoint)))
  const port = await freePorts()
  const args = agentArguments({ config: "topology.yaml", region: "here", port, peerPort: port + 1, httpPort: port + 2 })
  const launch = (nodeArguments: readonly string[], more = {}) => {
    const env = { ...more, NODE_EXTRA_CA_CERTS: caFile, SINK_SECRET: "unchecked" }
    return start(process.execPath, nodeArguments, { cwd: dir, env, logFile })
  }
  const limits = limitsEnv({ indexFlushKeepMs: 500, indexFlushMaxMs: 1_000 })
  let running = launch([sources, ...args], limits)
  started.defer(() => stop(running))
  const pid = (): number => agentBelow(running.pid)
  const { http, metrics } = agentAt({ name: "agent", region: 0, httpPort: port + 2, pid })
  const readMetric = async (name: string): Promise<number> => (await metrics())!.sum(name)
  const untilReady = () =>
    until(`the agent is ready (see ${logFile})`, DEADLINE_MS, async () => {
      if (!running.isRunning()) throw new Error(`the agent exited:\n${readFileSync(logFile, "utf8").slice(-2_000)}`)
      return (await http("/ready")).status === 200
    })
  await untilReady()
  const switchTo = async (build: Build, environment = {}): Promise<void> => {
    await until(
      "all runs are indexed",
      DEADLINE_MS,
      async () => (await readMetric("meridian_index_resident_runs")) === 0
    )
    await stop(running)
    running = launch(launcherArguments(build, [...args, ...build.flags]), environment)
    await untilReady()
  }
  const owned = started.move()
  return { address: `127.0.0.1:${port}`, pid, readMetric, switchTo, [Symbol.asyncDispose]: () => owned.disposeAsync() }
}

/** Segments are written at once, because a flush interval would hide the effect of merging on the latency. */
const topologyOf = (endpoint: string | undefined) => ({
  cluster: "bench",
  regions: [{ name: "here" }],
  buckets: [
    endpoint === undefined
      ? { name: "bucket", region: "here", url: "file:bucket?fsync=false" }
      : {
          name: "bucket",
          region: "here",
          url: `s3://bucket?region=here&endpoint=${endpoint}`,
          credentials: { accessKeyId: "bench", secretAccessKey: "${env:SINK_SECRET}" }
        }
  ],
  metadata: { url: "sqlite:metadata.db?fsync=false" },
  settings: { "flush.interval.ms": 0, "put.budget.per.second": 0 }
})

type Configs = Readonly<Record<string, string>>

export const createTopic = (address: string, topic: string, numPartitions: number, configs: Configs = {}) =>
  withAdmin(address, (admin) =>
    admin.createTopics({ waitForLeaders: true, topics: [{ topic, numPartitions, configEntries: entriesOf(configs) }] })
  )

export const replaceConfigs = (address: string, name: string, configs: Configs) =>
  withAdmin(address, (admin) =>
    admin.alterConfigs({
      validateOnly: false,
      resources: [{ type: TOPIC_RESOURCE, name, configEntries: entriesOf(configs) }]
    })
  )

const entriesOf = (configs: Configs) => Object.entries(configs).map(([name, value]) => ({ name, value }))

async function withAdmin(address: string, use: (admin: Admin) => Promise<unknown>): Promise<void> {
  const admin = new Kafka({ brokers: [address], logLevel: logLevel.NOTHING }).admin()
  try {
    await use(admin)
  } finally {
    await admin.disconnect()
  }
}
