/**
 * Keeps topics and evacuations apart [pure].
 *
 * Invariant: no topic is pinned to an evacuated region. Agents check this before they submit a command, and explain the
 * refusal. The rules here catch the commands that an agent has checked against an outdated log state.
 */
import { DEFAULT_PLACEMENT_CONFIG } from "#core/config/placement-config.ts"
import { bucketMembersIn, evacuatedRegionsOf, REGIONS_RESOURCE } from "./quorum-members.ts"
import { bucketSetOfTopic, localSetOf, parsePlacement, pinnedRegionOf } from "#core/model/topic-placement.ts"
import { type DecideContext, type SharedEffect, type SharedState } from "../feature.ts"
import { type Configure } from "../configs/format.ts"
import { isWrittenOff } from "../risks/sole-copies.ts"
import { ALL_BROKERS, type ConfigResource, type Configs, isResource } from "#core/log/format/resource.ts"

export const isEvacuated = ({ overlay }: DecideContext, region: string | undefined): boolean =>
  region !== undefined && evacuatedIn(overlay.configsOf(REGIONS_RESOURCE)).includes(region)

/** Returns whether the change pins topics to an evacuated region, or evacuates a region that topics need. */
export const conflictsWithEvacuation = (context: DecideContext, { resource, before, after }: Configure): boolean => {
  if (isResource(resource, REGIONS_RESOURCE)) {
    const earlier = evacuatedIn(before)
    return evacuatedIn(after).some((region) => !earlier.includes(region) && isNeeded(context, region))
  }
  const region = regionPinnedBy(resource, after)
  return region !== regionPinnedBy(resource, before) && isEvacuated(context, region)
}

const evacuatedIn = (configs: Configs): ReadonlyArray<string> => evacuatedRegionsOf(bucketMembersIn(configs))

/** Returns the region to which these configs pin their topic, or all new topics. */
const regionPinnedBy = (resource: ConfigResource, configs: Configs): string | undefined => {
  if (resource.type === "topic") return pinnedRegionOf(new Map(configs))
  if (!isResource(resource, ALL_BROKERS)) return undefined
  const placement = parsePlacement(new Map(configs).get(DEFAULT_PLACEMENT_CONFIG) ?? "")
  return placement?.kind === "local" ? placement.region : undefined
}

const isNeeded = ({ overlay, effects }: DecideContext, region: string): boolean =>
  regionPinnedBy(ALL_BROKERS, overlay.configsOf(ALL_BROKERS)) === region ||
  mayHaveRecordsIn(overlay.applied, localSetOf(region)) ||
  effects.some((effect) => regionPinnedIn(effect) === region)

const regionPinnedIn = (effect: SharedEffect): string | undefined => {
  if (effect.kind === "topic-created") return pinnedRegionOf(new Map(effect.configs))
  return effect.kind === "configured" ? regionPinnedBy(effect.resource, effect.configs) : undefined
}

/** Returns whether a topic is placed in the bucket set, or has misplaced records there. */
export const mayHaveRecordsIn = (state: SharedState, bucketSet: string): boolean =>
  state.storedTopics().some((topic) => {
    if (isWrittenOff(state, topic, bucketSet)) return false
    const { topicId, configs } = topic
    const ranges = [...(state.moves.get(topicId)?.misplaced.values() ?? [])].flat()
    return bucketSetOfTopic(configs) === bucketSet || ranges.some(({ bucketSets }) => bucketSets.includes(bucketSet))
  })
