/**
 * Answers where a topic's records may be, and where a segment is [pure]. Both follow from the topic's placement.
 *
 *     placement      bucket set     acknowledged when
 *     quorum         quorum         a quorum of failure domains has the segment
 *     async          quorum         the writer's region has the segment
 *     local:REGION   local=REGION   that region has the segment
 *
 * The placement is a function of the topic's own configs. The cluster's default is copied into them when the topic is
 * created, so a later change of the default never moves data or lowers the durability of an existing topic.
 *
 * The rule for pinned topics (invariant 14): only the agents of the topic's region handle its records, and only that
 * region's buckets store them. Code that serves a topic must check `isForeignTopic`. Code that reads a segment must check
 * `isForeignSet`, because a local set can hold other topics' records too. A long task must repeat its check.
 *
 *     enforced in                                     how
 *     core/agent/topics/replicas.ts                   Produce and Fetch refuse a foreign topic
 *     core/agent/handlers/02-list-offsets.ts          so does a search by timestamp
 *     core/fetch/partition-watches.ts                 a waiting fetch ends when its topic's region changes
 *     core/fetch/cache/read-policy.ts                 the cache reads only the requested runs of a foreign set
 *     core/groups/shares/delivery.ts, start-offsets.ts       a share group repeats the check before each read
 *     core/produce/placement-gate.ts                  a write waits for a barrier if the log state may lack a pin
 *     core/log/state-lease.ts                         a pin waits until no agent can know only a deleted namesake
 *     core/produce/write-policy.ts                    a batch goes to its placement's set
 *     core/log/features/inline/inline-mode.ts         a pinned topic is never inline
 *     replication/rewrite/work-division.ts            the region's agents plan and execute rewrites
 *     replication/rewrite/input-reader.ts             only a move reads a foreign set, and only the runs that it moves
 *     replication/copies/repair/repairer.ts                  the region's agents repair copies
 *     replication/copies/scrub/bucket-scrub.ts               a scrub only lists a foreign set
 *     replication/copies/owners.ts                           the region's agents move segments between its buckets
 *     replication/buckets/restorable-runs.ts          an abandonment does not read a foreign set
 *     replication/buckets/restore-runs.ts             it restores no foreign topic either
 *     replication/mirror/mirrored-topic.ts            the region's agents copy a mirror topic, and feed it back
 *     replication/mirror/forward/originals.ts         a mirror's other reads fail with `foreignReadProblem`
 *     replication/mirror/ownership/awaited-pins.ts    a new copy of a deleted mirror topic inherits its pin
 *     replication/mirror/sync/source-restrictions.ts   a copy gets the pin of its source, or no records
 *     core/log/features/ownership/reserved-names.ts   the name of a deleted topic keeps its pin
 *     replication/recovery/recovered-topics.ts        a salvage pins a lost topic that it finds in a local set
 *     replication/recovery/salvage.ts                 it refuses pinned records for a topic with another placement
 */

export const PLACEMENT_CONFIG = "meridian.placement"
export const INLINE_CONFIG = "meridian.inline"

/** Returns whether the topic config refers to the regions or the database of one cluster. */
export const isClusterSpecific = (name: string): boolean => name.startsWith("meridian.")

export type TopicPlacement =
  | { readonly kind: "quorum" }
  | { readonly kind: "async" }
  | { readonly kind: "local"; readonly region: string }

export const QUORUM_PLACEMENT: TopicPlacement = { kind: "quorum" }
export const ASYNC_PLACEMENT: TopicPlacement = { kind: "async" }

/** The bucket set that every topology has. */
export const QUORUM_SET = "quorum"

/** A topology cannot declare a set with this prefix, because its names do not allow `=`. */
const LOCAL_SET_PREFIX = "local="
const LOCAL_PREFIX = "local:"

type Configs = ReadonlyMap<string, string>
type Topic = { readonly configs: Configs }

