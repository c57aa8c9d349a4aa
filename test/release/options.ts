/** The command line of `npm run test:release` [pure]. */
import { parseArgs } from "node:util"

export const USAGE = `usage: npm run test:release -- [--list] [--scheduled I/N] [NAME…]

  NAME             runs only the steps whose names start with one of these: ci, system, mutations, seeds
  --list           lists the steps, and runs nothing
  --scheduled I/N  runs part I of N of the scheduled workflow, instead of the release test`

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
  /** The part of the scheduled workflow, or undefined for the release test. `index` starts at 1. */
  readonly shard: { readonly index: number; readonly count: number } | undefined
  readonly list: boolean
  readonly help: boolean
}

export function parseOptions(args: readonly string[], env: NodeJS.ProcessEnv): Options {
  const { values, positionals: names } = parseArgs({
    args: [...args],
    allowPositionals: true,
    options: {
      scheduled: { type: "string" },
      list: { type: "boolean", default: false },
      help: { type: "boolean", default: false }
    }
  })
  const variable = NARROWING_VARIABLES.find((name) => env[name] !== undefined)
  if (variable !== undefined) throw new Error(`${variable} changes what the tests check: unset it`)
  const { scheduled, list, help } = values
  if (scheduled === undefined) return { names, shard: undefined, list, help }
  const [, index = 0, count = 0] = /^(\d+)\/(\d+)$/.exec(scheduled)?.map(Number) ?? []
  if (index < 1 || index > count) throw new Error(`--scheduled must be I/N with I from 1 to N, not ${scheduled}`)
  return { names, shard: { index, count }, list, help }
}
