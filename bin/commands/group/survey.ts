/**
 * Measures the lag and the condition of groups from outside the cluster. The lag follows the rules of the status
 * (core/groups/coordinator/group-lag.ts). Kafka's APIs have no history, so the command observes the offsets itself.
 */
import { Effect } from "effect"
import { type GroupMember } from "#core/client/admin/group-members.ts"
import { listGroups } from "#core/client/admin/groups.ts"
import { type PartitionOffset, type PartitionPlace } from "#core/client/admin/list-offsets.ts"
import { type Cluster, type View } from "#core/client/cluster.ts"
import { leaderIn, retrying } from "#core/client/leaders.ts"
import { clientLimits } from "#core/client/limits.ts"
import { fetchOnce } from "#core/client/reading/fetch-once.ts"
import { paceLimits } from "#core/groups/rules/limits.ts"
import {
  type Condition,
  conditionOf,
  type Mark,
  observePaces,
  type Pace,
  paceOf,
  type Position
} from "#core/groups/rules/pace.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"
import { durationText, plural } from "#core/model/text/formatting.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { batchBytes, isControl, walkBatches } from "#core/records/batch-header.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { type GroupClient, hostOf, type LagFields, lagFieldsOf, rankOf } from "#reports/status/lag.ts"
import { timeoutMs } from "../shared/admin-client.ts"
import { print } from "../shared/output.ts"
import { type Extent, placesOf, placeText, readExtents } from "../shared/partitions.ts"
import { groupCommandLimits } from "./limits.ts"
import { type ReadGroup, readGroups, subscribedTopicsOf } from "./reading.ts"

export interface Client extends GroupClient {
  readonly memberId: string
}

export interface PartitionReport extends PartitionPlace, LagFields {
  /** The committed offset, the start offset of a share group, or -1. */
  readonly offset: number
  /** These two and the lag are null if the partition's leader does not respond. */
  readonly logStartOffset: number | null
  readonly endOffset: number | null
  /** Null if the group has no members. */
  readonly pace: Pace | null
  /** Null if no member owns the partition, and in a share group. */
  readonly owner: Client | null
}

export interface GroupReport extends LagFields {
  readonly name: string
  readonly type: string
  readonly state: string
  readonly condition: Condition
  readonly problem: string | undefined
  readonly members: ReadonlyArray<Client>
  /** The stalled partitions, then the slow ones, each by descending lag. */
  readonly partitions: ReadonlyArray<PartitionReport>
}

/** Returns the groups, the worst first. It ends as soon as all conditions are known, or after `observeMs`. */
export const surveyGroups = Effect.fnUntraced(function* (
  cluster: Cluster,
  isSelected: (name: string) => boolean,
  observeMs: number
) {
  const listed = (yield* listGroups(cluster, timeoutMs)).filter(({ groupId }) => isSelected(groupId))
  const reports = new Map<string, GroupReport>()
  const marks = new Map<string, ReadonlyMap<string, Mark>>()
  let first: { readonly atMs: number; readonly markers: ReadonlySet<string> } | undefined
  for (let pending = listed; pending.length > 0;) {
    const isFirst = first === undefined
    const groups = yield* readGroups(cluster, pending)
    const bounds = yield* readBounds(cluster, groups)
    const nowMs = yield* monotonicMs
    first ??= { atMs: nowMs, markers: yield* findTrailingMarkers(cluster, groups, bounds) }
    for (const group of groups) {
      const measured = measure(group, bounds, first.markers)
      const windowMs = Math.max(observeMs, paceLimits.windowMs)
      marks.set(group.groupId, observePaces(marks.get(group.groupId), measured.positions, nowMs, windowMs))
      reports.set(group.groupId, reportOf(group, measured, marks.get(group.groupId)!))
    }
    const remainingMs = first.atMs + observeMs - nowMs
    const isUndecided = ({ groupId, state }: ReadGroup): boolean =>
      state === "Stable" &&
      [...marks.get(groupId)!.values()].some(({ pace, offset }) => pace === "unknown" && offset >= 0)
    pending = remainingMs > 0 ? groups.filter(isUndecided) : []
    if (pending.length === 0) break
    const what = `${plural(pending.length, "group")} with lag for up to ${durationText(observeMs)}`
    if (isFirst) yield* print(`observing ${what} (--observe 0s does not wait)\n`)
    yield* Effect.sleep(Math.min(groupCommandLimits.observePauseMs, remainingMs))
  }
  return [...reports.values()].sort((a, b) => rankOf(b) - rankOf(a) || NAMES.compare(a.name, b.name))
})

