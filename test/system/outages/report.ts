/** Judges and prints the pauses and errors that the outage test has measured. */
import { isKnownError, isKnownPause } from "./client-defects.ts"
import { type FaultName } from "./faults.ts"
import { type Activity } from "./workload.ts"

/** The longest pause of an activity, from a fault until the clients have returned to their region. */
export interface Pause {
  readonly activity: Activity
  readonly totalMs: number
  readonly beyondDatabaseMs: number
  /** The test gave up waiting for the activity. */
  readonly isStalled: boolean
}

export interface Measurement {
  readonly client: string
  readonly fault: FaultName
  /** The longest time without a commit of the probe. */
  readonly databaseMs: number
  readonly pauses: readonly Pause[]
  readonly errors: readonly string[]
}

const PAUSE_MS_MAX = 10_000

const seconds = (ms: number): string => (ms / 1_000).toFixed(1)

const range = (valuesMs: readonly number[]): string =>
  [...new Set([Math.min(...valuesMs), Math.max(...valuesMs)].map(seconds))].join(" to ")

const isLate = ({ isStalled, beyondDatabaseMs }: Pause): boolean => isStalled || beyondDatabaseMs > PAUSE_MS_MAX

const describePause = ({ activity, isStalled, beyondDatabaseMs }: Pause): string =>
  `${activity} ${isStalled ? "stalled" : "paused"} for ${seconds(beyondDatabaseMs)} s beyond the database`

/**
 * Returns the reasons to fail the test. A busy machine causes pauses and timeouts, so these count only if `isTimed` is
 * set.
 */
export function judge({ client, fault, pauses, errors }: Measurement, isTimed: boolean): string[] {
  const late = pauses.filter(
    (pause) => (isTimed ? isLate(pause) : pause.isStalled) && !isKnownPause(client, fault, pause.activity)
  )
  const unexpected = errors.filter(
    (error) => (isTimed || error.includes("silently dropped")) && !isKnownError(client, fault, error)
  )
  return [...late.map(describePause), ...new Set(unexpected)].map((problem) => `${client}, ${fault}: ${problem}`)
}

/** Summarizes one fault, and lists the clients that were late or returned errors. */
export function describeFault(results: readonly Measurement[]): string[] {
  const totals = results.flatMap(({ pauses }) => pauses.map(({ totalMs }) => totalMs))
  return [
    `the database paused for ${seconds(results[0]!.databaseMs)} s, and the clients for ${range(totals)} s`,
    ...results.flatMap(({ client, pauses, errors }) =>
      [...pauses.filter(isLate).map(describePause), ...new Set(errors)].map(
        (text) => `${client}: ${text.slice(0, 200)}`
      )
    )
  ]
}

/** Returns a Markdown table with each client's longest pause beyond the database's, in seconds. `*` marks an error. */
export function formatTable(all: readonly Measurement[]): string[] {
  const columns = Map.groupBy(all, ({ fault }) => fault)
  const row = (title: string, cell: (column: Measurement[]) => string): string =>
    `| ${[title, ...columns.values().map(cell)].join(" | ")} |`
  const formatCell = (results: readonly Measurement[]): string => {
    const pauses = results.flatMap((result) => result.pauses)
    if (pauses.length === 0) return ""
    const longest = pauses.some(({ isStalled }) => isStalled)
      ? "stalls"
      : seconds(Math.max(...pauses.map((pause) => pause.beyondDatabaseMs)))
    return results.some(({ errors }) => errors.length > 0) ? `${longest} *` : longest
  }
  const clients = [...new Set(all.map(({ client }) => client))].toSorted(
    new Intl.Collator("en", { numeric: true }).compare
  )
  return [
    row("", ([first]) => first!.fault),
    row("---", () => "---"),
    row("the database's own pause", (column) => range(column.map(({ databaseMs }) => databaseMs))),
    ...clients.map((name) => row(name, (column) => formatCell(column.filter(({ client }) => client === name))))
  ]
}
