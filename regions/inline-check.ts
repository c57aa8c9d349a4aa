/**
 * Determines whether the metadata database is durable enough for inline writes [pure]. Until they are packed, inline
 * records exist only in the database, so it must survive the failures that the topic's buckets survive.
 */
import { type LogState } from "#core/log/state/log-state.ts"
import { INLINE_CONFIG, isInline, QUORUM_SET } from "#core/model/topic-placement.ts"
import { type DatabaseDurability } from "#core/ports/database-survival.ts"
import { type FlushRates, regularSegmentsPerSecond } from "#core/produce/flush-policy.ts"
import { type InlineCheck } from "#core/produce/inline/inline-conditions.ts"
import { bucketClassOf } from "./topology/url.ts"
import { type BucketSets, type Topology } from "./topology/topology.ts"

const ONE_MACHINE =
  "the metadata database is on one machine, but the buckets are not: use PostgreSQL with a synchronous standby, or CockroachDB"

/** `durability` returns the last known facts, without I/O. The check runs for every batch of an inline topic. */
export const inlineCheckOf = (
  topology: Pick<Topology, "buckets">,
  bucketSets: Pick<BucketSets, "get">,
  durability: () => DatabaseDurability
): InlineCheck => {
  const areBucketsLocal = hasLocalBuckets(topology)
  return () => {
    const database = durability()
    if (database.kind === "local") return areBucketsLocal ? undefined : ONE_MACHINE
    if (database.survives === "region") return undefined
    const { failureDomain, writes } = bucketSets.get(QUORUM_SET)!
    return database.survives === "server" && (failureDomain !== "region" || writes < 2) ? undefined : database.why
  }
}

const hasLocalBuckets = ({ buckets }: Pick<Topology, "buckets">): boolean =>
  buckets.every(({ location }) => bucketClassOf(location) === "local")

/** See `InlineOptions.hasInstantSegments`. */
export const hasInstantSegments = (topology: Pick<Topology, "buckets">, settings: FlushRates): boolean =>
  hasLocalBuckets(topology) && regularSegmentsPerSecond(settings) === Infinity

/** Returns the note for the cluster's status, if inline topics are written to segments because of the database. */
export const inlineWarnings = (checkInline: InlineCheck, state: Pick<LogState, "topics">): ReadonlyArray<string> => {
  const problem = checkInline()
  if (problem === undefined || !state.topics().some(({ configs }) => isInline(configs))) return []
  return [`topics with ${INLINE_CONFIG}=true are written to segments, because ${problem}`]
}
