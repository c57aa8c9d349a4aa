/**
 * The command line: parses the arguments, runs a command, and converts its outcome into an exit code.
 *
 * Commands import their code only when they run, so that `--version` and `--help` are fast. An error that the caller
 * can fix (flags, files, ports) produces one line on standard error and exit code 2. Any other failure has exit code 1.
 * A command that runs until it is stopped exits with 0 when it receives a signal or its parent process exits.
 * No command exits with 0 after a failed write to standard output or standard error.
 */
import * as NodeServices from "@effect/platform-node/NodeServices"
import { Cause, Effect, Exit, Option } from "effect"
import { CliConfig, CliError, CliOutput, Command, GlobalFlag } from "effect/cli"
import { meridian } from "./commands/root-command.ts"
import { settingsHelp } from "./commands/config/flags.ts"
import { running } from "./commands/shared/command.ts"
import { helpText, helpWidthOf } from "./commands/shared/help.ts"
import { print } from "./commands/shared/output.ts"
import { programLimits } from "./limits.ts"
import { CommandFailed, invalid } from "./process/command-failed.ts"
import { writeErrorLine } from "./process/error-line.ts"
import { endProcess, stopRequest } from "./process/process-end.ts"
import { watchStandardStreams } from "./process/standard-streams.ts"
import { mistakesText, singleDashProblem } from "./process/usage-error.ts"
import { readVersionText, version } from "./version.ts"

/** Reports a usage error in one line, without the command's help, and fits the help to the terminal. */
const presenter: CliOutput.Presenter = {
  present: (event) => {
    if (event._tag === "InvalidInvocation") {
      return Effect.sync(() =>
        writeErrorLine(`${mistakesText(event.errors)} (see: ${event.commandPath.join(" ")} --help)`)
      )
    }
    if (event._tag === "Version") return print(readVersionText())
    if (event._tag !== "Help") return CliOutput.defaultPresenter.present(event)
    const width = helpWidthOf(process.stdout)
    const shown = print(helpText(event.helpDoc, width))
    return event.commandPath.join(" ") === "meridian config" ? Effect.andThen(shown, settingsHelp(width)) : shown
  }
}

const exitCodeOf = (exit: Exit.Exit<void, unknown>): number => {
  if (Exit.isSuccess(exit)) return 0
  if (Cause.hasInterruptsOnly(exit.cause)) return running.isEndless ? 0 : 130
  const error = Option.getOrUndefined(Cause.findErrorOption(exit.cause))
  if (error instanceof CommandFailed) {
    writeErrorLine(error.message)
    return error.exitCode
  }
  if (CliError.isCliError(error)) return error._tag === "ShowHelp" && error.errors.length === 0 ? 0 : 2
  writeErrorLine(defectText(Cause.pretty(exit.cause)))
  return 1
}

const defectText = (details: string): string => `internal error, please report it:\n${details}`

const runCommandLine = Effect.fnUntraced(function* (args: ReadonlyArray<string>) {
  const problem = singleDashProblem(args)
  if (problem !== undefined) return yield* invalid(problem)
  yield* Command.runWith(meridian, { version })(args)
  // The parser prints completions without waiting for a pipe to accept them, and the exit would truncate them.
  yield* print("")
})

const main = (): void => {
  // The process exits at once, because a defect may have left its state inconsistent, and it must not serve requests
  // from that state.
  process.on("uncaughtException", (error: unknown) => {
    writeErrorLine(defectText(error instanceof Error ? (error.stack ?? error.message) : String(error)))
    process.exit(1)
  })
  let hasWriteFailed = false
  // If the reader has left, a finite command still finishes its work, so that its exit code is true.
  watchStandardStreams(({ isStandardOutput, failure }) => {
    if (failure !== undefined) {
      hasWriteFailed = true
      writeErrorLine(running.canChange ? `${failure}. The command may have taken effect` : failure)
    }
    if (stoppedAtMs !== undefined) return
    if (failure === undefined ? running.isEndless : isStandardOutput) stop("the loss of its output")
  })
  let stoppedAtMs: number | undefined
  const fiber = Effect.runFork(
    // The command starts after this function has returned, because its first write may already call `stop`.
    Effect.andThen(Effect.yieldNow, runCommandLine(process.argv.slice(2))).pipe(
      Effect.provide(NodeServices.layer),
      Effect.provideService(CliOutput.Presenter, presenter),
      Effect.provideService(CliConfig.CliConfig, {
        builtIns: [GlobalFlag.Help, GlobalFlag.Version, GlobalFlag.Completions, GlobalFlag.LogLevel]
      })
    )
  )
  const stop = (by: string): void => {
    stopRequest.by ??= by
    const nowMs = performance.now()
    if (stoppedAtMs === undefined) {
      stoppedAtMs = nowMs
      fiber.interruptUnsafe(fiber.id)
    } else if (nowMs - stoppedAtMs > programLimits.signalRepeatMs) endProcess(130)
  }
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.on(signal, () => stop(signal))
  // The IPC channel closes when the parent process exits. A parent opens the channel so that this process exits with
  // it.
  process.on("disconnect", () => stop("the exit of its parent process"))
  process.channel?.unref()
  fiber.addObserver((exit) => {
    const code = exitCodeOf(exit)
    endProcess(hasWriteFailed && code !== 2 ? 1 : code)
  })
}

main()
