/** What the copiers and source cleaners of an agent work with (tiering.ts). */
import { Effect } from "effect"
import { type Uuid } from "#core/model/uuid.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import { incarnationName, type IncarnationOf } from "#replication/buckets/incarnation.ts"
import { type CopyEngine, type CopyPlace } from "../copy-engine.ts"
import { periodRangeOf, readSegments, type ResidentSegment } from "../expected.ts"
import { movedName, type MovingSet } from "./tiering-plan.ts"

/** The segments that may be referenced, according to one log state. */
export interface ReferencedSegments {
  /**
   * A segment that was created at or before this time is either committed in this log state or can never be committed.
   */
  readonly throughMs: number
  /**
   * The segments that runs in memory refer to. Any later read of the segment lists finds all other referenced segments.
   */
  readonly segments: Iterable<ResidentSegment>
}

export interface MoveOptions extends CopyPlace {
  readonly shard: number
  readonly incarnationOf: IncarnationOf
  /** The timeout of small reads. */
  readonly getTimeoutMs: number
  /** Reads the referenced segments from this agent's log state. */
  readonly referenced: Effect.Effect<ReferencedSegments>
  /** Returns whether an operator has given the segment up. Tiering does not wait for such a segment. */
  readonly isAbandoned: (address: SegmentAddress) => boolean
  /** Returns the log's time. */
  readonly nowMs: () => number
  /**
   * Returns whether all live agents have this agent's topology. An agent with a different `movesTo` might not find a
   * moved segment.
   */
  readonly isTopologyShared: Effect.Effect<boolean>
}

/** The state that copiers and source cleaners share. */
export interface Tiering extends MoveOptions {
  readonly engine: CopyEngine
  readonly store: MetadataStore["Service"]
  readonly removed: Record<string, number>
  /** Returns whether this agent owns the given task of the set. */
  readonly isMine: (set: MovingSet, task: string) => boolean
}

/** Returns those of the set's given segments that may be referenced, and that no operator has given up. */
export const findReferenced = Effect.fnUntraced(function* (
  tiering: Tiering,
  segments: ReadonlyArray<SegmentAddress>
): Effect.fn.Return<ReadonlySet<Uuid>, MetadataError> {
  const found = new Set<Uuid>()
  if (segments.length === 0) return found
  const wanted = new Set(segments.filter((each) => !tiering.isAbandoned(each)).map(({ segmentId }) => segmentId))
  const residents = [...(yield* tiering.referenced).segments].filter(({ segmentId }) => wanted.has(segmentId))
  for (const period of new Map(segments.map(periodRangeOf).map((range) => [range.fromMs, range])).values()) {
    const { expected } = yield* readSegments(tiering, residents, period)
    for (const { address } of expected) if (wanted.has(address.segmentId)) found.add(address.segmentId)
  }
  return found
})

/** Returns the recorded progress of a target, or undefined if its identity is unknown. */
export const readMovedMs = (
  { store, incarnationOf }: Tiering,
  set: string,
  bucket: string
): Effect.Effect<number | undefined, MetadataError> => {
  const incarnation = incarnationOf(bucket)
  return incarnation ? store.progress(movedName(set, incarnationName(bucket, incarnation))) : Effect.undefined
}
