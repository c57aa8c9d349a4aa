/**
 * Clients that bootstrap from only one region must fail over by themselves when all its agents are down, and fail back
 * when the agents return. This needs no client restart and no DNS change.
 *
 * Each client runs as two programs. One writes to its own topic. The other reads, in a group, from a producer in a
 * healthy region, so that the reader's pause is independent of the writer's. The agents are either killed (connections
 * are reset, then refused) or frozen (connections are accepted, but get no response), and then return. Afterwards, the
 * test checks that no acknowledged record is lost, duplicated or reordered, that no pause was too long, and that each
 * client is served by its own region again.
 */
import { strict as assert } from "node:assert"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { ENVIRONMENT } from "../../../bin/launcher/process-settings.mjs"
import { delay, start, stop } from "../../peers/child-process.ts"
import { until } from "../../support/until.ts"
import * as clients from "../../peers/numbered-clients/numbered-clients.ts"
import { startDatabase } from "../database/database-cluster.ts"
import { type Cluster } from "../harness.ts"
import { type Acknowledgement, NumberedProducer, numberedFault } from "../workload/numbered-records.ts"
import { NumberedReader } from "../workload/numbered-reader.ts"
import { readAll } from "../workload/numbered-streams.ts"
import { type ReceivedBytes, receivedBytes } from "./received-bytes.ts"
import { type Context, type SystemTest } from "../system-test.ts"

type Fault = "killed" | "frozen"

interface Plan {
  readonly client: clients.NumberedClient
  /** If this is absent, the client uses its default timeout. */
  readonly timeoutMs?: number
}

interface Subject {
  readonly name: string
  readonly topic: string
  readonly writer: NumberedProducer
  readonly reader: NumberedReader
  readonly pauseMaxMs: number
}

/** When the region failed and returned, and how long each client then took to fail back (undefined if it never did). */
interface Outage {
  readonly lostAtMs: number
  readonly backAtMs: number
  readonly homeAfterMs: ReadonlyArray<number | undefined>
}

const home = 0
/** The region of the feed's producer. It differs from region 1, to which the home region's clients fail over. */
const feedRegion = 2
const feed = "feed"
const partitions = 3
/** How many records each program must write or read before the fault. */
const enough = 50
/** In another region of a playground, the guest port for the home region's clients is this far above the Kafka port. */
const guestsOfHomePortOffset = 16
const defaultTimeoutMs = 30_000
const killedPauseMaxMs = 10_000
/** The pause that is allowed in addition to the client's own timeouts. */
const frozenExtraMaxMs = 5_000
const startDeadlineMs = 90_000
const endDeadlineMs = 60_000
const homeDeadlineMs = 60_000
const sampleMs = 1_000
const samplesAtHome = 2
/** The share of its bytes that a client must get from the home region. Its coordinator may stay elsewhere. */
const homeShareMin = 0.5

const everyClient: readonly Plan[] = [
  ...clients.all.map((client) => ({ client, timeoutMs: client.advisedTimeoutMs })),
  { client: clients.javaNewest }
]

export const killedRegion: SystemTest = {
  name: "lost region: all clients go on elsewhere when its agents are killed",
  needs: ["kcat", "ss", "meridian"],
  deadlineMs: 600_000,
  run: async (context) => await loseRegion(context, { fault: "killed", awayMs: 25_000 })
}

export const frozenRegion: SystemTest = {
  ...killedRegion,
  name: "lost region: all clients go on elsewhere when its agents are frozen",
  needs: ["postgresql", "kcat", "ss", "meridian"],
  run: async (context) => await loseRegion(context, { fault: "frozen", awayMs: 50_000 })
}

