/**
 * Groups connections into applications [pure].
 *
 * Connections belong to one application if they have the same principal, library, version and region, and if their
 * client ids differ only in the parts that libraries and orchestrators generate:
 *
 *     billing-7d9f8b6c5d-x2k4p, billing-7d9f8b6c5d-q8w7z     billing-*
 *     consumer-audit-1, consumer-audit-2                     consumer-audit-*
 *
 * An anonymous client with its library's default id could be any application, so its host identifies it.
 */
import { type ClientConnection, topicsOf } from "#core/agent/client-table.ts"
import { type Refusal } from "#core/model/client-libraries.ts"
import { ANONYMOUS } from "#core/security/rules/principal.ts"
import { sumOfTraffic } from "#reports/status/overview/overview.ts"
import { type Shortened } from "#core/model/collections/shortened.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"
import { roundRate } from "#core/model/text/formatting.ts"
import { type Application, type ClientGroup, type ClientList, type Names, needsAttention } from "./client-list.ts"
import { defectsOf, describeDefect } from "./known-defects.ts"
import { clientListLimits } from "./limits.ts"
import { libraryOf } from "#core/agent/producer-settings.ts"
import { ownLimitOf } from "./own-limit.ts"

/** A UUID, the suffix of a Kubernetes pod, or a number, after a separator. */
const GENERATED_PART =
  /(?<=[-_.])(?:[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}|[b-df-hj-np-tv-z\d]{8,10}-[b-df-hj-np-tv-z\d]{5}|\d+)(?=$|[-_.])/g

export const clientIdPatternOf = (clientId: string): string => clientId.replace(GENERATED_PART, "*")

const DEFAULT_PATTERN = /^(|rdkafka|kgo|sarama|kafkajs|(kafka-python-|aiokafka-)?producer-\*|adminclient-\*)$/

/** Describes a connection as an application of its own. */
export const applicationOf = (connection: ClientConnection): Application => {
  const { clientId, principal, host, region, client, isOpen, producer, consumer, refusal } = connection
  const { library, isLibraryGuessed = false } = libraryOf(connection)
  const defects = defectsOf(library, connection)
  return {
    clientId,
    principal,
    library,
    isLibraryGuessed,
    version: client.version,
    region,
    hosts: { shown: [host], hasMore: false },
    topics: { shown: topicsOf(connection), hasMore: false },
    connections: isOpen ? 1 : 0,
    recordsWrittenPerSecond: producer?.load.recordsPerSecond ?? 0,
    bytesWrittenPerSecond: producer?.load.bytesPerSecond ?? 0,
    recordsReadPerSecond: consumer?.recordsPerSecond ?? 0,
    bytesReadPerSecond: consumer?.bytesPerSecond ?? 0,
    produceRequestsPerSecond: producer?.load.requestsPerSecond ?? 0,
    inlineBytesPerSecond: producer?.inlineBytesPerSecond ?? 0,
    produceLatencyMs: producer?.latencyMs ?? null,
    limit: ownLimitOf(connection),
    hasUnknownZone: connection.hasUnknownZone,
    defects: defects.flatMap(({ id, isAvoided }) => (isAvoided ? [] : id)),
    avoidedDefects: defects.flatMap(({ id, isAvoided }) => (isAvoided ? id : [])),
    refusals: refusal === undefined ? [] : [refusal]
  }
}

/** Merges the parts of each application. The parts are connections, or the applications of several agents. */
export const mergeApplications = (parts: ReadonlyArray<Application>): ReadonlyArray<Application> => {
  const keyOf = ({ clientId, principal, hosts }: Application): ReadonlyArray<string> => {
    const pattern = clientIdPatternOf(clientId)
    return [pattern, principal, principal === ANONYMOUS && DEFAULT_PATTERN.test(pattern) ? hosts.shown[0]! : ""]
  }
  return mergeGroups(parts, keyOf, (same) => ({
    clientId: commonClientIdOf(same),
    principal: same[0]!.principal,
    hosts: unionOfNames(same.map(({ hosts }) => hosts)),
    topics: unionOfNames(same.map(({ topics }) => topics))
  }))
}

/**
 * Merges the groups that have the same library, version, region and key. Besides the fields of `ClientGroup`, a result
 * has only those that `identityOf` returns. The results are in the order of a list.
 */
