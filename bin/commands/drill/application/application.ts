/**
 * `meridian drill --client-id` and `--principal` make a region unreachable for one application, and report whether it moved.
 *
 * The agents run the drill (core/agent/drill). This command renews their lease, and ends the drill early if one of them
 * stops responding, because a real failure may have begun.
 */
import { randomUUID } from "node:crypto"
import { Effect } from "effect"
import { type DrillOrder, type DrillPart } from "#core/agent/drill/application-drill.ts"
import { applicationDrillLimits } from "#core/agent/drill/limits.ts"
import { durationText } from "#core/model/text/formatting.ts"
import { type Survey } from "#core/peer/peer-commands.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { type Send } from "#core/server/cluster-commands.ts"
import { libraryText } from "#reports/clients/client-list.ts"
import { ClientsCommand } from "#reports/clients/client-requests.ts"
import { type CommandFailed, failed, invalid } from "../../../process/command-failed.ts"
import { clientsText } from "../../clients/clients.ts"
import { connectCommand } from "../../shared/cluster-client.ts"
import { durationFlagText } from "../../shared/common-flags.ts"
import {
  dryRunNote,
  linesText,
  listed,
  print,
  printable,
  progressPrinter,
  quietly,
  report,
  textTable
} from "../../shared/output.ts"
import type { DrillFlags } from "../flags.ts"
import { drillLimits, REPORTS } from "../limits.ts"
import { withoutRegions } from "../plan.ts"
import { DrillCommand } from "./requests.ts"
import { judge, obstaclesOf, type Verdict } from "./verdict.ts"

const AGENTS_NEEDED = "Every agent must respond, and run version 0.5.0 or later"

export const findFlagProblem = (flags: DrillFlags): string | undefined => {
  const { clientId, principal, forMs } = flags
  if (clientId === undefined && principal === undefined) return "--dry-run needs --client-id or --principal"
  const [foreign] =
    Object.entries({
      how: flags.how,
      dir: flags.dir,
      "port-base": flags.portBase,
      "http-port-base": flags.httpPortBase,
      config: flags.config,
      "cut-command": flags.cutCommand,
      "restore-command": flags.restoreCommand,
      rate: flags.rate !== drillLimits.drillRate,
      reports: flags.reports !== REPORTS
    }).find(([, value]) => Boolean(value)) ?? []
  if (foreign !== undefined)
    return `--${foreign} does not apply to a drill for one application, which needs only --bootstrap-server`
  if (clientId !== undefined && !/[^*?]/.test(clientId)) return "--client-id: the pattern must not match every client"
  if (principal?.includes(":") === false) return `--principal: write User:${principal}`
  if (forMs > applicationDrillLimits.forMsMax)
    return `--for: a drill for one application lasts at most ${durationFlagText(applicationDrillLimits.forMsMax)}`
  if (flags.allow || flags.dryRun) return undefined
  return "--allow is missing: the drill interrupts the application. List its clients with --dry-run, and add --allow to confirm"
}

