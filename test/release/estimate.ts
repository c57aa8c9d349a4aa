/** Estimates how long steps will take, from the durations of passed steps of any commit in this checkout [pure]. */
import { type Result } from "./journal.ts"
import { type Kind, concurrencyOf, type Step } from "./step.ts"

/** Rough durations on two cores, for one step or one seed. */
const GUESSES_MS: Readonly<Record<Kind, number>> = {
  check: 60_000,
  quick: 150_000,
  system: 120_000,
  mutation: 30_000,
  seeds: 4_000
}

const sizeOf = ({ seeds }: Step | Result): number => seeds?.count ?? 1
const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0)

/** A step that has never passed gets the average duration of its kind, in which the guess counts as one sample. */
export function estimateMs(steps: readonly Step[], results: readonly Result[], cores = 1): number {
  const passes = results.filter(({ outcome }) => outcome === "passed")
  const unitMs = ({ name, kind }: Step): number => {
    const last = passes.findLast((pass) => pass.name === name)
    if (last !== undefined) return last.durationMs / sizeOf(last)
    const similar = passes.filter((pass) => pass.kind === kind)
    return (GUESSES_MS[kind] + sum(similar.map(({ durationMs }) => durationMs))) / (1 + sum(similar.map(sizeOf)))
  }
  return sum(steps.map((step) => (unitMs(step) * sizeOf(step)) / concurrencyOf(step.kind, cores)))
}

export function formatDuration(ms: number): string {
  if (ms < 90_000) return `${Math.round(ms / 1000)} s`
  const minutes = Math.round(ms / 60_000)
  return minutes < 60 ? `${minutes} min` : `${Math.floor(minutes / 60)} h ${minutes % 60} min`
}
