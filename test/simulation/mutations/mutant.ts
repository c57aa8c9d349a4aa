/**
 * `node mutant.ts NAME SEEDS` runs seeds with one mutation until a check fails, and prints the outcome. The exit code
 * is 0 if the mutation is caught.
 *
 * The edits are applied while Node loads the modules, so no file is copied or changed. The static imports of this
 * program must therefore not load the product or the simulation.
 */
import { enableCompileCache, registerHooks } from "node:module"
import { setImmediate } from "node:timers/promises"
import { type Mutation } from "./mutation.ts"
import { MUTATIONS } from "./mutations.ts"
import { readMutatedSources } from "./mutated-sources.ts"
import { judgeFailure, type Outcome } from "./outcome.ts"

const applyEdits = ({ edits }: Mutation): void => {
  const sources = readMutatedSources(edits)
  registerHooks({
    load: (url, context, nextLoad) => {
      const loaded = nextLoad(url, context)
      return sources.has(url) ? { ...loaded, source: sources.get(url)! } : loaded
    }
  })
}

const search = async (mutation: Mutation, seedsMax: number): Promise<Outcome> => {
  const { run } = await import("../simulation.ts")
  const { findSeedWith } = await import("../swarm/plan.ts")
  const { name, scenario, features, firstSeed = 1 } = mutation
  Error.stackTraceLimit = 0
  for (let attempt = 1, seed = firstSeed; attempt <= seedsMax; attempt++, seed++) {
    if (features !== undefined) seed = findSeedWith(features, seed)
    const { failure } = run({ seed, scenario, trace: "none" })
    if (failure !== undefined) return judgeFailure(mutation, failure, { seed, attempt })
    // The buffer pool now reclaims the leases of killed agents.
    await setImmediate()
  }
  return { isCaught: false, text: `FAILED ${name} survives ${seedsMax} seeds of ${scenario}\n` }
}

// The process exits with its parent, but the channel does not keep it alive.
process.on("disconnect", () => process.exit(1))
process.channel?.unref()

const mutation = MUTATIONS.find(({ name }) => name === process.argv[2])!
// Node uses a cached module only if its source is the same.
enableCompileCache()
applyEdits(mutation)
const { isCaught, text } = await search(mutation, Number(process.argv[3]))
process.stdout.write(text)
process.exitCode = isCaught ? 0 : 1
