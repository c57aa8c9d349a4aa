/**
 * Judges a drill for one application by what the agents have observed [pure]. The field names are a public interface.
 *
 * A drill passes only if some client used the region, and every activity of every such client continued in another region.
 */
import { type DrillPart } from "#core/agent/drill/application-drill.ts"
import { type Activity, type Observation } from "#core/agent/drill/observations.ts"
import { type Library } from "#core/model/client-libraries.ts"
import { type Survey } from "#core/peer/peer-commands.ts"
import { libraryText } from "#reports/clients/client-list.ts"
import { FAILOVER_SETTINGS } from "#reports/clients/failover-settings.ts"
import { drillLimits } from "../limits.ts"

export interface ClientOutcome extends Library {
  readonly clientId: string
  readonly host: string
  readonly activity: Activity
  /** A `stalled` activity has moved, and then stopped. An activity that was `not observed` may have had nothing to send. */
  readonly result: "moved" | "stalled" | "did not move" | "not observed"
  readonly movedTo: string | null
  readonly pauseMs: number | null
  /** The longest time for which the client waited for the region before it closed a connection. */
  readonly waitedMs: number | null
  readonly hasReachedOtherRegion: boolean
}

export interface Verdict {
  readonly verdict: "passed" | "failed" | "inconclusive"
  /** The longest pause, or null unless the drill has passed. */
  readonly pauseMs: number | null
  readonly problems: ReadonlyArray<string>
  readonly advice: ReadonlyArray<string>
  /** The failures come first, and then the longest pauses. */
  readonly clients: ReadonlyArray<ClientOutcome>
}

const { drillExpectedPauseMs: EXPECTED_MS } = drillLimits

/** Returns why the agents cannot run the drill together. `expected` are the agents that have taken part so far. */
export const obstaclesOf = ({ responses, missing }: Survey<DrillPart>, expected: Iterable<string>): Array<string> => [
  ...Array.from(expected).flatMap((name) => {
    if (responses.some(({ agent }) => agent.name === name)) return []
    return `agent ${name} does not take part: ${missing.find(({ agent }) => agent === name)?.why ?? "it has left the cluster"}`
  }),
  ...(responses.some(({ result }) => result.state === "other") ? ["another drill is running"] : []),
  ...(responses.some(({ result }) => result.state === "lapsed") ? ["the drill's lease was not renewed in time"] : [])
]

/** `obstacles` are the reasons why the drill was not a complete outage for the whole of `elapsedMs`. */
export const judge = (
  { responses }: Survey<DrillPart>,
  elapsedMs: number,
  obstacles: ReadonlyArray<string>
): Verdict => {
  const parts = responses.map(({ result }) => result)
  const observations = parts.flatMap((part) => part.observations)
  const byClient = Map.groupBy(observations, (row) => `${row.host} ${row.clientId}`)
  const rankOf = ({ result, pauseMs }: ClientOutcome): number => (result === "moved" ? pauseMs! : Number.MAX_VALUE)
  const clients = [...byClient.values()]
    .flatMap((rows) => outcomesOf(rows, elapsedMs))
    .toSorted((left, right) => rankOf(right) - rankOf(left))
  const problemIf = (isSo: boolean, problem: string): Array<string> => (isSo ? [problem] : [])
  const has = (result: ClientOutcome["result"]): boolean => clients.some((each) => each.result === result)
  const pinned = [...new Set(parts.flatMap(({ pinnedTopics }) => pinnedTopics))]
  const failures = [
    ...problemIf(has("did not move"), "a client did not move to another region"),
    ...problemIf(has("stalled"), "a client moved, and then stopped"),
    ...problemIf(pinned.length > 0, `no other region can serve the pinned topics ${pinned.join(", ")}`)
  ]
  const isTableFull = parts.some(({ isComplete }) => !isComplete)
  const gaps = [
    ...problemIf(clients.length === 0, "no selected client used the region"),
    ...problemIf(has("not observed"), "a client sent too little to show whether it moves")
  ]
  // A drill that was cut short or not fully observed proves no failure either.
  const doubts = [...obstacles, ...problemIf(isTableFull, "an agent had too many clients to observe all")]
  const problems = doubts.length > 0 ? doubts : [...failures, ...gaps]
  const verdict =
    problems.length === 0 ? "passed" : doubts.length === 0 && failures.length > 0 ? "failed" : "inconclusive"
  const advice = doubts.length > 0 ? [] : [...new Set(clients.flatMap(adviceFor))]
  return { verdict, pauseMs: verdict === "passed" ? clients[0]!.pauseMs : null, problems, advice, clients }
}

