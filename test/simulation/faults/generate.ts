/**
 * Generates random faults [pure]. Each kind of fault has a generator, and a mix gives the kinds their weights in a
 * schedule.
 *
 * Durations are log-uniform, so most faults are shorter than every timeout, and some outlast timeouts and leases. At
 * most one region is down or isolated at a time, because the product does not promise to survive more.
 */
import { type Prng } from "../engine/prng.ts"
import { type Group } from "../network/links.ts"
import { BUCKET_FAULTS } from "../outside/bucket.ts"
import { DATABASE_FAULTS } from "../outside/database.ts"
import { SOURCE_REGION } from "../outside/source/source-place.ts"
import { SOURCE_FAULTS } from "../outside/source/source-faults.ts"
import { type Fault, type Schedule, type ScheduledFault, SEQUENCER } from "./fault.ts"

export interface FaultGround {
  readonly agents: ReadonlyArray<{ readonly name: string; readonly region: string }>
  readonly regions: ReadonlyArray<string>
  /** The names of the buckets. */
  readonly buckets: ReadonlyArray<string>
  /** The brokers of a mirror's source. */
  readonly brokers: ReadonlyArray<string>
  /** The share of the agent faults that target the sequencer. */
  readonly sequencerShare: number
}

interface Drawn {
  readonly fault: Fault
  readonly durationMs: number
}

type Draw = (random: Prng, ground: FaultGround) => Drawn

const agentOf = (random: Prng, { agents, sequencerShare }: FaultGround): string =>
  random.chance(sequencerShare) ? SEQUENCER : random.pick(agents).name

/** Picks the two ends of a link from different regions. Each end is an agent, a region or the sequencer. */
const groupsOf = (random: Prng, ground: FaultGround): readonly [Group, Group] => {
  const [fromRegion, toRegion] = random.sample(ground.regions, 2) as [string, string]
  const groupOf = (region: string): Group => {
    const within = ground.agents.filter((agent) => agent.region === region)
    if (random.chance(ground.sequencerShare)) return { place: SEQUENCER }
    return within.length > 0 && random.chance(0.6) ? { place: random.pick(within).name } : { region }
  }
  return [groupOf(fromRegion), groupOf(toRegion)]
}

/** Picks an agent and the rest of its region: its clients, its bucket and possibly the database. */
const ownClientsOf = (random: Prng, { agents }: FaultGround): readonly [Group, Group] => {
  const { name, region } = random.pick(agents)
  return [{ place: name }, { region }]
}

const databaseFault: Draw = (random, ground) => ({
  fault: {
    kind: "database-fault",
    fault: random.pick(DATABASE_FAULTS),
    chance: random.magnitude(0.02, 0.6),
    ...(random.chance(0.4) ? { caller: agentOf(random, ground) } : {}),
    ...(random.chance(0.6) ? { operations: ["append"] } : {})
  },
  durationMs: random.magnitude(100, 6_000)
})

/** Appends succeed, but index pages and checkpoints cannot be written, so runs accumulate in memory. */
const withoutRoom = (random: Prng): Drawn => ({
  fault: {
    kind: "database-fault",
    fault: "refused",
    chance: 1,
    operations: ["writeIndexPages", "writeCheckpointChunk"]
  },
  durationMs: random.magnitude(2_000, 25_000)
})

