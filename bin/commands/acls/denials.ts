/**
 * `meridian acls denials`: lists the requests that any agent has denied, or would have denied in shadow mode.
 *
 * Exit code 0 means that the ACLs can be enforced as they are: there are no denials, and every agent's list is
 * complete.
 */
import { Effect, type Scope } from "effect"
import { agentLimits } from "#core/agent/limits.ts"
import { type AgentDenials } from "#core/authorization/denial-report.ts"
import { type CommandFailed, failed, invalid } from "../../process/command-failed.ts"
import { type ClusterFlags, readClusterTarget, sendClusterCommand } from "../shared/cluster-client.ts"
import { jsonText, print, quietly } from "../shared/output.ts"
import { denialsText, verdictOf } from "./denials-text.ts"

interface DenialsFlags extends ClusterFlags {
  readonly principal?: string | undefined
  readonly json: boolean
}

export const run = Effect.fnUntraced(function* (
  flags: DenialsFlags
): Effect.fn.Return<void, CommandFailed, Scope.Scope> {
  const { principal } = flags
  if (principal?.startsWith("User:") === false) return yield* invalid(`--principal: write User:${principal}`)
  const target = yield* readClusterTarget(flags)
  const response = yield* sendClusterCommand({
    ...target,
    command: "denials",
    timeoutMs: agentLimits.clusterCommandMs
  })
  const reports = (response as ReadonlyArray<AgentDenials>).map((report) =>
    "why" in report || principal === undefined
      ? report
      : { ...report, denials: report.denials.filter((denial) => denial.principal === principal) }
  )
  yield* print(flags.json ? jsonText(reports) : denialsText(reports, flags))
  const verdict = verdictOf(reports)
  if (verdict !== undefined) return yield* failed(verdict)
}, quietly)
