/** Runs one application on one side, verifies that its records have arrived, and computes its figure. */
import { kcatConsume } from "../../peers/kcat.ts"
import { runApplication, type Timing, valueOf } from "../../peers/untuned-clients/untuned-clients.ts"
import { until } from "../../support/until.ts"
import { median } from "../benchmark.ts"
import { TRANSACTION_RECORDS, type UntunedCase } from "./cases.ts"
import { type Side } from "./sides.ts"

/** This limit ends the fastest runs early, so that their records fit into memory when they are read back. */
const RECORDS_MAX = 200_000
/** An application with an input topic gets this many records for each second, which exceeds its limit. */
const INPUT_RECORDS_PER_SECOND = 5_000
/** The first part of a run is not measured. */
const WARM_UP_SHARE = 1 / 4
const READ_DEADLINE_MS = 120_000

export async function measure(
  each: UntunedCase,
  side: Side,
  { topic, seconds, dir }: { readonly topic: string; readonly seconds: number; readonly dir: string }
): Promise<{ readonly figure: number; readonly records: number }> {
  await side.createTopic(topic, each.partitions)
  if (each.hasInput) await side.createTopic(`${topic}-input`, each.partitions)
  const recordsMax = Math.min(RECORDS_MAX, each.hasInput ? seconds * INPUT_RECORDS_PER_SECOND : Infinity)
  const timings = await runApplication(each, { bootstrap: side.bootstrap, topic, seconds, recordsMax, dir })
  if (timings.length === 0) throw new Error("no record was acknowledged")
  const problem = deliveryProblem(await readValues(side.readerBootstrap, topic, timings.length), timings.length)
  if (problem !== undefined) throw new Error(problem)
  return { figure: figureOf(each.unit, timings), records: timings.length }
}

/** With `acks=1`, Kafka shows a record only some time after it has acknowledged the record. */
const readValues = (bootstrap: string, topic: string, count: number): Promise<readonly Buffer[]> =>
  until(`${topic} has its ${count} acknowledged records`, READ_DEADLINE_MS, async () => {
    const records = await kcatConsume({ bootstrap, topic, deadlineMs: READ_DEADLINE_MS })
    return records.length >= count && records.map(({ value }) => value)
  })

/** Returns a message unless the values are those of the records 0 to `count` - 1, each once. */
export function deliveryProblem(values: readonly Buffer[], count: number): string | undefined {
  const missing = new Set(Array.from({ length: count }, (_, number) => number))
  for (const value of values) {
    const text = value.toString("latin1")
    const number = Number.parseInt(text, 10)
    if (text !== valueOf(number)) return `a record is damaged: ${JSON.stringify(text.slice(0, 20))}`
    if (!missing.delete(number)) return `record ${number} is duplicated, or was never acknowledged`
  }
  return missing.size === 0 ? undefined : `${missing.size} acknowledged records are missing`
}

/**
 * A rate counts the acknowledgements from the end of the warm-up until the last record was sent. After that, the
 * client's window is not full.
 */
export function figureOf(unit: UntunedCase["unit"], timings: readonly Timing[]): number {
  const sentMs = timings.map((timing) => timing.sentMs).toSorted((a, b) => a - b)
  const [firstMs, lastMs] = [sentMs[0]!, sentMs.at(-1)!]
  const fromMs = firstMs + (lastMs - firstMs) * WARM_UP_SHARE
  if (unit === "median ms") {
    const measured = timings.filter((timing) => timing.sentMs >= fromMs)
    return median(measured.map((timing) => timing.acknowledgedMs - timing.sentMs))
  }
  // Acknowledgements come in bursts, so the interval starts and ends with one.
  const acknowledgedMs = timings.map((timing) => timing.acknowledgedMs).toSorted((a, b) => a - b)
  const start = acknowledgedMs.findLastIndex((ms) => ms <= fromMs)
  const end = acknowledgedMs.findLastIndex((ms) => ms <= lastMs)
  // A run that is too short for that is measured as a whole.
  const [records, ms] =
    start >= 0 && end > start
      ? [end - start, acknowledgedMs[end]! - acknowledgedMs[start]!]
      : [timings.length, acknowledgedMs.at(-1)! - firstMs]
  return ((records / ms) * 1_000) / (unit === "transactions/s" ? TRANSACTION_RECORDS : 1)
}
