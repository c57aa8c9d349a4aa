/**
 * `meridian status`: requests the status of the whole cluster from any agent.
 *
 * The exit code is 0 if the cluster is healthy, and 1 if it has a problem or no agent responds. With --watch the
 * command runs until it is stopped, even while no agent responds.
 */
import { Effect, type Scope } from "effect"
import { type ClusterStatus } from "#replication/status/cluster-status.ts"
import { programLimits } from "../../limits.ts"
import { type CommandFailed, failed } from "../../process/command-failed.ts"
import {
  type ClusterFlags,
  type ClusterTarget,
  readClusterTarget,
  sendClusterCommand
} from "../shared/cluster-client.ts"
import { print, quietly } from "../shared/output.ts"
import { inColour, statusText } from "./text.ts"

export interface StatusFlags extends ClusterFlags {
  readonly watch: boolean
  readonly json: boolean
}

export const run = Effect.fnUntraced(function* (
  flags: StatusFlags
): Effect.fn.Return<void, CommandFailed, Scope.Scope> {
  const target = yield* readClusterTarget(flags)
  if (flags.watch) return yield* watch(target, flags)
  const status = yield* fetchStatus(target)
  yield* print(shown(status, flags))
  if (status.state !== "healthy") return yield* failed(`the cluster is ${status.state}`)
}, quietly)

const fetchStatus = (target: ClusterTarget): Effect.Effect<ClusterStatus, CommandFailed> =>
  Effect.map(
    sendClusterCommand({ ...target, command: "status", timeoutMs: programLimits.statusRequestMs }),
    (response) => response as ClusterStatus
  )

const shown = (status: ClusterStatus, { json, watch: isWatching }: StatusFlags): string => {
  // With --watch, each document is printed on one line.
  if (json) return `${JSON.stringify(status, undefined, isWatching ? undefined : 2)}\n`
  const isColoured = process.stdout.isTTY && process.env["NO_COLOR"] === undefined
  return statusText(status, isColoured ? inColour : undefined)
}

/** The terminal sequence that moves the cursor to the top left corner and clears the screen. */
const CLEAR = "\u001b[H\u001b[J"

const watch = Effect.fnUntraced(function* (target: ClusterTarget, flags: StatusFlags) {
  const clear = process.stdout.isTTY && !flags.json ? CLEAR : ""
  while (true) {
    const response = yield* Effect.result(fetchStatus(target))
    if (response._tag === "Success") yield* print(`${clear}${shown(response.success, flags)}`)
    else if (response.failure.exitCode === 2) return yield* response.failure
    else if (flags.json) yield* print(`${JSON.stringify({ state: "unreachable", why: response.failure.message })}\n`)
    else yield* print(`${clear}${response.failure.message}\n`)
    yield* Effect.sleep(programLimits.statusWatchMs)
  }
})
