/**
 * Checks that every live segment is in an agent's memory or in a segment list.
 *
 * When an entry marks a window of the log as indexed, the window's lists must contain all of its live segments. At the
 * end, each agent's state and the lists together must contain every segment that the log refers to. Some seeds then
 * leave the cluster idle: all segments must soon be listed, and the log must stop growing.
 *
 * In some seeds, an older version without segment lists has flushed the first window. The lists must then never be
 * marked as complete.
 */
import { type LogState, type MutableLogState } from "#core/log/state/log-state.ts"
import { residentSegments } from "#core/log/tail/resident-segments.ts"
import { decodeSegmentList, type ListedSegment, periodOf } from "#core/log/format/segment-list.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type SegmentList, type SegmentListQuery } from "#core/ports/metadata-store.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { garbageSetOf } from "#replication/garbage-collection/garbage-lists.ts"
import { INDEX_FLUSH_MAX_MS } from "../cluster/agent.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type Simulation } from "../simulation.ts"
import { type CommittedSegment } from "./references.ts"
import { type SegmentCommitted } from "#core/log/features/segments/format.ts"

/** The index flusher polls every 700 ms, and may be backing off after a failure. */
const SLACK_MS = 32_000
/** An idle cluster must flush all runs from memory within this time. */
const REST_MS = 2 * INDEX_FLUSH_MAX_MS + SLACK_MS
/** How often requests that were still in flight may restart that wait. */
const RESTS_MAX = 10
const LOOK_MS = 500

type ReadLists = (query: SegmentListQuery) => ReadonlyArray<SegmentList>

export class Listed {
  readonly #read: ReadLists
  readonly #bucketSets: ReadonlyArray<string>
  /** The last seq of each index window, in log order. */
  readonly windows: Array<number> = []

  constructor(bucketSets: ReadonlyArray<string>, read: ReadLists) {
    this.#bucketSets = bucketSets
    this.#read = read
  }

  /** Checks an `indexed` entry that has just appeared. `segments` are the live segments. */
  indexed(throughSeq: number, segments: ReadonlyArray<CommittedSegment>): void {
    const after = this.windows.at(-1) ?? 0
    this.windows.push(throughSeq)
    const ofWindow = segments.filter(({ seq }) => seq > after && seq <= throughSeq)
    if (ofWindow.length === 0) return
    const lists = this.lists().filter((list) => list.throughSeq === throughSeq)
    const listed = segmentsOf(lists)
    for (const { seq, effect } of ofWindow) {
      checkListed(listed.get(effect.segmentId), effect, { seq, throughSeq, lists: lists.length })
    }
  }

  /** Returns the lists of all bucket sets. */
  lists(): ReadonlyArray<SegmentList> {
    return this.#bucketSets.flatMap((bucketSet) => this.listsOf(bucketSet))
  }

  garbageLists(): ReadonlyArray<SegmentList> {
    return this.#bucketSets.flatMap((bucketSet) => this.listsOf(garbageSetOf(bucketSet)))
  }

  /** Returns the object keys of the segments in the lists of this kind. */
  keys(kind: "live" | "garbage"): ReadonlyArray<string> {
    return this.#bucketSets.flatMap((bucketSet) =>
      this.listsOf(kind === "live" ? bucketSet : garbageSetOf(bucketSet))
        .flatMap(decodeSegmentList)
        .map((segment) => segmentKey({ ...segment, bucketSet }))
    )
  }

  listsOf(bucketSet: string): ReadonlyArray<SegmentList> {
    const found: Array<SegmentList> = []
    const query = {
      shard: 0,
      bucketSet,
      fromMs: 0,
      beforeMs: Number.MAX_SAFE_INTEGER,
      limit: portLimits.segmentListsPerRead
    }
    for (;;) {
      const last = found.at(-1)
      const some = this.#read(last === undefined ? query : { ...query, after: last })
      if (some.length === 0) return found
      found.push(...some)
    }
  }
}

interface Place extends ListedSegment {
  readonly periodMs: number
  readonly bucketSet: string
}

const segmentsOf = (lists: ReadonlyArray<SegmentList>): ReadonlyMap<Uuid, Place> => {
  const segments = new Map<Uuid, Place>()
  for (const list of lists) {
    for (const segment of decodeSegmentList(list)) {
      segments.set(segment.segmentId, { ...segment, periodMs: list.periodMs, bucketSet: list.bucketSet })
    }
  }
  return segments
}

