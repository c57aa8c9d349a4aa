/**
 * A rolling upgrade from the release with format level 4, while clients write and read, and while index flushing,
 * merging, compaction and garbage collection run with short delays. Three of the five agents share a region and get
 * roles.
 *
 * The two versions divide background work by different rules, so the test checks after every restart that each kind of
 * work still makes progress. A restart draws a new session id, so the version that leads differs between steps and
 * between runs.
 */
import { strict as assert } from "node:assert"
import { isDeepStrictEqual } from "node:util"
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { errorName } from "#core/protocol/error-codes.ts"
import { type ClusterStatus } from "#replication/status/cluster-status.ts"
import { KafkaClient } from "../../integration/kafka-client.ts"
import { delay } from "../../peers/child-process.ts"
import { kcatProduce } from "../../peers/kcat.ts"
import { FORMAT_4_COMMIT } from "../../peers/released-meridian.ts"
import { until } from "../../support/until.ts"
import { warningsOf } from "../agent-log.ts"
import { type Metrics } from "../cluster-agent.ts"
import { configure, EAGER, SHORT_TIMES } from "../compaction/compaction.ts"
import { adminOf } from "../mirror/mirror-source.ts"
import { decide, flowing, readAll, startStreams, stepDeadlineMs, type Stream } from "../workload/numbered-streams.ts"
import { type Context, type SystemTest } from "../system-test.ts"
import { startTailing } from "../workload/tailing-consumer.ts"
import { type Restart, startVersionCluster, type VersionCluster, type VersionedAgent } from "./version-cluster.ts"

const COMPACTED_TOPIC = "compacted"
const KEYS = Array.from({ length: 20 }, (_, index) => `key-${index}`)
const RECORDS_PER_SECOND = 40

const SETTINGS = {
  "flush.interval.ms": 400,
  "merge.delay.ms": 1_000,
  "storage.free.interval.ms": 1_000,
  "storage.free.delay.ms": 3_000
}
/** With frequent checkpoints, a restarted agent starts from a checkpoint that the other version may have written. */
const LIMITS = { ...SHORT_TIMES.limits, rewriteCheckMs: 1_000, hiddenPagesKeptMs: 2_000, checkpointEntries: 100 }

/**
 * The counters that show the progress of background work. A merge reads only runs that an index flush has written to
 * pages.
 */
const WORK = {
  merging: (metrics: Metrics) => metrics.sum("meridian_rewrites_total", 'kind="merge",outcome="swapped"'),
  compaction: (metrics: Metrics) => metrics.sum("meridian_rewrites_total", 'kind="compact",outcome="swapped"'),
  "garbage collection": (metrics: Metrics) => metrics.sum("meridian_freed_segments_total")
}

export const upgradeUnderLoad: SystemTest = {
  name: "upgrade from format level 4: background work continues, and roles take effect",
  needs: ["released-meridian", "kcat", "confluent-kafka", "meridian"],
  deadlineMs: 900_000,
  run: async (context) => {
    const cluster = await startVersionCluster(context, "released", {
      releasedCommit: FORMAT_4_COMMIT,
      homeAgents: 3,
      settings: SETTINGS,
      limits: { released: LIMITS, present: { ...LIMITS, delegatedRunsMin: 1, sequencerHomeAfterMs: 2_000 } }
    })
    const [sequencing, west, europe, serving, background] = cluster.agents as Five<VersionedAgent>
    const plans = [0, 1].map((region) => ({ kind: "confluent-kafka", region }) as const)
    const streams = await startStreams(context, cluster, { plans, recordsPerSecond: RECORDS_PER_SECOND, enough: 1 })
    const tails = streams.map(({ topic }) => startTailing(context, cluster.bootstrap[0]!, topic))
    const upgrade = await Upgrade.start(context, cluster, streams)
    await upgrade.requireProgress("before the upgrade")

    await upgrade.step(background, { version: "present", roles: "background" })
    await requireBlocksExchanged(cluster, background, streams)
    await upgrade.step(west, { version: "present" })
    await upgrade.step(serving, { version: "present", roles: "serve" })
    await requireBlocksExchanged(cluster, sequencing, streams)
    await upgrade.step(sequencing, { version: "present", roles: "serve,sequence" })
    await requireRolesWaiting(sequencing, background)
    await upgrade.step(europe, { version: "present" })
    await requireRolesActive(sequencing, background)
    await upgrade.requireProgress("with roles, at format level 4", [background])

    // The old version must be able to continue from whatever a fully upgraded cluster has written.
    await upgrade.step(sequencing, { version: "released" })
    await requireRolesWaiting(serving, background)
    assert.doesNotMatch(cluster.log(), /eventName=log\.format_raised/)

    const settings = { "format.upgrade.delay.ms": 1_000 }
    await sequencing.restart({ version: "present", end: "stopped", roles: "serve,sequence", settings })
    await until("the format level is raised", () => cluster.log().includes(`formatLevel=${FORMAT_LEVEL}`))
    await requireRolesActive(sequencing, background)
    await upgrade.requireProgress("with roles, at the newest format level", [background])

    await decide(context, cluster, streams, [...cluster.bootstrap.keys()])
    for (const [index, tail] of tails.entries()) await tail.sawAll(streams[index]!.producer.acknowledged)
    await upgrade.requireCompacted()
    const isFault = ({ level, line }: ReturnType<typeof warningsOf>[number]): boolean =>
      level === "error" || /rewrite\.outputs_differ|regions made different bytes/.test(line)
    assert.deepEqual(warningsOf(cluster.log()).filter(isFault), [], "no error, and both versions write equal outputs")
  }
}

