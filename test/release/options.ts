/** The command line of `npm run test:release` [pure]. */
import { parseArgs } from "node:util"
import { releaseLimits } from "./limits.ts"

export const USAGE = `usage: npm run test:release -- [--list] [--shard I/N] [--seeds N] [--scenario NAME,…] [NAME…]

  NAME          runs only the steps whose names start with one of these: check, quick, system, mutation, seeds
  --list        lists the remaining steps with an estimate, and runs nothing
  --shard I/N   runs part I of N, so that N machines can share the work
  --seeds N     the number of consecutive seeds that must pass in each series (default ${releaseLimits.seeds})
  --scenario    the scenarios of those seeds (default: one series of swarm, and one of all others)

Run the same command again to resume.`

/** These variables reduce what the tests check, so a pass with one of them set would be misleading. */
const NARROWING_VARIABLES = [
  "MERIDIAN_TEST_CLIENTS",
  "MERIDIAN_TEST_FAULTS",
  "MERIDIAN_TEST_SCALE",
  "MERIDIAN_TEST_SEED",
  "MERIDIAN_WRITE_DOCS"
]

export interface Options {
  readonly names: readonly string[]
  /** `index` starts at 1. */
  readonly shard: { readonly index: number; readonly count: number }
  readonly seeds: number
  readonly scenario: string
  readonly list: boolean
  readonly help: boolean
}

export function parseOptions(args: readonly string[], env: NodeJS.ProcessEnv): Options {
  const { values, positionals } = parseArgs({
    args: [...args],
    allowPositionals: true,
    options: {
      shard: { type: "string", default: "1/1" },
      seeds: { type: "string", default: String(releaseLimits.seeds) },
      scenario: { type: "string", default: "all" },
      list: { type: "boolean", default: false },
      help: { type: "boolean", default: false }
    }
  })
  const variable = NARROWING_VARIABLES.find((name) => env[name] !== undefined)
  if (variable !== undefined) throw new Error(`${variable} changes what the tests check: unset it`)
  const seeds = Number(values.seeds)
  if (!Number.isInteger(seeds) || seeds < 1 || seeds > releaseLimits.seedsMax) {
    throw new Error(`--seeds must be a whole number from 1 to ${releaseLimits.seedsMax}, not ${values.seeds}`)
  }
  const [, index = 0, count = 0] = /^(\d+)\/(\d+)$/.exec(values.shard)?.map(Number) ?? []
  if (index < 1 || index > count) throw new Error(`--shard must be I/N with I from 1 to N, not ${values.shard}`)
  return { ...values, names: positionals, seeds, shard: { index, count } }
}

export const selectsEverything = ({ names, shard, seeds, scenario }: Options): boolean =>
  names.length === 0 && shard.count === 1 && seeds >= releaseLimits.seeds && scenario === "all"
