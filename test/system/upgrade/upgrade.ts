/**
 * Agents of the last release and of the current version form one cluster, during a rolling upgrade and a rollback.
 * Producers and groups in all regions must lose nothing, and no agent may exit by itself, whichever version is the
 * sequencer.
 *
 * Once all agents are upgraded, the log's format level is raised. From then on, an old agent is refused without harm to
 * the cluster.
 */
import { strict as assert } from "node:assert"
import { type Acknowledged, changeData, requireAcknowledged } from "../../goldens/format-1/history.ts"
import { readContents } from "../../integration/cluster-contents.ts"
import { KafkaClient } from "../../integration/kafka-client.ts"
import { until } from "../../support/until.ts"
import { warningsOf } from "../agent-log.ts"
import { sequencerAmong } from "../database/database-cluster.ts"
import { type GroupReaders, startReaders } from "../workload/group-readers.ts"
import { flowing, decide, oneInEachRegion, startStreams, type Stream } from "../workload/numbered-streams.ts"
import { SteadyConsumer } from "../workload/steady-consumer.ts"
import { SteadyMember } from "../workload/steady-member.ts"
import { type Context, type SystemTest } from "../system-test.ts"
import { type Restart, startVersionCluster, type VersionCluster } from "./version-cluster.ts"

const recordsPerSecond = 200
/** Requests cause most of the agents' CPU time, so the producers send few. */
const lingerMs = 700
/** How many acknowledgements each stream must get after each restart. */
const enough = 200
/** Without an interval, the agents write as many segments as the CPU allows, which slows down every restart. */
const settings = { "flush.interval.ms": 100 }
const joinDeadlineMs = 60_000
const goOnDeadlineMs = 20_000
const readDeadlineMs = 60_000
const raisedDeadlineMs = 60_000
const raised = /eventName=log\.format_raised.*/

export const rollingUpgrade: SystemTest = {
  name: "upgrade: agents of the last release and of this version are one cluster",
  needs: ["released-meridian", "kcat", "kafka", "confluent-kafka", "meridian"],
  deadlineMs: 600_000,
  run: async (context) => {
    const cluster = await startVersionCluster(context, "released", { settings })
    const streams = await startStreams(context, cluster, { plans: oneInEachRegion, recordsPerSecond, enough, lingerMs })
    const topics = streams.map(({ topic }) => topic)
    const readers = await startReaders(cluster.bootstrap, topics, context.onEnd)
    const members = await joinGroups(context, cluster, topics[0]!)
    const goOn = async (): Promise<void> => {
      await flowing(streams, enough)
      await members.goOn()
      cluster.requireRunning()
    }
    const changes = new Changes(cluster.bootstrap)
    const change = async (): Promise<void> => {
      await goOn()
      await changes.goOn()
    }
    if (cluster.isOnPostgres) await requireRefusedWithoutStandby(cluster)
    await restartAll(context, cluster, { version: "present" }, change)
    await restartAll(context, cluster, { version: "released" }, change)
    assert.doesNotMatch(cluster.log(), raised, "the level is not raised while an upgrade may be taken back")
    await restartAll(context, cluster, { version: "present", settings: { "format.upgrade.delay.ms": 2_000 } }, change)
    await until("the format level is raised", raisedDeadlineMs, () => raised.test(cluster.log()))
    context.say(raised.exec(cluster.log())![0])
    await change()
    const { code, log } = await cluster.tryAgent("late", "released")
    assert.equal(code, 1, `an old agent is refused:\n${log}`)
    context.say(`an old agent that comes later: ${log.trim().split("\n").at(-1)}`)
    await goOn()
    await decide(context, cluster, streams, [...cluster.bootstrap.keys()])
    await requireRead(context, readers, streams)
    members.requireSteady()
    const errors = warningsOf(cluster.log()).filter(({ level }) => level === "error")
    assert.deepEqual(errors, [], "nobody had to act")
  }
}

/** A requirement that the cluster does not meet stops the first new agent, and not the running cluster. */
async function requireRefusedWithoutStandby(cluster: VersionCluster): Promise<void> {
  const { code, log } = await cluster.tryAgent("early", "present", { requiresStandby: true })
  assert.equal(code, 2, log)
  assert.match(log, /metadata\.standby\.required: false/)
}

/**
 * Restarts every agent. A non-sequencer goes first, so that each version is the sequencer for agents of the other, and
 * hands over to whichever version remains. The last agent is killed instead of stopped, so it returns while its name is
 * still registered.
 */
