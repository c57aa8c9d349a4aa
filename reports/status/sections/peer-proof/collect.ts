/**
 * Determines from the agents' reports whether they authenticate to each other, and whether authentication can safely be
 * required.
 */
import { type AgentReport } from "#regions/agent-report.ts"
import { defineSection } from "../../collector.ts"
import { type PeerProofStatus, section as view } from "./view.ts"

export const section = defineSection(view, {
  collect: ({ members, reports, topology }) => {
    const byName = new Map(reports.map(({ name, report }) => [name, report]))
    const all = members.map((name) => ({ name, report: byName.get(name) }))
    return { peerProof: peerProofOf(all, topology.security.clientsLogIn) }
  }
})

interface Member {
  readonly name: string
  /** Undefined if the agent does not respond. */
  readonly report: Pick<AgentReport, "peers"> | undefined
}

const OBSTACLES_MAX = 10

export const peerProofOf = (members: ReadonlyArray<Member>, clientsLogIn: boolean): PeerProofStatus => {
  const modes = members.flatMap(({ report }) => (report === undefined ? [] : [report.peers?.mode]))
  if (modes.every((mode) => mode === undefined)) return { state: "automatic", clientsLogIn, obstacles: [] }
  if (modes.every((mode) => mode === "require")) return { state: "required", clientsLogIn, obstacles: [] }
  const obstacles = [...new Set(members.flatMap((member) => obstaclesOf(member, members)))].slice(0, OBSTACLES_MAX)
  return { state: obstacles.length === 0 ? "proven" : "offered", clientsLogIn, obstacles }
}

const obstaclesOf = ({ name, report }: Member, members: ReadonlyArray<Member>): ReadonlyArray<string> => {
  if (report === undefined) return [`${name} does not respond`]
  const { peers } = report
  if (peers === undefined) return [`${name} has no security.peers`]
  if (peers.mode === "require" || peers.lacks.length > 0) return peers.lacks
  const open = members.find((other) => other.name !== name && !peers.proven.includes(other.name))
  return open === undefined ? [] : [`${name} has not reached ${open.name} yet`]
}
