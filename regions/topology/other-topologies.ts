/** Finds out which topology the other agents have, by its digest (regions/topology/digest.ts). */
import { Effect } from "effect"
import { requestReport } from "#core/peer/peer-report.ts"
import { type PeerLinks } from "#core/peer/peer-links.ts"
import { type PeerDirectory } from "#core/ports/peer-directory.ts"
import { decodeReport } from "../agent-report.ts"
import { regionLimits } from "../limits.ts"

export interface OtherTopology {
  readonly agent: string
  /** Undefined if the agent did not respond, or is starting. */
  readonly digest: string | undefined
}

export const fetchOtherTopologies = (
  directory: PeerDirectory["Service"],
  links: PeerLinks["Service"]
): Effect.Effect<ReadonlyArray<OtherTopology>> =>
  Effect.forEach(
    directory.allAgents().filter(({ session }) => session !== directory.self.session),
    (agent) =>
      Effect.map(requestReport(links, agent, regionLimits.reportWaitMs), (response): OtherTopology => {
        const report = response.kind === "report" ? decodeReport(response.report) : undefined
        return { agent: agent.name, digest: report?.topology?.digest }
      }),
    { concurrency: regionLimits.reportingAgentsMax }
  )

/**
 * Returns a check of whether all live agents report this topology digest. Once the check has returned true, it always
 * returns true, so that an agent that later stops responding does not delay the caller.
 */
export const topologyAgreement = (
  directory: PeerDirectory["Service"],
  links: PeerLinks["Service"],
  digest: string | undefined
): Effect.Effect<boolean> => {
  let isAgreed = false
  return Effect.gen(function* () {
    isAgreed ||= (yield* fetchOtherTopologies(directory, links)).every((other) => other.digest === digest)
    return isAgreed
  })
}
