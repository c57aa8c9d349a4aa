/** Gives the agents of a simulated cluster random roles [pure]. */
import { type Role, ROLES } from "#core/model/agent-profile.ts"
import { type Prng } from "../engine/prng.ts"

/**
 * Each layout has room for several pools in the home region. It has at most six agents, because every agent costs CPU
 * time.
 */
export const POOL_LAYOUTS = [
  [3, 1, 1],
  [3, 2, 1],
  [2, 2, 1]
]

/** Most agents get one or two roles, so most regions lack some role. Some clusters lack a role entirely. */
export const drawRoles = (random: Prng, hosts: ReadonlyArray<string>): ReadonlyMap<string, ReadonlyArray<Role>> => {
  const absent = random.chance(0.3) ? random.pick(ROLES) : undefined
  const present = ROLES.filter((role) => role !== absent)
  return new Map(hosts.map((host) => [host, random.sample(present, random.pick([1, 1, 2, 2, 3]))]))
}
