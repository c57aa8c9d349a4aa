/**
 * Finds agents whose topology or shared settings differ from those of the other agents, and agents that cannot use
 * their changed topology file [pure].
 *
 * The newest topology is the one whose file was written last, by each machine's own clock. An agent that is waiting to
 * restart with a newer file says so in its report. If two files were written at about the same time, they are reported
 * as different, and neither is called older. The same applies to topologies from environment variables, which have no
 * age. Without ages, each agent is compared with the majority.
 */
import { hash } from "node:crypto"
import { type Settings, settingsTable } from "#core/config/settings.ts"
import { type AgentReport, type Reporter } from "#regions/agent-report.ts"
import { type StatusProblem } from "./overview.ts"
import { statusLimits } from "../limits.ts"
import { remedy } from "./remedies.ts"
import { allOf, problem } from "./words.ts"

type Known = NonNullable<AgentReport["topology"]>

interface Holder {
  readonly name: string
  readonly topology: Known
}

export const topologyProblems = (reports: ReadonlyArray<Reporter>): ReadonlyArray<StatusProblem> => {
  const holders = reports.flatMap(({ name, report: { topology } }) =>
    topology === undefined ? [] : [{ name, topology }]
  )
  return [...differences(holders), ...refusals(holders)]
}

const differences = (holders: ReadonlyArray<Holder>): ReadonlyArray<StatusProblem> => {
  const byDigest = Map.groupBy(holders, ({ topology }) => topology.digest)
  const countOf = ({ topology }: Holder): number => byDigest.get(topology.digest)!.length
  const [newest] = holders.toSorted((left, right) => ageOf(left) - ageOf(right) || countOf(right) - countOf(left))
  if (newest === undefined) return []
  return holders
    .filter(({ topology }) => topology.digest !== newest.topology.digest)
    .map((holder) => {
      const text = `${relationOf(holder, newest)}: ${differenceOf(holder.topology, newest.topology)}`
      const advice = holder.topology.waiting
        ? "Wait. Agents restart by themselves, one at a time."
        : "Give all agents the same topology. They load a changed file by themselves."
      return problem("agent", holder.name, text, remedy("topology", advice))
    })
}

/**
 * Returns the age of an agent's topology. An agent that is waiting to restart with a newer topology cannot be using the
 * newest one, so its topology is treated as very old.
 */
const ageOf = ({ topology: { waiting, writtenForMs } }: Holder): number =>
  (waiting === true ? WAITING_MS : 0) + (writtenForMs ?? 0)

/** A duration longer than the age of any file. */
const WAITING_MS = Number.MAX_SAFE_INTEGER / 2

const relationOf = (holder: Holder, newest: Holder): string => {
  if (holder.topology.waiting === true) return "is waiting for its turn to restart with the changed topology file"
  const [age, least] = [holder.topology.writtenForMs, newest.topology.writtenForMs]
  if (age === undefined || least === undefined) return `has a different topology from agent ${newest.name}`
  const isOlder = age - least >= statusLimits.topologyAgeMs
  return isOlder ? "has an older topology file" : `has a different topology file from agent ${newest.name}`
}

const differenceOf = (own: Known, newest: Known): string => {
  const lacked = missingIn(own, newest)
  const added = missingIn(newest, own)
  const texts = [lacked === "" ? "" : `it lacks ${lacked}`, added === "" ? "" : `it also has ${added}`]
  return texts.filter((text) => text !== "").join("; ") || "its zones, bucket placement or bucket sets differ"
}

const missingIn = (own: Known, other: Known): string =>
  allOf([
    ...other.buckets.filter((name) => !own.buckets.includes(name)).map((name) => `bucket ${name}`),
    ...other.regions.filter((name) => !own.regions.includes(name)).map((name) => `region ${name}`)
  ])

/** Agents that refuse a file for the same reason are reported as one problem. */
const refusals = (holders: ReadonlyArray<Holder>): ReadonlyArray<StatusProblem> => {
  const byReason = Map.groupBy(
    holders.filter(({ topology }) => topology.refusedWhy !== undefined),
    ({ topology }) => topology.refusedWhy!
  )
  const fix = remedy("topology", "Correct the file, and test it with `meridian topology check --config topology.yaml`.")
  return [...byReason].map(([why, [first, ...others]]) =>
    problem("agent", first!.name, `${othersText(others.length)}cannot use the changed topology file`, fix, { why })
  )
}

const othersText = (count: number): string => (count === 0 ? "" : `and ${count} other${count === 1 ? "" : "s"} `)

const SHARED = settingsTable.filter(({ isShared }) => isShared)
const DIGEST_CHARACTERS = 8

/**
 * Returns the digests for an agent's report. Agents compare digests instead of values, because values may be long, and
 * the status is visible to users who may not describe configs.
 */
export const sharedSettings = (settings: Settings): Readonly<Record<string, string>> =>
  Object.fromEntries(
    SHARED.map(({ name, field }) => [name, hash("sha256", String(settings[field])).slice(0, DIGEST_CHARACTERS)])
  )

/**
 * Compares each agent's settings with those of the majority. For an agent of another version, only the settings that it
 * reports are compared. Agents that are waiting to restart are skipped, because their settings are about to change.
 */
export const settingProblems = (reports: ReadonlyArray<Reporter>): ReadonlyArray<StatusProblem> => {
  const holders = reports.flatMap(({ name, report: { topology } }) =>
    topology?.settings === undefined || topology.waiting === true ? [] : [{ agent: name, digests: topology.settings }]
  )
  const differences = SHARED.flatMap(({ name }) => {
    const told = holders.filter(({ digests }) => name in digests)
    const byValue = [...Map.groupBy(told, ({ digests }) => digests[name]).values()]
    const [most, ...others] = byValue.toSorted((left, right) => right.length - left.length)
    return others.flat().map(({ agent }) => ({ agent, name, other: most![0]!.agent }))
  })
  const advice =
    "Give all agents the same value. `meridian config --config topology.yaml` on an agent's machine shows where it is set."
  return [...Map.groupBy(differences, ({ agent }) => agent)].map(([agent, own]) => {
    const text = `differs from agent ${own[0]!.other} in ${own.map(({ name }) => name).join(", ")}`
    return problem("agent", agent, text, remedy("settings", advice))
  })
}
