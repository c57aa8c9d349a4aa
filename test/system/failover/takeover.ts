/**
 * The sequencer is frozen with SIGSTOP under load, another agent takes over, and the frozen one resumes later.
 *
 * Before each fault, every region's producer writes through the agent of its region. Two producers therefore see only
 * the takeover, and their pauses have limits. The third is a client of the lost agent, and its pause is only printed.
 *
 * The test also checks fencing: a deposed sequencer that resumes gets nothing acknowledged. Its epoch appends no row
 * after the first row of the next epoch. Each write that it had accepted is committed once by its successor, or not at
 * all.
 */
import { strict as assert } from "node:assert"
import { join } from "node:path"
import { delay, run } from "../../peers/child-process.ts"
import { until } from "../../support/until.ts"
import { requireQuiet } from "../agent-log.ts"
import { type Agent } from "../cluster-agent.ts"
import { type DatabaseCluster, logRows, rowsFault, startDatabaseCluster } from "../database/database-cluster.ts"
import { bundle, isAgent } from "../harness.ts"
import { longestPauseMs } from "../workload/numbered-records.ts"
import { flowing, decide, oneInEachRegion, startStreams, type Stream } from "../workload/numbered-streams.ts"
import { type Context, type SystemTest } from "../system-test.ts"

export const recordsPerSecond = 500
/** How many acknowledgements each stream must get between faults. */
export const enough = 750
/**
 * `extraMs` is how long the sequencer stays frozen after the takeover. During the longer freezes, its membership
 * expires. With `isHeld`, its in-flight appends reach the database only after it has resumed.
 */
const freezes = [
  { isHeld: true, extraMs: 0 },
  { isHeld: false, extraMs: 4_000 },
  { isHeld: true, extraMs: 500 },
  { isHeld: false, extraMs: 0 },
  { isHeld: true, extraMs: 1_000 }
]
/** Long enough for the sequencer to send an append. */
const heldForMs = 100
const refusedDeadlineMs = 10_000
const followsDeadlineMs = 20_000
const returnDeadlineMs = 60_000
const statusDeadlineMs = 20_000
const pauseP50MaxMs = 2_000
const pauseMaxMs = 5_000

/** A failure of the sequencer, and the takeover that followed it. */
export interface Loss {
  readonly name: string
  readonly lost: Agent
  readonly next: Agent
  readonly atMs: number
  readonly takeoverMs: number
}

export const frozenSequencer: SystemTest = {
  name: "takeover: the sequencer is frozen, and continued",
  needs: ["postgresql", "kcat", "kafka", "confluent-kafka", "meridian"],
  deadlineMs: 300_000,
  run: async (context) => {
    const database = await startDatabaseCluster(context)
    const streams = await startStreams(context, database.cluster, { plans: oneInEachRegion, recordsPerSecond, enough })
    const pausesMs: number[] = []
    for (const [index, { isHeld, extraMs }] of freezes.entries()) {
      const { proxy, refusals } = database
      await awaitProducersAtHome(database, streams)
      const logBefore = database.log().length
      const before = new Map(database.agents.map((agent) => [agent, refusals(agent)]))
      const loss = await loseSequencer(database, `round ${index + 1}: SIGSTOP`, async (agent) => {
        if (isHeld) {
          proxy.setFor(agent.application, { kind: "hang" })
          await delay(heldForMs)
        }
        agent.signal("SIGSTOP")
      })
      const { lost, atMs } = loss
      const refused = (): number => refusals(lost) - (before.get(lost) ?? 0)
      try {
        await flowing(othersThan(streams, lost), enough)
        await delay(extraMs)
      } finally {
        lost.signal("SIGCONT")
        proxy.setFor(lost.application, undefined)
      }
      const continuedAtMs = Date.now()
      await followsAgain(database, lost)
      await flowing(streams, enough)
      if (isHeld) await until("the server refuses its late append", refusedDeadlineMs, () => refused() > 0)
      const more = `, continued after ${seconds(continuedAtMs - atMs)}, ${refused()} late appends of it refused`
      pausesMs.push(...tellLoss(context, streams, loss, more))
      await database.allReady()
      requireQuiet(database.log().slice(logBefore))
      // While a replaced sequencer keeps running, agents tolerate a longer silence. Each round measures a first takeover.
      const pid = lost.pid()
      lost.signal("SIGKILL")
      await until("the resumed agent has exited", followsDeadlineMs, () => !isAgent(pid))
      await database.allReady()
    }
    await decideAll(context, database, streams)
    requirePauses(context, `SIGSTOP of the sequencer, ${freezes.length} rounds`, pausesMs)
  }
}

