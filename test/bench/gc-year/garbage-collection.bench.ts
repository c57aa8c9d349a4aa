/** Measures the garbage collector on a year of history. Run it with `npm run bench -- garbage-collection`. */
import { type BenchmarkOptions, type Figures, printTable, rounded } from "../benchmark.ts"
import { SCALE, writeHistory } from "./history.ts"
import { measureYear } from "./year.ts"

/** A partition's 1,024 runs of a day are in 4 pages after a second merge, and in about 80 pages without it. */
const VARIANTS = [
  { pageRuns: 256, agentCounts: [1] },
  { pageRuns: 13, agentCounts: [1, 4] }
]

export const run = ({ quick }: BenchmarkOptions): Figures => {
  const days = quick ? 4 : 365
  const results = VARIANTS.flatMap(({ pageRuns, agentCounts }) => {
    const history = writeHistory(days, pageRuns)
    const pages = SCALE * [...history.pages.values()].reduce((count, { length }) => count + length, 0)
    return agentCounts.map(
      (agents) =>
        [
          `${rounded(pages / 1e6, 1)} million pages, ${agents} ${agents === 1 ? "agent" : "agents"}`,
          measureYear(history, agents)
        ] as const
    )
  })
  const names = Object.keys(results[0]![1]) as Array<keyof ReturnType<typeof measureYear>>
  printTable([
    [`${days} days of 1,024 partitions`, ...results.map(([title]) => title)],
    ...names.map((name) => [name, ...results.map(([, figures]) => String(figures[name]))])
  ])
  return Object.fromEntries(results)
}
