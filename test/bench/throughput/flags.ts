/** The command-line flags of `produce-consume`. */
import { resolve } from "node:path"
import { isInstalled } from "../../peers/child-process.ts"

export interface ThroughputOptions {
  readonly isWithoutKafka?: boolean | undefined
  readonly commits?: readonly string[] | undefined
  /** Each has the form `NAME=VALUE`. */
  readonly settings?: readonly string[] | undefined
  readonly records?: number | undefined
  readonly rounds?: number | undefined
  readonly profileDir?: string | undefined
}

export const THROUGHPUT_FLAGS = {
  "no-kafka": { type: "boolean" },
  commit: { type: "string", multiple: true },
  setting: { type: "string", multiple: true },
  records: { type: "string" },
  rounds: { type: "string" },
  profile: { type: "string" }
} as const

export const THROUGHPUT_USAGE = `flags of \`produce-consume\` (\`merge\` accepts --commit, --setting and --profile, and \`compaction\` all but --rounds and --profile):
  --no-kafka            measures only Meridian
  --commit REV          also measures the build of this commit (repeatable)
  --setting NAME=VALUE  a setting for the agents of every build that has it (repeatable)
  --records N           the records in each turn (default: depends on the case)
  --rounds N            the measured rounds (default: 3)
  --profile DIR         profiles the agents in the first round with Linux perf, and writes the profiles to DIR`

type Values = Partial<
  Record<"no-kafka", boolean> &
    Record<"records" | "rounds" | "profile", string> &
    Record<"commit" | "setting", string[]>
>

/** Throws an error that names the invalid flag. */
export function parseThroughputFlags(values: Values): ThroughputOptions {
  const { commit, setting, records, rounds, profile } = values
  const malformed = setting?.find((each) => !/^[^=]+=/.test(each))
  if (malformed !== undefined) throw new Error(`--setting ${malformed} must have the form NAME=VALUE`)
  if (profile !== undefined && !isInstalled("perf")) throw new Error("--profile needs perf: apt-get install linux-perf")
  return {
    isWithoutKafka: values["no-kafka"],
    commits: commit,
    settings: setting,
    records: parseCount("--records", records, 3_000_000),
    rounds: parseCount("--rounds", rounds, 20),
    profileDir: profile === undefined ? undefined : resolve(profile)
  }
}

function parseCount(flag: string, text: string | undefined, max: number): number | undefined {
  if (text === undefined) return undefined
  if (!/^[1-9]\d*$/.test(text) || Number(text) > max) throw new Error(`${flag} must be a whole number from 1 to ${max}`)
  return Number(text)
}