type Five<Item> = readonly [Item, Item, Item, Item, Item]

class Upgrade {
  readonly #context: Context
  readonly #cluster: VersionCluster
  readonly #streams: readonly Stream[]
  /** The value that was last written for every key of the compacted topic. */
  #value = 0

  private constructor(context: Context, cluster: VersionCluster, streams: readonly Stream[]) {
    this.#context = context
    this.#cluster = cluster
    this.#streams = streams
  }

  static async start(context: Context, cluster: VersionCluster, streams: readonly Stream[]): Promise<Upgrade> {
    await cluster.createTopic(COMPACTED_TOPIC, 1)
    await configure(await adminOf(cluster.bootstrapOfAll, context), COMPACTED_TOPIC, EAGER)
    return new Upgrade(context, cluster, streams)
  }

  /** Restarts one agent, and waits until the cluster is healthy and has done each kind of work again. */
  async step(agent: VersionedAgent, how: Omit<Restart, "end">): Promise<void> {
    await agent.restart({ ...how, end: "stopped" })
    for (const each of this.#cluster.agents) await untilHealthy(each, this.#cluster.agents)
    await this.requireProgress(`${agent.name} runs the ${how.version} version`)
  }

  /** Waits until the producers have made progress, and each kind of background work has too on one of `leaders`. */
  async requireProgress(phase: string, leaders = this.#cluster.agents): Promise<void> {
    const before = await Promise.all(leaders.map(readMetrics))
    await this.#overwriteKeys()
    await flowing(this.#streams, RECORDS_PER_SECOND)
    const results: string[] = []
    for (const [work, countOf] of Object.entries(WORK)) {
      const leader = await pollSlowly(`${work} makes progress (${phase})`, async () => {
        const after = await Promise.all(leaders.map(readMetrics))
        return leaders.find((_, index) => countOf(after[index]!) > countOf(before[index]!))
      })
      results.push(`${work} by ${leader.name} (${leader.version()})`)
    }
    this.#context.say(`${phase}: ${results.join(", ")}`)
  }

  /** Waits until every region returns exactly the latest record of each key. */
  async requireCompacted(): Promise<void> {
    const expected = KEYS.map((key) => `${key}=${this.#value}`)
    for (const bootstrap of this.#cluster.bootstrap) {
      const records = await pollSlowly("the older records of each key are removed", async () => {
        const read = await readAll(bootstrap, COMPACTED_TOPIC)
        return read.length <= expected.length && read
      })
      const found = records.map(({ key, value }) => `${key.toString()}=${value.toString()}`)
      assert.deepEqual(found, expected, bootstrap)
    }
  }

  async #overwriteKeys(): Promise<void> {
    const value = Buffer.from(String(++this.#value))
    await kcatProduce({
      bootstrap: this.#cluster.bootstrap[0]!,
      topic: COMPACTED_TOPIC,
      records: KEYS.map((key) => ({ key: Buffer.from(key), value })),
      compression: "none",
      deadlineMs: stepDeadlineMs
    })
  }
}

const POLL_MS = 500

/** Like `until`, for a condition whose check costs the agents more CPU time than the load does. */
const pollSlowly = async <Result>(
  what: Parameters<typeof until>[0],
  condition: () => Promise<Result | false | undefined>
): Promise<Result> => await until(what, async () => (await condition()) || (await delay(POLL_MS), undefined))

const readMetrics = async (agent: VersionedAgent): Promise<Metrics> =>
  await until(`${agent.name} returns its metrics`, agent.metrics)

/** Waits until the agent's status satisfies the condition. */
async function untilStatus(
  agent: VersionedAgent,
  what: string,
  condition: (status: ClusterStatus) => boolean
): Promise<void> {
  let text = ""
  await pollSlowly(
    () => `${agent.name} reports that ${what}. Its last status was ${text}`,
    async () => {
      text = (await agent.http("/status")).text
      return text.startsWith("{") && condition(JSON.parse(text) as ClusterStatus)
    }
  )
}

/**
 * The status must list the current version of every agent, so that a cached status from before a restart does not
 * count.
 */
async function untilHealthy(agent: VersionedAgent, all: readonly VersionedAgent[]): Promise<void> {
  const expected = new Map(all.map(({ name, version }) => [name, version()]))
  await untilStatus(agent, "the cluster is healthy", ({ state, regions }) => {
    const agents = regions.flatMap((region) => region.agents).filter((each) => each.state === "ready")
    const versions = new Map(agents.map(({ name, version }) => [name, version === "0.1.0" ? "released" : "present"]))
    return state === "healthy" && isDeepStrictEqual(versions, expected)
  })
}

/**
 * Checks that `agent` has served blocks and has received blocks, and that no request has failed meanwhile. It is the
 * only agent of its version in its region, so all of these requests were between the two versions.
 */
async function requireBlocksExchanged(
  { agents }: VersionCluster,
  agent: VersionedAgent,
  streams: readonly Stream[]
): Promise<void> {
  const neighbours = agents.filter(({ region }) => region === agent.region)
  assert.equal(neighbours.filter(({ version }) => version() === agent.version()).length, 1)
  const countFailures = async (): Promise<number[]> =>
    (await Promise.all(neighbours.map(readMetrics))).map((metrics) => metrics.sum("meridian_blocks_not_given_total"))
  const failuresBefore = await countFailures()
  const before = await readMetrics(agent)
  await pollSlowly(`${agent.name} exchanges blocks with agents of the other version`, async () => {
    // The steady consumers do not return to a restarted agent until they refresh their metadata.
    for (const neighbour of neighbours) await fetchNewest(neighbour, streams)
    const after = await readMetrics(agent)
    const hasGrown = (name: string, label?: string): boolean => after.sum(name, label) >= before.sum(name, label) + 5
    return hasGrown("meridian_blocks_served_total") && hasGrown("meridian_blocks_read_total", 'from="agent"')
  })
  assert.deepEqual(await countFailures(), failuresBefore, "no request for a block has failed")
}

/** Fetches the last acknowledged record of each stream from this agent, which need not be the partition's leader. */
async function fetchNewest(agent: VersionedAgent, streams: readonly Stream[]): Promise<void> {
  const topics = streams.map(({ topic, producer }) => {
    const { partition, offset } = producer.acknowledged.findLast((each) => each.offset >= 0)!
    return { topic, partitions: [{ partition, fetchOffset: offset, partitionMaxBytes: 65_536 }] }
  })
  const client = await KafkaClient.connect(agent.port)
  const { responses } = await client
    .request(Fetch, 12, { replicaId: -1, maxWaitMs: 0, minBytes: 1, topics, forgottenTopicsData: [] })
    .finally(() => client.close())
  for (const { partitions } of responses) assert.equal(errorName(partitions[0]!.errorCode), "NONE", agent.name)
}

/** Checks that an agent without the role `serve` is still listed as a broker while an old agent is a member. */
async function requireRolesWaiting(upgraded: VersionedAgent, background: VersionedAgent): Promise<void> {
  await untilStatus(upgraded, "roles are waiting", ({ roles }) => roles?.state === "waiting")
  await until(`clients see ${background.name}`, async () => await isListed(upgraded, background))
}

async function requireRolesActive(sequencing: VersionedAgent, background: VersionedAgent): Promise<void> {
  await untilStatus(
    sequencing,
    "roles are active, and that it is the sequencer",
    ({ roles, sequencer }) => roles?.state === "active" && sequencer.agent === sequencing.name
  )
  assert.equal(await isListed(sequencing, background), false, `clients no longer see ${background.name}`)
}

/** Returns whether the Metadata response of `agent` lists `other` as a broker. */
async function isListed(agent: VersionedAgent, other: VersionedAgent): Promise<boolean> {
  const client = await KafkaClient.connect(agent.port)
  const { brokers } = await client
    .request(Metadata, 4, { topics: [], allowAutoTopicCreation: false })
    .finally(() => client.close())
  return brokers.some(({ port }) => port === other.port)
}
