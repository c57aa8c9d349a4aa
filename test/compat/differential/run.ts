/**
 * Sends requests to Apache Kafka and to Meridian, and compares every response: `npm run test:replay -- [OPTIONS]`.
 *
 *   --written     play the written sequences instead of generated ones
 *   --old         play the written sequences of the versions that Kafka 4.0 has removed, against Kafka 3.9
 *   --only REGEX  with --written or --old, play only the sequences whose names match
 *   --count N     the number of generated sequences (20000)
 *   --first N     the number of the first sequence; `--first N --count 1` repeats sequence N
 *   --jobs N      the number of sequences that run at the same time (64)
 *   --kafka PORT, --meridian PORT   use brokers that already run on this machine, instead of starting them
 *
 * Prints each kind of difference once, shrunk to the fewest steps, and the number of sequences played per minute. The
 * exit code is 1 if a response differs, or if an allowed difference did not occur in a full run.
 */
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { parseArgs } from "node:util"
import { runAndExit } from "../../peers/child-process.ts"
import { replayPair } from "./pair.ts"
import { type Replayed, replay } from "./replay.ts"

const countDefault = 20_000
const jobsDefault = 64
/** The maximum number of sequences that the report lists for one difference. */
const namedMax = 20

class UsageError extends Error {}

async function main(): Promise<number> {
  const { values } = parseArgs({
    options: {
      written: { type: "boolean", default: false },
      old: { type: "boolean", default: false },
      only: { type: "string" },
      count: { type: "string", default: String(countDefault) },
      first: { type: "string", default: "1" },
      jobs: { type: "string", default: String(jobsDefault) },
      kafka: { type: "string" },
      meridian: { type: "string" }
    }
  })
  const [count, first, jobs] = (["count", "first", "jobs"] as const).map((name) => {
    const value = Number(values[name])
    if (!Number.isSafeInteger(value) || value < 1) throw new UsageError(`--${name} is a whole number from 1 on`)
    return value
  }) as [number, number, number]
  const dir = mkdtempSync(join(tmpdir(), "meridian-replay-"))
  const pair = await replayPair(dir, values.old ? "Kafka 3.9" : "Kafka 4", {
    kafkaPort: portOf(values.kafka),
    meridianPort: portOf(values.meridian)
  })
  try {
    const input = values.old ? "old" : values.written ? "written" : { first, count }
    const only = values.only === undefined ? undefined : new RegExp(values.only)
    const replayed = await replay({ ...pair, input, only, concurrency: jobs, say: (line) => console.log(line) })
    const isWhole = typeof input === "string" ? only === undefined : count >= countDefault
    const unused = isWhole ? replayed.unused : []
    for (const line of reportOf({ ...replayed, unused })) console.log(line)
    return replayed.failures.length + replayed.notServed.length + unused.length === 0 ? 0 : 1
  } finally {
    await pair.stop()
    rmSync(dir, { recursive: true, force: true })
  }
}

function portOf(text: string | undefined): number | undefined {
  if (text === undefined) return undefined
  const port = Number(text)
  if (!Number.isSafeInteger(port) || port < 1 || port > 65_535) throw new UsageError(`"${text}" is no port`)
  return port
}

function reportOf({ failures, unused, notServed, ...run }: Replayed): readonly string[] {
  return [
    ...failures.map(({ where, sequences }) => {
      const more = sequences.length > namedMax ? ", …" : ""
      return `FAIL ${where}: ${sequences.length} times, in ${sequences.slice(0, namedMax).join(", ")}${more}`
    }),
    ...unused.map(({ where }) => `an allowed difference was not met: ${String(where)}`),
    ...(notServed.length === 0 ? [] : [`FAIL left out, as Meridian does not serve it: ${notServed.join(", ")}`]),
    `${run.sequences} sequences, ${run.requests} requests to each, ${run.perMinute} sequences a minute; ` +
      `${run.byChance} that Kafka answers by chance; ${failures.length} kinds of failures`
  ]
}

await runAndExit(main)
