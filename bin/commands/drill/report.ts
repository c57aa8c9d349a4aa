/** The result of a drill, as stored in the JSON report and shown in the HTML report [pure]. */
import { type DeliveryResult } from "./delivery-check.ts"
import { type JobsResult } from "./job-check.ts"
import { lengthOf, type Pause } from "./pauses.ts"
import { textTable } from "../shared/output.ts"

/** One event in the timeline. Times are in milliseconds since the drill started. */
export interface TimelineEvent {
  readonly atMs: number
  /** The source of the event, for example `drill`, `agents` or `producer us-east-1`. */
  readonly who: string
  readonly what: string
}

export interface ClientReport {
  readonly kind: "producer" | "consumer" | "processor" | "worker"
  readonly region: string
  /**
   * For a producer, the number of its records that were acknowledged. For a consumer, the number of records that it
   * read. For a processor, the number of input records. For a worker, the number of its confirmed jobs.
   */
  readonly records: number
  /** The longest time between two acknowledged writes, two fetches that returned records, two transactions, or two cycles of a worker. */
  readonly longestPause: Pause
  readonly pauses: ReadonlyArray<Pause>
  /** The error from which the client could not recover, if any. */
  readonly problem?: string
}

export interface LoadResult {
  readonly delivery: DeliveryResult
  readonly clients: ReadonlyArray<ClientReport>
}

/** The result of an optional part of the drill, or the reason why it was not run. */
type Part<Result> = { readonly wasRun: false; readonly why: string } | ({ readonly wasRun: true } & Result)

/** A topic with another placement (placements.ts). */
export type PlacementReport = { readonly placement: string } & Part<{ readonly topic: string } & LoadResult>

/** The read-process-write loops (processors.ts). */
export type TransactionsReport = Part<{
  readonly topic: string
  readonly committed: number
  /** The number of transactions that the processors aborted on purpose. */
  readonly aborted: number
  /** Whether the read_committed consumer reached the end of the output. */
  readonly isReadToEnd: boolean
  /** `acknowledged` counts the output records that must exist, and `unknown` the aborted ones that were read. */
  readonly delivery: DeliveryResult
  readonly clients: ReadonlyArray<ClientReport>
}>

/** The workers (share-group.ts). */
export type ShareGroupReport = Part<{
  readonly group: string
  /** Whether the group's start offsets reached the end of the topic. */
  readonly isFinished: boolean
  readonly jobs: JobsResult
  readonly clients: ReadonlyArray<ClientReport>
}>

/** The fields that every report has, even if the drill was aborted. */
export interface DrillRecord {
  readonly format: 1
  /** The reasons why the drill did not pass. */
  readonly problems: ReadonlyArray<string>
  readonly startedAt: string
  readonly endedAt: string
  readonly region: string
  readonly place: string
  readonly notCut: ReadonlyArray<string>
  readonly versions: Readonly<Record<string, string>>
  readonly settings: Readonly<Record<string, string>>
  readonly timeline: ReadonlyArray<TimelineEvent>
}

/** The report of an aborted drill, which proves nothing. */
export interface AbortedReport extends DrillRecord {
  readonly verdict: "broken off"
}

export interface DrillReport extends DrillRecord, LoadResult {
  readonly verdict: "passed" | "failed"
  readonly topic: string
  /** The start of each phase, in milliseconds since the drill started. */
  readonly phases: {
    /** The time at which every client had succeeded at least once. */
    readonly beginMs: number
    readonly awayMs: number
    readonly backMs: number
    /** Null if the drill did not observe a recovery. */
    readonly healedMs: number | null
    readonly endMs: number
  }
  /** Whether the recovery time includes the repair of missing copies. If false, it covers only the clients. */
  readonly isRepairWatched: boolean
  readonly placements: ReadonlyArray<PlacementReport>
  readonly transactions: TransactionsReport
  readonly shareGroup: ShareGroupReport
  readonly cut: ReadonlyArray<string>
}

