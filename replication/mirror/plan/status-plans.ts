/** Provides the plans and the blocked topics of all mirrors for the cluster status. */
import { type CommitLog } from "#core/log/commit-log.ts"
import { type BlockedForwarding, findBlockedTopics } from "../forward/reports.ts"
import { type NamedReport, reportsByMirror } from "../status/collected-reports.ts"
import { mirrorLimits } from "../limits.ts"
import { mirrorsOf } from "../mirrors-in-log.ts"
import { buildPlan, type PlanOptions } from "./mirror-plan.ts"
import { type MirrorPlan } from "./plan-document.ts"

interface MirrorFacts {
  readonly plans: ReadonlyArray<MirrorPlan>
  readonly blocked: ReadonlyArray<BlockedForwarding>
}

const OPTIONS: PlanOptions = {
  patterns: [],
  topicsMax: mirrorLimits.mirrorPageTopicsMax,
  clientsMax: mirrorLimits.mirrorPageClientsMax,
  showsPrincipals: false
}

/** Returns a function that builds the facts. It keeps them for a few seconds, because an open page polls every second. */
export const makeMirrorFacts = (log: CommitLog["Service"]) => {
  let latest: (MirrorFacts & { readonly atMs: number }) | undefined
  return (reports: ReadonlyArray<NamedReport>): MirrorFacts => {
    const atMs = log.databaseMs()
    if (latest === undefined || Math.abs(atMs - latest.atMs) >= mirrorLimits.mirrorPageCacheMs) {
      const reportsOn = reportsByMirror(log, reports)
      const mirrors = mirrorsOf(log.state)
      const plans = mirrors.map((mirror) => buildPlan(mirror, reportsOn(mirror.document.name), OPTIONS))
      const blocked = mirrors.flatMap((mirror) => findBlockedTopics(mirror, reportsOn(mirror.document.name)))
      latest = { atMs, plans, blocked }
    }
    return latest
  }
}