export const DRAWS = {
  kill: (random, ground) => ({
    fault: { kind: "kill", agent: agentOf(random, ground), manner: random.chance(0.7) ? "reset" : "vanish" },
    durationMs: random.magnitude(10, 8_000)
  }),
  stop: (random, ground) => ({
    fault: { kind: "stop", agent: agentOf(random, ground) },
    durationMs: random.magnitude(10, 4_000)
  }),
  freeze: (random, ground) => ({
    fault: { kind: "freeze", agent: agentOf(random, ground) },
    durationMs: random.magnitude(50, 25_000)
  }),
  "worker-fault": (random) => ({
    fault: {
      kind: "worker-fault",
      fault: random.pick(["crash", "hang"] as const),
      chance: random.magnitude(0.02, 0.5)
    },
    durationMs: random.magnitude(500, 15_000)
  }),
  cut: (random, ground) => {
    const [from, to] = random.chance(0.8) ? groupsOf(random, ground) : ownClientsOf(random, ground)
    const ways = random.chance(0.6) ? "both" : "one"
    const resetShare = random.pick([0, 0, 0.5, 1])
    return { fault: { kind: "cut", from, to, ways, resetShare }, durationMs: random.magnitude(50, 15_000) }
  },
  /** An agent cannot reach the database or a bucket. */
  "cut-outside": (random, ground) => {
    const from: Group = { place: agentOf(random, ground) }
    const bucket = random.pick(ground.buckets)
    const to: Group = { place: random.chance(0.6) ? `database@${ground.regions[0]}` : `bucket@${bucket}` }
    const [a, b] = random.chance(0.5) ? [from, to] : [to, from]
    const ways = random.chance(0.5) ? "both" : "one"
    return { fault: { kind: "cut", from: a, to: b, ways, resetShare: 0 }, durationMs: random.magnitude(50, 15_000) }
  },
  // The other regions have time to remove the region's members from their groups.
  "long-isolation": (random, { regions }) => ({
    fault: { kind: "isolate", region: random.pick(regions) },
    durationMs: random.between(20_000, 35_000)
  }),
  isolate: (random, { regions }) => ({
    fault: { kind: "isolate", region: random.pick(regions) },
    durationMs: random.magnitude(200, 20_000)
  }),
  slow: (random, ground) => {
    const [from, to] = groupsOf(random, ground)
    return {
      fault: { kind: "slow", from, to, factor: random.magnitude(2, 50) },
      durationMs: random.magnitude(200, 8_000)
    }
  },
  "source-kill": (random, { brokers }) => ({
    fault: {
      kind: "source-kill",
      broker: random.pick(brokers),
      manner: random.chance(0.7) ? "reset" : "vanish"
    },
    durationMs: random.magnitude(100, 15_000)
  }),
  "source-freeze": (random, { brokers }) => ({
    fault: { kind: "source-freeze", broker: random.pick(brokers) },
    durationMs: random.magnitude(100, 15_000)
  }),
  "source-fault": (random) => ({
    fault: { kind: "source-fault", fault: random.pick(SOURCE_FAULTS), chance: random.magnitude(0.05, 0.7) },
    durationMs: random.magnitude(500, 8_000)
  }),
  /** An agent or a region is cut off from one broker of the source, or from all of them. */
  "source-cut": (random, ground) => {
    const from: Group = random.chance(0.6)
      ? { place: agentOf(random, ground) }
      : { region: random.pick(ground.regions) }
    const to: Group = random.chance(0.5) ? { place: random.pick(ground.brokers) } : { region: SOURCE_REGION }
    const ways = random.chance(0.6) ? "both" : "one"
    return {
      fault: { kind: "cut", from, to, ways, resetShare: random.pick([0, 1]) },
      durationMs: random.magnitude(100, 15_000)
    }
  },
  "reset-connections": (random, ground) => ({
    fault: { kind: "reset-connections", agent: agentOf(random, ground), share: random.pick([0.3, 1]) },
    durationMs: 0
  }),
  "clock-jump": (random, ground) => ({
    fault: {
      kind: "clock-jump",
      agent: agentOf(random, ground),
      byMs: Math.round(random.magnitude(20, 10_000_000)) * (random.chance(0.5) ? 1 : -1)
    },
    durationMs: 0
  }),
  // A forward jump stays below the deadline for committing a segment. Otherwise, the segments in flight would correctly
  // be refused as too late.
  "database-clock-jump": (random) => ({
    fault: {
      kind: "database-clock-jump",
      byMs: Math.round(random.chance(0.5) ? random.magnitude(20, 100_000) : -random.magnitude(20, 10_000_000))
    },
    durationMs: 0
  }),
  // Agents adopt an error that outlasts the scenario's `clockSteadyMs`, so a long error is as small as a forward jump.
  "database-clock-wrong": (random) => {
    const isLong = random.chance(0.25)
    const byMs = Math.round(random.magnitude(20_000, isLong ? 50_000 : 8_000_000)) * (random.chance(0.6) ? 1 : -1)
    const durationMs = isLong ? random.between(8_000, 16_000) : random.magnitude(300, 4_000)
    return { fault: { kind: "database-clock-wrong", byMs }, durationMs }
  },
  "database-fault": (random, ground) => (random.chance(0.15) ? withoutRoom(random) : databaseFault(random, ground)),
  "database-fails-agent": (random, ground) => ({
    fault: {
      kind: "database-fails-agent",
      agent: agentOf(random, ground),
      manner: random.pick(["denied", "appends-denied", "large-hang"] as const)
    },
    durationMs: random.between(500, 45_000)
  }),
  "database-away": (random) => ({
    fault: { kind: "database-away", manner: random.pick(["refuse", "hang"] as const) },
    durationMs: random.magnitude(50, 15_000)
  }),
  "bucket-fault": (random, ground) => ({
    fault: {
      kind: "bucket-fault",
      bucket: random.pick(ground.buckets),
      fault: random.pick(BUCKET_FAULTS),
      chance: random.magnitude(0.05, 0.9),
      ...(random.chance(0.3) ? { caller: agentOf(random, ground) } : {})
    },
    durationMs: random.magnitude(100, 8_000)
  }),
  "bucket-away": (random, { buckets }) => ({
    fault: { kind: "bucket-away", bucket: random.pick(buckets), manner: random.pick(["refuse", "hang"] as const) },
    durationMs: random.magnitude(100, 15_000)
  }),
  "region-dark": (random, { regions }) => ({
    fault: { kind: "region-dark", region: random.pick(regions) },
    durationMs: random.magnitude(500, 20_000)
  })
} as const satisfies Record<string, Draw>

export type DrawName = keyof typeof DRAWS

export type Mix = Partial<Readonly<Record<DrawName, number>>>

export interface ScheduleOptions {
  readonly mix: Mix
  readonly count: number
  readonly activeMs: number
}

export const drawSchedule = (
  random: Prng,
  ground: FaultGround,
  { mix, count, activeMs }: ScheduleOptions
): Schedule => {
  const names = Object.entries(mix) as ReadonlyArray<readonly [DrawName, number]>
  const total = names.reduce((sum, [, weight]) => sum + weight, 0)
  const schedule: Array<ScheduledFault> = []
  for (let index = 0; index < count; index++) {
    let at = random.between(0, total)
    const [name] = names.find(([, weight]) => (at -= weight) < 0) ?? names[0]!
    schedule.push({ atMs: random.between(0, activeMs), ...DRAWS[name](random, ground) })
  }
  return schedule.sort((left, right) => left.atMs - right.atMs).filter(isNotTooMuch)
}

const isRegionLost = ({ fault }: ScheduledFault): boolean => fault.kind === "region-dark" || fault.kind === "isolate"

/** Drops a region failure that overlaps with an earlier one. */
const isNotTooMuch = (each: ScheduledFault, index: number, all: Schedule): boolean =>
  !isRegionLost(each) ||
  !all.slice(0, index).some((other) => isRegionLost(other) && other.atMs + other.durationMs >= each.atMs)
