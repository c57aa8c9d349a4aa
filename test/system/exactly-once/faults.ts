/**
 * Exactly-once applications run on three regions while the sequencer, each region and the applications themselves are
 * killed.
 *
 * The applications of a test share the cluster and the input. Each fault lasts until all applications have committed
 * output for input that was written after the fault started. Pauses are reported, but have no limit, because they
 * depend on the machine.
 */
import { PLAYGROUND_REGIONS } from "../../../bin/commands/playground/plan.ts"
import * as applications from "../../peers/exactly-once/applications.ts"
import { allReady } from "../cluster-agent.ts"
import { type Sequencer, sequencerAmong } from "../database/database-cluster.ts"
import { type Cluster, killPids } from "../harness.ts"
import { SOON_READY } from "../mirror/mirror-commands.ts"
import { type Context, type SystemTest } from "../system-test.ts"
import { seconds } from "../failover/takeover.ts"
import { PARTITIONS } from "./output-check.ts"
import {
  endInput,
  INPUT,
  Pipeline,
  requireNoAgentErrors,
  startInput,
  untilProgress,
  untilTransactionVersion2
} from "./pipeline.ts"

interface Scene {
  readonly cluster: Cluster
  readonly pipelines: readonly Pipeline[]
  readonly untilProgress: () => Promise<void>
}

interface Fault {
  readonly name: string
  /** Causes the fault, and returns when the fault has ended. */
  readonly cause: (scene: Scene) => Promise<void>
}

interface Plan {
  readonly applications: readonly applications.Application[]
  readonly faults: readonly Fault[]
  readonly settings?: Readonly<Record<string, string>>
}

/**
 * Waits for a sequencer in a later epoch than the given one. Returns undefined for Apache Kafka, which has no
 * sequencer.
 */
async function findSequencer({ agents }: Cluster, afterEpoch = 0): Promise<Sequencer | undefined> {
  return agents.length === 0 ? undefined : await sequencerAmong(agents, afterEpoch, () => true)
}

/** The playground restarts the agent. */
async function killSequencer(cluster: Cluster): Promise<void> {
  const sequencer = await findSequencer(cluster)
  if (sequencer === undefined) return
  await killPids([sequencer.agent.pid()])
  await findSequencer(cluster, sequencer.epoch)
}

const sequencerKilled: Fault = { name: "sequencer killed", cause: async ({ cluster }) => await killSequencer(cluster) }

async function continueWithout(region: number, scene: Scene): Promise<void> {
  const restore = await scene.cluster.takeRegionDown(region)
  await scene.untilProgress()
  await restore()
}

const eachRegionDown = PLAYGROUND_REGIONS.map((name, region): Fault => ({
  name: `${name} down`,
  cause: async (scene) => await continueWithout(region, scene)
}))

const sequencerRegionDown: Fault = {
  name: "the sequencer's region down",
  cause: async (scene) => await continueWithout((await findSequencer(scene.cluster))?.agent.region ?? 0, scene)
}

/**
 * The open transactions lose both their producers and the sequencer. The pause includes the restart of the application.
 */
const applicationsCrash: Fault = {
  name: "application and sequencer killed",
  cause: async ({ cluster, pipelines }) => {
    await Promise.all(pipelines.map((pipeline) => pipeline.crash()))
    await killSequencer(cluster)
    await allReady(cluster.agents)
    // A counting application does not commit its input offsets and its final output in the same transaction.
    const atomic = pipelines.filter(({ application }) => application.kind !== "counter")
    await Promise.all(atomic.map((pipeline) => pipeline.untilOffsetsMatchOutput()))
    await Promise.all(pipelines.map((pipeline) => pipeline.start()))
  }
}

const allFaults = [sequencerKilled, ...eachRegionDown, applicationsCrash]

async function runThroughFaults(context: Context, plan: Plan): Promise<void> {
  const launches: Array<{ readonly application: applications.Application; readonly launch: applications.Launch }> = []
  for (const application of plan.applications) launches.push({ application, launch: await application.install() })
  const cluster = await context.startCluster({ settings: { ...SOON_READY, ...plan.settings } })
  const pipelines = launches.map(({ application, launch }) => new Pipeline(context, cluster, application, launch))
  for (const topic of [INPUT, ...pipelines.map(({ output }) => output)]) await cluster.createTopic(topic, PARTITIONS)
  await untilTransactionVersion2(cluster)
  const input = await startInput(context, cluster.bootstrapOfAll)
  await Promise.all(pipelines.map((pipeline) => pipeline.start()))
  const scene: Scene = { cluster, pipelines, untilProgress: async () => await untilProgress(input, pipelines) }
  await scene.untilProgress()

  context.say(`| longest pause | ${plan.applications.map(({ name }) => name).join(" | ")} |`)
  for (const { name, cause } of plan.faults) {
    const startedAtMs = Date.now()
    await cause(scene)
    await allReady(cluster.agents)
    await scene.untilProgress()
    context.say(
      `| ${name} | ${pipelines.map((pipeline) => seconds(pipeline.longestPauseMs(startedAtMs))).join(" | ")} |`
    )
  }

  const count = await endInput(input)
  await Promise.all(
    pipelines.map(async (pipeline) => context.say(`${pipeline.application.name}: ${await pipeline.verify(count)}`))
  )
  requireNoAgentErrors(cluster)
}

const testOf = (name: string, needs: SystemTest["needs"], plan: Plan): SystemTest => ({
  name: `exactly once: ${name}`,
  needs: ["kafka", "kcat", "confluent-kafka", ...needs],
  deadlineMs: 900_000,
  run: async (context) => await runThroughFaults(context, plan)
})

const { javaNewest, javaOldest, librdkafkaOfDebian, librdkafkaNewest, franzGo, kafkajs } = applications

export const briefExactlyOnce = testOf("three clients continue without the sequencer's region", [], {
  applications: [javaNewest, librdkafkaOfDebian, kafkajs],
  faults: [sequencerRegionDown]
})

export const exactlyOnceThroughFaults: readonly SystemTest[] = [
  testOf("read-process-write loops survive all faults", ["newest-confluent-kafka", "franz-go"], {
    applications: [javaNewest, javaOldest, librdkafkaOfDebian, librdkafkaNewest, franzGo, kafkajs],
    faults: allFaults
  }),
  testOf("Kafka Streams and Kafka Connect survive all faults", [], {
    applications: [applications.streams, applications.connect],
    faults: allFaults
  }),
  testOf("Flink survives all faults and resumes from a checkpoint", [], {
    applications: [applications.flinkIncrementing, applications.flinkPooling],
    faults: allFaults,
    settings: { "transaction.max.timeout.ms": "3600000" }
  })
]
