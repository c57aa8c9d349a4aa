/**
 * A topic's placement determines where its records are stored, and when they are acknowledged [pure].
 *
 *     placement      bucket set     acknowledged when
 *     quorum         quorum         a quorum of failure domains has the segment
 *     async          quorum         the writer's region has the segment
 *     local:REGION   local=REGION   that region has the segment
 *
 * The placement is a function of the topic's own configs. The cluster's default is copied into them when the topic is
 * created, so a later change of the default never moves data or lowers the durability of an existing topic.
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

export const localSetOf = (region: string): string => LOCAL_SET_PREFIX + region

/** Returns the region of a local bucket set, or undefined for any other set. */
export const regionOfLocalSet = (bucketSet: string): string | undefined =>
  bucketSet.startsWith(LOCAL_SET_PREFIX) ? bucketSet.slice(LOCAL_SET_PREFIX.length) : undefined

/** Whether the set is the local set of another region. Background work must not read its segments from `region`. */
export const isForeignSet = (bucketSet: string, region: string): boolean =>
  (regionOfLocalSet(bucketSet) ?? region) !== region

/** Returns the bucket set to which new segments and rewrites of a topic with this placement are written. */
export const bucketSetOf = (placement: TopicPlacement): string =>
  placement.kind === "local" ? localSetOf(placement.region) : QUORUM_SET

/** Returns whether this value of `meridian.inline` turns inline writes on. */
export const isInlineValue = (text: string | undefined): boolean => text?.trim().toLowerCase() === "true"

/** Returns whether the topic's small batches travel in the commit log. The log is in all regions, so `local` forbids it. */
export const isInline = (topicConfigs: Configs): boolean =>
  isInlineValue(topicConfigs.get(INLINE_CONFIG)) && pinnedRegionOf(topicConfigs) === undefined

export const bucketSetOfTopic = (topicConfigs: Configs): string => bucketSetOf(placementOf(topicConfigs))

/** Returns the reason why the topology cannot provide a placement, with the fix, or undefined if it can. */
export type PlacementCheck = (placement: TopicPlacement) => string | undefined