/** Lists the reasons why the drill fails. The list is empty if the drill passes. */
export const problemsOf = (
  delivery: DeliveryResult,
  clients: ReadonlyArray<ClientReport>,
  healing: { readonly isWatched: boolean; readonly hasHealed: boolean }
): ReadonlyArray<string> => [
  ...deliveryProblems(delivery, "read that no producer sent"),
  ...(delivery.acknowledged === 0 ? ["no record was acknowledged, so nothing is proven"] : []),
  ...clientProblems(clients),
  ...(healing.isWatched && !healing.hasHealed ? ["the region did not recover in time"] : [])
]

const deliveryProblems = (delivery: DeliveryResult, unknownText: string): ReadonlyArray<string> => {
  const { lost, doubled, outOfOrder, unknown } = delivery
  const counts = Object.entries({ lost, duplicated: doubled, "out of order": outOfOrder, [unknownText]: unknown })
  return counts.flatMap(([what, count]) => (count === 0 ? [] : [`${recordsText(count)} ${what}`]))
}

const clientProblems = (clients: ReadonlyArray<ClientReport>): ReadonlyArray<string> =>
  clients.flatMap(({ kind, region, problem }) => (problem === undefined ? [] : [`${kind} ${region}: ${problem}`]))

/** Lists the reasons why the transactional part fails the drill. A part that was not run has none. */
export const transactionProblemsOf = (transactions: TransactionsReport): ReadonlyArray<string> => {
  if (!transactions.wasRun) return []
  const { delivery, clients, isReadToEnd } = transactions
  return [
    ...deliveryProblems(delivery, "read although they were aborted").map((problem) => `transactions: ${problem}`),
    ...(isReadToEnd ? [] : ["transactions: the consumer did not reach the end of the output in time"]),
    ...clientProblems(clients)
  ]
}

export const shareGroupProblemsOf = (group: ShareGroupReport): ReadonlyArray<string> => {
  if (!group.wasRun) return []
  const { accepted, lost, deliveredAfterAcceptance } = group.jobs
  const problems = [
    lost > 0 && `${jobsText(lost)} lost`,
    deliveredAfterAcceptance > 0 && `${jobsText(deliveredAfterAcceptance)} delivered after a confirmed acceptance`,
    accepted === 0 && "no acceptance was confirmed, so nothing is proven",
    !group.isFinished && "its start offsets did not reach the end of the topic in time"
  ]
  return problems.flatMap((problem) => (problem ? `share group: ${problem}` : [])).concat(clientProblems(group.clients))
}

export const placementProblemsOf = (placements: ReadonlyArray<PlacementReport>): ReadonlyArray<string> =>
  placements.flatMap((each) => {
    const problems = each.wasRun ? problemsOf(each.delivery, each.clients, { isWatched: false, hasHealed: true }) : []
    return problems.map((problem) => `${each.placement}: ${problem}`)
  })

export const PLACEMENT_COLUMNS = ["placement", "acknowledged", "lost", "longest write pause", "longest read pause"]

/** Returns one row for the main topic, and one for each other placement. */
export const placementRows = (report: DrillReport): ReadonlyArray<ReadonlyArray<string>> =>
  [{ ...report, placement: "quorum", wasRun: true as const }, ...report.placements].map((each) => {
    if (!each.wasRun) return [each.placement, "NOT TESTED", "", "", ""]
    const { placement, delivery, clients } = each
    const pauseOf = (kind: ClientReport["kind"]): string =>
      secondsText(Math.max(...clients.map((client) => (client.kind === kind ? lengthOf(client.longestPause) : 0))))
    const counts = [delivery.acknowledged, delivery.lost].map(countText)
    return [placement, ...counts, pauseOf("producer"), pauseOf("consumer")]
  })

