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

const PROBLEMS = {
  oneMachine:
    "the metadata database is on one machine, but the buckets are not: use PostgreSQL with a synchronous standby, or CockroachDB",
  noStandby: "PostgreSQL has no synchronous standby: add one, and list it in synchronous_standby_names",
  standbyUnknown: "the agent could not read synchronous_standby_names: make sure that it can reach PostgreSQL",
  noRegionGoal:
    "CockroachDB does not have the survival goal REGION FAILURE: give it three regions, and run `meridian metadata migrate`",
  goalUnknown: "the survival goal of CockroachDB is unknown: run `meridian metadata check`"
} as const

/** `durability` returns the last known facts, without I/O. The check runs for every batch of an inline topic. */
export const inlineCheckOf = (
  topology: Pick<Topology, "buckets">,
  bucketSets: Pick<BucketSets, "get">,
  durability: () => DatabaseDurability
): InlineCheck => {
  const areBucketsLocal = hasLocalBuckets(topology)
  return () => {
    const database = durability()
    switch (database.kind) {
      case "local":
        return areBucketsLocal ? undefined : PROBLEMS.oneMachine
      case "postgres":
        if (database.hasStandby === undefined) return PROBLEMS.standbyUnknown
        return database.hasStandby ? undefined : PROBLEMS.noStandby
      case "cockroachdb": {
        const { failureDomain, writes } = bucketSets.get(QUORUM_SET)!
        if (failureDomain !== "region" || writes < 2 || database.goal === "region") return undefined
        return database.goal === undefined ? PROBLEMS.goalUnknown : PROBLEMS.noRegionGoal
      }
    }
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
