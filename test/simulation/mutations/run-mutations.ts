/** Runs mutations side by side, each in a process of its own (mutant.ts), and prints their outcomes. */
import { spawn } from "node:child_process"
import { once } from "node:events"
import { join } from "node:path"
import { text as readText } from "node:stream/consumers"
import { runConcurrently } from "../runner/concurrently.ts"
import { NODE_FLAGS } from "../runner/node-flags.ts"
import { SEEDS_MAX } from "./mutation.ts"
import { MUTATIONS } from "./mutations.ts"
import { type Outcome } from "./outcome.ts"

/** Runs all mutations if `names` is empty. Returns the exit code. */
export const runMutations = async (
  names: ReadonlyArray<string>,
  { jobs, seeds }: { readonly jobs: number; readonly seeds: number }
): Promise<number> => {
  const all = MUTATIONS.map(({ name }) => name)
  const unknown = names.find((name) => !all.includes(name))
  if (unknown !== undefined) {
    process.stderr.write(`no mutation is called ${unknown}; there are ${all.join(", ")}\n`)
    return 2
  }
  let failed = 0
  await runConcurrently(names.length === 0 ? all : names, jobs, async (name) => {
    const { isCaught, text } = await tryMutation(name, seeds)
    if (!isCaught) failed++
    process.stdout.write(text)
  })
  return failed > 0 ? 1 : 0
}

/** Returns the arguments of Node that run one mutation on one core. */
export const mutantArgsOf = (name: string, seeds = SEEDS_MAX): ReadonlyArray<string> => [
  ...NODE_FLAGS,
  join(import.meta.dirname, "mutant.ts"),
  name,
  String(seeds)
]

export const tryMutation = async (name: string, seeds: number): Promise<Outcome> => {
  const child = spawn(process.execPath, mutantArgsOf(name, seeds), { stdio: ["ignore", "pipe", "inherit", "ipc"] })
  const [text, [code, signal]] = await Promise.all([readText(child.stdout!), once(child, "exit")])
  if (text === "") return { isCaught: false, text: `FAILED ${name} exits with ${signal ?? code}, without an outcome\n` }
  return { isCaught: code === 0, text }
}
