/** Parses an agent's roles from `--roles`, or else from the environment [pure]. */
import { didYouMean } from "#core/config/problem.ts"
import { type Role, ROLES } from "#core/model/agent-profile.ts"
import { type OrProblem } from "#core/model/problem.ts"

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
