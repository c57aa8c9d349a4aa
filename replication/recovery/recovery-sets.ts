/**
 * Finds the bucket sets to which the lost log may have written, and those to which the recovery writes.
 *
 * The topology file can have regions that are outside the backup's quorum. They have joined later, or were evacuated at
 * the time of the backup and may have been restored since. Only agents normally admit such a region, and they cannot start
 * before the recovery has finished. The recovery therefore admits a region itself in two cases:
 * - Its buckets have newer segments of pinned topics, which the lost log may have committed.
 * - Too few of the other buckets are available for a write quorum.
 */
import { Effect } from "effect"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { REGIONS_RESOURCE } from "#core/log/features/placement/quorum-members.ts"
import { buildConfigure } from "#core/log/state/resource-configs.ts"
import { type LogRecovery, RecoveryFailed } from "#core/log/upkeep/log-recovery.ts"
import { localSetOf, QUORUM_SET } from "#core/model/topic-placement.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import { deriveAllSets } from "#regions/active-bucket-sets.ts"
import { admittedMembers, type BucketMembers, bucketMembersOf, withBucketMembers } from "#regions/bucket-members.ts"
import { countFailureDomains, type Topology, type TopologyBucketSet } from "#regions/topology/topology.ts"
import { localNeedOf } from "../buckets/local-needs.ts"
import { WALK_REQUESTED } from "../copies/scrub/background-scrub.ts"
import { ALL_GAP_KINDS, noteGap, readGaps } from "./gap-notes.ts"
import { committableRange, openListing, type StoredSegment } from "./unknown-segments.ts"

export interface SetSources {
  readonly store: MetadataStore["Service"]
  /** The buckets and sets of the topology file. */
  readonly declared: Pick<Topology, "buckets" | "bucketSets">
  /** All available buckets, whether or not they are members of a set. */
  readonly buckets: ReadonlyArray<Bucket>
}

export interface RecoverySets {
  /** The bucket sets, with the members that they have in the recovered log. They include the unused local sets. */
  readonly bucketSets: Topology["bucketSets"]
  /**
   * Other members that these sets may have had in the lost log: those of the backup if the recovery admits a region, and
   * those of the topology file if it has buckets that the backup does not list.
   */
  readonly otherVersions: ReadonlyArray<TopologyBucketSet>
  /** The regions that the recovery admits, each with the reason. */
  readonly admitted: ReadonlyMap<string, string>
}

export const findRecoverySets = Effect.fnUntraced(function* (
  sources: SetSources,
  state: MutableLogState
): Effect.fn.Return<RecoverySets, ObjectStoreError | MetadataError> {
  const { declared } = sources
  const members = bucketMembersOf(state)
  const inBackup = deriveAllSets(declared, members)
  const grown = [...deriveAllSets(declared, new Map()).values()].filter((set) =>
    set.buckets.some((name) => !inBackup.get(set.name)?.buckets.includes(name) && !members.has(name))
  )
  const admitted = yield* findRegionsToAdmit(sources, state)
  return {
    bucketSets: deriveAllSets(declared, membersWith(declared, state, admitted)),
    otherVersions: admitted.size === 0 ? grown : [...inBackup.values(), ...grown],
    admitted
  }
})

type Admitted = RecoverySets["admitted"]

const membersWith = (declared: SetSources["declared"], state: MutableLogState, admitted: Admitted): BucketMembers =>
  admittedMembers(bucketMembersOf(state), declared, [...admitted.keys()], state.timeMs)

