/** The command-line flags of `produce-consume`. */
import { resolve } from "node:path"
import { isInstalled } from "../../peers/child-process.ts"

export interface ThroughputOptions {
  readonly kafkaNodes?: readonly number[] | undefined
  readonly commits?: readonly string[] | undefined
  /** Each has the form `NAME=VALUE`. */
  readonly settings?: readonly string[] | undefined
  readonly records?: number | undefined
  readonly rounds?: number | undefined
  readonly profileDir?: string | undefined
}

export const THROUGHPUT_FLAGS = {
  kafka: { type: "string" },
  commit: { type: "string", multiple: true },
  setting: { type: "string", multiple: true },
  records: { type: "string" },
  rounds: { type: "string" },
  profile: { type: "string" }
} as const

export const THROUGHPUT_USAGE = `flags of \`produce-consume\` (\`merge\` accepts --commit, --setting and --profile, and \`compaction\` all but --rounds and --profile):
  --kafka NODES         the Kafka clusters to compare with: none, 1, 3 or 1,3 (default: 1,3)
  --commit REV          also measures the build of this commit (repeatable)
  --setting NAME=VALUE  a setting for the agents of every build that has it (repeatable)
  --records N           the records in each turn (default: 300000)
  --rounds N            the measured rounds (default: 3, or fewer to end within five minutes)
  --profile DIR         profiles the agents in the first round with Linux perf, and writes the profiles to DIR`

type Values = Partial<
  Record<"kafka" | "records" | "rounds" | "profile", string> & Record<"commit" | "setting", string[]>
>

/** Throws an error that names the invalid flag. */
export function parseThroughputFlags({ kafka, commit, setting, records, rounds, profile }: Values): ThroughputOptions {
  if (kafka !== undefined && !["none", "1", "3", "1,3"].includes(kafka))
    throw new Error("--kafka must be none, 1, 3 or 1,3")
  const malformed = setting?.find((each) => !/^[^=]+=/.test(each))
  if (malformed !== undefined) throw new Error(`--setting ${malformed} must have the form NAME=VALUE`)
  if (profile !== undefined && !isInstalled("perf")) throw new Error("--profile needs perf: apt-get install linux-perf")
  return {
    kafkaNodes: kafka === "none" ? [] : kafka?.split(",").map(Number),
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
