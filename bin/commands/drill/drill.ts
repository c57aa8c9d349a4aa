/**
 * `meridian drill` takes a region down while producers and consumers run in every region, and then restores it. It
 * verifies from the records that none was lost, duplicated or reordered.
 *
 * However the drill ends, it restores the region and deletes its topics and its share group. The exit code is 0 only if
 * the verification passed.
 */
import { join, resolve } from "node:path"
import { Cause, Effect, Option } from "effect"
import * as TcpConnector from "#backends/network/tcp-connector.ts"
import { type ClientSecurity } from "#core/client/security.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { isBucketsOnly } from "#regions/topology/agent-regions.ts"
import { readClusterTarget } from "../shared/cluster-target.ts"
import { jsonText, quietly, report as printReport, WantsJson } from "../shared/output.ts"
import { type CommandFailed, failed, invalid } from "../../process/command-failed.ts"
import { failureText } from "../shared/failure-text.ts"
import { explainFileError, makeDirectories, replaceFile, shownPath } from "../../process/files.ts"
import { openDeployment } from "./deployment.ts"
import type { DrillFlags } from "./flags.ts"
import { drillLimits } from "./limits.ts"
import { connectCluster, type Load, startLoad, createQuorumTopic, topicCreator, type Starting } from "./load.ts"
import { type Target, type DrillPlan, planDrill, withoutRegions } from "./plan.ts"
import { startPlacements } from "./placements.ts"
import { openPlayground, startPlayground } from "./playground.ts"
import { findObstacle, type ProcessorOptions, startProcessors } from "./processors.ts"
import {
  type AbortedReport,
  countText,
  type DrillReport,
  placementProblemsOf,
  problemsOf,
  recordsText,
  secondsText,
  shareGroupProblemsOf,
  transactionProblemsOf,
  type TransactionsReport,
  verdictText,
  type DrillRecord
} from "./report.ts"
import { abortedPage, reportPage } from "./report-page.ts"
import { Screen } from "./screen.ts"
import { startShareGroup } from "./share-group.ts"
import { copiesText, startWatch, type Watch } from "./watch.ts"

export const run = Effect.fnUntraced(
  function* (flags: DrillFlags & { readonly version: string }) {
    const plan = planDrill(flags, { canPrompt: process.stdin.isTTY })
    if (typeof plan === "string") return yield* invalid(plan)
    // The environment describes another cluster than a playground.
    const environment = plan.target.kind === "deployment" ? process.env : {}
    const { security } = yield* readClusterTarget(withoutRegions(flags), environment)
    const reports = resolve(plan.reports)
    // The directory is created before the drill, so that a wrong path cannot lose the result.
    yield* Effect.try({
      try: () => makeDirectories(reports),
      catch: (error) => invalid(`--reports ${reports}: ${explainFileError(error)}; choose another directory`)
    })
    const screen = new Screen((yield* WantsJson) ? process.stderr : process.stdout)
    const startedAt = new Date()
    const { target, keep } = yield* openTarget(plan, screen, security)
    const drill = { plan, target, screen, security, reports, startedAt, version: flags.version }
    const report = yield* Effect.onError(runPhases(drill), (cause) => reportAbort(drill, cause))
    const files = yield* writeReports(reports, report)
    screen.end(`${verdictText(report)}\n${files}`)
    if (report.verdict === "passed") return yield* printReport(report, () => "")
    const kept = keep?.()
    const location = kept === undefined ? "" : `; the playground's data was kept in ${kept}`
    return yield* printReport(report, () => "", `the drill failed: ${report.problems.join("; ")}${location}`)
  },
  Effect.provide(TcpConnector.layer),
  quietly
)

/**
 * Writes a report that explains why the drill was aborted. An invalid flag needs no report, because nothing has
 * started.
 */
const reportAbort = Effect.fnUntraced(function* (drill: Drill, cause: Cause.Cause<CommandFailed>) {
  // Each client fails once more when it is stopped. Closing the screen hides those errors.
  const end = (text: string) => Effect.sync(() => drill.screen.end(text))
  const error = Option.getOrUndefined(Cause.findErrorOption(cause))
  if (error?.exitCode === 2) return yield* end("")
  const why = Cause.hasInterruptsOnly(cause)
    ? "the drill was interrupted"
    : (error?.message ?? String(Cause.squash(cause)))
  const report: AbortedReport = { ...recordOf(drill), verdict: "broken off", problems: [why] }
  yield* end(yield* Effect.catch(writeReports(drill.reports, report), ({ message }) => Effect.succeed(`${message}\n`)))
})

/**
 * Opens the cluster under test. `keep` preserves a temporary playground's data for debugging, and returns its
 * directory.
 */
