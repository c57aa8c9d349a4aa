/**
 * Decides whether the archive provably has every acknowledged commit (docs/internals/decisions/0062). A close mark is a
 * proof, unless an available bucket has a later epoch marker. Without one, the proof has two parts:
 *
 * 1. The sequencer of the archive's last epoch has appended no unknown row. Either its final statement lists its last
 *    rows, or the archive ends with the row that begins its epoch, and it has written no marker.
 * 2. No other sequencer has followed it, because no member of the quorum has a later epoch marker.
 */
import { Effect, Result } from "effect"
import { type LogEffect } from "#core/log/format/effect.ts"
import { decodeEntry } from "#core/log/format/entry.ts"
import { FEATURE_LEVELS } from "#core/log/format/format-level.ts"
import { isResource } from "#core/log/format/resource.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { type LogRow } from "#core/ports/metadata-store.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { type BucketMembers, bucketMembersIn, bucketMembersOf } from "#regions/bucket-members.ts"
import { REGIONS_RESOURCE } from "#regions/drained-regions.ts"
import { CLUSTER_KEY, decodeIdentity } from "../buckets/bucket-identity.ts"
import { type ArchiveUnavailable, getFrom, listKeys } from "./archive-buckets.ts"
import { readClosedAtMs } from "./close-marks.ts"
import { epochNameOf } from "./epoch-markers.ts"
import { type FinalStatement, readFinalStatement } from "./final-statement.ts"
import { compareEpochs, type EpochName, MARKERS_PREFIX, parseMarkerKey } from "./layout.ts"
import { archiveLimits } from "./limits.ts"
import { listLogObjects, readLogObject } from "./log-objects.ts"
import { type OpenedArchive } from "./open-archive.ts"

export type Completeness =
  | {
      readonly kind: "complete"
      /** The log's time of the clean stop, or undefined if there was none. */
      readonly closedAtMs: number | undefined
      /** The rows that follow the end of the archive, and that an agent may have acknowledged. A rebuild commits them. */
      readonly rowsInFlight: ReadonlyArray<LogRow>
    }
  | { readonly kind: "incomplete"; readonly why: string }

const incomplete = (why: string): Completeness => ({ kind: "incomplete", why })

const NOT_STOPPED = "the last sequencer is still running, or did not stop in order"
const LATER = "a later sequencer has run, whose rows are not archived"

/** `end` is the log state at the last row that the rebuild has. */
export const findCompleteness = Effect.fnUntraced(function* (
  archive: OpenedArchive,
  end: LogState
): Effect.fn.Return<Completeness, ArchiveUnavailable> {
  const closedAtMs = yield* readClosedAtMs(archive, end.seq)
  const name = epochNameOf(end)
  if (closedAtMs !== undefined)
    return (yield* hasLaterMarker(archive, name))
      ? incomplete(LATER)
      : { kind: "complete", closedAtMs, rowsInFlight: [] }
  if (name === undefined)
    return incomplete(`the agents did not stop cleanly, and the format level was below ${FEATURE_LEVELS.epochMarkers}`)
  const statement = yield* readFinalStatement(archive, name)
  if (statement === undefined && !(yield* endsWithNewEpoch(archive, end))) return incomplete(NOT_STOPPED)
  const rowsInFlight = statement === undefined ? [] : rowsAfter(end, statement)
  if (typeof rowsInFlight === "string") return incomplete(rowsInFlight)
  const read = (member: string) => readMarkers(member, archive.buckets.bucketNamed(member), end)
  const listings = yield* Effect.forEach(memberNamesOf(archive, end), read, { concurrency: "unbounded" })
  // A database that has lost rows can give one epoch to two sequencers.
  const isUnexplained = (marker: EpochName): boolean =>
    compareEpochs(marker, name) === 0
      ? statement === undefined || marker.holderId !== name.holderId
      : compareEpochs(marker, name) > 0
  if (listings.some((markers) => typeof markers !== "string" && markers.some(isUnexplained)))
    return incomplete(statement === undefined ? NOT_STOPPED : LATER)
  const problem = listings.find((markers) => typeof markers === "string")
  return problem === undefined ? { kind: "complete", closedAtMs, rowsInFlight } : incomplete(problem)
})

