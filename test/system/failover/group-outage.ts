/**
 * The group coordinator is killed, frozen and cut off from its database, while groups are active in all regions.
 *
 * A stable group must not notice: its members, one in each region, keep their generation and continue to commit. A
 * second group, of kafkajs consumers, must read every record produced in the meantime at least once, however often it
 * rebalances.
 */
import { strict as assert } from "node:assert"
import { delay } from "../../peers/child-process.ts"
import { until } from "../../support/until.ts"
import { type Agent } from "../cluster-agent.ts"
import { type DatabaseCluster, startDatabaseCluster } from "../database/database-cluster.ts"
import { kafkaAt, startReaders } from "../workload/group-readers.ts"
import { SteadyMember } from "../workload/steady-member.ts"
import { type SystemTest } from "../system-test.ts"
import { loseSequencer, seconds } from "./takeover.ts"

const topic = "groups"
const partitions = 3
const recordsPerRound = 300
const joinDeadlineMs = 60_000
const goOnDeadlineMs = 20_000
const readDeadlineMs = 60_000
/** This is below the session timeout of 10 s, so no member may be evicted. */
const pauseMaxMs = 9_000

interface Fault {
  readonly name: string
  readonly lose: (database: DatabaseCluster, agent: Agent) => void
  /** How long the fault lasts after another agent has taken over. */
  readonly lastsMs: number
  readonly mend: (database: DatabaseCluster, agent: Agent) => void
}

const faults: readonly Fault[] = [
  { name: "killed", lose: (_, agent) => agent.signal("SIGKILL"), lastsMs: 0, mend: () => {} },
  {
    name: "frozen",
    lose: (_, agent) => agent.signal("SIGSTOP"),
    lastsMs: 2_000,
    mend: (_, agent) => agent.signal("SIGCONT")
  },
  {
    name: "cut off from its database",
    lose: ({ proxy }, agent) => proxy.setFor(agent.application, { kind: "hang" }),
    lastsMs: 2_000,
    mend: ({ proxy }, agent) => proxy.setFor(agent.application, undefined)
  }
]

export const groupOutage: SystemTest = {
  name: "groups: their coordinator is killed, frozen, cut off",
  needs: ["postgresql", "meridian"],
  deadlineMs: 400_000,
  run: async (context) => {
    const database = await startDatabaseCluster(context)
    const { cluster } = database
    await cluster.createTopic(topic, partitions)
    const members = cluster.bootstrap.map(
      (bootstrap, partition) => new SteadyMember({ bootstrap, groupId: "steady", topic, partition })
    )
    context.onEnd(async () => void (await Promise.all(members.map((member) => member.stop()))))
    const readers = await startReaders(cluster.bootstrap, [topic], context.onEnd)
    await until("all members are in one generation", joinDeadlineMs, () => isOneGeneration(members))
    for (const member of members) member.isWatched = true
    let produced = 0
    for (const { name, lose, lastsMs, mend } of faults) {
      const atMs = Date.now()
      const loss = await loseSequencer(database, name, (agent) => lose(database, agent))
      try {
        await produce(cluster.bootstrap[loss.next.region]!, produced)
        produced += recordsPerRound
        await delay(lastsMs)
      } finally {
        mend(database, loss.lost)
      }
      const mendedAtMs = Date.now()
      const goOn = () => members.every(({ commitsAtMs }) => (commitsAtMs.at(-1) ?? 0) > mendedAtMs)
      await until("all members commit again", goOnDeadlineMs, goOn)
      const pauses = members.map((member) => longestPauseMs(member, atMs))
      context.say(
        `coordinator ${loss.lost.name} ${name}, ${loss.next.name} took over within ${seconds(loss.takeoverMs)}; ` +
          `longest pauses of commits by region: ${pauses.map(seconds).join(", ")}`
      )
      for (const { options, interruptions } of members) {
        assert.deepEqual(interruptions, [], `the member in region ${options.partition + 1}`)
      }
      const others = pauses.filter((_, region) => region !== loss.lost.region)
      assert(
        Math.max(...others) <= pauseMaxMs,
        `a member of another region could not commit for ${Math.max(...others)} ms`
      )
      await database.allReady()
    }
    await until("every record is read", readDeadlineMs, () => readers.read.size === produced)
    context.say(`${produced} records read by a group that rebalanced ${readers.joins()} times`)
  }
}

const isOneGeneration = (members: readonly SteadyMember[]): boolean =>
  members.every(({ generation, offset }) => generation === members[0]!.generation && generation >= 0 && offset > 0)

function longestPauseMs({ commitsAtMs }: SteadyMember, fromMs: number): number {
  const times = [...commitsAtMs.filter((atMs) => atMs >= fromMs), Date.now()]
  return times.reduce((longest, atMs, index) => Math.max(longest, atMs - (times[index - 1] ?? fromMs)), 0)
}

async function produce(bootstrap: string, from: number): Promise<void> {
  const producer = kafkaAt(bootstrap).producer({ idempotent: true })
  await producer.connect()
  try {
    const messages = Array.from({ length: recordsPerRound }, (_, index) => ({ key: null, value: String(from + index) }))
    await producer.send({ topic, acks: -1, messages })
  } finally {
    await producer.disconnect()
  }
}