export const mergeGroups = <Part extends ClientGroup, Identity extends object>(
  parts: ReadonlyArray<Part>,
  keyOf: (part: Part) => ReadonlyArray<string>,
  identityOf: (same: ReadonlyArray<Part>) => Identity
): ReadonlyArray<Identity & ClientGroup> => {
  const groups = Map.groupBy(parts, (part) => JSON.stringify([part.library, part.version, part.region, keyOf(part)]))
  const merged = Array.from(groups.values(), (same) => ({ ...identityOf(same), ...sumOfGroups(same) }))
  return merged.toSorted((left, right) => urgencyOf(right) - urgencyOf(left) || bytesOf(right) - bytesOf(left))
}

export const commonClientIdOf = (same: ReadonlyArray<{ readonly clientId: string }>): string => {
  const { clientId } = same[0]!
  return same.every((each) => each.clientId === clientId) ? clientId : clientIdPatternOf(clientId)
}

/** What one agent knows. */
export interface AgentPart<Row> {
  readonly applications: Shortened<Row>
  /** False if the agent's table had no room for some connections. */
  readonly isComplete: boolean
}

export const gapsOfPart = (agent: string, { applications, isComplete }: AgentPart<unknown>): ReadonlyArray<string> => {
  const { shown, total } = applications
  return [
    ...(isComplete ? [] : [`agent ${agent} has too many connections to track all of them`]),
    ...(total > shown.length ? [`agent ${agent} has reported only ${shown.length} of its ${total} applications`] : [])
  ]
}

export const buildList = <Row extends ClientGroup>(
  rows: ReadonlyArray<Row>,
  rowsMax: number,
  gaps: ReadonlyArray<string>
): ClientList<Row> => {
  const shown = rows.slice(0, rowsMax)
  const defects = unionOf(shown.map((row) => [...row.defects, ...row.avoidedDefects])).map(describeDefect)
  return { applications: { total: rows.length, shown }, defects, gaps }
}

const sumOfGroups = (same: ReadonlyArray<ClientGroup>): ClientGroup => {
  const responses = sumOf(same, (each) => (each.produceLatencyMs === null ? 0 : each.produceRequestsPerSecond))
  const totalMs = sumOf(same, (each) => (each.produceLatencyMs ?? 0) * each.produceRequestsPerSecond)
  const { library, version, region } = same[0]!
  return {
    library,
    isLibraryGuessed: same.some(({ isLibraryGuessed }) => isLibraryGuessed === true),
    version,
    region,
    connections: sumOf(same, ({ connections }) => connections),
    ...sumOfTraffic(same),
    produceRequestsPerSecond: roundRate(sumOf(same, ({ produceRequestsPerSecond }) => produceRequestsPerSecond)),
    inlineBytesPerSecond: roundRate(sumOf(same, ({ inlineBytesPerSecond }) => inlineBytesPerSecond)),
    produceLatencyMs: responses === 0 ? null : roundRate(totalMs / responses),
    limit: same.find(({ limit }) => limit !== null)?.limit ?? null,
    hasUnknownZone: same.some(({ hasUnknownZone }) => hasUnknownZone === true),
    defects: unionOf(same.map(({ defects }) => defects)),
    avoidedDefects: unionOf(same.map(({ avoidedDefects }) => avoidedDefects)),
    refusals: latestOf(same.flatMap(({ refusals }) => refusals))
  }
}

const latestOf = (refusals: ReadonlyArray<Refusal>): ReadonlyArray<Refusal> => {
  const byAge = refusals.toSorted((left, right) => left.agoMs - right.agoMs)
  const byRequest = Map.groupBy(byAge, ({ api, version }) => `${api} ${version}`)
  return Array.from(byRequest.values(), (same) => same[0]!).slice(0, clientListLimits.applicationRefusalsMax)
}

const urgencyOf = (group: ClientGroup): number =>
  (group.refusals.length > 0 ? 2 : Number(group.limit !== null)) + Number(needsAttention(group))

const bytesOf = (group: ClientGroup): number => group.bytesWrittenPerSecond + group.bytesReadPerSecond

const unionOf = (lists: ReadonlyArray<ReadonlyArray<string>>): ReadonlyArray<string> =>
  [...new Set(lists.flat())].toSorted()

const unionOfNames = (lists: ReadonlyArray<Names>): Names => {
  const all = unionOf(lists.map(({ shown }) => shown))
  const shown = all.slice(0, clientListLimits.applicationNamesMax)
  return { shown, hasMore: all.length > shown.length || lists.some(({ hasMore }) => hasMore) }
}
