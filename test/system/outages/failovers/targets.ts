/** Prints the pauses of a series of failovers, and compares them with their targets. */
import { type Region } from "../network.ts"
import { type Interval } from "../pauses.ts"

export interface Round {
  readonly fault: string
  readonly failed: Region
  /** From the old primary's last commit to the new primary's first. */
  readonly database: Interval
  /** The pause of a writer that stays connected to one agent of each other region. */
  readonly agents: ReadonlyArray<{ readonly region: Region; readonly pause: Interval }>
  readonly clients: ReadonlyArray<{ readonly name: string; readonly region: Region; readonly pauseMs: number }>
}

interface Figure {
  readonly title: string
  readonly of: (round: Round) => number
  readonly medianMsMax: number
  readonly worstMsMax?: number
}

const databaseMs = ({ database }: Round): number => database.toMs - database.fromMs

const slowestMs = ({ clients, failed }: Round, isInFailedRegion: boolean): number =>
  Math.max(...clients.filter(({ region }) => (region === failed) === isInFailedRegion).map(({ pauseMs }) => pauseMs))

/** The figure of a round is that of its slowest client. */
const FIGURES: readonly Figure[] = [
  { title: "the database", of: databaseMs, medianMsMax: 5_000, worstMsMax: 8_000 },
  {
    title: "clients of other regions, beyond the database",
    of: (round) => slowestMs(round, false) - databaseMs(round),
    medianMsMax: 1_000
  },
  { title: "clients of the failed region, in all", of: (round) => slowestMs(round, true), medianMsMax: 10_000 }
]

const seconds = (ms: number): string => (ms / 1_000).toFixed(1)

const clockOf = (ms: number): string => new Date(ms).toISOString().slice(11, 23)

function summarize(figure: Figure, rounds: readonly Round[]): { readonly medianMs: number; readonly worstMs: number } {
  const sorted = rounds.map(figure.of).toSorted((one, other) => one - other)
  const middle = (sorted.length - 1) / 2
  return { medianMs: (sorted[Math.floor(middle)]! + sorted[Math.ceil(middle)]!) / 2, worstMs: sorted.at(-1)! }
}

export function describeRound(round: Round): string[] {
  const { database, agents } = round
  const resumed = agents.map(({ region, pause }) => `in ${region} ${seconds(pause.toMs - database.toMs)} s later`)
  return [
    FIGURES.map(({ title, of }) => `${title}: ${seconds(of(round))} s`).join("; "),
    `the database paused from ${clockOf(database.fromMs)} to ${clockOf(database.toMs)}, and agents acknowledged writes ${resumed.join(" and ")}`
  ]
}

/** Returns a Markdown table with the median and the worst of each figure, in seconds. */
export function formatTable(rounds: readonly Round[]): string[] {
  const columns = [...Map.groupBy(rounds, ({ fault }) => fault)]
  const row = (cells: readonly string[]): string => `| ${cells.join(" | ")} |`
  const cell = (figure: Figure, some: readonly Round[]): string =>
    Object.values(summarize(figure, some)).map(seconds).join(" / ")
  return [
    row(["median / worst pause in seconds", ...columns.map(([fault, some]) => `${fault} (${some.length})`)]),
    row(["---", ...columns.map(() => "---")]),
    ...FIGURES.map((figure) => row([figure.title, ...columns.map(([, some]) => cell(figure, some))]))
  ]
}

/** Returns the missed targets. A burst of WAL delays commits before the primary fails, so it has none. */
export function findMissedTargets(rounds: readonly Round[]): string[] {
  const byFault = Map.groupBy(
    rounds.filter(({ fault }) => fault !== "burst"),
    ({ fault }) => fault
  )
  return [...byFault].flatMap(([fault, some]) =>
    FIGURES.flatMap((figure) => {
      const { medianMs, worstMs } = summarize(figure, some)
      const isMet = medianMs <= figure.medianMsMax && worstMs <= (figure.worstMsMax ?? Infinity)
      return isMet
        ? []
        : [`${fault}: ${figure.title}: the median is ${seconds(medianMs)} s, and the worst ${seconds(worstMs)} s`]
    })
  )
}