export const transactionsText = (transactions: TransactionsReport): string => {
  if (!transactions.wasRun) return `NOT TESTED, because ${transactions.why}`
  const { committed, aborted, delivery } = transactions
  const verdict = transactionProblemsOf(transactions).length === 0 ? "processed" : "NOT processed"
  const counts = `${countText(committed)} committed, ${countText(aborted)} aborted on purpose`
  return `${counts}, ${recordsText(delivery.acknowledged)} ${verdict} exactly once`
}

export const shareGroupText = (group: ShareGroupReport): string => {
  if (!group.wasRun) return `NOT TESTED, because ${group.why}`
  const { accepted, unconfirmed, lost, deliveredAfterAcceptance } = group.jobs
  const others = unconfirmed === 0 ? "" : ` (and ${countText(unconfirmed)} unconfirmed)`
  return `${jobsText(accepted)} accepted${others}, ${countText(lost)} lost, ${countText(deliveredAfterAcceptance)} delivered after a confirmed acceptance`
}

/** Returns the producers, the consumers, the processors and the workers. */
export const allClientsOf = ({ clients, transactions, shareGroup }: DrillReport): ReadonlyArray<ClientReport> => [
  ...clients,
  ...[transactions, shareGroup].flatMap((part) => (part.wasRun ? part.clients : []))
]

const jobsText = (count: number): string => `${countText(count)} job${count === 1 ? "" : "s"}`

export const recordsText = (count: number): string => `${countText(count)} record${count === 1 ? "" : "s"}`

/** Formats a count, for example `12,345`. */
export const countText = (count: number): string => count.toLocaleString("en-US")

/** Formats a duration, for example `0.8 s` or `75 s`. */
export const secondsText = (ms: number): string => `${(ms / 1_000).toFixed(ms < 10_000 ? 1 : 0)} s`

/** Formats the time that the region needed to recover. */
export const healedText = ({ phases: { backMs, healedMs }, isRepairWatched }: DrillReport): string =>
  healedMs === null ? "not observed" : `${secondsText(healedMs - backMs)}${isRepairWatched ? "" : " (clients only)"}`

/** Formats one line of the timeline. */
export const eventText = ({ atMs, who, what }: TimelineEvent): string =>
  `${(atMs / 1_000).toFixed(1).padStart(7)} s  ${who.padEnd(WHO_WIDTH)}  ${what}`

const WHO_WIDTH = 19

/** Formats the summary that is printed below the timeline. */
export const verdictText = (report: DrillReport): string => {
  const { delivery, phases, problems } = report
  const { acknowledged, lost, doubled, outOfOrder, sent } = delivery
  const unanswered = sent - acknowledged
  const rows = allClientsOf(report).map(({ kind, region, records, longestPause }) => {
    const pause = secondsText(lengthOf(longestPause))
    return `  ${`${kind} ${region}`.padEnd(WHO_WIDTH + 2)}${countText(records).padStart(9)}${pause.padStart(16)}`
  })
  const healed = `${healedText(report)}${phases.healedMs === null ? "" : " after the region was back"}`
  return [
    "",
    `  ${"client".padEnd(WHO_WIDTH + 2)}${"records".padStart(9)}${"longest pause".padStart(16)}`,
    ...rows,
    "",
    ...textTable(PLACEMENT_COLUMNS, placementRows(report)).map((line) => `  ${line}`),
    "",
    `  acknowledged  ${countText(acknowledged)}${unanswered === 0 ? "" : ` (and ${countText(unanswered)} unacknowledged)`}`,
    `  lost          ${countText(lost)}`,
    `  duplicated    ${countText(doubled)}`,
    `  order         ${outOfOrder === 0 ? "kept" : `broken ${countText(outOfOrder)} times`}`,
    `  transactions  ${transactionsText(report.transactions)}`,
    `  share group   ${shareGroupText(report.shareGroup)}`,
    `  recovered     ${healed}`,
    "",
    report.verdict === "passed"
      ? `PASSED: region ${report.region} was down for ${secondsText(phases.backMs - phases.awayMs)}, and nothing was lost`
      : `FAILED: ${problems.join("; ")}`,
    ""
  ].join("\n")
}
