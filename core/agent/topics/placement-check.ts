/** Checks a topic's or the cluster's new configs against what this cluster can provide. */
import { invalid } from "#core/config/config-definition.ts"
import { topicConfigsProblem } from "#core/config/topic-config.ts"
import { INLINE_CONFIG, isInline, parsePlacement, PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { type AgentServices } from "../handler.ts"
import { brokerConfigsOf } from "./resource-configs.ts"

type Configs = ReadonlyMap<string, string>

/** `before` is empty for a new topic. */
export interface ConfigChange {
  readonly before: Configs
  readonly after: Configs
}

export const topicChangeProblem = (services: AgentServices, change: ConfigChange): string | undefined =>
  topicConfigsProblem(change.after, brokerConfigsOf(services)) ??
  placementProblem(services, PLACEMENT_CONFIG, change) ??
  inlineProblem(services, change)

/** A topic that is already inline is not checked. It is written to segments while the database is not durable enough. */
const inlineProblem = ({ checkInline }: AgentServices, { before, after }: ConfigChange): string | undefined => {
  const problem = isInline(after) && !isInline(before) ? checkInline() : undefined
  return problem === undefined ? undefined : invalid(INLINE_CONFIG, "true", problem)
}

/** An unchanged placement is not checked, so that other configs can be changed while its region is unusable. */
export const placementProblem = (
  { checkPlacement }: AgentServices,
  name: string,
  { before, after }: ConfigChange
): string | undefined => {
  const text = after.get(name)
  const placement = text === undefined || text === before.get(name) ? undefined : parsePlacement(text)
  const problem = placement === undefined ? undefined : checkPlacement(placement)
  return problem === undefined ? undefined : invalid(name, text!, problem)
}
