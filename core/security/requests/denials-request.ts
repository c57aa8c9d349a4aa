/** The cluster command of `meridian acls denials`. Its result has one report for each agent. */
import { Schema } from "effect"
import { type AgentDenials } from "#core/security/authorization/denial-report.ts"
import { declareCommand, NO_ARGUMENTS, reportWith } from "#core/server/cluster-commands.ts"

export const AclsCommand = declareCommand("acls", {
  denials: {
    arguments: NO_ARGUMENTS,
    result: Schema.Array(reportWith<AgentDenials>("agent")),
    permission: "Describe",
    releasedAs: "denials"
  }
})