const NAMES = new Intl.Collator("en", { numeric: true })

interface Bounds {
  readonly view: View
  /** By `placeText`. */
  readonly extents: ReadonlyMap<string, Extent>
}

/** A topic that does not exist, or that the user may not describe, has no partitions. */
const placesIn = (view: View, topic: string) => placesOf(topic, view.topics.get(topic)?.leaders.length ?? 0)

/** Omits the partitions whose leader does not respond, such as those of a topic that is pinned to a failed region. */
const readBounds = Effect.fnUntraced(function* (cluster: Cluster, groups: ReadonlyArray<ReadGroup>) {
  const topics = new Set(
    groups.flatMap((group) => [...subscribedTopicsOf(group), ...group.offsets.map(({ topic }) => topic)])
  )
  cluster.follow(topics)
  const view = yield* retrying(cluster, { operation: "Metadata", timeoutMs }, ({ number }) => cluster.viewAfter(number))
  const places = [...topics].flatMap((topic) => placesIn(view, topic))
  const byLeader = Map.groupBy(places, ({ topic, partition }) => leaderIn(view, topic, partition))
  byLeader.delete(undefined)
  const read = (some: ReadonlyArray<PartitionPlace>) => Effect.orElseSucceed(readExtents(cluster, some), () => [])
  const extents = yield* Effect.forEach(byLeader.values(), read, { concurrency: "unbounded" })
  return { view, extents: new Map(extents.flat().map((each) => [placeText(each), each])) }
})

const rangeText = (place: PartitionPlace, offset: number, endOffset: number): string =>
  `${placeText(place)} ${offset}-${endOffset}`

/**
 * Returns the ranges of lag that have only transaction markers. An exactly-once application never commits past them, and would
 * look stalled. Without the permission to read the topic, the markers count as lag.
 */
const findTrailingMarkers = Effect.fnUntraced(function* (
  cluster: Cluster,
  groups: ReadonlyArray<ReadGroup>,
  { extents }: Bounds
) {
  const lags = groups
    .flatMap(({ offsets }) => offsets)
    .map((start) => ({ ...start, end: extents.get(placeText(start))?.end ?? 0 }))
  const small = lags.filter(({ offset, end }) => offset < end && end - offset <= groupCommandLimits.markersMax)
  const starts = new Map(small.map((start) => [rangeText(start, start.offset, start.end), start]))
  // One fetch can have only one offset of each partition.
  const fetches = Map.groupBy(starts.values(), ({ topic, offset, end }) => `${topic} ${end - offset}`)
  const options = { partitionBytes: groupCommandLimits.markerBytes, timeoutMs }
  const fetch = (some: typeof small) => Effect.orElseSucceed(fetchOnce(cluster, some, options), () => [])
  const fetched = yield* Effect.forEach(fetches.values(), fetch, { concurrency: groupCommandLimits.requestsInFlight })
  const markers = fetched.flat().filter(({ batches }) => hasOnlyMarkers(batches))
  return new Set(markers.map((each) => rangeText(each, each.offset, each.nextOffset)))
})

const hasOnlyMarkers = (batches: Buffer): boolean => {
  let hasRecords = false
  walkBatches(batches, (at) => void (hasRecords ||= !isControl(batches, at)))
  return !hasRecords
}

interface NextRecord {
  readonly offset: number
  readonly timestamp?: number
}

/**
 * Returns the first record from `start` on that a consumer with this isolation level reads, or undefined if it finds none.
 * A group's offset often names a transaction marker or a gap that compaction has left, and skipping that would not help. If
 * the records cannot be read or decoded, the result has only the offset of `start`.
 */
export const findNextRecord = Effect.fnUntraced(
  function* (cluster: Cluster, start: PartitionOffset, isReadCommitted: boolean) {
    const options = { partitionBytes: clientLimits.consumerPartitionBytesMax, timeoutMs, isReadCommitted }
    for (let { offset } = start, fetches = 0; fetches < groupCommandLimits.recordFetchesMax; fetches++) {
      const { batches, nextOffset } = (yield* fetchOnce(cluster, [{ ...start, offset }], options))[0]!
      const found = yield* Effect.try(() => firstRecordIn(batches, offset))
      if (found !== undefined || nextOffset === offset) return found
      offset = nextOffset
    }
    return undefined
  },
  (finding, _cluster, { offset }) => Effect.orElseSucceed(finding, (): NextRecord => ({ offset }))
)

