/**
 * Runs a child in the foreground as if it were this process. It shares the terminal, receives the signals, and
 * determines the exit code.
 *
 * The child has an IPC channel that closes when this process exits for any reason, including kill -9. The meridian
 * program watches the channel itself and stops cleanly (`leash: "own"`). Other programs get a small preloaded module
 * that makes them exit (`leash: "preload"`).
 */
import { spawn } from "node:child_process"
import { once } from "node:events"
import { constants } from "node:os"
import { delimiter, dirname } from "node:path"
import { SetupFailed } from "./setup-failed.mjs"
import { onStopRequest } from "./stop-request.mjs"

const LEASH = `data:text/javascript,${encodeURIComponent(
  "if (process.channel) { process.on('disconnect', () => process.exit(1)); process.channel.unref() }"
)}`

/** Resolves to the child's exit code, or to 128 plus the signal number if a signal killed the child. */
export const runChild = async ({ node, args, cwd, env, leash }) => {
  const child = spawn(
    node,
    ["--disable-warning=ExperimentalWarning", ...(leash === "preload" ? ["--import", LEASH] : []), ...args],
    { cwd, env: withRuntimeFirst(env, node), stdio: ["inherit", "inherit", "inherit", "ipc"] }
  )
  const [code, signal] = await once(child, "exit")
    .catch((error) => Promise.reject(new SetupFailed(`cannot start ${node}: ${error.message}`)))
    .finally(onStopRequest((name) => child.kill(name)))
  return code ?? 128 + (constants.signals[signal] ?? 0)
}

/** Programs that the child starts through `#!/usr/bin/env node` must find the same Node. */
const withRuntimeFirst = (env, node) => ({ ...env, PATH: `${dirname(node)}${delimiter}${env.PATH ?? ""}` })
