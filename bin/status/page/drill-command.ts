/** The command that the page suggests on a playground to take a region down [pure]. */
import { type ClusterStatus } from "#replication/status/cluster-status.ts"

/** The cluster name in the topology that `meridian playground` generates. */
const PLAYGROUND = "playground"

/**
 * Returns the command, or undefined if the cluster is not a playground. The command never takes down the region that
 * serves the page, so that the user can watch the drill.
 */
export const drillCommandOf = ({ cluster, regions, answeredBy }: ClusterStatus): string | undefined => {
  if (cluster !== PLAYGROUND) return undefined
  const other = regions.find(({ agents }) => agents.every(({ name }) => name !== answeredBy))
  return other === undefined ? undefined : `npx meridian drill --dir .meridian/playground --kill-region ${other.name}`
}