export const run = Effect.fnUntraced(function* (flags: DrillFlags) {
  const problem = findFlagProblem(flags)
  if (problem !== undefined) return yield* invalid(problem)
  const { killRegion: region, clientId, principal, forMs } = flags
  const send = yield* connectCommand(withoutRegions(flags), DrillCommand)
  const plan = { id: randomUUID(), region, clientId, principal, forMs }
  const order = { ...plan, elapsedMs: 0 }
  const checked = yield* Effect.mapError(send("check", order), (error) =>
    error.message.startsWith("this agent has no command") ? failed(`the agent is too old. ${AGENTS_NEEDED}`) : error
  )
  const obstacles = obstaclesOf(checked, missingNames(checked))
  const fix = checked.missing.length === 0 ? "" : `. ${AGENTS_NEEDED}`
  if (obstacles.length > 0) return yield* failed(printable(`the drill cannot start: ${obstacles.join("; ")}${fix}`))

  const sendClients = yield* connectCommand(withoutRegions(flags), ClientsCommand)
  const selected = yield* sendClients("list", {
    clientIds: clientId ? [clientId] : [],
    principals: principal ? [principal] : []
  })
  const table = clientsText(selected, { verbose: false })
  if (!selected.applications.shown.some((each) => each.region === region && each.connections > 0)) {
    yield* print(table)
    return yield* failed(
      `no connected client of ${region} is selected, so nothing was tested: meridian clients lists all clients`
    )
  }
  if (flags.dryRun) return yield* report({ ...plan, isDryRun: true, ...selected }, () => table + dryRunNote(true))

  yield* print(`${table}\n`)
  const stop = Effect.matchEffect(Effect.timeout(send("stop", order), drillLimits.drillStopMs), {
    onSuccess: () => progressPrinter()("the drill has ended early, without a verdict"),
    onFailure: () =>
      progressPrinter()(`the drill ends by itself within ${durationText(applicationDrillLimits.leaseMs)}`)
  })
  const verdict = yield* Effect.onError(conduct(send, order), () => stop)
  const failure =
    verdict.verdict === "passed" ? undefined : printable(`${verdict.verdict}: ${verdict.problems.join("; ")}`)
  return yield* report({ ...plan, ...verdict }, verdictText, failure)
}, quietly)

const conduct = Effect.fnUntraced(function* (send: Send<typeof DrillCommand, CommandFailed>, order: DrillOrder) {
  const progress = progressPrinter()
  let survey: Survey<DrillPart> = yield* send("run", order)
  // The agents have started by now, so their clocks are ahead of this one, and they end the drill on time by themselves.
  const startedAtMs = yield* monotonicMs
  const elapsed = Effect.map(monotonicMs, (nowMs) => Math.min(order.forMs, Math.round(nowMs - startedAtMs)))
  yield* progress(
    `${order.region} is unreachable for these clients for ${durationFlagText(order.forMs)}; Ctrl-C ends the drill`
  )
  // An agent that starts later may need some renewals to join, but all must take part at the start and at the end.
  const agents = missingNames(survey)
  while (obstaclesOf(survey, agents).length === 0 && (yield* elapsed) < order.forMs) {
    for (const { agent } of survey.responses) agents.add(agent.name)
    const { clients } = judge(survey, yield* elapsed, [])
    const moved = clients.filter(({ result }) => result === "moved")
    const leftMs = Math.ceil((order.forMs - (yield* elapsed)) / drillLimits.drillLineMs) * drillLimits.drillLineMs
    const left = durationText(Math.min(leftMs, order.forMs))
    yield* progress(`${moved.length} of ${clients.length} activities have moved; at most ${left} left`)
    yield* Effect.sleep(Math.min(drillLimits.drillRenewMs, order.forMs - (yield* elapsed)))
    survey = yield* send("run", { ...order, elapsedMs: yield* elapsed })
  }
  yield* send("stop", order)
  return judge(survey, yield* elapsed, obstaclesOf(survey, agents.union(missingNames(survey))))
})

const missingNames = ({ missing }: Survey<DrillPart>): Set<string> => new Set(missing.map(({ agent }) => agent))

const secondsText = (ms: number | null): string => (ms === null ? "-" : `${(ms / 1_000).toFixed(1)} s`)

export const verdictText = ({ verdict, pauseMs, advice, clients }: Verdict): string => {
  const rows = clients.slice(0, drillLimits.drillRowsShown).map((each) => {
    const { clientId, host, activity, result, movedTo } = each
    const outcome = result === "moved" ? `moved to ${movedTo}` : result
    const times = [each.pauseMs, each.waitedMs].map(secondsText)
    return [clientId || "(no client id)", host, libraryText(each), activity, outcome, ...times].map(printable)
  })
  const table = textTable(["client id", "host", "library", "activity", "result", "pause", "timeout"], rows)
  const omitted = clients.length > rows.length ? [`and ${clients.length - rows.length} more (--json shows them)`] : []
  return `\n${linesText(
    rows.length === 0 ? [] : [...table, ...omitted],
    listed("to shorten the pause", advice),
    verdict === "passed" ? [`PASSED: the application moved, and paused for at most ${secondsText(pauseMs)}`] : []
  )}`
}
