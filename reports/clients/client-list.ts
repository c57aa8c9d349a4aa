/**
 * The result of `meridian clients --json` [pure]. The field names are a public interface. The status has a part of these
 * fields, so this file also runs in the browser.
 */
import { type Traffic } from "#reports/status/overview/overview.ts"
import { type Shortened } from "#core/model/collections/shortened.ts"
import { type Library, type Refusal } from "#core/model/client-libraries.ts"
import { bytesText, durationText } from "#core/model/text/formatting.ts"

export interface ClientList<Row = Application> {
  /** The applications that need attention come first, and then the busiest. `total` is a lower bound if there are gaps. */
  readonly applications: Shortened<Row>
  /** The defects that the listed applications have. */
  readonly defects: ReadonlyArray<DescribedDefect>
  /** The reasons why clients may be missing, or their rates too low. */
  readonly gaps: ReadonlyArray<string>
}

/** The facts that identify nobody. */
export interface ClientGroup extends Traffic, Library {
  /** The version of the library. It is empty if it is unknown. */
  readonly version: string
  readonly region: string
  /** The open connections. */
  readonly connections: number
  readonly produceRequestsPerSecond: number
  /** The part of `bytesWrittenPerSecond` that is written inline. */
  readonly inlineBytesPerSecond: number
  /** The mean time from reading a Produce request to responding, or null if there was no response. */
  readonly produceLatencyMs: number | null
  /** Null unless the agents have seen that the application's own settings limit one of its producers. */
  readonly limit: OwnLimit | null
  /** Whether the client id names a zone that the region does not have. */
  readonly hasUnknownZone: boolean
  /** The ids of the known defects that the application or its operator must work around. */
  readonly defects: ReadonlyArray<string>
  /** The ids of the known defects that agents work around. */
  readonly avoidedDefects: ReadonlyArray<string>
  /** The unsupported requests of the last 24 hours, the latest first. */
  readonly refusals: ReadonlyArray<Refusal>
}

/** The connections of one application in one region. */
export interface Application extends ClientGroup {
  /** If the instances have different ids, `*` replaces the parts that differ. */
  readonly clientId: string
  readonly principal: string
  readonly hosts: Names
  readonly topics: Names
}

export interface Names {
  readonly shown: ReadonlyArray<string>
  readonly hasMore: boolean
}

export interface OwnLimit {
  readonly cause: string
  readonly why: string
  /** The change, with the library's own names of its settings. */
  readonly advice: string
}

export interface DescribedDefect {
  readonly id: string
  readonly problem: string
  readonly advice: string
}

/** Returns the rows that write inline, starting with the one that writes most. */
export const inlineWritersOf = <Row extends ClientGroup>(
  rows: ReadonlyArray<Row>
): ReadonlyArray<{ readonly row: Row; readonly rateText: string }> =>
  rows
    .map((row) => ({ row, rate: row.inlineBytesPerSecond }))
    .filter(({ rate }) => rate >= 1)
    .toSorted((left, right) => right.rate - left.rate)
    .map(({ row, rate }) => ({ row, rateText: `${bytesText(rate)}/s` }))

export const needsAttention = (group: ClientGroup): boolean => findingsText(group) !== ""

/** core/telemetry/recent-counts.ts has the window. */
export const RATES_NOTE =
  "The rates of clients are means of the last 30 to 60 s, and include connections that have closed since."

export const UNKNOWN_ZONE_ADVICE =
  "zone=NAME in the client id is not a zone of the region, so the client uses agents of all zones: write a zone of the topology"

export const libraryText = ({ library, isLibraryGuessed, version = "" }: Library & { version?: string }): string =>
  `${library || "unknown"} ${isLibraryGuessed === true ? "(guessed)" : version}`.trimEnd()

export const REFUSAL_ADVICE =
  "upgrade the library, or configure it for Kafka 0.11 or later and for offsets in Kafka (docs/reference/kafka-compatibility.md)"

export const refusalsText = ({ refusals }: ClientGroup): string =>
  refusals.map(({ api, version, agoMs }) => `${api} v${version} (${durationText(agoMs)} ago)`).join(", ")

/** The defects of a guessed library may not affect the application. */
export const bugText = ({ isLibraryGuessed }: Library): string =>
  isLibraryGuessed === true ? "possible bug" : "known bug"

/** Returns a few words for a table's cell. They are empty if there is no finding. */
export const findingsText = (group: ClientGroup): string => {
  const { limit, defects, hasUnknownZone, refusals } = group
  return [
    ...(refusals.length > 0 ? ["refused requests"] : []),
    ...(limit === null ? [] : [`limited by ${limit.cause}`]),
    ...(defects.length > 0 ? [`${bugText(group)}s`] : []),
    ...(hasUnknownZone === true ? ["unknown zone"] : [])
  ].join(", ")
}
