/**
 * Finds the problems of agent groups as a whole [pure]. An agent group that has no agents left is not one of them,
 * because that is how an agent group is removed.
 */
import {
  type AgentGroupStatus,
  isLive,
  type RegionStatus,
  type StatusProblem
} from "#replication/status/cluster-status.ts"

export const agentGroupProblems = (
  agentGroups: ReadonlyArray<AgentGroupStatus>,
  regions: ReadonlyArray<RegionStatus>
): ReadonlyArray<StatusProblem> => {
  const isAlone = agentGroups.length > 0 && !regions.some(({ agents }) => agents.some(isLive))
  const mixed = agentGroups.filter(
    ({ isReadOnly, agents }) => !isReadOnly && agents.some((agent) => agent.isReadOnly && agent.state !== "gone")
  )
  return [
    ...(isAlone ? [note("only agent groups are running", "writes and consumer groups need a production agent")] : []),
    ...mixed.map(({ name }) =>
      note(`only some agents of agent group ${name} are read-only`, "start all of them with --read-only, or none")
    )
  ]
}

const note = (text: string, why: string): StatusProblem => ({ kind: "note", name: "", text, why, since: null })
