/**
 * Computes the configs of a mirror topic [pure]. The topic must behave like its source, even after the promotion.
 *
 * A value that the source topic inherits from its brokers is therefore set explicitly if this cluster has a different
 * default. Otherwise a topic that the source retains for a year would lose all but one week of its records when it is
 * promoted.
 *
 * The source's `meridian.*` configs are never followed, because they refer to the regions and the database of the source.
 */
import { type TopicConfig } from "#core/client/admin/topic-configs.ts"
import { withDefaultPlacement } from "#core/config/placement-config.ts"
import { topicConfigByName, topicDefaultOf, validateTopicConfig } from "#core/config/topic-config.ts"
import { INLINE_CONFIG, isClusterSpecific, PLACEMENT_CONFIG, pinnedRegionOf } from "#core/model/topic-placement.ts"
import { type MirrorDocument, pinnedSettings } from "../document/mirror-document.ts"
import { isIncluded } from "../document/topic-patterns.ts"

export interface FollowedSettings {
  readonly settings: ReadonlyMap<string, string>
  /** The names of the topic's configs that this cluster does not support, or does not support with that value. */
  readonly skipped: ReadonlyArray<string>
}

/**
 * `defaults` holds the cluster-wide dynamic broker configs of this cluster. `existing` holds the configs of the mirror
 * topic, or those that it inherits from a deleted one. The topic keeps its placement, unless the document sets one.
 */
export const followedSettings = (
  mirror: Pick<MirrorDocument, "settings" | "followSettings">,
  configs: ReadonlyArray<TopicConfig>,
  defaults: ReadonlyMap<string, string>,
  existing?: ReadonlyMap<string, string>
): FollowedSettings => {
  const placement = (existing ?? withDefaultPlacement(new Map(), defaults)).get(PLACEMENT_CONFIG)
  const settings = new Map(pinnedSettings(mirror))
  if (placement !== undefined && !settings.has(PLACEMENT_CONFIG)) {
    settings.set(PLACEMENT_CONFIG, placement)
    // The topic may have been pinned between a promotion and a rollback, and a pinned topic cannot be inline.
    if (existing !== undefined && pinnedRegionOf(existing) !== undefined) settings.delete(INLINE_CONFIG)
  }
  const skipped: Array<string> = []
  for (const { name, value, from } of configs) {
    if (value === null || settings.has(name)) continue
    if (from === "cluster" && (!isWorthCopying(name) || value === topicDefaultOf(name, defaults))) continue
    if (!isIncluded(mirror.followSettings, name)) continue
    if (!isClusterSpecific(name) && validateTopicConfig(name, value) === undefined) settings.set(name, value)
    else skipped.push(name)
  }
  return { settings, skipped }
}

/**
 * These configs only determine when compaction is worth its cost, and compaction has different costs in this cluster.
 */
const COMPACTION_COST_CONFIGS = new Set(["min.cleanable.dirty.ratio", "segment.bytes", "segment.ms"])

/**
 * Returns whether a value that the source topic inherits from its brokers must be copied. The configs that are not
 * copied concern the disks and replicas of the source's brokers.
 */
const isWorthCopying = (name: string): boolean => {
  const config = topicConfigByName.get(name)
  return config !== undefined && config.isWithoutEffect !== true && !COMPACTION_COST_CONFIGS.has(name)
}
