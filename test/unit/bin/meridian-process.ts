/** Runs `meridian …` for tests. `startMeridian` goes through bin/run.mjs, as users do. */
import { type ChildProcess, spawn } from "node:child_process"
import { join } from "node:path"
import { repository } from "../../support/repository.ts"
import { ENVIRONMENT, NODE_FLAGS } from "../../../bin/launcher/process-settings.mjs"

/** The test commands build this file before they start any test. */
export const bundle = join(repository, "dist", "meridian.mjs")

export interface Ended {
  /** Null if a signal terminated the process. */
  readonly exitCode: number | null
  readonly stdout: string
  readonly stderr: string
}

export interface MeridianProcess {
  readonly child: ChildProcess
  readonly output: () => { readonly stdout: string; readonly stderr: string }
  readonly ended: Promise<Ended>
}

/** A run that takes longer is killed, and its exit code is null. */
const RUN_TIMEOUT_MS = 240_000

export const startMeridian = (...args: ReadonlyArray<string>): MeridianProcess => startMeridianWith({}, ...args)

export const startMeridianWith = (
  env: Readonly<Record<string, string>>,
  ...args: ReadonlyArray<string>
): MeridianProcess => startProgram(process.execPath, ["bin/run.mjs", "meridian", ...args], env)

/** `npm start` runs the playground. */
export const startByNpm = (...flags: ReadonlyArray<string>): MeridianProcess =>
  startProgram("npm", ["start", "--", ...flags])

const startProgram = (
  program: string,
  args: ReadonlyArray<string>,
  env: Readonly<Record<string, string>> = {}
): MeridianProcess => {
  const child = spawn(program, args, {
    cwd: repository,
    env: { ...process.env, ...env },
    stdio: ["ignore", "pipe", "pipe"]
  })
  let stdout = ""
  let stderr = ""
  child.stdout.setEncoding("utf8").on("data", (text: string) => (stdout += text))
  child.stderr.setEncoding("utf8").on("data", (text: string) => (stderr += text))
  const ended = new Promise<Ended>((resolve, reject) => {
    child.once("error", reject)
    child.once("close", (exitCode) => resolve({ exitCode, stdout, stderr }))
  })
  return { child, output: () => ({ stdout, stderr }), ended }
}

/** Starts the program without the launcher, so that a signal reaches the program itself. */
export const startBundle = (...args: ReadonlyArray<string>): MeridianProcess =>
  startProgram(process.execPath, [...NODE_FLAGS, bundle, ...args], ENVIRONMENT)

/** Runs a short command directly from the bundle, which saves the start of the launcher. */
export const runMeridian = async (...args: ReadonlyArray<string>): Promise<Ended> => {
  const { child, ended } = startBundle(...args)
  const timer = setTimeout(() => child.kill("SIGKILL"), RUN_TIMEOUT_MS)
  try {
    return await ended
  } finally {
    clearTimeout(timer)
  }
}