const openTarget = Effect.fnUntraced(function* (plan: DrillPlan, screen: Screen, security: ClientSecurity | undefined) {
  const { target } = plan
  if (target.kind === "deployment") return { target: yield* openDeployment(target, plan, screen) }
  if (target.kind === "playground") {
    screen.report("drill", `uses the playground in ${target.dir}`)
    return { target: yield* openPlayground(resolve(target.dir), plan, target.how, security?.protocol) }
  }
  screen.report("drill", "starts a temporary playground")
  const { dir, keep } = yield* startPlayground(target.ports, (agent, what) => screen.reportDuringOutage(agent, what))
  return { target: yield* openPlayground(dir, plan, target.how), keep }
})

const runPhases = Effect.fnUntraced(function* (drill: Drill): Starting<DrillReport> {
  const { plan, target, screen, security } = drill
  const { region, rate: recordsPerSecond } = plan
  const names = target.regions.map(({ name }) => name)
  const staying = target.regions.filter(({ name }) => name !== region)
  const isKnown = names.includes(region) || isBucketsOnly(target.watched?.topology.regions ?? [], region)
  if (staying.length === 0 || !isKnown) {
    return yield* invalid(
      `--kill-region ${region}: choose a region with live agents (${names.join(", ")}) or a region with \`agents: false\` in the topology. At least one other region must have live agents`
    )
  }
  const addresses = { name: "steady", bootstrap: staying.flatMap(({ bootstrap }) => bootstrap), security }
  const connect = connectCluster(addresses, { kind: "consumer" })
  const steady = yield* connect
  const topicName = `meridian-drill-${new Date().toISOString().replace(/\D/g, "").slice(0, 14)}-${process.pid}`
  const createTopic = topicCreator(connect)
  const topic = yield* createQuorumTopic(createTopic, topicName)
  const output = yield* createQuorumTopic(createTopic, `${topicName}-output`)
  const regions = target.regions.map((each) => ({ ...each, security }))
  const loadOptions = { regions, topic, recordsPerSecond, steady, screen }
  const load = yield* startLoad(loadOptions)
  const rateText = `${recordsText(recordsPerSecond)} per second`
  screen.report("drill", `runs a producer (${rateText}) and a consumer in each of ${names.join(", ")}`)
  const watch =
    target.watched &&
    (yield* Effect.mapError(startWatch({ ...target.watched, region, screen }), ({ message }) => failed(message)))
  const stage = { text: "before the outage" }
  const showProgress = Effect.sync(() => screen.progress(progressText(screen, stage.text, load, watch)))
  yield* startBackgroundTask({ work: showProgress, pauseMs: drillLimits.drillProgressMs })
  const startOthers = Effect.all([
    startTransactions({ regions, input: topic, output, steady, screen }),
    startShareGroup({ ...loadOptions, connect }),
    startPlacements({ ...loadOptions, createTopic, region })
  ])
  const steadyPhase = Effect.all([startOthers, Effect.sleep(drillLimits.drillSteadyMs)], { concurrency: "unbounded" })
  const [[finishTransactions, finishShareGroup, placed]] = yield* steadyPhase
  const { awayMs, cut } = yield* runOutage(plan, target, screen, stage)
  const backMs = screen.now()
  screen.report("drill", `region ${region} is back after ${secondsText(backMs - awayMs)}`, backMs)
  stage.text = "recovering"
  const healedMs = yield* awaitRecovery([...load.clients, ...placed.clients], watch, screen)
  if (healedMs !== undefined)
    screen.report("drill", `the cluster recovered ${secondsText(healedMs - backMs)} after the region was back`)
  stage.text = "after the outage"
  yield* Effect.sleep(drillLimits.drillSteadyMs)
  stage.text = "reading to the end"
  const [result, placements] = yield* Effect.all([load.finish, placed.finish], { concurrency: "unbounded" })
  const [transactions, shareGroup] = yield* Effect.all([finishTransactions, finishShareGroup], { concurrency: 2 })
  const phases = { beginMs: load.beginMs, awayMs, backMs, healedMs: healedMs ?? null, endMs: screen.now() }
  const isRepairWatched = watch !== undefined
  const problems = [
    ...problemsOf(result.delivery, result.clients, { isWatched: isRepairWatched, hasHealed: healedMs !== undefined }),
    ...transactionProblemsOf(transactions),
    ...shareGroupProblemsOf(shareGroup),
    ...placementProblemsOf(placements)
  ]
  const facts = { isRepairWatched, topic, phases, ...result, placements, transactions, shareGroup, cut }
  return { ...recordOf(drill), verdict: problems.length === 0 ? "passed" : "failed", problems, ...facts }
})

