/** Parses an agent's agent group from `--group` and `--read-only`, or else from the environment [pure]. */
import { type AgentGroup, agentGroupNameProblem } from "#core/model/agent-group.ts"
import { type OrProblem } from "#core/model/problem.ts"

const GROUP_VARIABLE = "MERIDIAN_GROUP"
const READ_ONLY_VARIABLE = "MERIDIAN_READ_ONLY"

export interface GroupFlags {
  readonly group: string | undefined
  readonly readOnly: boolean
}

/** Returns undefined for a production agent. An empty variable is treated as unset. */
export const parseAgentGroup = (
  flags: GroupFlags,
  environment: Readonly<Record<string, string | undefined>>
): OrProblem<AgentGroup | undefined> => {
  const readOnly = environment[READ_ONLY_VARIABLE]?.trim() ?? ""
  if (!["", "true", "false"].includes(readOnly)) {
    return `${READ_ONLY_VARIABLE}: write true or false, not ${JSON.stringify(readOnly)}`
  }
  const isReadOnly = flags.readOnly || readOnly === "true"
  const name = flags.group ?? (environment[GROUP_VARIABLE]?.trim() || undefined)
  if (name === undefined) {
    const source = flags.readOnly ? "--read-only" : READ_ONLY_VARIABLE
    return isReadOnly ? `${source}: only an agent group can be read-only: add --group NAME` : undefined
  }
  const problem = agentGroupNameProblem(name)
  if (problem !== undefined) return `${flags.group === undefined ? GROUP_VARIABLE : "--group"}: ${problem}`
  return { name, isReadOnly }
}
