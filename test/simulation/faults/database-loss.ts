/**
 * The ways in which a database and its agents end. They decide whether a rebuild can be complete.
 *
 *     what precedes the loss   description
 *     nothing                  The database is lost under load, with rows in flight
 *     unanswered appends       The sequencer gets no responses, while other agents read its rows and acknowledge them
 *     a takeover               The sequencer is cut off and deposed, and its successor has just acknowledged a commit
 *     a clean stop             All agents have stopped in order
 */
import { MiB } from "#core/model/byte-units.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { archiveLimits } from "#replication/archive/limits.ts"
import { CLUSTER_KEY, encodeIdentity } from "#replication/buckets/bucket-identity.ts"
import { type AgentHost } from "../cluster/agent-host.ts"
import { type Cluster } from "../cluster/cluster.ts"
import { type Prng } from "../engine/prng.ts"
import { EPOCH_MS } from "../engine/world.ts"

const PRELUDES = ["nothing", "unanswered appends", "a takeover", "a clean stop"] as const

/** The agents that outlive the database, and are then stopped in order. The others are killed. */
const SURVIVORS = ["none", "the sequencer", "all but the sequencer", "all"] as const

export interface Ending {
  readonly prelude: (typeof PRELUDES)[number]
  readonly survivors: (typeof SURVIVORS)[number]
}

export interface Ended {
  /** The archive must have the rows up to this one. */
  readonly dueSeq: number
  /** The proof of completeness that the agents must have left, if any. */
  readonly proof: "close mark" | "final statement" | undefined
  /** Allow the agents to start again. */
  readonly releases: ReadonlyArray<() => void>
}

export interface EndingParts {
  readonly cluster: Cluster
  readonly random: Prng
  /** Returns the session of the log's current sequencer. */
  readonly holder: () => string | undefined
  /** False if a fault or the loss of a region may keep an agent from the database or a bucket. */
  readonly isWell: boolean
}

const UNANSWERED_MS_MAX = 1_500
const TAKEOVER_MS_MAX = 20_000
const OUTLIVE_MS_MAX = 3_000
const STOP_MS_MAX = 60_000

export const drawEnding = (random: Prng): Ending => {
  const prelude = random.pick(["nothing", "nothing", ...PRELUDES] as const)
  const isAimed = prelude === "a takeover" || prelude === "unanswered appends"
  return { prelude, survivors: isAimed && random.chance(0.7) ? "the sequencer" : random.pick(["none", ...SURVIVORS]) }
}

/** No agent runs afterwards. The database responds again, and the caller replaces its contents. */
export const endDatabase = (parts: EndingParts, ending: Ending): Ended => {
  const { cluster, random } = parts
  const { world, database, agents } = cluster
  world.trace.add("database", () => `will be lost: ${JSON.stringify(ending)}`)
  const session = parts.holder()
  const sequencer = agents.find(({ running }) => running?.sequencer.isActing() && sessionOf(running) === session)
  const isWell = parts.isWell && agents.every(({ running }) => running !== undefined)
  const releases = agents.map((agent) => agent.hold())
  const heals = runPrelude(cluster, ending, sequencer)
  world.trace.add("database", () => "is lost")
  database.breakConnections()
  heals.push(database.away(random.pick(["refuse", "hang"])))
  const survivors = agents.filter((agent) => OUTLIVES[ending.survivors](agent === sequencer))
  for (const agent of agents) if (!survivors.includes(agent)) agent.kill("reset")()
  world.runUntil(world.nowMs + random.magnitude(1, OUTLIVE_MS_MAX))
  const appliedSeq = Math.max(0, ...survivors.map(seqOf))
  stopInOrder(cluster, survivors)
  database.breakConnections()
  for (const heal of heals) heal()
  // An agent keeps only this many bytes of the rows that are not archived yet.
  const keepsRows = isWell && archiveLimits.recentRowBytesMax >= MiB
  const isLast = sequencer !== undefined && survivors.includes(sequencer) && parts.holder() === session
  const isClean = isWell && ending.prelude === "a clean stop"
  const proof = isClean ? "close mark" : keepsRows && isLast ? "final statement" : undefined
  return { dueSeq: keepsRows ? appliedSeq : 0, proof, releases }
}