async function loseRegion(
  context: Context,
  { fault, awayMs }: { readonly fault: Fault; readonly awayMs: number }
): Promise<void> {
  const present = await clients.installed(
    everyClient.map(({ client }) => client),
    context.say
  )
  const plans = everyClient.filter(({ client }) => present.includes(client))
  // With SQLite, an agent frozen in the middle of a write would keep the database locked for all others.
  const database = fault === "frozen" ? { metadata: (await startDatabase(context)).url() } : {}
  const cluster = await context.startCluster({ restart: "never", ...database })
  await cluster.createTopic(feed, partitions)
  const feeding = await startWriter(context, cluster, { region: feedRegion, topic: feed, client: clients.kafkajs })
  const subjects: Subject[] = []
  // Programs that start together starve the agents, and kafka-python 2 gives up its bootstrap after 2 s.
  for (const plan of plans) {
    const subject = await startSubject(context, cluster, plan, fault, subjects.length + 1)
    subjects.push(subject)
    await until(`${subject.name} writes`, startDeadlineMs, () => subject.writer.acknowledged.length > 0)
  }
  await until("all clients work", startDeadlineMs, () =>
    subjects.every(({ writer, reader }) => Math.min(writer.acknowledged.length, reader.read.length) >= enough)
  )

  const lostAtMs = Date.now()
  const bringBack = await lose(context, cluster, fault)
  await delay(awayMs)
  const backAtMs = Date.now()
  bringBack()
  const homeAfterMs = await returnHome(cluster, subjects, backAtMs)

  const [fed = 0] = await Promise.all([feeding, ...subjects.map(({ writer }) => writer)].map((writer) => writer.end()))
  await until("all readers have read everything", endDeadlineMs, () =>
    subjects.every(({ reader }) => reader.read.length >= fed)
  )
  await decide(context, cluster, { feeding, subjects, outage: { lostAtMs, backAtMs, homeAfterMs } })
}

async function startSubject(
  context: Context,
  cluster: Cluster,
  plan: Plan,
  fault: Fault,
  number: number
): Promise<Subject> {
  const { client, timeoutMs } = plan
  const topic = `numbers-${number}`
  await cluster.createTopic(topic, partitions)
  const writer = await startWriter(context, cluster, { region: home, topic, ...plan })
  const own = ["read", bootstrapOf(cluster, home, client), feed, `readers-${number}`, String(timeoutMs ?? "default")]
  const reader = new NumberedReader(
    withArguments(await client.command(), own),
    join(context.dir, `reader-${number}.log`)
  )
  context.onEnd(async () => await reader.stop())
  const name = timeoutMs === undefined ? `${client.name}, all defaults` : client.name
  const frozenPauseMaxMs = client.timeoutsWhenFrozen * (timeoutMs ?? defaultTimeoutMs) + frozenExtraMaxMs
  return { name, topic, writer, reader, pauseMaxMs: fault === "killed" ? killedPauseMaxMs : frozenPauseMaxMs }
}

async function startWriter(
  context: Context,
  cluster: Cluster,
  { region, topic, client, timeoutMs }: Plan & { readonly region: number; readonly topic: string }
): Promise<NumberedProducer> {
  const own = ["write", bootstrapOf(cluster, region, client), topic, String(partitions), String(timeoutMs ?? "default")]
  return new NumberedProducer(withArguments(await client.command(), own), join(context.dir, `writer-${topic}.log`))
}

function bootstrapOf({ bootstrap }: Cluster, region: number, { forgetsAgents }: clients.NumberedClient): string {
  if (region !== home || forgetsAgents === undefined) return bootstrap[region]!
  const asGuest = bootstrap[feedRegion]!.replace(/\d+$/, (port) => String(Number(port) + guestsOfHomePortOffset))
  return `${bootstrap[home]},${asGuest}`
}

const withArguments = (command: clients.Command, args: readonly string[]): clients.Command => ({
  ...command,
  args: [...command.args, ...args]
})

