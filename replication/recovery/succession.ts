/**
 * Moves a recovered log to a new timeline of the archive (replication/archive/timelines.ts). The recovered log differs
 * from the lost one, so it must not continue the same timeline. A cluster that has never had an archive needs none.
 */
import { Effect, type Scope } from "effect"
import { type LogState, type MutableLogState } from "#core/log/state/log-state.ts"
import { type LogRecovery, RecoveryFailed } from "#core/log/upkeep/log-recovery.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { type Entropy } from "#core/ports/entropy.ts"
import { type MetadataStore } from "#core/ports/metadata-store.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { ActiveBucketSets } from "#regions/active-bucket-sets.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { ArchiveBuckets, type ArchiveError } from "../archive/archive-buckets.ts"
import { BaseWriter, setNamesOf, type WriteError } from "../archive/base-writer.ts"
import { markClosed } from "../archive/close-marks.ts"
import { exposesKey, type KeyCustody, type Timeline } from "../archive/key-shares.ts"
import { linkKey, storeKey } from "../archive/key-store.ts"
import { archivedNoteOf } from "../archive/notes.ts"
import { openArchive, type OpenedArchive } from "../archive/open-archive.ts"
import {
  type ArchiveAccess,
  claimNext,
  findSuccessor,
  isKnownToExist,
  listClaims,
  timelineIn
} from "../archive/timelines.ts"

export interface SuccessionParts {
  /** The buckets and sets of the topology file. */
  readonly declared: Pick<Topology, "buckets" | "bucketSets">
  /** All available buckets, whether or not they are members of a set. */
  readonly buckets: ReadonlyArray<Bucket>
  readonly entropy: Entropy["Service"]
  readonly custody: KeyCustody
}

/** Without a log state, the quorum is that of the topology file. */
export const openOfflineAccess = (
  { buckets, declared, custody, entropy }: SuccessionParts,
  state?: MutableLogState
): Effect.Effect<ArchiveAccess, never, Scope.Scope> =>
  Effect.map(Effect.scope, (scope) => {
    const sets = new ActiveBucketSets(declared)
    if (state !== undefined) sets.follow(state)
    const bucketSet = () => sets.get(QUORUM_SET)!
    return { buckets: new ArchiveBuckets({ buckets, bucketSet, scope, isPatient: true }), custody, entropy }
  })

interface Recovered {
  readonly store: MetadataStore["Service"]
  readonly state: MutableLogState
}

export interface Succession {
  /** Claims a timeline above this number, once. The agents of the previous timeline stop when they see the claim. */
  readonly claim: (after: number) => Effect.Effect<Timeline, ArchiveError | RecoveryFailed>
  /** Claims the timeline that follows this log. Returns undefined if the cluster has never had an archive. */
  readonly claimAfter: (state: LogState) => Effect.Effect<Timeline | undefined, ArchiveError | RecoveryFailed>
  /** Records the new timeline in the log. */
  readonly begin: (state: MutableLogState, recovery: LogRecovery) => Effect.Effect<void, ArchiveError | RecoveryFailed>
  /** Writes the timeline's first base, and closes the timeline until an agent starts. No further row may follow. */
  readonly finish: (recovered: Recovered) => Effect.Effect<void, WriteError | RecoveryFailed>
}

const OVERTAKEN =
  "the archive has begun another timeline while this command was running: check whether another recovery has finished"

/** `archive` is the archive that the log continues, if there is one. */
export const makeSuccession = (
  parts: SuccessionParts,
  access: ArchiveAccess,
  archive: OpenedArchive | undefined
): Succession => {
  let claimed: Timeline | undefined
  let continuesArchive = false
  const claim = Effect.fnUntraced(function* (after: number, previous: Timeline | undefined = archive?.timeline) {
    if (claimed !== undefined) return claimed
    if (archive !== undefined && (yield* openArchive(access))?.timeline.number !== archive.timeline.number)
      return yield* new RecoveryFailed({ message: OVERTAKEN })
    return (claimed = yield* claimNext(access, { after, previous }))
  })
  const claimAfter = Effect.fnUntraced(function* (state: LogState) {
    if (state.archive.timeline === 0 && (yield* listClaims(access)).length === 0) return undefined
    return yield* claim(state.archive.timeline, timelineIn(state) ?? archive?.timeline)
  })
  const begin = Effect.fnUntraced(function* (state: MutableLogState, recovery: LogRecovery) {
    const timeline = yield* claimAfter(state)
    if (timeline === undefined) return
    const { number, key } = timeline
    continuesArchive = state.archive.timeline === archive?.timeline.number
    const setting = { timeline: number, key, isExposed: exposesKey(parts.custody) }
    const { result } = yield* recovery.submit({ kind: "set-archive", ...setting })
    if (result !== "set") return yield* new RecoveryFailed({ message: `the log rejects timeline ${number}` })
  })
  const finish = Effect.fnUntraced(function* ({ store, state }: Recovered) {
    const timeline = timelineIn(state)
    if (timeline === undefined) return
    const ofTimeline = { ...(yield* openOfflineAccess(parts, state)), timeline }
    const bucketSets = () => setNamesOf(new ActiveBucketSets(parts.declared).all(), state)
    const writer = new BaseWriter({ ...ofTimeline, store, state, bucketSets, barrier: Effect.void, epoch: state.epoch })
    yield* storeKey(ofTimeline)
    if (archive !== undefined) yield* linkKey(ofTimeline, archive.timeline)
    const closedAtMs = Math.ceil(Math.max(yield* store.now, state.timeMs))
    yield* markClosed({ ...ofTimeline, store }, { seq: state.seq, closedAtMs })
    if (continuesArchive) yield* writer.adopt(archive!.base)
    const { seq } = yield* writer.write(true)
    if (isKnownToExist(yield* findSuccessor(ofTimeline))) return yield* new RecoveryFailed({ message: OVERTAKEN })
    yield* store.noteProgress({ name: archivedNoteOf(timeline.number), value: seq })
  }, Effect.scoped)
  return { claim, claimAfter, begin, finish }
}
