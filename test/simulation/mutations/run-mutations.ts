/** Runs mutations side by side, each in a process of its own (mutant.ts), and prints their outcomes. */
import { spawn } from "node:child_process"
import { once } from "node:events"
import { join } from "node:path"
import { text as readText } from "node:stream/consumers"
import { runConcurrently } from "../runner/concurrently.ts"
import { NODE_FLAGS } from "../runner/node-flags.ts"
import { MUTATIONS } from "./mutations.ts"
import { type Outcome } from "./outcome.ts"

/** The seeds with which a mutation is tried, until one of them fails. */
export interface Search {
  readonly from: number
  readonly seeds: number
}

/** Runs all mutations if `names` is empty. Returns the exit code. */
export const runMutations = async (names: ReadonlyArray<string>, search: Search, jobs: number): Promise<number> => {
  const all = MUTATIONS.map(({ name }) => name)
  const unknown = names.find((name) => !all.includes(name))
  if (unknown !== undefined) {
    process.stderr.write(`no mutation is called ${unknown}; there are ${all.join(", ")}\n`)
    return 2
  }
  const chosen = names.length === 0 ? all : names
  let caught = 0
  await runConcurrently(chosen, jobs, async (name) => {
    const { isCaught, text } = await tryMutation(name, search)
    if (isCaught) caught++
    process.stdout.write(text)
  })
  process.stdout.write(`${caught} of ${chosen.length} mutations were caught\n`)
  return caught === chosen.length ? 0 : 1
}

export const tryMutation = async (name: string, { from, seeds }: Search): Promise<Outcome> => {
  const args = [...NODE_FLAGS, join(import.meta.dirname, "mutant.ts"), name, String(from), String(seeds)]
  const child = spawn(process.execPath, args, { stdio: ["ignore", "pipe", "inherit", "ipc"] })
  const [text, [code, signal]] = await Promise.all([readText(child.stdout!), once(child, "exit")])
  if (text === "") return { isCaught: false, text: `FAILED ${name} exits with ${signal ?? code}, without an outcome\n` }
  return { isCaught: code === 0, text }
}
