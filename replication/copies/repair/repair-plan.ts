/**
 * Decides which agent repairs a missing copy [pure].
 *
 * Any agent could repair the copy: copies are written with put-if-absent, so duplicate work is harmless. To save cost,
 * each copy is assigned to one agent. That agent is in the target's region, so it writes locally and reads from another
 * region only once.
 *
 * Segment ids are random, so the agents divide them into ranges of equal size. Each agent then reads only its own part
 * of the table `missing_copies`, which has half a million rows after an outage of an hour at 1 GB/s.
 */
import { agentsForRole, preferring } from "#core/model/agent-profile.ts"
import { type Uuid, UUID_ZERO } from "#core/model/uuid.ts"
import { type AgentRecord, type MissingCopy } from "#core/ports/metadata-store.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { type SegmentAddress } from "#core/ports/segment-store.ts"
import { parseSegmentKey } from "#core/segment/segment-key.ts"
import { type CopyPlace } from "../copy-engine.ts"
import { allBucketsOf } from "#replication/quorum/expected-buckets.ts"
import { repairLimits } from "./limits.ts"

/**
 * Returns the address of the row's segment, or undefined if the key does not belong to that segment. Such a row cannot
 * be repaired.
 */
export const addressOf = ({ segmentId, objectKey }: MissingCopy): SegmentAddress | undefined => {
  const address = parseSegmentKey(objectKey)
  return address?.segmentId === segmentId ? address : undefined
}

export type RowKey = Pick<MissingCopy, "segmentId" | "bucket">

export const rowKeyOf = (row: RowKey): string => `${row.segmentId} ${row.bucket}`

/** The segments that one agent repairs in a bucket. Their ids are between `firstId` and `lastId`, inclusive. */
interface RepairShare {
  readonly firstId: Uuid
  readonly lastId: Uuid
  readonly includes: (segmentId: Uuid) => boolean
}

/**
 * Returns the share of `self`, or undefined if it is not one of the repairers. The repairers must be in the same order
 * on all agents.
 */
export const shareOf = (self: AgentRecord, repairers: ReadonlyArray<AgentRecord>): RepairShare | undefined => {
  const index = repairers.findIndex(({ session }) => session === self.session)
  if (index < 0) return undefined
  const startOf = (share: number): bigint => (IDS * BigInt(share)) / BigInt(repairers.length)
  const [firstId, lastId] = [idOf(startOf(index)), idOf(startOf(index + 1) - 1n)]
  return { firstId, lastId, includes: (segmentId) => segmentId >= firstId && segmentId <= lastId }
}

const IDS = 2n ** 128n

const idOf = (number: bigint): Uuid => number.toString(16).padStart(UUID_ZERO.length, "0")

/**
 * Returns the agents that repair and scrub a bucket. The candidates are the agents in the bucket's region. If there are
 * none, they are the agents in the regions of the other buckets in its bucket sets, and failing that, all agents. The
 * role only selects among these candidates, so it never makes bytes cross regions.
 */
export const repairersOf = (
  target: Bucket,
  place: Pick<CopyPlace, "buckets" | "bucketSets">,
  agents: ReadonlyArray<AgentRecord>
): ReadonlyArray<AgentRecord> => {
  const near = agents.filter(({ region }) => region === target.region)
  if (near.length > 0) return agentsForRole("background", near)
  const regionOf = new Map(place.buckets.map(({ name, region }) => [name, region]))
  const sets = [...place.bucketSets.values()].map(allBucketsOf).filter((buckets) => buckets.includes(target.name))
  const regions = new Set(sets.flat().map((name) => regionOf.get(name)))
  return agentsForRole(
    "background",
    preferring(agents, ({ region }) => regions.has(region))
  )
}

/** The facts that the log state has about a segment that no bucket has. */
interface SegmentFacts {
  readonly createdAtMs: number
  /**
   * A segment that was created up to this time can no longer be committed. The log state keeps the ids of committed
   * segments (`isRemembered`) only for a limited time.
   */
  readonly forgottenMs: number
  readonly isRemembered: boolean
  /** True if a run in memory belongs to this segment. */
  readonly isReferred: boolean
  /** True if all runs are in memory, so that no index page can refer to the segment. */
  readonly isAllResident: boolean
}

/**
 * Returns whether the segment was never committed and never will be. A segment's absence from the log state is not
 * enough, because the log state also forgets committed segments after the orphan horizon. Index pages may still refer
 * to those segments, but cannot be searched by segment.
 */
export const isOrphan = (facts: SegmentFacts): boolean =>
  facts.createdAtMs <= facts.forgottenMs && !facts.isRemembered && !facts.isReferred && facts.isAllResident

/** Returns the pause after a scan of all rows that took `scanMs`. */
export const restAfterScan = (scanMs: number, hasRepaired: boolean): number =>
  hasRepaired
    ? repairLimits.repairCheckMs
    : Math.min(
        repairLimits.repairCheckMaxMs,
        Math.max(repairLimits.repairCheckMs, scanMs * repairLimits.repairCheckShare)
      )
