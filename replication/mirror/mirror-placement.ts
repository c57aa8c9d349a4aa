/** The checks of mirror commands that concern the placement of mirror topics (core/model/topic-placement.ts) [pure]. */
import { topicConfigLevelProblem } from "#core/config/topic-config.ts"
import { type TopicState } from "#core/log/state/log-state.ts"
import { PLACEMENT_CONFIG, pinnedRegionOf, placementOf } from "#core/model/topic-placement.ts"
import { isClusterSpecific } from "./followed-settings.ts"
import { type MirrorDocument, pinnedSettings } from "./mirror-document.ts"
import { type MirrorServices } from "./mirror-services.ts"

/** Returns an error message if this cluster cannot provide the placement in the document's `settings`. */
export const documentPlacementProblem = (
  { log, checkPlacement }: Pick<MirrorServices, "log" | "checkPlacement">,
  document: Pick<MirrorDocument, "settings">
): string | undefined => {
  const settings = new Map(pinnedSettings(document).filter(([name]) => isClusterSpecific(name)))
  const levelProblem = topicConfigLevelProblem(settings, log.state.formatLevel)
  if (levelProblem !== undefined) return `settings: ${levelProblem}`
  const problem = checkPlacement(placementOf(settings))
  return problem === undefined ? undefined : `settings.${PLACEMENT_CONFIG}: ${problem}`
}

/** Returns an error message if an agent of this region must not read the topic's records. */
export const foreignReadProblem = (topic: Pick<TopicState, "name" | "configs">, region: string): string | undefined => {
  const pinnedRegion = pinnedRegionOf(topic.configs) ?? region
  return pinnedRegion === region
    ? undefined
    : `${topic.name} is pinned to ${pinnedRegion}, so only an agent there can read it: send the command to one`
}
