/**
 * Parses an agent's roles and agent group from `--roles`, `--group` and `--read-only`, or else from the environment
 * [pure].
 */
import { didYouMean } from "#core/config/problem.ts"
import { type Role, ROLES } from "#core/model/agent-profile.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { type AgentGroup, agentGroupNameProblem } from "#core/model/agent-group.ts"

export const ROLES_VARIABLE = "MERIDIAN_ROLES"

/** An empty variable is treated as unset, as templates of container definitions often produce one. */
export const parseRoles = (flag: string | undefined, variable = ""): OrProblem<ReadonlyArray<Role>> => {
  const written = (flag ?? variable).trim()
  if (written === "all" || (flag === undefined && written === "")) return ROLES
  const names = written.split(",").map((name) => name.trim())
  const unknown = names.find((name) => !ROLES.some((role) => role === name))
  if (unknown === undefined) return ROLES.filter((role) => names.includes(role))
  return (
    `${flag === undefined ? ROLES_VARIABLE : "--roles"}: ${JSON.stringify(unknown)} is not a role` +
    `${didYouMean(unknown, ROLES)}: write one or more of ${ROLES.join(", ")}, separated by commas`
  )
}

/** The agents of an agent group only serve clients, so any other role is a mistake. */
export const parseAgentGroupRoles = (flag: string | undefined, variable = ""): OrProblem<ReadonlyArray<Role>> =>
  ["", "serve"].includes((flag ?? variable).trim())
    ? ["serve"]
    : `${flag === undefined ? ROLES_VARIABLE : "--roles"}: the agents of an agent group have only the role serve: remove the roles or --group`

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
