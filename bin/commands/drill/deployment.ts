/**
 * Runs a drill against a real deployment. The drill itself stops nothing in the deployment. It either runs the
 * operator's commands to take the region down and restore it, or prompts the operator to do so by hand.
 *
 * A command may contain secrets, so its text never appears in a message or report.
 */
import { spawn } from "node:child_process"
import { createInterface } from "node:readline"
import { Deferred, Effect, type Scope } from "effect"
import { openToRead } from "../metadata/metadata.ts"
import { type CommandFailed, failed } from "../../process/command-failed.ts"
import { readTopology } from "../../process/topology-file.ts"
import { hasTopology } from "../../process/topology-source.ts"
import { WantsJson } from "../shared/output.ts"
import { drillLimits } from "./limits.ts"
import { type DrillPlan, type Target, type TargetPlan } from "./plan.ts"
import { type Screen } from "./screen.ts"

export const openDeployment = Effect.fnUntraced(function* (
  target: Extract<TargetPlan, { readonly kind: "deployment" }>,
  { region }: DrillPlan,
  screen: Screen
): Effect.fn.Return<Target, CommandFailed, Scope.Scope> {
  const { commands, config, regions } = target
  const topology = hasTopology(config) ? yield* readTopology(config) : undefined
  const watched = topology === undefined ? undefined : { topology, store: yield* openToRead(topology, "report") }
  const control = commands === undefined ? controlByHand(region, screen) : controlByCommands(region, commands)
  const description = topology === undefined ? "deployment" : `deployment, cluster ${topology.cluster}`
  return { description, regions, watched, ...control, notCut: ["everything that the operator left running"] }
})

const controlByHand = (region: string, screen: Screen) => ({
  cut: Effect.as(promptOperator(screen, `Take region ${region} down now`), ["whatever the operator took down by hand"]),
  restore: promptOperator(screen, `Restore region ${region} now`),
  restoreAfterAbort: Effect.sync(() => screen.write(`\n>>> The drill was stopped. Restore region ${region} now.\n\n`))
})

const controlByCommands = (region: string, commands: Readonly<Record<"cut" | "restore", string>>) => ({
  cut: Effect.as(runCommand("--cut-command", commands.cut, region), ["whatever --cut-command takes down"]),
  restore: runCommand("--restore-command", commands.restore, region),
  restoreAfterAbort: runCommand("--restore-command", commands.restore, region)
})

/**
 * Runs one of the operator's commands, with the region's name in MERIDIAN_DRILL_REGION, and shows its output.
 *
 * The command cannot be interrupted. If the cut command were still running while the restore command ran, the region
 * could stay down.
 */
const runCommand = Effect.fnUntraced(function* (flag: string, command: string, region: string) {
  const output = (yield* WantsJson) ? process.stderr.fd : "inherit"
  yield* Effect.callback<void, CommandFailed>((resume) => {
    const child = spawn("/bin/sh", ["-c", command], {
      stdio: ["ignore", output, "inherit"],
      env: { ...process.env, MERIDIAN_DRILL_REGION: region },
      timeout: drillLimits.drillCommandMs,
      killSignal: "SIGKILL"
    })
    child.once("error", (error) => resume(failed(`${flag} could not be started: ${error.message}`)))
    child.once("close", (code, signal) => {
      const why = child.killed
        ? `did not finish within ${drillLimits.drillCommandMs / 60_000} minutes`
        : `failed with ${signal ?? `exit code ${code}`}`
      resume(code === 0 ? Effect.void : failed(`${flag} ${why}`))
    })
  })
}, Effect.uninterruptible)

/** Asks the operator to do something, and waits for Enter. Exported for tests. */
export const promptOperator = (
  screen: Pick<Screen, "write">,
  what: string,
  from: NodeJS.ReadableStream = process.stdin
): Effect.Effect<void, CommandFailed> =>
  Effect.gen(function* () {
    const confirmation = Deferred.makeUnsafe<void, CommandFailed>()
    const input = yield* Effect.acquireRelease(
      Effect.sync(() => createInterface(from)),
      (opened) => Effect.sync(() => opened.close())
    )
    input.once("close", () => {
      Deferred.doneUnsafe(confirmation, failed("standard input was closed, so the prompt cannot be confirmed"))
    })
    // Discard earlier input, so that an extra Enter at the previous prompt does not confirm this one.
    yield* Effect.sleep(drillLimits.drillTypedMs)
    input.once("line", () => Deferred.doneUnsafe(confirmation, Effect.void))
    screen.write(`\n>>> ${what}, and press Enter when it is done.\n\n`)
    yield* Deferred.await(confirmation)
  }).pipe(
    Effect.scoped,
    Effect.timeoutOrElse({
      duration: drillLimits.drillOperatorMs,
      orElse: () => failed(`the prompt was not confirmed within ${drillLimits.drillOperatorMs / 60_000} minutes`)
    })
  )
