/** The performance targets that this benchmark checks. Each is a ratio of CPU times within one run. */
import { sumOf } from "#core/model/collections/sum-of.ts"
import { type Figures, printTable, rounded } from "../benchmark.ts"
import { WORKING_TREE } from "./builds.ts"
import { type Plan } from "./cases.ts"
import { cpuMsPerMegabyte, medianOf, type Sample, type Step } from "./measure.ts"
import { shown } from "./report.ts"
import { KAFKA } from "./sides.ts"

type Target = readonly [name: string, measured: number, max: number]

/** Prints the targets for which the run has samples. */
export function printTargets(samples: readonly Sample[], { cases }: Plan): Figures {
  const cpuOf = (name: string, side: string, steps: readonly Step[]): number =>
    sumOf(steps, (step) => medianOf(samples, { case: name, side, step }, cpuMsPerMegabyte))
  const besideKafka = (name: string, steps: readonly Step[]): number =>
    cpuOf(name, WORKING_TREE, steps) / cpuOf(name, KAFKA, steps)
  const producing = (name: string): number => cpuOf(name, WORKING_TREE, ["produce"])
  const targets = [
    ...cases.map(({ name, storage, rate }): Target =>
      storage === "s3"
        ? [`${name}: the whole job, beside Kafka`, besideKafka(name, rate ? ["both"] : ["produce", "consume"]), 0.5]
        : [`${name}: consuming, beside Kafka`, besideKafka(name, ["consume"]), 0.6]
    ),
    [
      "producing 16 KiB batches, beside 1 MB batches",
      producing("4-partitions") / producing("12-partitions"),
      8 / 3
    ] as const
  ].filter(([, measured]) => !Number.isNaN(measured))
  console.log()
  printTable([
    ["CPU time", "measured", "at most", ""],
    ...targets.map(([name, measured, max]) => [
      name,
      shown(measured, 2),
      shown(max, 2),
      measured <= max ? "met" : "MISSED"
    ])
  ])
  return Object.fromEntries(targets.map(([name, measured]) => [name, rounded(measured)]))
}