/** The producer of a lost agent continues in another region, and returns with a later refresh of its metadata. */
async function awaitProducersAtHome({ agents }: DatabaseCluster, streams: readonly Stream[]): Promise<void> {
  const countRecords = async (): Promise<number[]> =>
    await Promise.all(agents.map(async (agent) => (await agent.metrics())?.sum("meridian_produce_records_total") ?? 0))
  await until("every agent has a producer", returnDeadlineMs, async () => {
    const before = await countRecords()
    await flowing(streams, enough)
    return (await countRecords()).every((count, index) => count - before[index]! >= enough)
  })
}

/** Applies `lose` to the sequencer, and waits until another process has taken over. The other agents must be ready. */
export async function loseSequencer(
  { sequencer, agents }: DatabaseCluster,
  name: string,
  lose: (agent: Agent) => void | Promise<void>
): Promise<Loss> {
  const { agent: lost, epoch } = await sequencer()
  const pid = lost.pid()
  const atMs = Date.now()
  await lose(lost)
  // A killed agent may restart before another one takes over, and then become the sequencer again.
  const { agent: next } = await sequencer(epoch, (agent) => agent !== lost || !isAgent(pid))
  const takeoverMs = Date.now() - atMs
  for (const agent of agents) {
    if (agent !== lost) assert.equal((await agent.http("/ready")).status, 200, `${agent.name} is ready`)
  }
  return { name, lost, next, atMs, takeoverMs }
}

/** Waits until the agent knows the newest epoch. It then follows that epoch, unless it has become sequencer again. */
async function followsAgain({ sequencer }: DatabaseCluster, agent: Agent): Promise<void> {
  const { epoch } = await sequencer(0, (other) => other !== agent)
  await until(`${agent.name} knows of epoch ${epoch}`, followsDeadlineMs, async () => {
    const metrics = await agent.metrics()
    return metrics !== undefined && metrics.sum("meridian_sequencer_epoch") >= epoch
  })
}

const othersThan = (streams: readonly Stream[], { region }: Agent): Stream[] =>
  streams.filter((stream) => stream.region !== region)

/** Prints the takeover time and the pauses. Returns the longest pause of each producer that uses another agent. */
export function tellLoss(context: Context, streams: readonly Stream[], loss: Loss, more = ""): number[] {
  const { name, lost, next, atMs, takeoverMs } = loss
  const pauseOf = ({ producer }: Stream): number => longestPauseMs(producer.acknowledged, atMs)
  const others = othersThan(streams, lost).map(pauseOf)
  const own = streams.filter(({ region }) => region === lost.region).map(pauseOf)
  context.say(
    `${name} of ${lost.name}, ${next.name} took over within ${seconds(takeoverMs)}${more}; ` +
      `longest pauses ${others.map(seconds).join(" and ")}, of its own clients ${own.map(seconds).join(" and ")}`
  )
  return others
}

export const seconds = (ms: number): string => `${(ms / 1000).toFixed(2)} s`

function requirePauses(context: Context, fault: string, pausesMs: readonly number[]): void {
  const sorted = pausesMs.toSorted((a, b) => a - b)
  const p50 = sorted[Math.floor((sorted.length - 1) / 2)] ?? Number.NaN
  const max = sorted.at(-1) ?? Number.NaN
  context.say(`${fault}: produce gap p50 ${seconds(p50)}, max ${seconds(max)}`)
  assert(p50 <= pauseP50MaxMs, `the produce gap's p50 is ${p50} ms, above ${pauseP50MaxMs} ms`)
  assert(max <= pauseMaxMs, `the produce gap's maximum is ${max} ms, above ${pauseMaxMs} ms`)
}

/** Checks that `meridian metadata status` reports the current sequencer and epoch. */
async function requireStatus({ sequencer, cluster }: DatabaseCluster): Promise<void> {
  const args = [bundle, "metadata", "status", "--config", join(cluster.dir, "topology.yaml")]
  await until("meridian metadata status names the sequencer", statusDeadlineMs, async () => {
    const { agent, epoch } = await sequencer()
    const { stdout } = await run(process.execPath, args, { deadlineMs: statusDeadlineMs })
    const [, holder, told] = /^0 +(\S+) +\S+ +\S+ +(\d+) /m.exec(stdout.toString()) ?? []
    return holder === agent.name && Number(told) === epoch
  })
}

/** Verifies that no record is lost or duplicated, and that no epoch has appended a row after the next one started. */
export async function decideAll(
  context: Context,
  database: DatabaseCluster,
  streams: readonly Stream[]
): Promise<void> {
  await database.allReady()
  await requireStatus(database)
  await decide(context, database.cluster, streams, [...database.cluster.bootstrap.keys()])
  const rows = await logRows(database.server)
  assert.equal(rowsFault(rows), undefined)
  context.say(`${rows.length} rows of ${rows.at(-1)?.epoch} epochs, each behind the last of the epoch before it`)
}