const OUTLIVES: Record<Ending["survivors"], (isSequencer: boolean) => boolean> = {
  none: () => false,
  "the sequencer": (isSequencer) => isSequencer,
  "all but the sequencer": (isSequencer) => !isSequencer,
  all: () => true
}

const sessionOf = ({ log }: NonNullable<AgentHost["running"]>): string | undefined => log.state.holder?.session

const seqOf = ({ running }: AgentHost): number => running?.log.state.seq ?? 0

/** Returns the functions that heal its cuts. */
const runPrelude = (cluster: Cluster, { prelude }: Ending, sequencer: AgentHost | undefined): Array<() => void> => {
  const { world, links, agents, regions } = cluster
  if (prelude === "a clean stop") stopInOrder(cluster, agents)
  if (prelude === "a clean stop" || prelude === "nothing" || sequencer === undefined) return []
  const [self, others] = [{ place: sequencer.name }, agents.filter((agent) => agent !== sequencer)]
  const replicas = regions.map((region) => ({ place: `database@${region}` }))
  if (prelude === "unanswered appends") {
    const heals = replicas.map((from) => links.cut({ from, to: self }))
    world.runUntil(world.nowMs + UNANSWERED_MS_MAX, () => others.some((agent) => seqOf(agent) > seqOf(sequencer)))
    return heals
  }
  const heals = [...replicas, ...others.map(({ name }) => ({ place: name }))].flatMap((other) => [
    links.cut({ from: other, to: self }),
    links.cut({ from: self, to: other })
  ])
  const findSuccessor = (): AgentHost | undefined => others.find(({ running }) => running?.sequencer.isActing())
  world.runUntil(world.nowMs + TAKEOVER_MS_MAX, () => findSuccessor() !== undefined)
  const successor = findSuccessor()
  const seq = successor && seqOf(successor)
  if (successor !== undefined) world.runUntil(world.nowMs + TAKEOVER_MS_MAX, () => seqOf(successor) !== seq)
  return heals
}

/** An agent that has not ended in time is killed, as by its supervisor. */
const stopInOrder = ({ world }: Cluster, agents: ReadonlyArray<AgentHost>): void => {
  for (const agent of agents) agent.stop()()
  world.runUntil(world.nowMs + STOP_MS_MAX, () => agents.every(({ process }) => process === undefined))
  for (const agent of agents) agent.kill("reset")()
}

const STANDBY_MS = 12_000

/**
 * Fails over to a standby that has `seq` rows, while the agents are running. They must notice the loss and exit. The
 * watcher of the database gets no further rows.
 */
export const failOver = (cluster: Cluster, standby: { readonly seq: number; readonly putBack: () => void }): Ended => {
  const { world, database, agents } = cluster
  world.trace.add("database", () => `fails over to a standby with ${standby.seq} rows`)
  database.breakConnections()
  standby.putBack()
  database.watcher = { ...database.watcher, appended: () => {} }
  cluster.hasLostRows = true
  // The loss of a row is undetectable if only its author knew the row and that author dies.
  if (agents.filter((agent) => seqOf(agent) > standby.seq).length > 1) world.runUntil(world.nowMs + STANDBY_MS)
  return { dueSeq: 0, proof: undefined, releases: agents.map((agent) => agent.kill("reset")) }
}

/** Replaces a bucket with an empty one. It has an identity, as if an agent had started before the recovery. */
export const recreateBucket = (cluster: Cluster, name: string, clusterId: Uuid): void => {
  const [{ world }, bucket] = [cluster, cluster.bucketNamed(name)]
  world.trace.add(bucket.name, () => "is recreated empty")
  bucket.exchange("empty")
  const emptySinceMs = Math.floor(EPOCH_MS + world.nowMs)
  bucket.plant(CLUSTER_KEY, encodeIdentity({ clusterId, id: "d".repeat(32), emptySinceMs }))
}
