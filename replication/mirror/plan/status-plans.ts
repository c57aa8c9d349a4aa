/** Provides the plans of all mirrors for the cluster status. */
import { type CommitLog } from "#core/log/commit-log.ts"
import { type MirrorPlan } from "#regions/status/mirror-plan.ts"
import { type NamedReport, reportsByMirror } from "../collected-reports.ts"
import { mirrorLimits } from "../limits.ts"
import { mirrorsOf } from "../mirrors-in-log.ts"
import { buildPlan, type PlanOptions } from "./mirror-plan.ts"

const OPTIONS: PlanOptions = {
  patterns: [],
  topicsMax: mirrorLimits.mirrorPageTopicsMax,
  clientsMax: mirrorLimits.mirrorPageClientsMax,
  showsPrincipals: false
}

/** Returns a function that builds the plans. It keeps them for a few seconds, because an open page polls every second. */
export const makeStatusPlans = (log: CommitLog["Service"]) => {
  let latest: { readonly atMs: number; readonly plans: ReadonlyArray<MirrorPlan> } | undefined
  return (reports: ReadonlyArray<NamedReport>): ReadonlyArray<MirrorPlan> => {
    const atMs = log.databaseMs()
    if (latest === undefined || Math.abs(atMs - latest.atMs) >= mirrorLimits.mirrorPageCacheMs) {
      const reportsOn = reportsByMirror(log, reports)
      const plans = mirrorsOf(log.state).map((mirror) => buildPlan(mirror, reportsOn(mirror.document.name), OPTIONS))
      latest = { atMs, plans }
    }
    return latest.plans
  }
}
