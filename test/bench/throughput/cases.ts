/** The cases of `produce-consume`, and the plan of a run that its flags select. */
import { MiB } from "#core/model/byte-units.ts"
import { type Codec, type LoadFlags } from "../../peers/load/load.ts"
import { type BenchmarkOptions } from "../benchmark.ts"
import { type Build, prepareBuilds } from "./builds.ts"

export interface Case {
  readonly name: string
  readonly partitions: number
  readonly producer: LoadFlags["produce"]
}

/** A case of random records, in which a playground is compared with Kafka. */
export interface ComparisonCase extends Case {
  readonly batches: "defaults" | "large-batches"
}

/** A case of JSON records, for one agent with three HTTPS buckets. */
export interface ProductionCase extends Case {
  readonly codec: Codec
  readonly hasTls: boolean
}

export interface Plan {
  readonly dir: string
  readonly quick: boolean
  /** The working tree comes first. */
  readonly builds: readonly Build[]
  /** The sizes of the Kafka clusters. */
  readonly kafkaNodes: readonly number[]
  readonly comparisons: readonly ComparisonCase[]
  readonly productions: readonly ProductionCase[]
  readonly records: number
  /** If it is undefined, a case has three rounds, or fewer if its share of the time is used up. */
  readonly rounds: number | undefined
  readonly profileDir: string | undefined
}

/** The defaults of Kafka's Java producer. */
const SMALL_BATCHES = { batchBytes: 16_384, linger: "5ms", bufferedBytes: 32 * MiB } as const
const LARGE_BATCHES = { batchBytes: 1_000_000, linger: "25ms", bufferedBytes: 128 * MiB } as const

export const SMALL_BATCH_CASE: ComparisonCase = {
  name: "4-partitions",
  partitions: 4,
  batches: "defaults",
  producer: SMALL_BATCHES
}

const COMPARISONS: readonly ComparisonCase[] = [
  SMALL_BATCH_CASE,
  { name: "12-partitions", partitions: 12, batches: "large-batches", producer: LARGE_BATCHES },
  { name: "100-partitions", partitions: 100, batches: "large-batches", producer: LARGE_BATCHES }
]

/** Four clients keep enough compressed bytes in flight to fill segments without waiting for the flush interval. */
const PRODUCTIONS: readonly ProductionCase[] = (["zstd", "lz4", "gzip", "snappy", "none"] as const).flatMap((codec) =>
  [true, false].map((hasTls) => ({
    name: `${hasTls ? "production" : "plaintext"}-${codec}`,
    partitions: 12,
    codec,
    hasTls,
    producer: { ...LARGE_BATCHES, bufferedBytes: 192 * MiB, clients: 4, codec, payload: "json" } as const
  }))
)

const DEFAULT_CASES = [...COMPARISONS.map(({ name }) => name), "production-zstd", "production-lz4", "plaintext-zstd"]
const QUICK_CASES = ["12-partitions", "production-zstd", "plaintext-zstd"]

export const CASE_NAMES = [...COMPARISONS, ...PRODUCTIONS].map(({ name }) => name)

export async function makePlan({ dir, quick, cases, throughput = {} }: BenchmarkOptions): Promise<Plan> {
  const names = cases?.flatMap(casesSelectedBy) ?? (quick ? QUICK_CASES : DEFAULT_CASES)
  return {
    dir,
    quick,
    builds: await prepareBuilds(throughput.commits ?? [], throughput.settings ?? []),
    kafkaNodes: throughput.kafkaNodes ?? (quick ? [1] : [1, 3]),
    comparisons: COMPARISONS.filter(({ name }) => names.includes(name)),
    productions: PRODUCTIONS.filter(({ name }) => names.includes(name)),
    records: throughput.records ?? (quick ? 20_000 : 300_000),
    rounds: throughput.rounds ?? (quick ? 1 : undefined),
    profileDir: throughput.profileDir
  }
}

/** A whole name selects any case. The start of a name selects among the default cases. */
function casesSelectedBy(given: string): readonly string[] {
  const selected = CASE_NAMES.includes(given) ? [given] : DEFAULT_CASES.filter((name) => name.startsWith(given))
  if (selected.length === 0) throw new Error(`--case ${given} selects no case: use one of ${CASE_NAMES.join(", ")}`)
  return selected
}
