/**
 * Finds the roles that no agent has where they are needed, so that other agents perform them [pure].
 *
 * | role       | needed                                                     |
 * |------------|------------------------------------------------------------|
 * | serve      | in every region that has clients                           |
 * | sequence   | in the sequencer's region                                  |
 * | background | in every region, because a region maintains its own bucket |
 * | mirror     | in any one region, if the cluster has mirrors              |
 *
 * A region without members is down or drained, which is reported separately.
 */
import { type Role, ROLES } from "#core/model/agent-profile.ts"
import { isBucketsOnly, type NamedRegion } from "#regions/topology/agent-regions.ts"
import { type MissingRole, type RolesStatus } from "./overview.ts"

export interface RoleFacts {
  readonly members: ReadonlyArray<{ readonly region: string; readonly roles: ReadonlyArray<Role> }>
  readonly regions: ReadonlyArray<NamedRegion>
  readonly sequencerRegion: string | undefined
  readonly hasMirrors: boolean
}

export const rolesStatusOf = (facts: RoleFacts): RolesStatus => {
  const { members } = facts
  if (members.every(({ roles }) => roles.length === ROLES.length)) return { state: "unused", missing: [] }
  const isMissing = ({ role, region }: MissingRole): boolean => {
    const candidates = members.filter((member) => region === null || member.region === region)
    return candidates.length > 0 && !candidates.some(({ roles }) => roles.includes(role))
  }
  return { state: "active", missing: neededRolesOf(facts).filter(isMissing) }
}

const neededRolesOf = ({ regions, sequencerRegion, hasMirrors }: RoleFacts): ReadonlyArray<MissingRole> => {
  const names = regions.map(({ name }) => name)
  const places: Readonly<Record<Role, ReadonlyArray<string | null>>> = {
    serve: names.filter((name) => !isBucketsOnly(regions, name)),
    sequence: names.filter((name) => name === sequencerRegion),
    background: names,
    mirror: hasMirrors ? [null] : []
  }
  return ROLES.flatMap((role) => places[role].map((region) => ({ role, region })))
}
