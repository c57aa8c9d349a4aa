/** The cases of `produce-consume`, and the plan of a run that its flags select. */
import { MiB } from "#core/model/byte-units.ts"
import { type LoadFlags } from "../../peers/load/load.ts"
import { type BenchmarkOptions, selectByName } from "../benchmark.ts"
import { type Build, prepareBuilds } from "./builds.ts"

/** With `s3`, the agents have their default settings, MinIO and PostgreSQL. Otherwise they resemble a playground. */
export type Storage = "s3" | "directories"

export interface Case {
  readonly name: string
  readonly storage: Storage
  readonly partitions: number
  /** The number of regions that each have one producer and one consumer group. */
  readonly regions: 1 | 3
  readonly producer: LoadFlags["produce"]
  /** The records of a turn. */
  readonly records: number
  /** The records per second of all producers. If it is set, the groups read while the producers write. */
  readonly rate?: number
}

export interface Plan {
  readonly dir: string
  readonly quick: boolean
  /** The working tree comes first. */
  readonly builds: readonly Build[]
  readonly hasKafka: boolean
  readonly cases: readonly Case[]
  readonly rounds: number
  readonly profileDir: string | undefined
}

/** The defaults of Kafka's Java producer. */
const SMALL_BATCHES = { batchBytes: 16_384, linger: "5ms", bufferedBytes: 32 * MiB } as const
const LARGE_BATCHES = { batchBytes: 1_000_000, linger: "25ms", bufferedBytes: 128 * MiB } as const

const jsonCase = (name: string, codec: "lz4" | "zstd"): Case => ({
  name: `${name}-${codec}`,
  storage: "s3",
  partitions: 12,
  regions: 3,
  producer: { ...LARGE_BATCHES, codec, payload: "json" },
  records: 600_000
})

const randomCase = (partitions: number, producer: Case["producer"], records: number): Case => ({
  name: `${partitions}-partitions`,
  storage: "directories",
  partitions,
  regions: 1,
  producer,
  records
})

export const CASES: readonly Case[] = [
  ...(["lz4", "zstd"] as const).flatMap((codec) => [
    { ...jsonCase("steady", codec), rate: 60_000 },
    jsonCase("backlog", codec)
  ]),
  randomCase(4, SMALL_BATCHES, 100_000),
  randomCase(12, LARGE_BATCHES, 300_000),
  randomCase(100, LARGE_BATCHES, 300_000)
]

const QUICK_CASES = ["steady-zstd", "12-partitions"]

export async function makePlan({ dir, quick, cases, throughput = {} }: BenchmarkOptions): Promise<Plan> {
  const records = throughput.records ?? (quick ? 30_000 : undefined)
  const selected = selectByName("case", CASES, cases ?? (quick ? QUICK_CASES : undefined))
  return {
    dir,
    quick,
    builds: await prepareBuilds(throughput.commits ?? [], throughput.settings ?? []),
    hasKafka: throughput.isWithoutKafka !== true,
    cases: selected.map((each) => ({ ...each, records: records ?? each.records })),
    rounds: throughput.rounds ?? (quick ? 1 : 3),
    profileDir: throughput.profileDir
  }
}