/** An agent that was paused until its membership expired does not notice a close, and may take over when it resumes. */
const hasLaterMarker = ({ buckets }: OpenedArchive, name: EpochName | undefined) =>
  Effect.map(buckets.list(MARKERS_PREFIX), ({ holders }) =>
    holders.keys().some((key) => {
      const marker = parseMarkerKey(key)
      return name !== undefined && marker !== undefined && compareEpochs(marker, name) > 0
    })
  )

/** The agent that a stopping sequencer hands over to may stop too, before it learns of its epoch. */
const endsWithNewEpoch = Effect.fnUntraced(function* (
  archive: OpenedArchive,
  end: LogState
): Effect.fn.Return<boolean, ArchiveUnavailable> {
  const name = (yield* listLogObjects(archive)).find(({ lastSeq, epoch }) => lastSeq === end.seq && epoch === end.epoch)
  const row = name && (yield* readLogObject(archive, name))?.at(-1)
  return row?.nonce === end.nonce && row.epoch === end.epoch && decodeEntry(row.entry)[0]?.kind === "epoch-begun"
})

const rowsAfter = (end: LogState, statement: FinalStatement): OrProblem<ReadonlyArray<LogRow>> => {
  const index = [statement, ...statement.rows].findIndex(({ nonce }) => nonce === end.nonce)
  if (index < 0) {
    return end.seq < statement.seq
      ? `the last sequencer had rows up to ${statement.seq + statement.rows.length}`
      : `row ${end.seq} is not one of the last sequencer's rows`
  }
  const rows = statement.rows.slice(index)
  return rows.some(({ entry }) => decodeEntry(entry).some((effect) => redirectsMarkers(effect, end)))
    ? "the last sequencer stopped during a change of the write quorum or of the archive's key"
    : rows
}

/** After such an effect, a successor may write its marker to another bucket, or write none. */
const redirectsMarkers = (effect: LogEffect, end: LogState): boolean =>
  effect.kind === "archive-set" ||
  (effect.kind === "configured" &&
    isResource(effect.resource, REGIONS_RESOURCE) &&
    membersText(bucketMembersIn(effect.configs)) !== membersText(bucketMembersOf(end)))

const membersText = (members: BucketMembers): string => JSON.stringify([...members])

/** The topology file of a rebuild may omit a member. It counts only until the log lists members. */
const memberNamesOf = ({ buckets }: OpenedArchive, end: LogState): ReadonlyArray<string> => {
  const listed = [...bucketMembersOf(end)].filter(
    ([, { state, sets }]) => state === "counts" && sets.includes(QUORUM_SET)
  )
  return listed.length > 0 ? listed.map(([name]) => name) : buckets.memberNames()
}

/** Returns a problem unless the bucket shows every marker that it has got since the end of the archive. */
const readMarkers = Effect.fnUntraced(function* (
  name: string,
  bucket: Bucket | undefined,
  end: LogState
): Effect.fn.Return<OrProblem<ReadonlyArray<EpochName>>> {
  const unavailable = `bucket ${name} is not available, and may show a later sequencer`
  if (bucket === undefined) return unavailable
  // The identity is read last, so that it also shows a replacement just before the listing.
  const isValid = (bytes: Buffer): boolean => decodeIdentity(bytes)?.clusterId === end.clusterId
  const read = yield* Effect.result(
    Effect.all([listKeys(bucket, MARKERS_PREFIX), getFrom(bucket, CLUSTER_KEY, isValid)])
  )
  if (Result.isFailure(read)) return unavailable
  const [keys, bytes] = read.success
  const emptySinceMs = bytes !== undefined && isValid(bytes) ? decodeIdentity(bytes)!.emptySinceMs : Infinity
  if (emptySinceMs > 0 && emptySinceMs > end.timeMs - archiveLimits.emptiedMarginMs)
    return `bucket ${name} was emptied or replaced, and may have shown a later sequencer`
  return keys.flatMap((key) => parseMarkerKey(key) ?? [])
})
