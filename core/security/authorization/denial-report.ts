/**
 * Builds the report for `meridian acls denials` [pure]. The report lists the recorded denials that would still occur
 * under the current ACLs, so it gets shorter as the operator adds the missing ACLs.
 */
import { type Settings } from "#core/config/settings.ts"
import { clientOf } from "#core/security/rules/acl-index.ts"
import { obstacles, permits } from "#core/security/rules/acl-policy.ts"
import { type Authorizer } from "./authorizer.ts"
import { type CountedDenial } from "./denial-audit.ts"
import { authorizationLimits } from "./limits.ts"

export type ReportedDenial = CountedDenial & ReturnType<typeof obstacles>

/** Agents exchange this as JSON. Fields may be added, but existing ones must not change. */
export interface DenialReport {
  readonly mode: Settings["aclMode"]
  /** When the agent started auditing, or null if it does not audit. */
  readonly sinceMs: number | null
  readonly denials: ReadonlyArray<ReportedDenial>
  /** The number of distinct denials that did not fit into the agent's memory or this report. */
  readonly omittedCount: number
}

/** One agent's report. If the agent sent no report, `why` gives the reason. */
export type AgentDenials = { readonly agent: string } & (DenialReport | { readonly why: string })

export const buildDenialReport = (authorizer: Authorizer | undefined): DenialReport => {
  if (authorizer === undefined) return { mode: "off", sinceMs: null, denials: [], omittedCount: 0 }
  const { mode, policy, audit } = authorizer
  const standing = audit
    .denials()
    .filter((denial) => !permits(policy, clientOf(denial.principal, denial.host), denial.operation, denial))
  const denials: Array<ReportedDenial> = []
  let bytes = 0
  for (const denial of standing) {
    const reported = {
      ...denial,
      ...obstacles(policy, clientOf(denial.principal, denial.host), denial.operation, denial)
    }
    bytes += Buffer.byteLength(JSON.stringify(reported))
    if (bytes > authorizationLimits.reportBytesMax) break
    denials.push(reported)
  }
  return { mode, sinceMs: audit.sinceMs, denials, omittedCount: audit.evictedCount + standing.length - denials.length }
}