async function restartAll(
  context: Context,
  { agents }: VersionCluster,
  as: Omit<Restart, "end">,
  goOn: () => Promise<void>
): Promise<void> {
  const { agent: sequencer } = await sequencerAmong(agents, 0, () => true)
  const others = agents.filter(({ name }) => name !== sequencer.name)
  const own = agents.filter(({ name }) => name === sequencer.name)
  for (const agent of [others[0]!, ...own, ...others.slice(1)]) {
    const end = agent === others.at(-1) ? "killed" : "stopped"
    await agent.restart({ ...as, end })
    await goOn()
    const { agent: acting } = await sequencerAmong(agents, 0, () => true)
    const versions = agents.map((each) => `${each.name === acting.name ? "*" : ""}${each.version()}`)
    context.say(`${agent.name} was ${end} and is back; now ${versions.join(", ")} (*: sequences)`)
  }
}

/** Changes topics, records, configs and quotas through each region in turn. All regions must then report the same. */
class Changes {
  readonly #bootstrap: readonly string[]
  readonly #acknowledged: Acknowledged[] = []
  #day = 0

  constructor(bootstrap: readonly string[]) {
    this.#bootstrap = bootstrap
  }

  async goOn(): Promise<void> {
    const clients = await Promise.all(
      this.#bootstrap.map(async (address) => await KafkaClient.connect(Number(address.split(":")[1])))
    )
    try {
      const day = ++this.#day
      const client = clients[day % clients.length]!
      await changeData({ client, day, timestampMs: Date.now(), acknowledged: this.#acknowledged, bulkRecords: 2 })
      const [first, ...others] = await Promise.all(
        clients.map(async (each) => {
          const { topics, quotas, brokerConfigs } = await readContents(each, (topic) => !topic.startsWith("numbers"))
          return { topics, quotas, ofAllBrokers: brokerConfigs[""] }
        })
      )
      requireAcknowledged(first!, this.#acknowledged)
      for (const other of others) assert.deepEqual(other, first)
    } finally {
      for (const client of clients) client.close()
    }
  }
}

interface Members {
  /** Waits until every member has made another successful commit or heartbeat. */
  readonly goOn: () => Promise<void>
  /** Asserts that no member has had to rejoin. */
  readonly requireSteady: () => void
}

/** Creates a stable group of each protocol, with a member in each region. */
async function joinGroups(context: Context, cluster: VersionCluster, topic: string): Promise<Members> {
  const { bootstrap, bootstrapOfAll } = cluster
  const classic = bootstrap.map(
    (_, partition) => new SteadyMember({ bootstrap: bootstrapOfAll, groupId: "steady", topic, partition })
  )
  const consumers = bootstrap.map((_, index) => {
    return new SteadyConsumer({ bootstrap: bootstrapOfAll, groupId: "modern", memberId: `member-${index}`, topic })
  })
  context.onEnd(async () => void (await Promise.all([...classic, ...consumers].map((member) => member.stop()))))
  await until("all members are in their groups", joinDeadlineMs, () => {
    const [first] = classic
    const areJoined = classic.every(({ generation, offset }) => generation === first!.generation && offset > 0)
    return areJoined && consumers.every(({ partitions }) => partitions.length > 0)
  })
  for (const member of classic) member.isWatched = true
  return {
    goOn: async () => {
      const fromMs = Date.now()
      await until("all members are heard of again", goOnDeadlineMs, () => {
        const lastOnes = [
          ...classic.map(({ commitsAtMs }) => commitsAtMs.at(-1) ?? 0),
          ...consumers.map((each) => each.heardAtMs)
        ]
        return lastOnes.every((atMs) => atMs > fromMs)
      })
    },
    requireSteady: () => {
      for (const { interruptions } of [...classic, ...consumers]) assert.deepEqual(interruptions, [])
    }
  }
}

async function requireRead(context: Context, readers: GroupReaders, streams: readonly Stream[]): Promise<void> {
  const acknowledged = streams.flatMap(({ producer }) => producer.acknowledged)
  const isRead = ({ number }: { readonly number: number }): boolean => readers.read.has(String(number))
  await until("the group has read all that was acknowledged", readDeadlineMs, () => acknowledged.every(isRead))
  context.say(`${acknowledged.length} records read by a group that rebalanced ${readers.joins()} times`)
}