/** Starts the processors if the cluster allows it. Returns the effect that finishes them. */
const startTransactions = Effect.fnUntraced(function* (
  options: ProcessorOptions
): Starting<Effect.Effect<TransactionsReport>> {
  const why = yield* Effect.mapError(findObstacle(options), (error) =>
    failed(`the drill could not start: its first transaction failed: ${failureText(error)}`)
  )
  if (why !== undefined) {
    options.screen.report("drill", `does not test transactions, because ${why}`)
    return Effect.succeed({ wasRun: false, why })
  }
  options.screen.report("drill", "runs a transactional read-process-write loop (a processor) in each region")
  return yield* startProcessors(options)
})

/**
 * Takes the region down and restores it. The region is restored even if the drill is interrupted, or if taking it down
 * only partly succeeded.
 */
const runOutage = ({ region, forMs }: DrillPlan, target: Target, screen: Screen, stage: { text: string }) =>
  Effect.onError(
    Effect.gen(function* () {
      stage.text = `taking ${region} down`
      screen.beginOutage()
      screen.report("drill", `takes region ${region} down`)
      const awayMs = screen.now()
      const cut = yield* target.cut
      screen.report("drill", `region ${region} is down: ${cut.join(", ")}`)
      stage.text = `${region} is down`
      yield* Effect.sleep(Math.max(0, awayMs + forMs - screen.now()))
      stage.text = `restoring ${region}`
      yield* target.restore
      return { awayMs, cut }
    }),
    () =>
      Effect.match(target.restoreAfterAbort, {
        onSuccess: () => screen.report("drill", `restores region ${region}`),
        onFailure: ({ message }) => {
          const warning = `region ${region} may still be down: ${message}`
          screen.report("drill", warning)
          process.stderr.write(`${warning}\n`)
        }
      })
  )

/**
 * Waits for the cluster to recover, and returns the time of recovery in milliseconds since the drill started, or
 * undefined on a timeout. Without access to the database, only the clients' recovery can be observed.
 */
const awaitRecovery = Effect.fnUntraced(function* (clients: Load["clients"], watch: Watch | undefined, screen: Screen) {
  let healedMs = watch === undefined ? screen.now() : yield* watch.healed
  const deadlineMs = screen.now() + drillLimits.drillHealMs
  const isWorking = (): boolean =>
    clients.every(
      ({ pauses, problem }) => problem !== undefined || pauses.since(screen.now()) < drillLimits.drillPauseReportedMs
    )
  while (!isWorking()) {
    if (screen.now() > deadlineMs) return undefined
    yield* Effect.sleep(drillLimits.drillWatchMs)
    if (healedMs !== undefined) healedMs = screen.now()
  }
  return healedMs
})

const progressText = (screen: Screen, stage: string, load: Load, watch: Watch | undefined): string => {
  const waiting = load.clients.flatMap(({ kind, region, pauses }) => {
    const ms = pauses.since(screen.now())
    return ms < drillLimits.drillPauseReportedMs ? [] : [`${kind} ${region} paused for ${secondsText(ms)}`]
  })
  const parts = [stage, `${countText(load.acknowledged())} written`, copiesText(watch?.missingCopies())]
  return [...parts, ...waiting].filter((part) => part !== "").join(" · ")
}

interface Drill {
  readonly plan: DrillPlan
  readonly target: Target
  readonly screen: Screen
  readonly security: ClientSecurity | undefined
  readonly reports: string
  readonly startedAt: Date
  readonly version: string
}

const recordOf = ({ plan, target, screen, startedAt, version }: Drill): Omit<DrillRecord, "problems"> => ({
  format: 1,
  startedAt: startedAt.toISOString(),
  endedAt: new Date().toISOString(),
  region: plan.region,
  place: target.description,
  notCut: target.notCut,
  versions: { Meridian: version, Node: process.version, system: `${process.platform} ${process.arch}` },
  settings: {
    "time without the region": secondsText(plan.forMs),
    "records a second, each producer": countText(plan.rate),
    partitions: countText(drillLimits.drillPartitions),
    ...("how" in plan.target ? { how: plan.target.how } : {})
  },
  timeline: screen.timeline
})

/** Writes the report as JSON and as an HTML page, and returns the lines that name both files. */
const writeReports = (directory: string, report: DrillReport | AbortedReport): Effect.Effect<string, CommandFailed> =>
  Effect.try({
    try: () => {
      // A name looks like `2026-12-23T04-05-06-us-east-1`.
      const time = report.startedAt.slice(0, 19).replaceAll(":", "-")
      const name = join(directory, `${time}-${report.region.replace(/[^\w.-]/g, "_")}`)
      replaceFile(`${name}.json`, jsonText(report))
      replaceFile(`${name}.html`, report.verdict === "broken off" ? abortedPage(report) : reportPage(report))
      return [`${name}.html`, `${name}.json`].map((file) => `  report  ${shownPath(file)}\n`).join("")
    },
    catch: (error) => failed(`could not write the report to ${directory}: ${explainFileError(error)}`)
  })
