/**
 * The steps of the release test and of the scheduled workflow. README.md gives the reason for each step of the release
 * test, and its minutes.
 */
import { createHash } from "node:crypto"
import { MUTATIONS } from "../simulation/mutations/mutations.ts"
import { ALL_TESTS, CI_TESTS } from "../system/catalog.ts"
import { type Options } from "./options.ts"
import { ciStep, mutationsStep, seedsStep, type Step, systemStep } from "./step.ts"

/** The system tests that a release needs in addition to those of CI. */
const RELEASE_TESTS = [
  "outage: every process is killed at random moments",
  "real stores: three S3 servers",
  "outages: kill, cut and freeze, with the common clients",
  "takeover: the sequencer is frozen, and continued",
  "exactly once: Kafka Streams and Kafka Connect survive all faults",
  "outages: share consumers",
  "groups: their coordinator is killed, frozen, cut off",
  "database-reads: consumers read old records while the database is down, also after a restart",
  "database-store: PostgreSQL, failures and operations",
  "rebuild: the database is dropped under load, alone",
  "rebuild: the database is dropped under load, with the sequencer's region",
  "rebuild: the database is dropped under load, with all agents",
  "migration: applications move, return and move again, from three brokers of Kafka 4.3, with faults",
  "tutorial page: its commands mirror a Kafka, promote it, and kill a region under its clients",
  "package: a tarball and a git URL, installed in empty folders, carry records through three regions",
  "terraform apply: from an empty account to records in three regions, and destroy",
  "init: its systemd output starts three machines, which survive the loss of a region"
]
const RELEASE_SWARM_SEEDS = 500
const RELEASE_MINUTES_MAX = 120

/** Fewer seeds can miss a rare pair of features. */
const SCHEDULED_SWARM_SEEDS = 4_000
const SCHEDULED_OTHER_SEEDS = 2_000
/** GitHub stops a hosted job after six hours. The rest of that time is for the installation and the upload of the logs. */
const SHARD_MINUTES_MAX = 320

export interface Plan {
  /** What a pass covers. */
  readonly scope: string
  readonly steps: readonly Step[]
  /** The time for all steps together. */
  readonly minutesMax: number
}

/**
 * The first seed of the release test is a hash of the commit. Every commit therefore gets fresh seeds, and a second run
 * cannot avoid a seed that fails. The scheduled workflow also hashes the day, to get further seeds for the same commit.
 */
export function createPlan({ names, shard }: Options, commit: string, day: string): Plan {
  const all = shard === undefined ? releaseSteps(seedOf(commit)) : scheduledSteps(seedOf(`${commit} ${day}`))
  const unknown = names.find((prefix) => !all.some(({ name }) => name.startsWith(prefix)))
  if (unknown !== undefined) throw new Error(`no step's name starts with "${unknown}": --list shows the names`)
  const named = all.filter(({ name }) => names.length === 0 || names.some((prefix) => name.startsWith(prefix)))
  const part = names.length === 0 ? "" : "the selected steps of "
  if (shard === undefined) return { scope: `${part}the release test`, steps: named, minutesMax: RELEASE_MINUTES_MAX }

  const steps = named.filter((_, index) => index % shard.count === shard.index - 1)
  if (steps.length === 0) throw new Error("this part has no steps: use fewer parts")
  const scope = `${part}part ${shard.index} of ${shard.count} of the scheduled workflow`
  return { scope, steps, minutesMax: SHARD_MINUTES_MAX }
}

const seedOf = (text: string): number => createHash("sha256").update(text).digest().readUInt32BE() >>> 2

const MUTATIONS_BY_SCENARIO = Map.groupBy(MUTATIONS, ({ scenario }) => scenario)

const releaseSteps = (from: number): Step[] => [
  ciStep,
  ...RELEASE_TESTS.map(systemStep),
  seedsStep("swarm", from, RELEASE_SWARM_SEEDS),
  mutationsStep("swarm", from, MUTATIONS_BY_SCENARIO.get("swarm")!)
]

/** Everything that CI omits. */
const scheduledSteps = (from: number): Step[] => [
  { ...seedsStep("swarm", from, SCHEDULED_SWARM_SEEDS), requiresCoverage: true },
  seedsStep("all", from, SCHEDULED_OTHER_SEEDS),
  ...ALL_TESTS.filter((test) => !CI_TESTS.includes(test)).map(({ name }) => systemStep(name)),
  ...Array.from(MUTATIONS_BY_SCENARIO, ([scenario, mutations]) => mutationsStep(scenario, from, mutations))
]
