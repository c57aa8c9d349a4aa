/**
 * Declares the cluster command `region`, which takes a region out of service or returns it to service. A repeated
 * request returns the progress.
 */
import { Schema } from "effect"
import { declareCommand } from "#core/server/cluster-commands.ts"
import { bucketLimits } from "./limits.ts"

const OfRegion = Schema.Struct({ region: Schema.String })
const Names = Schema.Array(Schema.String)
const optionalList = <Fields extends Schema.Struct.Fields>(fields: Fields) =>
  Schema.optionalKey(Schema.Array(Schema.Struct(fields)))

const WriteWait = Schema.Struct({ writes: Schema.Int, of: Schema.Int, ms: Schema.NullOr(Schema.Finite) })

const RegionResponse = Schema.Struct({
  drained: Names,
  /** The region has buckets only, so it has no clients to move. */
  isBucketsOnly: Schema.optionalKey(Schema.Boolean),
  /** The topics that a drained region keeps serving, as text for a message. The field is absent if there are none. */
  pinnedTopics: Schema.optionalKey(Schema.String),
  /**
   * The remaining work for each of the region's buckets that is still `leaving` (`EvacuationProgress`). It is present
   * for `evacuate`, and for `watch` unless the region has been restored.
   */
  rest: optionalList({ bucket: Schema.String, unchecked: Names, waitMs: Schema.Finite, copiesMissing: Schema.Int }),
  /**
   * The acknowledgements that a write to the default bucket set waits for, with and without the region. The field is
   * present only for `evacuate`.
   */
  writes: Schema.optionalKey(Schema.Struct({ before: WriteWait, after: WriteWait }))
})
export type RegionResponse = typeof RegionResponse.Type

const LostRange = Schema.Struct({
  partition: Schema.Int,
  firstOffset: Schema.Int,
  lastOffset: Schema.Int,
  /** The number of lost offsets. The other offsets of an exact range are transaction markers. */
  offsetCount: Schema.Int
})

const ReportedLoss = Schema.Struct({
  /** The time at which the offsets were given up, or null in a dry run that would give them up. */
  abandonedAtMs: Schema.NullOr(Schema.Finite),
  /** False if there were too many ranges to record. Each partition then has one range, which may span intact records. */
  isExact: Schema.Boolean,
  topics: Schema.Array(
    Schema.Struct({
      name: Schema.String,
      topicId: Schema.String,
      isDeleted: Schema.optionalKey(Schema.Boolean),
      ranges: Schema.Array(LostRange)
    })
  )
})
export type ReportedLoss = typeof ReportedLoss.Type

/** Most optional lists are omitted if they are empty. */
const AbandonResponse = Schema.Struct({
  region: Schema.String,
  /** Everything that was ever given up with the region, oldest first. */
  losses: Schema.Array(ReportedLoss),
  /** The number of the region's segments at risk that a bucket still has. Repair brings them to their quorum. */
  keptSegments: Schema.Int,
  pinnedTopics: Names,
  /** The pinned topics whose placement only a mirror file can change. */
  pinnedMirrorTopics: Schema.optionalKey(Names),
  /** The mirrors whose sources may still have lost records. */
  mirrors: optionalList({ name: Schema.String, topics: Names }),
  /** True if the region's buckets work, so that its pinned topics can stay there. */
  isResponding: Schema.optionalKey(Schema.Boolean),
  /** The affected topics whose old copies may still exist, but cannot be restored. */
  unusableOldCopies: Schema.optionalKey(Names),
  /** The offsets that this run has restored from old copies, or that a dry run would restore. */
  restored: optionalList({ name: Schema.String, offsetCount: Schema.Int }),
  /** The topics whose old copies a dry run has not read in full. */
  unverifiedOldCopies: Schema.optionalKey(Names),
  /** The topics that must be undeleted before their records can be restored. */
  deletedTopics: optionalList({ name: Schema.String, topicId: Schema.String })
})
export type AbandonResponse = typeof AbandonResponse.Type

const change = { arguments: OfRegion, result: RegionResponse }
const abandon = { arguments: OfRegion, result: AbandonResponse, timeoutMs: bucketLimits.abandonCommandMs }

export const RegionCommand = declareCommand("region", {
  /** Redirects the region's clients. Its buckets keep receiving writes, and its agents keep serving its pinned topics. */
  drain: { ...change, permission: "Alter" },
  /** Also removes the region's buckets from the quorum. The region can be switched off once they are in the state `left`. */
  evacuate: { ...change, permission: "Alter" },
  /** Undoes a drain or an evacuation, at any time. */
  restore: { ...change, permission: "Alter" },
  /** Returns the progress of an evacuation. */
  watch: { ...change, permission: "Describe" },
  /** Gives up what only a lost region had. */
  abandon: { ...abandon, permission: "Alter", reportsOnce: true },
  "abandon-preview": { ...abandon, permission: "Describe" }
})

export type RegionAction = "drain" | "evacuate" | "restore"
