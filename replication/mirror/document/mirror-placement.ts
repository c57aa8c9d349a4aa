/** The checks of mirror commands that concern the placement of mirror topics (core/model/topic-placement.ts) [pure]. */
import { type TopicState } from "#core/log/state/log-state.ts"
import { isClusterSpecific, PLACEMENT_CONFIG, pinnedRegionOf, placementOf } from "#core/model/topic-placement.ts"
import { type MirrorDocument, pinnedSettings } from "./mirror-document.ts"
import { type MirrorServices } from "../mirror-services.ts"
import { renamed } from "./topic-patterns.ts"

/** Returns an error message if this cluster cannot provide the placement in the document's `settings`. */
export const documentPlacementProblem = (
  { checkPlacement }: Pick<MirrorServices, "checkPlacement">,
  document: Pick<MirrorDocument, "settings">
): string | undefined => {
  const settings = new Map(pinnedSettings(document).filter(([name]) => isClusterSpecific(name)))
  const problem = checkPlacement(placementOf(settings))
  return problem === undefined ? undefined : `settings.${PLACEMENT_CONFIG}: ${problem}`
}

/** Returns an error message if a topic was pinned after its promotion, and the mirror would not pin its next copy. */
export const lostPinProblem = (
  document: MirrorDocument,
  { name, configs }: Pick<TopicState, "name" | "configs">,
  sourceTopic: string | undefined
): string | undefined => {
  const region = pinnedRegionOf(configs)
  // The placement is inherited through the name, and the document's placement overrides it.
  const keepsName = sourceTopic === undefined || renamed(document.topics.rename, sourceTopic) === name
  const next = new Map([...(keepsName ? configs : []), ...pinnedSettings(document)])
  if (region === undefined || pinnedRegionOf(next) === region) return undefined
  const fix = keepsName ? `remove settings.${PLACEMENT_CONFIG} from` : "restore its name with topics.rename in"
  return `topic ${name} is pinned to ${region}, but its next copy would not be: ${fix} the mirror file first`
}