const findRegionsToAdmit = Effect.fnUntraced(function* (
  { store, declared, buckets }: SetSources,
  state: MutableLogState
): Effect.fn.Return<Admitted, ObjectStoreError | MetadataError> {
  const sets = deriveAllSets(declared, bucketMembersOf(state))
  const admitted = new Map<string, string>()
  for (const [region, ofRegion] of Map.groupBy(buckets, (bucket) => bucket.region)) {
    if (!sets.has(localSetOf(region)) && (yield* hasLaterPinnedSegment({ store, buckets: ofRegion }, state, region)))
      admitted.set(region, "it has newer records of pinned topics")
  }
  const quorumWith = (regions: Admitted): TopologyBucketSet =>
    deriveAllSets(declared, membersWith(declared, state, regions)).get(QUORUM_SET)!
  const availableOf = (set: TopologyBucketSet) => buckets.filter(({ name }) => set.buckets.includes(name))
  const isWritable = (set: TopologyBucketSet) => countFailureDomains(availableOf(set), set.failureDomain) >= set.writes
  const extended = new Map(admitted)
  for (const { name, region } of availableOf(declared.bucketSets.get(QUORUM_SET)!)) {
    const quorum = quorumWith(extended)
    if (!isWritable(quorum) && !quorum.buckets.includes(name))
      extended.set(region, `fewer than ${quorum.writes} of the buckets ${quorum.buckets.join(", ")} are available`)
  }
  return isWritable(quorumWith(extended)) ? extended : admitted
})

/**
 * Returns whether the region's buckets have a segment of a pinned topic that was created after its evacuation began.
 * Either the region was restored, or a lagging agent wrote the segment. In both cases, it may have been acknowledged.
 * A segment that the log has already decided counts only while topics still have records in the region.
 */
const hasLaterPinnedSegment = Effect.fnUntraced(function* (
  { store, buckets }: Omit<SetSources, "declared">,
  state: MutableLogState,
  region: string
): Effect.fn.Return<boolean, ObjectStoreError | MetadataError> {
  const members = [...bucketMembersOf(state).values()].filter((member) => member.region === region)
  const searched = [committableRange(state), ...(yield* readGaps(store, state.shard, ALL_GAP_KINDS))]
  const searchedFromMs = Math.min(...searched.map(({ fromMs }) => fromMs))
  const range = { fromMs: Math.max(searchedFromMs, ...members.map(({ sinceMs }) => sinceMs)), untilMs: Infinity }
  const isNeeded = localNeedOf(state, region) !== undefined
  const mayHaveRecords = ({ address }: StoredSegment): boolean =>
    address.bucketSet === localSetOf(region) && (isNeeded || !state.segments.has(address.segmentId))
  const listNext = yield* openListing(buckets, range)
  for (let segments = yield* listNext; segments !== undefined; segments = yield* listNext) {
    if (segments.some(mayHaveRecords)) return true
  }
  return false
})

export const admissionText = (admitted: Admitted): string =>
  Array.from(
    admitted,
    ([region, why]) => `${region} is outside the log's write quorum, and the recovery adds it, because ${why}\n`
  ).join("")

interface AdmissionParts extends SetSources, Pick<RecoverySets, "admitted"> {
  readonly blindSpots: ReadonlyArray<{ readonly untilMs: number }>
  readonly state: MutableLogState
  readonly recovery: LogRecovery
  readonly isDryRun: boolean
}

/** Records the new members in the log, which must happen before the first segment is committed. A drained region stays drained. */
export const admitRegions = Effect.fnUntraced(function* (
  parts: AdmissionParts
): Effect.fn.Return<void, MetadataError | RecoveryFailed> {
  const { declared, admitted, blindSpots, store, state, recovery, isDryRun } = parts
  if (admitted.size === 0) return
  if (!isDryRun) {
    // A full scrub copies the older segments to the new members.
    yield* store.noteProgress({ name: WALK_REQUESTED, value: yield* store.now })
    // A resumed recovery sees only the new quorum, and would miss the blind spots of the old one.
    for (const { untilMs } of blindSpots) yield* noteGap(store, state.shard, { ...committableRange(state), untilMs })
  }
  if (blindSpots.length > 0) yield* recovery.noteGaps
  const configs = state.configsOf(REGIONS_RESOURCE)
  const after = withBucketMembers(configs, membersWith(declared, state, admitted))
  const { result } = yield* recovery.submit(buildConfigure(REGIONS_RESOURCE, configs, after))
  if (result === "configured") return
  return yield* new RecoveryFailed({ message: `the log rejects the new write quorum: ${result}` })
})