/** Returns the outcomes of one client's activities that have used the region. `connect` counts only if there is no other. */
const outcomesOf = (rows: ReadonlyArray<Observation>, elapsedMs: number): ReadonlyArray<ClientOutcome> => {
  const used = new Set(
    rows.filter((row) => row.before !== undefined || row.heldAtMs !== undefined).map((row) => row.activity)
  )
  if (used.size > 1) used.delete("connect")
  const waits = rows.flatMap(({ waitedMs }) => waitedMs ?? [])
  const { library = "", isLibraryGuessed = false } = rows.find((row) => row.library !== "") ?? {}
  const client = {
    clientId: rows[0]!.clientId,
    host: rows[0]!.host,
    library,
    isLibraryGuessed,
    waitedMs: waits.length === 0 ? null : Math.max(...waits),
    hasReachedOtherRegion: rows.some(({ firstServedAtMs }) => firstServedAtMs !== undefined)
  }
  const wasBlocked = rows.some(({ heldAtMs }) => heldAtMs !== undefined)
  const rowsOf = (activity: Activity) => rows.filter((row) => row.activity === activity)
  return Array.from(used, (activity) => ({ ...client, activity, ...resultOf(rowsOf(activity), elapsedMs, wasBlocked) }))
}

const resultOf = (
  rows: ReadonlyArray<Observation>,
  elapsedMs: number,
  wasClientBlocked: boolean
): Pick<ClientOutcome, "result" | "movedTo" | "pauseMs"> => {
  const heldAtMs = Math.min(...rows.flatMap((row) => row.heldAtMs ?? []))
  const isSteady = rows.some(({ before }) => before === "steady")
  const [first] = rows
    .filter((row) => row.firstServedAtMs !== undefined)
    .toSorted((left, right) => left.firstServedAtMs! - right.firstServedAtMs!)
  if (first === undefined) {
    const isStuck = elapsedMs - (isSteady ? 0 : heldAtMs) >= EXPECTED_MS
    return { result: isStuck ? "did not move" : "not observed", movedTo: null, pauseMs: null }
  }
  // A client that was already in another region, for example after an earlier drill, has shown no failover.
  if (!wasClientBlocked) return { result: "not observed", movedTo: null, pauseMs: null }
  const silentMs = elapsedMs - Math.max(...rows.flatMap((row) => row.lastServedAtMs ?? []))
  // If another kind of request was the first to block the connection, the pause counts from the start of the drill.
  const pauseMs = first.firstServedAtMs! - (heldAtMs <= first.firstServedAtMs! ? heldAtMs : 0)
  return { result: isSteady && silentMs >= EXPECTED_MS ? "stalled" : "moved", movedTo: first.region, pauseMs }
}

const adviceFor = (outcome: ClientOutcome): ReadonlyArray<string> => {
  const { result, pauseMs, library, hasReachedOtherRegion } = outcome
  if (result === "not observed") return ["repeat the drill with a longer --for, or while the application is busy"]
  if (result === "moved" && pauseMs! <= EXPECTED_MS) return []
  const settings = FAILOVER_SETTINGS.get(library) ?? "a request timeout of 3 s and a connection timeout of 1 s"
  const timeouts = `${library === "" ? "unknown library" : libraryText(outcome)}: set ${settings} (docs/clients.md, "Set timeouts for failover")`
  return hasReachedOtherRegion ? [timeouts] : [timeouts, BOOTSTRAP_ADVICE]
}

const BOOTSTRAP_ADVICE =
  "a client reached no other region: add its region's guest listener in another region to bootstrap.servers " +
  "(meridian topology check prints it), and check that the network allows the connection"
