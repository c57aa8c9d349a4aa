/**
 * Segment lists and memory together know every segment: at the moment when an entry says that a window of the log is
 * indexed, each segment of the window that a living topic's records are in is in the window's list; and in the end every
 * apply and the lists have all that the log refers to. Some clusters are left alone: all is listed soon, and then nothing more
 * is appended.
 *
 * In some runs the log's first window is one of an older program, which knew of no lists. Those must never say that they are
 * whole.
 */
import { type SegmentCommitted } from "#core/log/format/effect.ts"
import { LEVEL_OF_STORAGE } from "#core/log/format/format-level.ts"
import { type LogState, type MutableLogState } from "#core/log/state/log-state.ts"
import { residentSegments } from "#core/log/state/resident-segments.ts"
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

/** The index flusher looks every 700 ms, and may have failed lately. */
const SLACK_MS = 32_000
/** In which runs leave the memory of a cluster at rest. */
const REST_MS = 2 * INDEX_FLUSH_MAX_MS + SLACK_MS
/** So often may something that was under way begin it anew. */
const RESTS_MAX = 10
const LOOK_MS = 500

type ReadLists = (query: SegmentListQuery) => ReadonlyArray<SegmentList>

export class Listed {
  readonly #read: ReadLists
  readonly #bucketSets: ReadonlyArray<string>
  /** Ends of windows, in the order of their entries. */
  readonly windows: Array<number> = []

  constructor(bucketSets: ReadonlyArray<string>, read: ReadLists) {
    this.#bucketSets = bucketSets
    this.#read = read
  }

  /** The entry has just appeared. `segments` are those of living topics. */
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

/** `isLeftAlone`: what it takes until a cluster has come to rest, and then some. */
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
    // Who asks for no answers may have sent more than its agent has taken yet.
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
  // Segments may still come, and records that grow too old go: windows are due to their entries too.
  if (more > 0 && seqOf(cluster) - seq <= more) {
    world.fail("listed", "the log of a cluster at rest grows", { windows: more })
  }
}

const seqOf = ({ agents }: Simulation["cluster"]): number =>
  Math.max(...agents.map(({ running }) => running!.log.state.seq))

/** Pages of purged topics go with a window, too. */
const restOf = (state: LogState): boolean =>
  state.storedTopics().every(({ partitions }) => partitions.every(({ runCount }) => runCount === 0)) &&
  state.rewrites.unlisted.length === 0 &&
  (state.formatLevel < LEVEL_OF_STORAGE ||
    (state as MutableLogState).deletedTopicIds.values().every((seq) => seq <= state.indexedSeq))