const firstRecordIn = (batches: Buffer, offsetMin: number): NextRecord | undefined => {
  const record = new RecordCursor()
  for (let at = 0; at < batches.length; at += batchBytes(batches, at)) {
    if (isControl(batches, at)) continue
    record.open(batches, at)
    while (record.next()) if (record.offset >= offsetMin) return { offset: record.offset, timestamp: record.timestamp }
  }
  return undefined
}

export const clientOf = ({ memberId, clientId, clientHost }: GroupMember): Client => ({
  memberId,
  clientId,
  host: hostOf(clientHost)
})

const measure = (group: ReadGroup, { view, extents }: Bounds, markers: ReadonlySet<string>) => {
  const subscribed = subscribedTopicsOf(group)
  const offsets = new Map(group.offsets.map((each) => [placeText(each), each]))
  const owners = new Map<string, Client>()
  for (const member of group.type === "share" ? [] : group.members) {
    for (const { topic, partitions } of member.assigned)
      for (const partition of partitions) owners.set(placeText({ topic, partition }), clientOf(member))
  }
  const consumed = subscribed.size > 0 ? subscribed : new Set(group.offsets.map(({ topic }) => topic))
  const others = [...consumed]
    .flatMap((topic) => placesIn(view, topic))
    .filter((place) => !offsets.has(placeText(place)))
  // A share group, or a consumer that assigns partitions itself, may never read the partitions in which it has no offset.
  const readsAll = group.protocolType === "consumer"
  const isEmpty = (key: string): boolean => extents.has(key) && extents.get(key)!.start === extents.get(key)!.end
  const positions = new Map<string, Position>()
  const rows = [...group.offsets, ...(readsAll ? others : [])].map(
    ({ topic, partition }): Omit<PartitionReport, "pace"> => {
      const key = placeText({ topic, partition })
      const { offset = -1, lag: shareLag = -1 } = offsets.get(key) ?? {}
      const { start: logStartOffset = null, end: endOffset = null } = extents.get(key) ?? {}
      const owner = owners.get(key) ?? null
      const row = { topic, partition, offset, logStartOffset, endOffset, owner }
      if (logStartOffset === null || endOffset === null) return { ...row, lag: null }
      const readable = markers.has(rangeText(row, offset, endOffset)) ? 0 : endOffset - Math.max(offset, logStartOffset)
      const lag = shareLag >= 0 ? shareLag : Math.max(0, readable)
      positions.set(key, { offset, endOffset, lag, isSubscribed: consumed.has(topic), memberId: owner?.memberId })
      const missed = offset < 0 ? 0 : logStartOffset - offset
      return { ...row, ...lagFieldsOf({ lag, missed, uncommitted: offset < 0 ? lag : 0 }) }
    }
  )
  const isHidden = (topic: string): boolean =>
    view.topics.get(topic)?.errorCode === errorCodes.TOPIC_AUTHORIZATION_FAILED
  const isLowerBound =
    rows.some(({ lag }) => lag === null) ||
    consumed.values().some(isHidden) ||
    (!readsAll && !others.map(placeText).every(isEmpty))
  return { rows, positions, isLowerBound }
}

const reportOf = (
  group: ReadGroup,
  { rows, isLowerBound }: ReturnType<typeof measure>,
  marks: ReadonlyMap<string, Mark>
): GroupReport => {
  const { groupId: name, type, state, problem, members } = group
  const partitions = rows.map((row) => ({
    ...row,
    pace: members.length === 0 ? null : paceOf(marks.get(placeText(row)), row.lag)
  }))
  const paces = new Set(partitions.map(({ pace }) => pace ?? "unknown"))
  if (isLowerBound) paces.add("unknown")
  const sum = (field: "lag" | "missedRecords" | "uncommittedRecords"): number => sumOf(rows, (row) => row[field] ?? 0)
  const [missed, uncommitted] = [sum("missedRecords"), sum("uncommittedRecords")]
  const lag = lagFieldsOf({ lag: sum("lag"), missed, uncommitted, isLowerBound })
  return {
    name,
    type,
    state,
    condition: conditionOf(problem === undefined ? state : null, paces),
    problem,
    ...(rows.some((row) => row.lag !== null) ? lag : { lag: null }),
    members: members.map(clientOf),
    partitions: partitions.sort((a, b) => rankOf(b) - rankOf(a) || NAMES.compare(placeText(a), placeText(b)))
  }
}
