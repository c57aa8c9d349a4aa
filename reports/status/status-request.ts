/** The cluster command of `meridian status`. */
import { declareCommand, NO_ARGUMENTS, reportWith } from "#core/server/cluster-commands.ts"
import { type ClusterStatus } from "./cluster-status.ts"

export const StatusCommand = declareCommand("status", {
  show: {
    arguments: NO_ARGUMENTS,
    result: reportWith<ClusterStatus>("state", "regions"),
    permission: "Describe",
    releasedAs: "status"
  }
})
