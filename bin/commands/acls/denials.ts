/**
 * `meridian acls denials`: lists the requests that any agent has denied, or would have denied in shadow mode.
 *
 * Exit code 0 means that the ACLs can be enforced as they are: there are no denials, and every agent's list is
 * complete.
 */
import { Effect } from "effect"
import { AclsCommand } from "#core/agent/security/denials-request.ts"
import { invalid } from "../../process/command-failed.ts"
import { type ClusterFlags, connectCommand } from "../shared/cluster-client.ts"
import { quietly, report } from "../shared/output.ts"
import { denialsText, verdictOf } from "./denials-text.ts"

export const run = Effect.fnUntraced(function* (flags: ClusterFlags & { readonly principal: string | undefined }) {
  const { principal } = flags
  if (principal?.startsWith("User:") === false) return yield* invalid(`--principal: write User:${principal}`)
  const send = yield* connectCommand(flags, AclsCommand)
  const agents = (yield* send("denials", {})).map((agent) =>
    "why" in agent || principal === undefined
      ? agent
      : { ...agent, denials: agent.denials.filter((denial) => denial.principal === principal) }
  )
  return yield* report(agents, () => denialsText(agents, flags), verdictOf(agents))
}, quietly)
