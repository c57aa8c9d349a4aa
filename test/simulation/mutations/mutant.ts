/**
 * `node mutant.ts NAME FROM SEEDS` runs seeds with one mutation until a check fails, and prints the outcome. The exit
 * code is 0 if the mutation is caught.
 *
 * A mutation with amplifiers counts as caught only if its *control* passes: the same seed, with only the amplifiers.
 * `node mutant.ts NAME --control SEED` runs a control.
 *
 * The edits are applied while Node loads the modules, so no file is copied or changed. The static imports of this
 * program must therefore not load the product or the simulation. Node's compile cache cannot hide an edit, because it
 * compares the sources.
 */
import { spawnSync } from "node:child_process"
import { registerHooks } from "node:module"
import { setImmediate } from "node:timers/promises"
import { type Mutation } from "./mutation.ts"
import { MUTATIONS } from "./mutations.ts"
import { readMutatedSources } from "./mutated-sources.ts"
import { judgeFailure } from "./outcome.ts"

/** Loads the simulation with the edits. Throws if an edit has no effect, which would look like a surviving mutation. */
const loadWithEdits = async (edits: Mutation["edits"]): Promise<void> => {
  const sources = readMutatedSources(edits)
  const unedited = new Set(sources.keys())
  registerHooks({
    load: (url, context, nextLoad) => {
      const loaded = nextLoad(url, context)
      unedited.delete(url)
      return sources.has(url) ? { ...loaded, source: sources.get(url)! } : loaded
    }
  })
  await import("../simulation.ts")
  if (unedited.size > 0)
    throw new Error(`these files were loaded too early, or not at all: ${[...unedited].join(", ")}`)
}

const findFailure = async ({ scenario, features, suits }: Mutation, from: number, seedsMax: number) => {
  const { run } = await import("../simulation.ts")
  const { findSeedWith } = await import("../swarm/plan.ts")
  Error.stackTraceLimit = 0
  for (let attempt = 1, seed = from; attempt <= seedsMax; attempt++, seed++) {
    if (features !== undefined) seed = findSeedWith(features, seed, suits)
    const { failure } = run({ seed, scenario, trace: "none" })
    if (failure !== undefined) return { failure, seed, attempt }
    // The buffer pool now reclaims the buffers of killed agents.
    await setImmediate()
  }
  return undefined
}

const report = (isSuccess: boolean, text: string): void => {
  process.stdout.write(text)
  process.exitCode = isSuccess ? 0 : 1
}

const runMutant = async (mutation: Mutation, from: number, seedsMax: number): Promise<void> => {
  const { name, scenario, edits } = mutation
  await loadWithEdits(edits)
  const found = await findFailure(mutation, from, seedsMax)
  if (found === undefined)
    return report(false, `FAILED ${name} survives ${seedsMax} seeds of ${scenario} from ${from}\n`)
  const { isCaught, text } = judgeFailure(mutation, found.failure, found)
  const needsControl = isCaught && edits.some(({ isAmplifier }) => isAmplifier)
  if (needsControl && !passesControl(name, found.seed)) return report(false, `FAILED ${name} fails without its bug\n`)
  report(isCaught, text)
}

/** The control needs its own process, because this one has loaded the bug. */
const passesControl = (name: string, seed: number): boolean => {
  const args = [...process.execArgv, import.meta.filename, name, "--control", String(seed)]
  return spawnSync(process.execPath, args, { stdio: ["ignore", "inherit", "inherit"] }).status === 0
}

const runControl = async (mutation: Mutation, seed: number): Promise<void> => {
  const { name, edits } = mutation
  await loadWithEdits(edits.filter(({ isAmplifier }) => isAmplifier))
  const found = await findFailure(mutation, seed, 1)
  if (found === undefined) return report(true, `the control of ${name} passes\n`)
  const { check, message, facts } = found.failure
  report(false, `FAILED the control of ${name}, ${check}: ${message} ${JSON.stringify(facts)} (seed ${found.seed})\n`)
}

// The process exits with its parent, but the channel does not keep it alive.
process.on("disconnect", () => process.exit(1))
process.channel?.unref()

const [name, from, last] = process.argv.slice(2)
const mutation = MUTATIONS.find((each) => each.name === name)!
await (from === "--control" ? runControl(mutation, Number(last)) : runMutant(mutation, Number(from), Number(last)))
