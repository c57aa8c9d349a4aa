/**
 * Determines whether the metadata database is durable enough for inline writes [pure]. Until they are packed, inline
 * records exist only in the database, so it must survive the failures that the topic's buckets survive.
 */
import { AUTO_INLINE_CONFIG } from "#core/config/inline-config.ts"
import { autoInlineChoiceOf, type ClusterConfigs } from "#core/log/features/inline/inline-mode.ts"
import { hasFeature } from "#core/log/format/format-level.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { INLINE_CONFIG, isInline, QUORUM_SET } from "#core/model/topic-placement.ts"
import { type DatabaseDurability } from "#core/ports/database-survival.ts"
import { type FlushRates, regularSegmentsPerSecond } from "#core/produce/flush-policy.ts"
import { type InlineCheck, type InlineOptions, inlineProblemOf } from "#core/produce/inline/inline-forecast.ts"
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

const ENABLE_COMMAND = `kafka-configs.sh --bootstrap-server HOST:PORT --alter --entity-type brokers --entity-default --add-config ${AUTO_INLINE_CONFIG}=true`

/**
 * Returns the notes for the cluster's status. One reports that inline topics are written to segments because of the
 * database. The other recommends automatic inline writes to an upgraded cluster, until its operator has chosen.
 */
export const inlineWarnings = (
  options: InlineOptions,
  state: Pick<LogState, "topics"> & ClusterConfigs
): ReadonlyArray<string> => {
  const problem = options.checkInline()
  if (problem !== undefined) {
    const isAffected = state.topics().some(({ configs }) => isInline(configs))
    return isAffected ? [`topics with ${INLINE_CONFIG}=true are written to segments, because ${problem}`] : []
  }
  const isUndecided = hasFeature(state, "autoInline") && autoInlineChoiceOf(state) === undefined
  if (!isUndecided || options.hasInstantSegments === true || inlineProblemOf(state, options) !== undefined) return []
  return [
    "producers that wait for their responses are several times faster with automatic inline writes, which keep their " +
      `records in the metadata database for a while: run \`${ENABLE_COMMAND}\`, or set the config to false to hide this note`
  ]
}
