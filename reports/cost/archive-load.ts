/**
 * Computes the requests of the archive (replication/archive) for a planned load [pure]. The sequencer's agent in the home
 * region sends them to the buckets of the set `quorum`, whatever the placement of the topics is.
 */
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { archiveLimits } from "#replication/archive/limits.ts"
import { type Load } from "./cost-model.ts"

/** A run's location is archived in its row, and again in an index page whenever its layer is copied. */
export const BYTES_PER_RUN = 64
/** A base writes at least a manifest, a checkpoint, a part with pages, that part's index, and a part with lists. */
const PUTS_PER_BASE = 5

/** The number of partitions in a segment if `--partitions` is not given, and the smallest size of a run. */
const PARTITIONS_DEFAULT = 100
const RUN_BYTES_MIN = 100

/** Returns an upper bound, for segments that have records of every partition. */
export const runsPerSecond = (segments: number, bytes: number, partitions = PARTITIONS_DEFAULT): number =>
  Math.min(segments * partitions, bytes / RUN_BYTES_MIN)

/** What the log gets per second. */
export interface LogLoad {
  readonly segments: number
  /** The number of partitions with records, summed over the segments. */
  readonly runs: number
  readonly inlineBytes: number
}

export const archiveLoadOf = ({ home, bucketSets }: Topology, log: LogLoad): Load => {
  const bytes = log.runs * BYTES_PER_RUN + log.inlineBytes
  const bases = Math.max(1_000 / archiveLimits.baseIntervalMs, bytes / archiveLimits.baseLogBytes)
  const requests = {
    puts: logObjectsOf(log) + bases * PUTS_PER_BASE,
    gets: 1_000 / archiveLimits.claimCheckMs + bases * archiveLimits.objectsVerifiedPerPass,
    lists: bases,
    putBytes: bytes,
    getBytes: 0
  }
  const names = bytes > 0 ? bucketSets.get(QUORUM_SET)!.buckets : []
  const buckets = names.map((bucket) => ({ ...requests, bucket, agentRegion: home }))
  return { buckets, producedBytes: 0, segmentBytes: 0, betweenZones: [] }
}

/** Follows replication/archive/pace.ts. */
const logObjectsOf = ({ segments, inlineBytes }: LogLoad): number => {
  const { busyIntervalMs, trickleIntervalMs, trickleBytesMax, logObjectBytes } = archiveLimits
  const busy = Math.min(1_000 / busyIntervalMs, segments + inlineBytes / trickleBytesMax)
  return Math.max(busy, inlineBytes / logObjectBytes, inlineBytes > 0 ? 1_000 / trickleIntervalMs : 0)
}