const checkListed = (
  found: Place | undefined,
  { segmentId, createdAtMs, segmentBytes, bucketSet }: SegmentCommitted,
  facts: Readonly<Record<string, unknown>>
): void => {
  const where = { ...facts, segmentId, createdAtMs }
  if (found === undefined) throw new CheckFailed("listed", "a segment has left memory that is in no list", where)
  const isSame =
    found.createdAtMs === createdAtMs && found.segmentBytes === segmentBytes && found.bucketSet === bucketSet
  if (isSame && found.periodMs === periodOf(createdAtMs)) return
  throw new CheckFailed("listed", "a list says other things of a segment than the log", { ...where, ...found })
}

/** If `isLeftAlone` is set, this also waits until the cluster is idle, and checks that it stays idle. */
export const checkListedAtEnd = (simulation: Simulation, isLeftAlone: boolean): void => {
  const { world } = simulation
  checkStates(simulation)
  if (world.failure === undefined) checkMarker(simulation)
  if (world.failure === undefined && isLeftAlone) checkRest(simulation)
}

const checkStates = ({ world, cluster, truth, listed }: Simulation): void => {
  const lists = segmentsOf(listed.lists())
  for (const { name, running } of cluster.agents) {
    const resident = residentOf(running!.log.state)
    for (const { seq, effect } of truth.livingSegments()) {
      if (seq > resident.seq || resident.segments.has(effect.segmentId) || lists.has(effect.segmentId)) continue
      const facts = { agent: name, seq, segmentId: effect.segmentId }
      return world.fail("listed", "a segment is neither in an agent's memory nor in a list", facts)
    }
  }
}

const residentOf = (state: LogState) => {
  for (const slices = residentSegments(state); ;) {
    const slice = slices.next()
    if (slice.done === true) return slice.value
  }
}

const checkMarker = ({ world, cluster, listed }: Simulation): void => {
  if (listed.windows.length === 0) return
  const isThere = listed.listsOf("").length > 0
  if (isThere !== cluster.database.isFirstWindowUnlisted) return
  const what = isThere ? "of a log whose first window has none" : "that are whole"
  world.fail("listed", `lists ${what} ${isThere ? "say that they are whole" : "do not say so"}`)
}

const checkRest = ({ world, cluster, truth, listed }: Simulation): void => {
  const isAtRest = (): boolean => cluster.agents.every(({ running }) => restOf(running!.log.state))
  const startedAtMs = world.nowMs
  let last = { atMs: startedAtMs, count: truth.segments.length }
  while (world.failure === undefined && !isAtRest()) {
    // A producer with acks=0 may have sent requests that its agent has not read yet.
    if (truth.segments.length > last.count) last = { atMs: world.nowMs, count: truth.segments.length }
    if (world.nowMs > last.atMs + REST_MS) {
      return world.fail("listed", "runs stay in memory though nothing comes", { waitedMs: world.nowMs - last.atMs })
    }
    if (world.nowMs > startedAtMs + RESTS_MAX * REST_MS) {
      return world.fail("listed", "segments keep coming though nobody sends anything", { segments: last.count })
    }
    world.runUntil(world.nowMs + LOOK_MS)
  }
  const windows = listed.windows.length
  const seq = seqOf(cluster)
  world.runUntil(world.nowMs + INDEX_FLUSH_MAX_MS + 2_000)
  const more = listed.windows.length - windows
  // A flush appends two entries. Late segments and retention may still append others, and those justify further windows.
  if (more > 0 && seqOf(cluster) - seq <= 2 * more) {
    world.fail("listed", "the log of a cluster at rest grows", { windows: more })
  }
}

const seqOf = ({ agents }: Simulation["cluster"]): number =>
  Math.max(...agents.map(({ running }) => running!.log.state.seq))

/** Whether the index flusher has no work left. A window also deletes the pages of purged topics. */
const restOf = (state: LogState): boolean =>
  state.storedTopics().every(({ partitions }) => partitions.every(({ runCount }) => runCount === 0)) &&
  state.rewrites.unlisted.length === 0 &&
  (state as MutableLogState).deletedTopicIds.values().every((seq) => seq <= state.indexedSeq)
