/**
 * `meridian status`: requests the status of the whole cluster from any agent.
 *
 * The exit code is 0 if the cluster is healthy, and 1 if it has a problem or no agent responds. With --watch the
 * command runs until it is stopped, even while no agent responds.
 */
import { Effect } from "effect"
import { type ClusterStatus } from "#reports/status/cluster-status.ts"
import { StatusCommand } from "#reports/status/status-request.ts"
import { programLimits } from "../../limits.ts"
import { type CommandFailed } from "../../process/command-failed.ts"
import { type ClusterFlags, connectCommand } from "../shared/cluster-client.ts"
import { quietly, report, reportOnOneLine } from "../shared/output.ts"
import { inColour, statusText } from "./text.ts"

export const run = Effect.fnUntraced(function* (flags: ClusterFlags & { readonly watch: boolean }) {
  const send = yield* connectCommand(flags, StatusCommand, programLimits.statusRequestMs)
  if (flags.watch) return yield* watch(send("show", {}))
  const status = yield* send("show", {})
  return yield* report(status, shown, status.state === "healthy" ? undefined : `the cluster is ${status.state}`)
}, quietly)

const shown = (status: ClusterStatus): string => {
  const isColoured = process.stdout.isTTY && process.env["NO_COLOR"] === undefined
  return statusText(status, isColoured ? inColour : undefined)
}

/** The terminal sequence that moves the cursor to the top left corner and clears the screen. */
const CLEAR = "\u001b[H\u001b[J"

const watch = Effect.fnUntraced(function* (fetchStatus: Effect.Effect<ClusterStatus, CommandFailed>) {
  const clear = process.stdout.isTTY ? CLEAR : ""
  while (true) {
    const response = yield* Effect.result(fetchStatus)
    if (response._tag === "Success") yield* reportOnOneLine(response.success, (status) => `${clear}${shown(status)}`)
    else if (response.failure.exitCode === 2) return yield* response.failure
    else
      yield* reportOnOneLine({ state: "unreachable", why: response.failure.message }, ({ why }) => `${clear}${why}\n`)
    yield* Effect.sleep(programLimits.statusWatchMs)
  }
})