/** Returns undefined if the text is not a placement. It does not check that the region exists. */
export const parsePlacement = (text: string): TopicPlacement | undefined => {
  const trimmed = text.trim()
  if (trimmed === "quorum") return QUORUM_PLACEMENT
  if (trimmed === "async") return ASYNC_PLACEMENT
  const region = trimmed.startsWith(LOCAL_PREFIX) ? trimmed.slice(LOCAL_PREFIX.length) : ""
  return region === "" ? undefined : { kind: "local", region }
}

export const placementText = (placement: TopicPlacement): string =>
  placement.kind === "local" ? LOCAL_PREFIX + placement.region : placement.kind

export const placementOf = (topicConfigs: Configs): TopicPlacement => {
  const text = topicConfigs.get(PLACEMENT_CONFIG)
  return (text === undefined ? undefined : parsePlacement(text)) ?? QUORUM_PLACEMENT
}

/** Returns the region that the topic is pinned to, or undefined if its placement is not `local`. */
export const pinnedRegionOf = (topicConfigs: Configs): string | undefined => {
  const placement = placementOf(topicConfigs)
  return placement.kind === "local" ? placement.region : undefined
}

/** Returns the placement if it pins a topic to a region. */
export const pinIn = (placement = "quorum"): string | undefined =>
  parsePlacement(placement)?.kind === "local" ? placement : undefined

/** Returns where the topic's records may be, as seen from `region`. */
export const residencyOf = ({ configs }: Topic, region: string): "anywhere" | "here" | "elsewhere" => {
  const pinned = pinnedRegionOf(configs)
  return pinned === undefined ? "anywhere" : pinned === region ? "here" : "elsewhere"
}

/** Returns whether the topic is pinned to another region, so that an agent of `region` must not read or write it. */
export const isForeignTopic = (topic: Topic, region: string): boolean => residencyOf(topic, region) === "elsewhere"

/** Works like `isForeignTopic`, but returns the error message for a command. */
export const foreignReadProblem = (topic: Topic & { readonly name: string }, region: string): string | undefined =>
  isForeignTopic(topic, region)
    ? `${topic.name} is pinned to ${pinnedRegionOf(topic.configs)}, so only an agent there can read it: send the command to one`
    : undefined

export const localSetOf = (region: string): string => LOCAL_SET_PREFIX + region

export const isLocalSet = (bucketSet: string): boolean => bucketSet.startsWith(LOCAL_SET_PREFIX)

/** Returns the region of a local bucket set, or undefined for any other set. */
export const regionOfLocalSet = (bucketSet: string): string | undefined =>
  isLocalSet(bucketSet) ? bucketSet.slice(LOCAL_SET_PREFIX.length) : undefined

/** Returns whether the set is the local set of another region, so that an agent of `region` must not read it freely. */
export const isForeignSet = (bucketSet: string, region: string): boolean =>
  (regionOfLocalSet(bucketSet) ?? region) !== region

/** Returns the bucket set to which new segments and rewrites of a topic with this placement are written. */
export const bucketSetOf = (placement: TopicPlacement): string =>
  placement.kind === "local" ? localSetOf(placement.region) : QUORUM_SET

/** Returns whether this value of `meridian.inline` turns inline writes on. */
export const isInlineValue = (text: string | undefined): boolean => text?.trim().toLowerCase() === "true"

/** Returns whether the topic asks for inline writes by all producers (core/log/features/inline/inline-mode.ts). */
export const isInline = (topicConfigs: Configs): boolean =>
  isInlineValue(topicConfigs.get(INLINE_CONFIG)) && pinnedRegionOf(topicConfigs) === undefined

export const bucketSetOfTopic = (topicConfigs: Configs): string => bucketSetOf(placementOf(topicConfigs))

/** Returns the reason why the topology cannot provide a placement, with the fix, or undefined if it can. */
export type PlacementCheck = (placement: TopicPlacement) => string | undefined
