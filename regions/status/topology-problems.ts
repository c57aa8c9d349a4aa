/**
 * Finds agents whose topology differs from that of the other agents, and agents that cannot use their changed topology
 * file [pure].
 *
 * The newest topology is the one whose file was written last, by each machine's own clock. An agent that is waiting to
 * restart with a newer file says so in its report. If two files were written at about the same time, they are reported
 * as different, and neither is called older. The same applies to topologies from environment variables, which have no
 * age. Without ages, each agent is compared with the majority.
 */
import { type AgentReport, type Reporter } from "./agent-report.ts"
import { type StatusProblem } from "./overview.ts"
import { statusLimits } from "./limits.ts"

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
    .map((holder) => ({
      kind: "agent",
      name: holder.name,
      text: `${relationOf(holder, newest)}: ${differenceOf(holder.topology, newest.topology)}`,
      why: null,
      since: null
    }))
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
  listed([
    ...other.buckets.filter((name) => !own.buckets.includes(name)).map((name) => `bucket ${name}`),
    ...other.regions.filter((name) => !own.regions.includes(name)).map((name) => `region ${name}`)
  ])

const listed = (things: ReadonlyArray<string>): string =>
  things.length < 2 ? things.join("") : `${things.slice(0, -1).join(", ")} and ${things.at(-1)}`

/** Agents that refuse a file for the same reason are reported as one problem. */
const refusals = (holders: ReadonlyArray<Holder>): ReadonlyArray<StatusProblem> => {
  const byReason = Map.groupBy(
    holders.filter(({ topology }) => topology.refusedWhy !== undefined),
    ({ topology }) => topology.refusedWhy!
  )
  return [...byReason].map(([why, [first, ...others]]) => ({
    kind: "agent",
    name: first!.name,
    text: `${othersText(others.length)}cannot use the changed topology file`,
    why,
    since: null
  }))
}

const othersText = (count: number): string => (count === 0 ? "" : `and ${count} other${count === 1 ? "" : "s"} `)
