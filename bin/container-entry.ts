/**
 * The `meridian` command of the container image (terraform/image), which has no shell.
 *
 * This script replaces itself with the real program, and passes the flags and variables that Node needs at start-up.
 * The agent is therefore the container's first process and receives the container's signals. The script runs health
 * checks itself, because loading the whole program would cost several times as much as the check.
 */
import { ENVIRONMENT, NODE_FLAGS } from "./launcher/process-settings.mjs"
import { queryHealth, plainHealthFlags } from "./commands/health/probe.ts"
import { watchStandardStreams } from "./process/standard-streams.ts"

/** The image build substitutes this value. */
declare const PROGRAM_FILE: string

const args = process.argv.slice(2)
const health = args[0] === "health" ? plainHealthFlags(args.slice(1)) : undefined

if (health === undefined) {
  const { execPath } = process
  process.execve!(execPath, [execPath, ...NODE_FLAGS, PROGRAM_FILE, ...args], { ...ENVIRONMENT, ...process.env })
} else {
  const fail = (text: string): void => {
    process.stderr.write(`meridian: ${text}\n`)
    process.exitCode = 1
  }
  watchStandardStreams(({ failure }) => failure === undefined || fail(failure))
  void queryHealth(health).then(({ isHealthy, text }) => (isHealthy ? process.stdout.write(`${text}\n`) : fail(text)))
}