/** Kills or freezes the home region's agents. Returns a function that brings them back. */
async function lose(context: Context, cluster: Cluster, fault: Fault): Promise<() => void> {
  const pids = cluster.pidsOf(home)
  assert(pids.length > 0, "the region has no agents to lose")
  if (fault === "frozen") {
    for (const pid of pids) process.kill(pid, "SIGSTOP")
    return () => {
      for (const pid of pids) process.kill(pid, "SIGCONT")
    }
  }
  const commands = pids.map((pid) => readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0").slice(0, -1))
  await cluster.killRegion(home)
  return () => {
    for (const [program = "", ...args] of commands) {
      // The playground no longer supervises these agents, so they cannot report to it.
      const own = args.filter((arg) => arg !== "--supervised")
      const agent = start(program, own, { env: ENVIRONMENT, logFile: join(context.dir, "agents-started-again.log") })
      context.onEnd(async () => await stop(agent))
    }
  }
}

/** Waits until all clients have been served by their own region for a while. */
async function returnHome(
  cluster: Cluster,
  subjects: readonly Subject[],
  backAtMs: number
): Promise<Outage["homeAfterMs"]> {
  const sinceMs: Array<number | undefined> = subjects.map(() => undefined)
  const isSettled = (ms: number | undefined): boolean =>
    ms !== undefined && Date.now() - backAtMs - ms >= samplesAtHome * sampleMs
  let before = await receivedBytes()
  while (!sinceMs.every(isSettled) && Date.now() < backAtMs + homeDeadlineMs) {
    await delay(sampleMs)
    const now = await receivedBytes()
    for (const [index, { writer, reader }] of subjects.entries()) {
      const isHome = [writer.pid, reader.pid].every((pid) => homeShare(cluster, pid, before, now) >= homeShareMin)
      sinceMs[index] = isHome ? (sinceMs[index] ?? Date.now() - backAtMs) : undefined
    }
    before = now
  }
  return sinceMs
}

/** Returns the share of a process's bytes between two samples that came from home, or 0 if it received none. */
function homeShare(cluster: Cluster, pid: number, before: ReceivedBytes, now: ReceivedBytes): number {
  let [fromHome, fromAll] = [0, 0]
  for (const [connection, { port, bytes }] of now.get(pid) ?? []) {
    const more = bytes - (before.get(pid)?.get(connection)?.bytes ?? 0)
    fromAll += more
    if (cluster.regionOf(`:${port}`) === home) fromHome += more
  }
  return fromAll === 0 ? 0 : fromHome / fromAll
}

async function decide(
  context: Context,
  cluster: Cluster,
  run: { readonly feeding: NumberedProducer; readonly subjects: readonly Subject[]; readonly outage: Outage }
): Promise<void> {
  const { lostAtMs, backAtMs, homeAfterMs } = run.outage
  const faults: string[] = []
  context.say("| client | writer's pause | reader's pause | pauses on the way home | home after |")
  for (const [index, { name, topic, writer, reader, pauseMaxMs }] of run.subjects.entries()) {
    const both = [writer.acknowledged, reader.read]
    const away = both.map((records) => pauseMs(records, lostAtMs, backAtMs))
    const back = both.map((records) => pauseMs(records, backAtMs, Infinity))
    const homeAfter = homeAfterMs[index]
    context.say(`| ${name} | ${[...away, Math.max(...back), homeAfter ?? Number.NaN].map(seconds).join(" | ")} |`)
    const longestMs = Math.max(...away, ...back)
    if (longestMs > pauseMaxMs) faults.push(`${name}: a pause of ${seconds(longestMs)}, above ${seconds(pauseMaxMs)}`)
    // A client that merely waited for the region to return has not failed over.
    const hasGoneOn = (records: readonly Acknowledgement[]): boolean =>
      records.some(({ atMs }) => atMs > (lostAtMs + backAtMs) / 2 && atMs < backAtMs)
    if (pauseMaxMs <= backAtMs - lostAtMs && !both.every(hasGoneOn)) faults.push(`${name}: not served elsewhere`)
    if (homeAfter === undefined)
      faults.push(`${name}: not at home ${seconds(homeDeadlineMs)} after its region was back`)
    if (writer.failed.length > 0) faults.push(`${name}: ${writer.failed.length} records failed, as ${writer.failed[0]}`)
    const written = numberedFault(writer.acknowledged, await readAll(cluster.bootstrap[feedRegion]!, topic))
    if (written !== undefined) faults.push(`${name}, written: ${written}`)
    const read = numberedFault(run.feeding.acknowledged, reader.records())
    if (read !== undefined) faults.push(`${name}, read: ${read}`)
  }
  assert.deepEqual(faults, [])
}

const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`

/** Returns the longest gap between records, among the gaps that start before `toMs` and end after `fromMs`. */
function pauseMs(records: readonly Acknowledgement[], fromMs: number, toMs: number): number {
  const times = records.map(({ atMs }) => atMs).toSorted((left, right) => left - right)
  let longest = 0
  for (let index = 1; index < times.length; index++) {
    const [beganAt, endedAt] = [times[index - 1]!, times[index]!]
    if (beganAt < toMs && endedAt > fromMs) longest = Math.max(longest, endedAt - beganAt)
  }
  return longest
}
